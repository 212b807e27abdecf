// Waiting requests on a follower: when its leader is reminded, and how a new leader gets them.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import type { Effect } from "../../../../src/actors/core/actor.ts";
import type { Result } from "../../../../src/actors/formats/operations.ts";
import { gateway } from "../../../../src/actors/gateway/receive.ts";
import { configOf } from "../config.ts";
import {
  acquireAll,
  applied,
  at,
  cancelled,
  clusterStatus,
  deadlineTimer,
  expect,
  following,
  forward,
  forwardedRequest,
  gatewayAfter,
  granted,
  leading,
  link,
  proposed,
  queued,
  refusal,
  replied,
  request,
  resendTimer,
  responded,
  timeout,
  to,
  toAttempt,
  waiting,
} from "./builders.ts";

const { receive } = gateway;
const test = suite("actors/gateway: retries");

const operation = acquireAll("x");
/** A call for this operation with the request id "r" and a deadline of one minute. */
const call = (number: number) => request(number, operation, { id: "r", budget: 60_000 });
const sent = (attempt: number, now: number, node = "b") =>
  forward(node, forwardedRequest("r", operation, { budget: 60_000 - now, attempt }));
/** The response of b to an attempt. */
const response = (attempt: number, result: Result, node = "b") => replied(node, toAttempt(to("r", result), attempt));
/** A follower of b whose call 1 received `queued` at 0. */
const followerWithWaiter = () => gatewayAfter(...following, call(1), response(1, queued()));
const newLeader = [clusterStatus("c", { term: 2 }), link("c", "c:9090")];

test("a client of a follower gets `queued`, and the outcome when the wait ends", () => {
  const state = gatewayAfter(...following);
  expect(state, 0, call(1), [deadlineTimer(60_000), sent(1, 0), resendTimer()]);
  expect(state, 1, response(1, queued()), [waiting(1)]);
  expect(state, 30_000, response(1, granted), [responded(1, granted)]);
  assert.equal([state.pending.size, state.waiting], [0, 0]);
});

test("the leader is reminded of waiting requests every ten retryMs, with the attempt that it knows", () => {
  const state = followerWithWaiter();
  expect(state, 500, timeout("resend"), [resendTimer(4500)]);
  expect(state, 4990, timeout("resend"), [resendTimer(10)]);
  expect(state, 5000, timeout("resend"), [sent(1, 5000), resendTimer(5000)]);
  expect(state, 10_000, timeout("resend"), [sent(1, 10_000), resendTimer(5000)]);
});

test("a rejection does not end a waiting request", () => {
  const state = followerWithWaiter();
  expect(state, 1, response(1, refusal("overloaded")), []);
  expect(state, 2, response(1, granted), [responded(1, granted)]);
});

test("a retry on a follower is sent to the leader at once, and soon again if there is no response", () => {
  const state = followerWithWaiter();
  expect(state, 100, call(2), [sent(2, 0)]);
  expect(state, 600, timeout("resend"), [sent(3, 500), resendTimer(1000)]);
  expect(state, 601, response(3, queued()), [waiting(2)]);
  expect(state, 700, response(3, granted), [responded(1, granted), responded(2, granted)]);
});

test("a late response goes to the callers before its attempt, and the request is resent for the others", () => {
  const state = followerWithWaiter();
  receive(state, call(2), at(0));
  expect(state, 2, response(1, granted), [responded(1, granted), sent(3, 2)]);
  expect(state, 3, response(3, granted), [responded(2, granted)]);
});

test("a retry that arrives before the `queued` response gets it, even if the first call was cancelled", () => {
  const state = gatewayAfter(...following, call(1), cancelled(1), call(2));
  expect(state, 1, response(1, queued()), [sent(3, 1)]);
  expect(state, 2, response(3, queued()), [waiting(2)]);
});

test("a new leader gets waiting requests, and their callers get no second `queued`", () => {
  const state = followerWithWaiter();
  for (const message of newLeader) receive(state, message, at(100));
  expect(state, 600, timeout("resend"), [sent(3, 600, "c"), resendTimer(1000)]);
  expect(state, 601, response(3, queued(), "c"), []);
  expect(state, 1600, timeout("resend"), [resendTimer(4000)]);
  expect(state, 1700, response(3, granted, "c"), [responded(1, granted)]);
});

test("a follower that is elected proposes the requests that waited at the previous leader", () => {
  const state = followerWithWaiter();
  const again = proposed({ id: "r", write: operation, attempt: 2 });
  assert.equal(receive(state, clusterStatus("a", { term: 2 }), at(1)).slice(1), [again]);
  expect(state, 2, applied(8, to("r", granted)), [responded(1, granted)]);
});

test("a leader that steps down sends its waiting requests to the next leader", () => {
  const state = gatewayAfter(...leading, link("c", "c:9090"), call(1), applied(7, to("r", queued())));
  assert.equal(receive(state, clusterStatus("c", { term: 2 }), at(0)).slice(1), [sent(2, 0, "c"), resendTimer()]);
  expect(state, 1, response(2, granted, "c"), [responded(1, granted)]);
});

test("after a broken connection the leader is reminded of all waiting requests, but not while it is down", () => {
  const state = followerWithWaiter();
  receive(state, link("b", null), at(1));
  expect(state, 5000, timeout("resend"), []);
  assert.equal(receive(state, link("b", "b:9090"), at(6000)).slice(1), [sent(1, 6000), resendTimer(5000)]);
});

test("a new leader gets waiting requests a few at a time, and all other requests at once", () => {
  const state = gatewayAfter(...following);
  for (let number = 1; number <= 600; number += 1) {
    receive(state, request(number, operation, { id: `r${number}` }), at(0));
    receive(state, replied("b", toAttempt(to(`r${number}`, queued()), number)), at(0));
  }
  receive(state, request(601, acquireAll("y", { wait: 0 as never }), { id: "now" }), at(0));
  receive(state, link("c", "c:9090"), at(0));
  const slices = (effects: Effect<"gateway">[]) =>
    effects.flatMap((effect) =>
      effect.type === "send" && effect.message.type === "forward" ? [effect.message.requests] : [],
    );
  const sizes = (effects: Effect<"gateway">[]): number[] => slices(effects).map(({ length }) => length);
  const [first, slice] = slices(receive(state, clusterStatus("c", { term: 2 }), at(1)));
  assert.equal([first?.length, slice?.length], [1, 256]);
  assert.equal(sizes(receive(state, timeout("resend"), at(11))), [], "no more requests before it has responded");
  const responses = slice?.slice(0, 100).map((sent) => toAttempt(to(sent.requestId, queued()), sent.attempt)) ?? [];
  assert.equal(sizes(receive(state, replied("c", ...responses), at(12))), [100]);
  // Requests without a response count as lost, and are resent.
  assert.equal(sizes(receive(state, timeout("resend"), at(512))), [256]);
});

test("the retry heap stays proportional to the number of waiting requests, however often they are resent", () => {
  const state = followerWithWaiter();
  for (let number = 2; number <= 3000; number += 1) {
    receive(state, call(number), at(number));
    receive(state, response(number, queued()), at(number));
    receive(state, cancelled(number), at(number));
  }
  assert.ok(state.timers.resend.due.heap.length <= 1030, `${state.timers.resend.due.heap.length}`);
  expect(state, 8000, timeout("resend"), [sent(3000, 8000), resendTimer(5000)]);
});

test("100 000 waiting requests cost only a reminder each while the leader stays the same", () => {
  const state = gatewayAfter(...following);
  for (let number = 1; number <= 100_000; number += 1) {
    receive(state, request(number, operation, { id: `r${number}`, budget: 1e9 }), at(number / 100));
    receive(state, replied("b", toAttempt(to(`r${number}`, queued()), number)), at(number / 100));
  }
  let reminders = 0;
  let runs = 0;
  for (let now: number | null = 5000; now !== null && now < 10_000; runs += 1) {
    let next: number | null = null;
    for (const effect of receive(state, timeout("resend"), at(now))) {
      if (effect.type === "setTimer") next = now + effect.min;
      else if (effect.type === "send" && effect.message.type === "forward") reminders += effect.message.requests.length;
    }
    now = next;
  }
  assert.is(reminders, 100_000);
  assert.ok(runs <= 501, `${runs} runs`);
  assert.ok(state.timers.resend.due.heap.length <= 2 * state.waiting + 1025);
});

test("at most 16 calls wait for the response to one request", () => {
  const state = gateway.start(configOf({}));
  for (const message of leading) receive(state, message, at(0));
  for (let call = 1; call <= 16; call += 1) {
    const effects = receive(state, request(call, operation, { id: "r" }), at(0));
    assert.not.ok(effects.some((effect) => effect.type === "send" && effect.to === "clients"));
  }
  expect(state, 0, request(17, operation, { id: "r" }), [responded(17, refusal("overloaded"))]);
});

test.run();
