// What `run` reports after it has stopped its command, or has not started it.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { commandEndOf, type Ending, exitCodeOf } from "../../src/cli/run/ending.ts";

const test = suite("cli/run-ending");

const job = { name: "a", command: ["true"] };
const held = { state: "held", signal: new AbortController().signal } as const;
const lost = { state: "lost", signal: AbortSignal.abort(new Error("a is lost")) } as const;
const gone = { type: "gone", code: 0, signal: null, stopReason: null } as const;
const plain: Ending = {
  outcome: gone,
  stopCause: null,
  wasHeldTooLong: false,
  survivors: null,
  blindSpot: null,
  connectionError: null,
};
const [atDeadline, onRequest] = [
  { ...gone, stopReason: "deadline" },
  { ...gone, stopReason: "request" },
] as const;
const notRenewed = "the command was stopped: the lease of a could not be renewed in time";

for (const [when, differences, lock, message] of [
  [
    "the grant is too late",
    { outcome: { type: "tooLate" } },
    held,
    "a was granted, but too late to start the command safely; try again",
  ],
  ["the deadline is near", { outcome: atDeadline }, held, notRenewed],
  ["the deadline comes before a request", { outcome: atDeadline, stopCause: "asked" }, held, notRenewed],
  ["a request stops the command", { outcome: onRequest, stopCause: "asked" }, held, "the command was stopped: asked"],
  [
    "a process outlives SIGKILL for a while",
    { outcome: atDeadline, survivors: "process 7" },
    lost,
    "the command ended late, because process 7 could not be stopped: a is lost",
  ],
] as const) {
  test(`when ${when}, run exits with 20, says why, and records no success`, () => {
    const ending = { ...plain, ...differences };
    assert.throws(
      () => exitCodeOf(job, ending, { lock, wasTaken: false }),
      (error: Error) => error.message === message,
    );
    assert.equal(commandEndOf(job, ending, lock), { exitCode: 20 });
  });
}

test("a stop at the maximum hold is the result, however the command ends, unless it had another cause first", () => {
  const endOf = (outcome: Ending["outcome"]) =>
    commandEndOf(job, { ...plain, outcome, stopCause: "too long", wasHeldTooLong: true }, held);
  const stopped = { exitCode: 20, wasHeldTooLong: true };
  assert.equal([onRequest, { ...onRequest, code: null, signal: "SIGTERM" } as const, atDeadline, gone].map(endOf), [
    stopped,
    stopped,
    { exitCode: 20 },
    { exitCode: 0 },
  ]);
});

test("a command that has ended by itself keeps its exit code, even if the lease expires afterwards", () => {
  for (const lock of [held, lost]) assert.is(exitCodeOf(job, plain, { lock, wasTaken: false }), 0);
});

test.run();
