// Where requests are sent, when they are resent, and which callers get the responses.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { type Effect, send } from "../../../../src/actors/core/actor.ts";
import { nodeId, term } from "../../../../src/actors/core/scalars.ts";
import type { ClusterStatus } from "../../../../src/actors/formats/operations.ts";
import { gateway } from "../../../../src/actors/gateway/receive.ts";
import {
  acquire,
  applied,
  at,
  cancelled,
  check,
  clusterStatus,
  deadlineTimer,
  expect,
  following,
  forward,
  forwarded,
  forwardedRequest,
  free,
  gatewayAfter,
  granted,
  held,
  leading,
  link,
  proposed,
  read,
  refusal,
  release,
  renew,
  renewed,
  replied,
  replies,
  request,
  resendTimer,
  responded,
  timeout,
  to,
  toAttempt,
} from "./builders.ts";

const { receive } = gateway;
const test = suite("actors/gateway: routing");

const statusReport = (clusterStatus: Partial<ClusterStatus>): Effect<"gateway"> =>
  send("clients", {
    type: "clusterStatus",
    clusterStatus: {
      role: "follower",
      term: term(1),
      leader: null,
      leaderAddress: null,
      leaderReachable: false,
      ...clusterStatus,
    },
  });

test("without a leader requests are held; when this node becomes the leader, all are sent at once and in order", () => {
  const state = gatewayAfter(applied(7));
  expect(state, 0, request(1, acquire("x")), [deadlineTimer(5000)]);
  receive(state, request(2, renew(3)), at(0));
  receive(state, request(3, acquire("y")), at(0));
  receive(state, request(4, check("z")), at(0));
  expect(state, 5, clusterStatus("a"), [
    statusReport({ role: "leader", leader: nodeId("a"), leaderReachable: true }),
    proposed({ id: "i.1", write: acquire("x") }, { id: "i.3", write: acquire("y"), attempt: 3 }),
    read("i.4", "z"),
    renewed("i.2", 3),
    resendTimer(),
  ]);
});

test("a follower forwards a request to the leader with its remaining time", () => {
  const state = gatewayAfter(applied(7), link("b", "b:9090"), request(1, acquire("x"), { budget: 1000 }));
  expect(state, 400, clusterStatus("b"), [
    statusReport({ leader: nodeId("b"), leaderAddress: "b:9090", leaderReachable: true }),
    forward("b", forwardedRequest("i.1", acquire("x"), { budget: 600 })),
    resendTimer(),
  ]);
});

test("a response from the leader's gateway completes the call", () => {
  const state = gatewayAfter(...following, request(1, acquire("x")));
  expect(state, 1, replied("b", to("i.1", granted)), [responded(1, granted)]);
  expect(state, 2, replied("b", to("i.1", granted)), []);
});

test("the leader sends one message for all requests of another node, and one for each of its own calls", () => {
  const state = gatewayAfter(...leading, request(1, acquire("x")));
  receive(state, forwarded("b", forwardedRequest("b-1", acquire("y")), forwardedRequest("b-2", release("z"))), at(0));
  const results = [to("b-1", granted), to("i.1", granted), to("b-2", { type: "notHeld" as const })];
  expect(state, 1, applied(8, ...results), [
    responded(1, granted),
    replies("b", to("b-1", granted), to("b-2", { type: "notHeld" })),
  ]);
});

test("results that name a holder come from the lease actor", () => {
  const state = gatewayAfter(...leading, request(1, acquire("x")));
  expect(state, 1, { type: "results", results: [to("i.1", held)] }, [responded(1, held)]);
});

test("at every change of leadership all pending requests are sent to the new leader", () => {
  const state = gatewayAfter(...leading, link("c", "c:9090"), request(1, acquire("x")), request(2, check("y")));
  expect(state, 1, clusterStatus(null, { term: 2 }), [statusReport({ term: term(2) })]);
  expect(state, 2, clusterStatus("c", { term: 2 }), [
    statusReport({ term: term(2), leader: nodeId("c"), leaderAddress: "c:9090", leaderReachable: true }),
    forward(
      "c",
      forwardedRequest("i.1", acquire("x"), { budget: 4998, attempt: 3 }),
      forwardedRequest("i.2", check("y"), { budget: 4998, attempt: 4 }),
    ),
    resendTimer(),
  ]);
  assert.equal(receive(state, clusterStatus("a", { term: 3 }), at(3)).slice(1), [
    proposed({ id: "i.1", write: acquire("x"), attempt: 5 }),
    read("i.2", "y"),
  ]);
});

test("a request without callers is not resent", () => {
  const state = gatewayAfter(...leading, request(1, acquire("x")), cancelled(1));
  assert.equal(receive(state, clusterStatus("a", { term: 2 }), at(1)).slice(1), []);
  assert.is(state.inflight, 0);
});

test("a forwarded request is never forwarded again", () => {
  const state = gatewayAfter(...following);
  expect(state, 0, forwarded("c", forwardedRequest("c-1", acquire("x"))), []);
  assert.is(state.pending.size, 0);
});

test("requests from other nodes are held while there is no leader, and executed if this node is elected", () => {
  const state = gatewayAfter(applied(7));
  expect(state, 0, forwarded("c", forwardedRequest("c-1", acquire("x"))), [deadlineTimer(5000)]);
  assert.equal(receive(state, clusterStatus("a"), at(1)).slice(1), [proposed({ id: "c-1", write: acquire("x") })]);
});

test("requests from other nodes are dropped when another node is elected", () => {
  const state = gatewayAfter(applied(7), link("b", "b:9090"), forwarded("c", forwardedRequest("c-1", acquire("x"))));
  assert.equal(receive(state, clusterStatus("b"), at(1)).slice(1), []);
  assert.is(state.inflight, 0);
});

test("a request that is forwarded twice is executed once and gets one response", () => {
  const state = gatewayAfter(...leading, forwarded("b", forwardedRequest("b-1", acquire("x"))));
  expect(state, 500, forwarded("b", forwardedRequest("b-1", acquire("x"))), []);
  assert.is(state.inflight, 1);
  expect(state, 501, applied(8, to("b-1", granted)), [replies("b", to("b-1", granted))]);
});

test("a request that is forwarded again with a later deadline is kept until then", () => {
  const state = gatewayAfter(...leading, forwarded("b", forwardedRequest("b-1", check("x"), { budget: 100 })));
  receive(state, forwarded("b", forwardedRequest("b-1", check("x"), { budget: 100 })), at(50));
  expect(state, 100, timeout("deadline"), [deadlineTimer(50)]);
  receive(state, timeout("deadline"), at(150));
  assert.is(state.pending.size, 0);
});

test("a write that raft has is not proposed again when a node forwards it once more", () => {
  const state = gatewayAfter(...leading, forwarded("b", forwardedRequest("b-1", acquire("x"), { budget: 100 })));
  for (let attempt = 2; attempt < 50; attempt += 1) {
    receive(state, timeout("deadline"), at(100 * attempt));
    const again = forwardedRequest("b-1", acquire("x"), { budget: 100, attempt });
    const effects = receive(state, forwarded("b", again), at(100 * attempt));
    assert.is(effects.filter(({ type }) => type === "send").length, 0);
  }
});

test("a retry through another node gets its own response", () => {
  const state = gatewayAfter(...leading, forwarded("b", forwardedRequest("mine", acquire("x"))));
  expect(state, 1, forwarded("c", forwardedRequest("mine", acquire("x"), { committedAtArrival: 5, gateway: "c" })), []);
  expect(state, 2, applied(8, to("mine", granted)), [
    replies("b", to("mine", granted)),
    proposed({ id: "mine", write: acquire("x"), committedAtArrival: 5, attempt: 2 }),
  ]);
  expect(state, 3, applied(9, to("mine", granted)), [replies("c", to("mine", granted))]);
});

test("a different write that a node forwards with a request id in use is ignored", () => {
  const state = gatewayAfter(...leading, forwarded("b", forwardedRequest("mine", acquire("x"))));
  expect(state, 1, forwarded("c", forwardedRequest("mine", acquire("y"))), []);
  expect(state, 2, applied(8, to("mine", granted)), [replies("b", to("mine", granted))]);
});

test("a forwarded request without a response is resent after retryMs", () => {
  const state = gatewayAfter(...following, request(1, acquire("x")));
  receive(state, request(2, acquire("y")), at(200));
  expect(state, 500, timeout("resend"), [
    forward("b", forwardedRequest("i.1", acquire("x"), { budget: 4500, attempt: 3 })),
    resendTimer(200),
  ]);
  receive(state, replied("b", toAttempt(to("i.2", granted), 2)), at(600));
  expect(state, 700, timeout("resend"), [resendTimer(800)]);
  receive(state, replied("b", to("i.1", granted)), at(800));
  expect(state, 1500, timeout("resend"), []);
});

test("the retry interval doubles, up to ten times retryMs", () => {
  const state = gatewayAfter(...following, request(1, acquire("x"), { budget: 60_000 }));
  const moments: number[] = [];
  for (let now = 0; now < 60_000; now += 100) {
    const effects = receive(state, timeout("resend"), at(now));
    if (effects.some((effect) => effect.type === "send" && effect.message.type === "forward")) moments.push(now);
  }
  assert.equal(moments.slice(0, 6), [500, 1500, 3500, 7500, 12_500, 17_500]);
  assert.is(moments.length, 14);
});

test("no timer resends proposals to this node's raft, but renewals are resent", () => {
  const state = gatewayAfter(...leading, request(1, acquire("x")), request(2, check("y")), request(3, renew(4)));
  expect(state, 500, timeout("resend"), [renewed("i.3", 4), resendTimer(1000)]);
});

test("no request is sent to an unreachable leader; all are sent when the connection is established", () => {
  const state = gatewayAfter(clusterStatus("b"), applied(7));
  expect(state, 0, request(1, acquire("x"), { budget: 1000 }), [deadlineTimer(1000)]);
  expect(state, 1, link("c", "c:9090"), []);
  expect(state, 2, link("b", "b:9090"), [
    statusReport({ leader: nodeId("b"), leaderAddress: "b:9090", leaderReachable: true }),
    forward("b", forwardedRequest("i.1", acquire("x"), { budget: 998 })),
    resendTimer(),
  ]);
});

test("a call that never reached a leader ends as no-leader, because nothing was executed", () => {
  const state = gatewayAfter(clusterStatus("b"), applied(7), request(1, acquire("x"), { budget: 1000 }));
  expect(state, 1000, timeout("deadline"), [responded(1, refusal("no-leader"))]);
});

test("requests that were in flight when the connection broke are resent when it is back", () => {
  const state = gatewayAfter(...following, request(1, check("x")));
  expect(state, 1, link("b", null), [statusReport({ leader: nodeId("b"), leaderAddress: "b:9090" })]);
  expect(state, 500, timeout("resend"), []);
  expect(state, 600, link("b", "b:9090"), [
    statusReport({ leader: nodeId("b"), leaderAddress: "b:9090", leaderReachable: true }),
    forward("b", forwardedRequest("i.1", check("x"), { budget: 4400, attempt: 2 })),
    resendTimer(),
  ]);
});

test("after a short interruption only the requests of that connection are resent at once", () => {
  const state = gatewayAfter(...following, request(1, check("x")), link("b", null));
  expect(state, 1, link("c", "c:9090"), []);
  assert.equal(receive(state, link("b", "b:9090"), at(2)).slice(1), [
    forward("b", forwardedRequest("i.1", check("x"), { budget: 4998, attempt: 2 })),
  ]);
  expect(state, 3, link("c", "c:9091"), []);
});

test("a rejection by the leader's gateway is final if the request was sent only once", () => {
  const state = gatewayAfter(...following, request(1, acquire("x")));
  expect(state, 1, replied("b", to("i.1", refusal("overloaded"))), [responded(1, refusal("overloaded"))]);
});

test("a write that was sent before is retried after a rejection, and ends with an unknown outcome", () => {
  const state = gatewayAfter(...following, link("c", "c:9090"), request(1, acquire("x"), { budget: 1000 }));
  receive(state, clusterStatus("c", { term: 2 }), at(1));
  expect(state, 2, replied("c", toAttempt(to("i.1", refusal("disk-full")), 2)), []);
  expect(state, 501, timeout("resend"), [
    forward("c", forwardedRequest("i.1", acquire("x"), { budget: 499, attempt: 3 })),
    resendTimer(1000),
  ]);
  expect(state, 1000, timeout("deadline"), [responded(1, refusal("unknown-outcome"))]);
});

test("a response to an attempt does not go to calls that arrived after it", () => {
  const state = gatewayAfter(...following, request(1, acquire("x"), { id: "r", budget: 100 }));
  receive(state, timeout("deadline"), at(100));
  receive(state, request(2, acquire("x"), { id: "r" }), at(200));
  // The first response is late and duplicated. A new caller would count its ttl from too late a moment.
  const again = (attempt: number) => [forward("b", forwardedRequest("r", acquire("x"), { budget: 4900, attempt }))];
  expect(state, 300, replied("b", toAttempt(to("r", granted), 1)), again(3));
  expect(state, 300, replied("b", toAttempt(to("r", granted), 1)), again(4));
  expect(state, 301, replied("b", toAttempt(to("r", granted), 2)), [responded(2, granted)]);
});

test("a rejection from a former leader is ignored, but an outcome is accepted from any node", () => {
  const state = gatewayAfter(...following, link("c", "c:9090"), request(1, check("x")));
  receive(state, clusterStatus("c", { term: 2 }), at(1));
  expect(state, 2, replied("b", to("i.1", refusal("overloaded"))), []);
  expect(state, 3, replied("b", to("i.1", free)), [responded(1, free)]);
});

test("clients get every status change once, and the leader's address while its connection is down", () => {
  const state = gatewayAfter();
  const byB = { leader: nodeId("b"), leaderAddress: "b:9090" };
  expect(state, 0, clusterStatus(null), [statusReport({})]);
  expect(state, 0, clusterStatus(null), []);
  expect(state, 0, clusterStatus(null, { role: "candidate" }), [statusReport({ role: "candidate" })]);
  expect(state, 0, clusterStatus(null), [statusReport({})]);
  expect(state, 0, link("b", "b:9090"), []);
  expect(state, 0, clusterStatus("b"), [statusReport({ ...byB, leaderReachable: true })]);
  expect(state, 0, link("b", null), [statusReport(byB)]);
  expect(state, 0, clusterStatus("a"), [statusReport({ role: "leader", leader: nodeId("a"), leaderReachable: true })]);
  expect(state, 0, clusterStatus(null, { role: "leader" }), [statusReport({ role: "leader" })]);
});

test.run();
