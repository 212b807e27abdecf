// Sessions whose messages may have been delayed for longer than their outcomes last.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { instant } from "../../../../../src/actors/core/scalars.ts";
import { Delay } from "../../../../../src/transport/api/v1/session/delay.ts";
import { acquire, cases, errors, granted, hello, newOpenSession, newTestSession, opened } from "./session-builders.ts";
import type { ClientPayload } from "./session-client.ts";

const test = suite("transport/api/session-delay");

const renew: ClientPayload = { $case: "renew", value: { leaseId: 0n } };
const pong: ClientPayload = { $case: "pong", value: {} };
const proclaim: ClientPayload = {
  $case: "proclaim",
  value: { lock: "e", leaseId: 0n, token: 9n, metadata: "old", requestId: "p" },
};

/** Each step is a pause in seconds, or a message. The last message must be dated back to this second. */
const datings: Record<string, { steps: (number | ClientPayload)[]; sentAfter?: number }> = {
  "a client that renews as the libraries do": { steps: [5, renew, 5, renew, 5, acquire()] },
  "an acquire after a silence": { steps: [5, renew, 65, acquire()], sentAfter: 5 },
  "a proclamation after a silence": { steps: [65, proclaim], sentAfter: 0 },
  "a request behind a renewal in the backlog": { steps: [65, renew, 2, acquire()], sentAfter: 2 },
  "a paused client that has answered the ping": { steps: [120, renew, pong, acquire()] },
  "a client that ignores pings": { steps: [30, renew, 30, renew, 30, renew, 1, acquire()], sentAfter: 61 },
  "a pong that answers no ping": { steps: [65, pong, acquire()], sentAfter: 0 },
};

for (const [name, { steps, sentAfter }] of Object.entries(datings)) {
  test(`the gateway learns how old a request may be: ${name}`, () => {
    const harness = newOpenSession();
    for (const step of steps) {
      if (typeof step === "number") harness.advance(step * 1_000);
      else harness.send(step);
    }
    assert.is(harness.requests().at(-1)?.sentAfter, sentAfter === undefined ? undefined : sentAfter * 1_000);
    assert.is(harness.pipe.ended, undefined);
  });
}

test("a request is not dated before the welcome, when a starting node knew no commit index", () => {
  const harness = newTestSession();
  harness.send(hello());
  harness.advance(500);
  harness.result(opened);
  harness.watched(20);
  harness.advance(30_000);
  harness.send(acquire());
  assert.is(harness.requests().at(-1)?.sentAfter, 500);
});

test("a pong from the backlog proves nothing while later pings are unanswered", () => {
  const delay = new Delay(instant(0));
  const answer = [{ id: 0n, message: pong }];
  delay.pinged();
  delay.pinged();
  assert.is(delay.received(answer, instant(65_000)), 0);
  assert.is(delay.received(answer, instant(65_001)), 65_001);
});

test("a node that was paused sends one ping, and serves the requests whose outcomes it still has", () => {
  const harness = newOpenSession();
  harness.advance(65_000);
  harness.send(renew);
  harness.send(acquire());
  harness.result(granted);
  assert.equal(cases(harness.takeFrames()), [
    [0, "ping"],
    [3, "acquired"],
  ]);
});

test("a request that is too old ends a session whose client has not answered", () => {
  const harness = newOpenSession();
  harness.advance(65_000);
  harness.send(acquire());
  harness.result({ type: "forgotten" });
  assert.is(harness.pipe.ended?.reason, "forgotten");
});

test("a client that has answered meanwhile keeps its session, and can repeat the request", () => {
  const harness = newOpenSession();
  harness.advance(65_000);
  harness.send(acquire());
  harness.takeFrames();
  harness.send(pong);
  harness.result({ type: "forgotten" });
  assert.equal([errors(harness.takeFrames()), harness.pipe.ended], [[[2, "forgotten"]], undefined]);
  harness.send(acquire());
  assert.is(harness.requests().at(-1)?.sentAfter, undefined);
});

test.run();
