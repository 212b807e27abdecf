import { Socket } from "node:net";
import { pino } from "pino";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { fencingToken, leaseId, logIndex, millis, requestId } from "../../../../src/actors/core/scalars.ts";
import type { LockEvent, Operation, Result } from "../../../../src/actors/formats/operations.ts";
import type { Settings } from "../../../../src/config/settings.ts";
import { authorize, resultFor } from "../../../../src/transport/api/authorization.ts";
import { isFailure } from "../../../../src/transport/api/status-codes.ts";
import { identityOf } from "../../../../src/transport/security/access-file.ts";
import { burstLines, linesPerSecond, newAudit } from "../../../../src/transport/security/audit.ts";
import { linesPerTurn, newGrantAudit, pendingLinesMax } from "../../../../src/transport/security/grant-audit.ts";

const test = suite("transport/security: audit");

const rights = { worker: { hold: ["a"] }, operator: { manage: [""] } };

/** The lines that a request causes, if it succeeds unless it is refused. */
function linesOf(level: Settings["audit"], name: keyof typeof rights | null, requested: Operation, result: Result) {
  const lines: string[] = [];
  // LOG_LEVEL does not suppress an audit.
  const audit = newAudit(level, pino({ level: "error" }, { write: (line) => void lines.push(line) }));
  const identity = name === null ? null : identityOf(name, rights[name]);
  const caller = { socket: new Socket(), authorization: "Bearer secret", identity, problem: null, until: 0 };
  const permitted = authorize(audit, caller, requested, null);
  if (!isFailure(permitted)) resultFor(audit, caller, permitted.operation, result);
  return lines.map((line) => JSON.parse(line));
}

const release: Operation = { type: "releaseAll", lease: leaseId(1), token: fencingToken(2), lock: "a" };
const released: Result = { type: "released", token: fencingToken(2) };
const force: Operation = { type: "forceRelease", lock: "a", token: null, reason: "why" };
const forced: Result = { type: "forced", tokens: [] };
const cancelled: Result = { type: "cancelled", token: null };
const overQuota: Result = { type: "quota", quota: "leases", limit: 1 };

test("a line says who has done what to which locks, and never contains a token of a client", () => {
  const [line] = linesOf("writes", "worker", release, released);
  const { time, pid, hostname, address, ...rest } = line;
  assert.type(time, "number");
  assert.type(address, "string");
  assert.equal(rest, {
    level: 30,
    principal: "worker",
    proof: "token",
    operation: "releaseAll",
    locks: ["a"],
    lease: 1,
    token: 2,
    outcome: "released",
    msg: "audit",
  });
});

test("refusals and what affects others are logged by default, and other changes on request", () => {
  const cancel = { type: "cancel", request: requestId("1"), lease: null } as const;
  const open: Operation = { type: "openLease", owner: "me", ttl: millis(1) };
  const end: Operation = { type: "endLease", lease: leaseId(1) };
  for (const [name, operation, result, expected] of [
    ["worker", force, forced, "forbidden"],
    ["operator", force, forced, "forced"],
    [null, force, forced, "forced"],
    ["operator", { ...cancel, onlyWaiting: true }, cancelled, "cancelled"],
    ["operator", end, { type: "leaseClosed", locks: 0 }, "leaseClosed"],
    ["worker", end, { type: "forbidden", lock: "" }, "forbidden"],
    ["worker", open, overQuota, "quota"],
    ["worker", open, { type: "rateLimited", limit: 1 }, "rateLimited"],
    ["worker", release, { type: "leaseUnknown", lease: leaseId(1) }, "leaseUnknown"],
    ["worker", { type: "renewLease", lease: leaseId(1) }, { type: "leaseUnknown", lease: leaseId(1) }, "leaseUnknown"],
    ["worker", end, { type: "leaseClosed", locks: 0 }, null],
    ["worker", cancel, cancelled, null],
    ["worker", release, released, null],
    [null, end, { type: "leaseClosed", locks: 0 }, null],
  ] as const) {
    const outcomes = (level: Settings["audit"]) =>
      linesOf(level, name, operation, result).map(({ outcome }) => outcome);
    const about = `${name} ${operation.type}`;
    assert.equal(outcomes("manage"), expected === null ? [] : [expected], about);
    assert.equal(outcomes("writes"), [expected ?? result.type], about);
    assert.equal(outcomes("off"), [], about);
  }
  const check: Operation = { type: "inspect", lock: "a", token: null };
  assert.equal(linesOf("writes", "worker", check, { type: "free" }), []);
});

test("each principal has a limit for lines without an effect, and a line counts what is left out", () => {
  const lines: Record<string, unknown>[] = [];
  const timers: (() => void)[] = [];
  const log = pino({ base: null, timestamp: false }, { write: (line) => void lines.push(JSON.parse(line)) });
  const audit = newAudit("manage", log, { afterSecond: (run) => timers.push(run) });
  const linesAfter = (count: number, name: keyof typeof rights, result: Result): number => {
    const identity = identityOf(name, rights[name]);
    const caller = { socket: new Socket(), authorization: undefined, identity, problem: null, until: 0 };
    for (let sent = 0; sent < count; sent += 1) resultFor(audit, caller, force, result);
    return lines.splice(0).length;
  };
  assert.is(linesAfter(1_000, "operator", forced), burstLines);
  assert.equal([linesAfter(1, "operator", overQuota), linesAfter(1, "operator", cancelled)], [0, 0]);
  assert.is(linesAfter(1, "operator", { type: "forced", tokens: [fencingToken(1)] }), 1, "a change is always logged");
  assert.is(linesAfter(1, "worker", overQuota), 1);
  const leftOut = 1_002 - burstLines;
  for (const run of timers.splice(0)) run();
  assert.equal(lines.splice(0), [{ level: 40, principal: "operator", leftOut, msg: "audit" }]);
  assert.equal(audit.inspect(), {
    "auditLines:operator": burstLines + 1,
    "auditLinesLeftOut:operator": leftOut,
    "auditLines:worker": 1,
    "auditLinesLeftOut:worker": 0,
  });
  assert.is(linesAfter(1_000, "operator", forced), linesPerSecond);
});

test("the lines of a mass expiry are written in slices, and only those beyond the limit are left out", () => {
  const lines: string[] = [];
  const turns: (() => void)[] = [];
  const log = pino({ base: null, timestamp: false }, { write: (line) => void lines.push(line) });
  const audit = newGrantAudit(log, (run) => turns.push(run));
  const grant = { lock: "a", owner: "anna", lease: leaseId(1), token: fencingToken(2) };
  const event: LockEvent = { ...grant, kind: "expired", revision: logIndex(1), text: "", span: millis(0), queue: 0 };
  audit.add(Array(pendingLinesMax).fill(event));
  for (const run of turns.splice(0)) run();
  assert.is(lines.splice(0).length, linesPerTurn);
  audit.add(Array(linesPerTurn + 3).fill(event));
  for (const run of turns.splice(0)) run();
  assert.equal(JSON.parse(lines.pop() ?? ""), { level: 40, leftOut: 3, msg: "audit" });
  assert.is(lines.length, linesPerTurn);
  audit.flush();
  assert.is(lines.length, pendingLinesMax);
});

test("the use of another principal's ticket is a refusal, and its line names the detached grant", () => {
  const use: Operation = { type: "releaseTicket", ticket: { token: fencingToken(2), mark: "mark" } };
  const tokens = (result: Result) => linesOf("manage", "worker", use, result).map(({ ticketToken }) => ticketToken);
  assert.equal([tokens({ type: "ticketOfAnother" }), tokens({ type: "ticketSpent" })], [[2], []]);
});

test("the line about a revoked token names its former principal", () => {
  const lines: { formerPrincipal?: string }[] = [];
  const log = pino({}, { write: (line) => void lines.push(JSON.parse(line)) });
  const audit = newAudit("manage", log, {
    formerPrincipalOf: (header) => (header === "Bearer old" ? "ci" : undefined),
  });
  const stranger = { socket: new Socket(), identity: null, problem: "the token is unknown", until: 0 };
  for (const authorization of ["Bearer old", "Bearer other"])
    audit.call({ ...stranger, authorization }, "/v1/status", { outcome: "unauthenticated" });
  assert.equal(
    lines.map(({ formerPrincipal }) => formerPrincipal),
    ["ci", undefined],
  );
});

test.run();
