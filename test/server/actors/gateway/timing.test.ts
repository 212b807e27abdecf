// Which requests the gateway reports as slow or traced, and with which times.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import type { Inbox } from "../../../../src/actors/core/actor.ts";
import type { Timed } from "../../../../src/actors/core/messages.ts";
import { millis } from "../../../../src/actors/core/scalars.ts";
import { gateway } from "../../../../src/actors/gateway/receive.ts";
import * as b from "./builders.ts";

const test = suite("gateway timing");

type Step = readonly [moment: number, message: Inbox<"gateway">];
const atStart = (messages: readonly Inbox<"gateway">[]): Step[] => messages.map((message) => [0, message]);

function effectsOf(steps: readonly Step[]) {
  const state = gateway.start({ ...b.config, node: { ...b.config.node, slowRequestMs: millis(1_000) } });
  const effects = steps.flatMap(([moment, message]) => gateway.receive(state, message, b.at(moment)));
  return effects.flatMap((effect) => (effect.type === "send" ? [effect.message] : []));
}
const reportsOf = (steps: readonly Step[]): Timed[] => effectsOf(steps).filter((message) => message.type === "timed");

const operation = b.acquireAll("x");
const request = b.request(1, operation, { id: "r", budget: 60_000 });
const traced = { ...request, trace: "context" } as Inbox<"gateway">;
const grant = b.applied(8, b.to("r", b.granted));
const report = (timing: object, rest: object = { call: 1 }) => ({
  type: "timed",
  ...rest,
  timing: {
    requestId: "r",
    operation,
    result: b.granted,
    attempts: 1,
    receivedAt: 10,
    lackedLeader: false,
    sent: { to: "a", at: 10, attempt: 1 },
    ...timing,
  },
});
const leading = atStart(b.leading);
const following = atStart(b.following);
const queued = b.applied(8, b.to("r", b.queued()));
const grantAfterWait = b.applied(9, b.ended("r", b.granted));

const cases: readonly (readonly [name: string, steps: readonly Step[], reports: readonly object[]])[] = [
  ["a request below the threshold is not reported", [...leading, [10, request], [1_009, grant]], []],
  ["a request at the threshold is reported", [...leading, [10, request], [1_010, grant]], [report({ endedAt: 1_010 })]],
  [
    "a traced request is reported however fast it is",
    [...leading, [10, traced], [11, grant]],
    [report({ endedAt: 11 }, { call: 1, trace: "context" })],
  ],
  [
    "the time before the gateway counts",
    [...leading, [1_500, { ...request, receivedAt: b.at(10) } as Inbox<"gateway">], [1_501, grant]],
    [report({ sent: { to: "a", at: 1_500, attempt: 1 }, endedAt: 1_501 })],
  ],
  ["the time in a queue does not count", [...leading, [10, request], [20, queued], [30_000, grantAfterWait]], []],
  [
    "a request that is queued late is reported once",
    [...leading, [10, request], [2_000, queued], [30_000, grantAfterWait]],
    [report({ result: b.queued(), endedAt: 2_000 })],
  ],
  [
    "a slow request whose client leaves is reported",
    [...leading, [10, request], [2_000, b.cancelled(1)], [3_000, grant]],
    [report({ result: null, endedAt: 2_000 })],
  ],
  [
    "a request that has waited for a leader says so",
    [
      [10, request],
      [2_000, b.clusterStatus("a")],
      [2_001, grant],
    ],
    [report({ lackedLeader: true, sent: { to: "a", at: 2_000, attempt: 1 }, endedAt: 2_001 })],
  ],
  [
    "a resend to the same leader does not restart its time",
    [...following, [10, request], [600, b.timeout("resend")], [1_100, b.replied("b", b.to("r", b.granted))]],
    [report({ attempts: 2, sent: { to: "b", at: 10, attempt: 2 }, endedAt: 1_100 })],
  ],
  [
    "the leader reports a forwarded request that it gives up",
    [...leading, [10, b.forwarded("b", b.forwardedRequest("r", operation))], [5_010, b.timeout("deadline")]],
    [report({ result: null, endedAt: 5_010 }, { forwardedBy: "b" })],
  ],
];
for (const [name, steps, reports] of cases) test(name, () => assert.equal(reportsOf(steps), reports));

test("a follower forwards the trace context, but not with the reminders of a queued request", () => {
  const isQueued = b.replied("b", b.to("r", b.queued()));
  const sent = effectsOf([...following, [10, traced], [20, isQueued], [30_000, b.timeout("resend")]]);
  assert.equal(
    sent.flatMap((message) => (message.type === "forward" ? message.requests.map(({ trace }) => trace) : [])),
    ["context", undefined],
  );
});

test.run();
