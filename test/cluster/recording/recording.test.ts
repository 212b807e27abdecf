// Tests the rules for recorded runs. For each rule, one run satisfies it and one violates it.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { type Action, newRecording, operationsOf, parseRecording, type Recording, type Result } from "./recording.ts";
import { oneHolder, violations } from "./recording-rules.ts";

const test = suite("cluster/recording");

interface Done {
  readonly action: Action;
  readonly result: Result;
  readonly from: number;
  readonly to: number;
  readonly token?: number;
  readonly lock?: string;
  /** When the successful attempt was sent, if it was not the first one. */
  readonly attemptSentAt?: number;
}

const nanoseconds = (milliseconds: number) => String(milliseconds * 1_000_000);

/** A run of these operations. Leases last for 1000 ms. */
function run(...operations: Done[]): Recording {
  const recording = newRecording({
    seed: 1,
    git: "",
    locks: 1,
    ttlMs: 1_000,
    rho: 0,
    epsMs: 0,
    electionMs: 0,
    regions: 1,
    nodes: 3,
  });
  for (const [id, { action: f, result: out, from, to, token, lock = "a", attemptSentAt }] of operations.entries()) {
    const common = { id, proc: id, f, lock, req: `r${id}`, ...(token === undefined ? {} : { token }) };
    recording.lines.push(
      { kind: "inv", ...common, t: nanoseconds(from) },
      ...(attemptSentAt === undefined
        ? []
        : [{ kind: "att", id, t0: nanoseconds(attemptSentAt), t1: nanoseconds(to), node: "" } as const]),
      { kind: out === "unknown" ? "info" : "ok", ...common, t: nanoseconds(to), out },
    );
  }
  return recording;
}

const did =
  (action: Action, result: Result) =>
  (from: number, to: number, token: number, lock = "a"): Done => ({ action, result, from, to, token, lock });
const granted = did("acquire", "granted");
const renewed = did("renew", "renewed");
const released = did("release", "released");

const assertViolation = (recording: Recording, rule: RegExp) => {
  const found = violations(recording);
  assert.ok(
    found.some((sentence) => rule.test(sentence)),
    `expected ${rule}, found ${JSON.stringify(found)}`,
  );
};

test("a correct run violates no rule", () => {
  assert.equal(violations(run(granted(0, 1, 1), released(2, 3, 1), granted(4, 5, 2), granted(4, 6, 3, "b"))), []);
});

test("a token belongs to one grant", () => {
  assertViolation(run(granted(0, 1, 1), granted(0, 1, 1, "b")), /token 1 was granted to/);
});

test("tokens increase across all locks", () => {
  assertViolation(run(granted(0, 1, 2), granted(2, 3, 1, "b")), /has a token that is not above that of/);
});

test("overlapping grants may have their tokens in any order", () => {
  assert.equal(violations(run(granted(0, 5, 2), granted(1, 4, 1, "b"))), []);
});

test("a lock is not granted while another client may still use it", () => {
  assertViolation(run(granted(0, 1, 1), granted(500, 501, 2)), /still held the lock/);
});

test("a renewal extends the time in which a client may use the lock", () => {
  assert.equal(violations(run(granted(0, 1, 1), granted(1_001, 1_002, 2))), []);
  assertViolation(run(granted(0, 1, 1), renewed(900, 901, 1), granted(1_001, 1_002, 2)), /still held the lock/);
});

test("a late response to a renewal does not extend the grant for the client, but does for the lock", () => {
  const recording = run(granted(0, 1, 1), renewed(900, 1_001, 1), granted(1_002, 1_003, 2));
  assert.equal(oneHolder(operationsOf(recording), recording.header), []);
  assertViolation(recording, /are not linearizable/);
});

test("a renewal is not acknowledged if it was sent after another client got the lock", () => {
  assertViolation(run(granted(0, 1, 1), granted(1_001, 1_002, 2), renewed(1_003, 1_004, 1)), /was acknowledged after/);
});

test("a lease is not reported lost before it expires", () => {
  assertViolation(
    run(granted(0, 1, 1), { action: "renew", result: "lost", from: 500, to: 501, token: 1 }),
    /too early/,
  );
});

test("a later check shows an acknowledged grant", () => {
  assertViolation(
    run(granted(0, 1, 1), { action: "check", result: "free", from: 2, to: 3 }),
    /does not show the grant/,
  );
});

test("a later check shows an acknowledged release", () => {
  assertViolation(
    run(granted(0, 1, 1), released(2, 3, 1), { action: "check", result: "locked", from: 4, to: 5, token: 1 }),
    /shows a grant that/,
  );
});

test("a protected resource accepts no write of an earlier holder after a write of a later one", () => {
  const write = (from: number, token: number, result: Result) => did("write", result)(from, from + 1, token);
  const grants = [granted(0, 1, 1), released(2, 3, 1), granted(4, 5, 2)];
  assert.equal(violations(run(...grants, write(6, 2, "written"), write(8, 1, "stale"))), []);
  assertViolation(run(...grants, write(6, 2, "written"), write(8, 1, "written")), /was accepted after/);
});

test("a recording that is not linearizable is reported", () => {
  assertViolation(
    run(granted(0, 1, 1), { action: "acquire", result: "held", from: 2, to: 3 }, released(0, 1, 7)),
    /are not linearizable/,
  );
});

test("a run with an operation that has no end is rejected", () => {
  const recording = run(granted(0, 1, 1));
  recording.lines.pop();
  assert.throws(() => operationsOf(recording), /have no end/);
});

test("a recording is the same after it is written and read", () => {
  const recording = run(granted(0, 1, 1), released(2, 3, 1));
  const text = recording.lines.map((line) => JSON.stringify(line)).join("\n");
  assert.equal(operationsOf(parseRecording(text)), operationsOf(recording));
});

test.run();
