// Requests that wait in the queues of the lock table: which callers get `queued`, which get the outcome, and how they
// are counted.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import type { Inbox } from "../../../../src/actors/core/actor.ts";
import { leaseId, millis, requestId } from "../../../../src/actors/core/scalars.ts";
import { mayLinger } from "../../../../src/actors/core/topology.ts";
import type { Result, Write } from "../../../../src/actors/formats/operations.ts";
import { gateway } from "../../../../src/actors/gateway/receive.ts";
import { waitingMax } from "../../../../src/actors/gateway/state.ts";
import {
  acquire,
  acquireAll,
  applied,
  at,
  cancelled,
  clusterStatus,
  config,
  deadlineTimer,
  ended,
  expect,
  following,
  forwarded,
  forwardedRequest,
  gatewayAfter,
  granted,
  leading,
  proposed,
  queued,
  refusal,
  release,
  replies,
  request,
  responded,
  timeout,
  to,
  toAttempt,
  waiting,
} from "./builders.ts";

const { receive } = gateway;
const test = suite("actors/gateway: waiting");

const operation = acquireAll("x");
const again = (attempt: number) => proposed({ id: "r", write: operation, attempt });
/** The lock table's response to an attempt. */
const response = (attempt: number, result: Result) => applied(7, toAttempt(to("r", result), attempt));
/** Its second response, to a request that has waited. */
const end = (result: Result) => applied(7, ended("r", result));
/** A call for this operation with the request id "r". */
const call = (number: number, budget = 60_000) => request(number, operation, { id: "r", budget });
/** A leader whose call 1 has received `queued`. */
const leaderWithWaiter = () => gatewayAfter(...leading, call(1), applied(7, to("r", queued())));

// `queued`, and the outcome.

test("a retry with no time left to wait is the same request, and gets what blocks it at once", () => {
  const state = leaderWithWaiter();
  const retry = request(2, { ...operation, wait: millis(0) }, { id: "r" });
  expect(state, 1, retry, [deadlineTimer(5_000), again(2)]);
  const result = queued(3);
  expect(state, 2, response(2, result), [responded(2, { type: "busy", blocker: result.blocker })]);
  expect(state, 3, end(granted), [responded(1, granted)]);
  assert.is(state.pending.size, 0);
});

test("the end of a wait also goes to the calls that know the request by its other id", () => {
  const state = leaderWithWaiter();
  receive(state, request(2, operation, { id: "other", budget: 60_000 }), at(1));
  const waitsAs = requestId("r");
  expect(state, 2, applied(7, { ...toAttempt(to("other", queued()), 2), waitsAs }), [waiting(2)]);
  expect(state, 3, end(granted), [responded(1, granted), responded(2, granted)]);
  assert.equal([state.pending.size, state.aliases.size], [0, 0]);
});

test("a call gets `queued`, and the outcome when the wait ends", () => {
  const state = gatewayAfter(...leading);
  expect(state, 0, call(1), [deadlineTimer(60_000), again(1)]);
  expect(state, 1, response(1, queued(3)), [waiting(1, queued(3))]);
  expect(state, 30_000, end(granted), [responded(1, granted)]);
  assert.is(state.pending.size, 0);
});

test("every way in which a wait ends gives a response", () => {
  const ways = [
    { type: "waitTimedOut" },
    { type: "requestCancelled" },
    { type: "leaseEnded", lease: leaseId(7) },
  ] as const;
  for (const way of ways) assert.equal(receive(leaderWithWaiter(), end(way), at(1)), [responded(1, way)]);
});

test("a waiting call ends with an unknown outcome at its deadline", () => {
  const state = gatewayAfter(...leading, call(1, 900), response(1, queued()));
  expect(state, 900, timeout("deadline"), [responded(1, refusal("unknown-outcome"))]);
  assert.equal([state.pending.size, state.waiting], [0, 0]);
});

test("another node gets `queued` and the outcome with its own attempt number", () => {
  const state = gatewayAfter(...leading, forwarded("b", forwardedRequest("r", operation, { attempt: 4 })));
  expect(state, 1, response(1, queued()), [replies("b", toAttempt(to("r", queued()), 4))]);
  expect(state, 2, end(granted), [replies("b", toAttempt(to("r", granted), 4))]);
  assert.is(state.pending.size, 0);
});

test("a waiting request is dropped when its client disconnects, while the lock table keeps it", () => {
  const state = leaderWithWaiter();
  expect(state, 1, cancelled(1), []);
  assert.equal([state.pending.size, state.waiting, state.inflight], [0, 0, 0]);
  const early = gatewayAfter(...leading, call(1), cancelled(1));
  expect(early, 1, response(1, queued()), []);
  assert.is(early.pending.size, 0);
});

// Retries.

test("a retry is sent to the lock table, gets `queued`, and gets the outcome together with the first call", () => {
  const state = leaderWithWaiter();
  expect(state, 10, call(2), [again(2)]);
  expect(state, 11, response(2, queued()), [waiting(2)]);
  expect(state, 20, end(granted), [responded(1, granted), responded(2, granted)]);
  assert.is(state.pending.size, 0);
});

test("retries that arrive during an attempt share the next attempt", () => {
  const state = leaderWithWaiter();
  expect(state, 10, call(2), [again(2)]);
  expect(state, 10, call(3), []);
  expect(state, 11, response(2, queued()), [waiting(2), again(3)]);
  expect(state, 12, response(3, queued()), [waiting(3)]);
});

test("a retry with less time to wait is the same request, but one under another lease is not", () => {
  const state = leaderWithWaiter();
  const shorter = acquireAll("x", { wait: 5 as never, metadata: "again" });
  assert.equal(receive(state, request(2, shorter, { id: "r" }), at(10)).slice(1), [again(2)]);
  const ofAnother = acquireAll("x", { under: { lease: leaseId(8) } });
  expect(state, 10, request(3, ofAnother, { id: "r" }), [proposed({ id: "i.1", write: ofAnother, attempt: 3 })]);
});

test("the end of a wait does not go to a retry that has not received `queued`: it gets a response of its own", () => {
  const state = leaderWithWaiter();
  receive(state, call(2), at(10));
  // The grant was made before call 2 arrived, and may already have ended.
  expect(state, 11, end(granted), [responded(1, granted)]);
  assert.equal([state.inflight, state.waiting], [1, 0]);
  const over = { type: "grantEnded", token: 1, how: "released" } as never;
  expect(state, 12, response(2, over), [responded(2, over)]);
  assert.is(state.inflight, 0);
});

test("the end of a wait that all callers have cancelled does not go to a later call", () => {
  const state = leaderWithWaiter();
  receive(state, cancelled(1), at(1));
  receive(state, call(2), at(2));
  expect(state, 3, end(granted), []);
  expect(state, 4, response(2, granted), [responded(2, granted)]);
});

test("a retry of a waiting request gets the end of the wait, even if the other callers have disconnected", () => {
  const state = leaderWithWaiter();
  for (const number of [2, 3, 4]) {
    receive(state, cancelled(number - 1), at(number));
    expect(state, number, call(number), [again(number)]);
    expect(state, number, response(number, queued()), [waiting(number)]);
  }
  expect(state, 9, end(granted), [responded(4, granted)]);
});

// Repeated attempts of other nodes.

test("a periodic reminder from another node needs no log entry, and extends the deadline", () => {
  const state = gatewayAfter(...leading, forwarded("b", forwardedRequest("r", operation, { budget: 100 })));
  receive(state, response(1, queued()), at(1));
  expect(state, 50, forwarded("b", forwardedRequest("r", operation, { budget: 100 })), []);
  receive(state, timeout("deadline"), at(100));
  expect(state, 120, end(granted), [replies("b", to("r", granted))]);
});

test("a later attempt of a node is for a new caller there: it gets `queued` and one outcome", () => {
  const state = gatewayAfter(...leading, forwarded("b", forwardedRequest("r", operation)));
  receive(state, response(1, queued()), at(1));
  const repeat = forwarded("b", forwardedRequest("r", operation, { attempt: 5 }));
  expect(state, 2, repeat, [again(2)]);
  assert.equal(receive(state, repeat, at(2)), [], "it gets only one response, however often it arrives");
  expect(state, 3, response(2, queued()), [replies("b", toAttempt(to("r", queued()), 5))]);
  expect(state, 4, end(granted), [replies("b", toAttempt(to("r", granted), 5))]);
});

test("a retry through another node joins the waiting callers", () => {
  const state = leaderWithWaiter();
  expect(state, 2, forwarded("b", forwardedRequest("r", operation, { budget: 60_000 })), [again(2)]);
  expect(state, 3, response(2, queued()), [replies("b", to("r", queued()))]);
  expect(state, 4, end(granted), [responded(1, granted), replies("b", to("r", granted))]);
});

// Changes of leadership.

test("a leader that is elected again proposes waiting requests again, and their callers get no second `queued`", () => {
  const state = leaderWithWaiter();
  receive(state, clusterStatus(null, { term: 2 }), at(1));
  assert.equal(receive(state, clusterStatus("a", { term: 3 }), at(2)).slice(1), [again(2)]);
  expect(state, 3, response(2, queued()), []);
  expect(state, 4, end(granted), [responded(1, granted)]);
});

test("a retry finds out what was granted while another node led", () => {
  const state = leaderWithWaiter();
  receive(state, clusterStatus(null, { term: 2 }), at(1));
  receive(state, call(2), at(2));
  assert.equal(receive(state, clusterStatus("a", { term: 3 }), at(3)).slice(1), [again(2)]);
  expect(state, 4, response(2, granted), [responded(1, granted), responded(2, granted)]);
});

test("a retry that arrived while there was no leader gets `queued` from the next leader", () => {
  const state = leaderWithWaiter();
  receive(state, call(2), at(1));
  receive(state, clusterStatus(null, { term: 2 }), at(2));
  receive(state, call(3), at(3));
  assert.equal(receive(state, clusterStatus("a", { term: 3 }), at(4)).slice(1), [again(3)]);
  expect(state, 5, response(3, queued()), [waiting(2), waiting(3)]);
});

test("no timer resends what this node's raft has", () => {
  expect(leaderWithWaiter(), 60_000, timeout("resend"), []);
});

// Admission.

test("waiting requests do not count as requests in progress", () => {
  const state = gatewayAfter(...leading);
  for (let number = 1; number <= 20; number += 1) {
    receive(state, request(number, acquireAll("x"), { id: `r${number}`, bytes: 900 }), at(0));
    receive(state, applied(7, to(`r${number}`, queued())), at(0));
  }
  const { inflight, inflightBytes, waiting, waitingBytes } = gateway.inspect(state);
  assert.equal(
    { inflight, inflightBytes, waiting, waitingBytes },
    {
      inflight: 0,
      inflightBytes: 0,
      waiting: 20,
      waitingBytes: 18_000,
    },
  );
  expect(state, 0, request(21, acquire("y")), [proposed({ id: "i.1", write: acquire("y"), attempt: 21 })]);
});

test("a retry counts as in progress until it gets `queued`, and a cancelled call no longer counts as waiting", () => {
  const state = leaderWithWaiter();
  receive(state, call(2), at(1));
  assert.equal([state.inflight, state.inflightBytes, state.waiting], [1, 10, 1]);
  receive(state, response(2, queued()), at(2));
  assert.equal([state.inflight, state.inflightBytes, state.waiting], [0, 0, 2]);
  receive(state, cancelled(2), at(3));
  assert.equal([state.inflight, state.waiting, state.waitingBytes], [0, 1, 10]);
  receive(state, end(granted), at(4));
  assert.equal([state.inflight, state.waiting, state.waitingBytes], [0, 0, 0]);
});

test("a call no longer counts as waiting after its deadline", () => {
  const state = leaderWithWaiter();
  receive(state, call(2, 900), at(1));
  receive(state, applied(7, to("r", queued())), at(2));
  assert.equal(receive(state, timeout("deadline"), at(901))[0], responded(2, refusal("unknown-outcome")));
  assert.is(state.waiting, 1);
});

test("at the limit of waiting requests or their bytes, only requests that may wait are rejected", () => {
  for (const full of [{ waiting: waitingMax }, { waitingBytes: config.node.waitingBytesMax }]) {
    const state = Object.assign(gatewayAfter(...leading), full);
    expect(state, 0, call(1), [responded(1, refusal("waiting-full"))]);
    const atOnce = acquireAll("x", { wait: 0 as never });
    assert.equal(receive(state, request(2, atOnce), at(0)).slice(1), [proposed({ id: "i.1", write: atOnce })]);
    expect(state, 0, forwarded("b", forwardedRequest("r", operation)), [
      replies("b", to("r", refusal("waiting-full"))),
    ]);
  }
});

test("the deadline heap stays proportional to the number of waiting requests", () => {
  const state = gatewayAfter(...following, ...leading);
  for (let number = 1; number <= 3000; number += 1) {
    receive(state, request(number, operation, { id: `r${number}` }), at(0));
    receive(state, applied(7, to(`r${number}`, queued())), at(0));
    if (number > 10) receive(state, applied(7, to(`r${number - 10}`, granted)), at(0));
  }
  assert.ok(state.timers.deadline.due.heap.length <= 2 * state.node.inflightMax + 20);
});

// Hand-overs.

const handedOver: Inbox<"gateway"> = { type: "handedOver", results: [ended("r", granted)] };

test("a call gets its grant directly from the lock actor, and only once", () => {
  const state = leaderWithWaiter();
  expect(state, 1, handedOver, [responded(1, granted)]);
  expect(state, 2, end(granted), []);
});

test("a grant that overtakes its `queued` reaches the call through the lease actor", () => {
  const state = gatewayAfter(...leading, call(1));
  expect(state, 1, handedOver, []);
  expect(state, 2, response(1, queued()), [waiting(1)]);
  expect(state, 3, end(granted), [responded(1, granted)]);
});

const proposals: Record<string, { before?: Inbox<"gateway">; write: Write; lingers: boolean }> = {
  "a request behind a waiter may linger": { write: operation, lingers: true },
  "a request for another lock is urgent": { write: acquireAll("y"), lingers: false },
  "a request that does not wait is urgent": { write: { ...operation, wait: millis(0) }, lingers: false },
  "a request that may be the next holder is urgent": { before: handedOver, write: operation, lingers: false },
  "a release is urgent": { write: release("x"), lingers: false },
};

for (const [name, { before, write, lingers }] of Object.entries(proposals)) {
  test(name, () => {
    const state = leaderWithWaiter();
    if (before !== undefined) receive(state, before, at(1));
    const toRaft = receive(state, request(2, write, { id: "s" }), at(2)).flatMap((effect) =>
      effect.type === "send" && effect.to === "raft" ? [effect.message] : [],
    );
    assert.equal(toRaft.map(mayLinger.gateway.raft), [lingers]);
  });
}

test.run();
