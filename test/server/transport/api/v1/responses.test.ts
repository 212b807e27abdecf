// The response of the native interface for each outcome.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { fencingToken, leaseId, millis, requestId, wallTime } from "../../../../../src/actors/core/scalars.ts";
import type { Result } from "../../../../../src/actors/formats/operations.ts";
import { isFailure, reasonWord } from "../../../../../src/transport/api/status-codes.ts";
import { type NativeMethod, newNativeMethods } from "../../../../../src/transport/api/v1/native-methods.ts";
import { Ending, Mode } from "../../../../../src/transport/generated/lockmgr/v1/types.ts";
import { holder } from "../scripted-gateway.ts";
import { acquireRequest, blocker, edge, grantView, lockView, openContext, requestOf } from "./context.ts";

const test = suite("transport/api/native-responses");

const rows = newNativeMethods(openContext().context);
const acquire = acquireRequest();

test("the outcome of an acquire is in its response, and is an error only if the request was wrong", () => {
  const waits = acquireRequest({ waitMs: 5n, requestId: "mine" });
  const resultOf = (result: Result, request = waits) => {
    const response = rows.acquire.fromResult(result, request);
    return isFailure(response) ? reasonWord(response.reason) : response.result;
  };
  const grant = { token: 9n, leaseId: 7n, ttlMs: 10_000n, usableMs: 9_850n };
  assert.equal(resultOf({ type: "granted", lease: leaseId(7), token: fencingToken(9), ttl: millis(10_000) }), {
    $case: "granted",
    value: grant,
  });
  const held = resultOf({ type: "busy", blocker });
  assert.ok(typeof held === "object" && held?.$case === "held");
  assert.equal([held.value.holder?.token, held.value.holder?.metadata, held.value.queueLength], [42n, "about it", 2]);
  const delayed = { ...blocker, holder: null, delayed: millis(12.3), delayedBy: fencingToken(4) };
  assert.equal(resultOf({ type: "busy", blocker: delayed }), {
    $case: "held",
    value: {
      lock: "a lock",
      holder: undefined,
      delay: { token: 4n, owner: "", remainingMs: 13n, lockDelayMs: 0n },
      queueLength: 2,
    },
  });
  const ended = (reason: number) => ({ $case: "waitEnded", value: { reason } });
  assert.equal(resultOf({ type: "waitTimedOut" }), ended(1));
  assert.equal(resultOf({ type: "requestCancelled" }), ended(2));
  assert.equal(resultOf({ type: "leaseEnded", lease: leaseId(7) }), ended(3));
  assert.is(resultOf({ type: "leaseEnded", lease: leaseId(7) }, acquire), "lease-ended");
  const deadlock = resultOf({ type: "deadlock", cycle: [edge] });
  assert.ok(typeof deadlock === "object" && deadlock?.$case === "deadlock");
  assert.equal(deadlock.value.cycle[0], {
    waiter: { leaseId: 7n, context: "task", owner: "me" },
    lock: "a lock",
    blocker: { leaseId: 8n, context: "", owner: "you" },
    blockerHolds: true,
  });
  assert.equal(resultOf({ type: "grantEnded", token: fencingToken(9), how: "forced" }), {
    $case: "grantEnded",
    value: { token: 9n, how: Ending.ENDING_FORCED },
  });
  assert.is(resultOf({ type: "leaseUnknown", lease: leaseId(7) }), "lease-unknown");
  assert.is(resultOf({ type: "leaseOfAnother", owner: "you" }), "lease-of-another");
  assert.is(resultOf({ type: "limitDiffers", lock: "a lock", limit: 3 }), "limit-differs");
  assert.is(resultOf({ type: "queueFull", limit: 3 }), "queue-full");
  assert.is(resultOf({ type: "forgotten" }), "forgotten");
  assert.is(resultOf({ type: "refused", refusal: "unknown-outcome" }), "unknown-outcome");
  assert.is(
    resultOf({ type: "released", token: fencingToken(9) }),
    "conflict",
    "the request id belongs to another request",
  );
  assert.is(resultOf({ type: "released", token: fencingToken(9) }, acquire), "unexpected");
});

test("the responses of the other calls have the values of their outcomes", () => {
  const assertResponse = <Request, Response extends object>(
    row: NativeMethod<Request, Response>,
    request: Partial<Request>,
    result: Result,
    expected: unknown,
  ): void => {
    const response = row.fromResult(result, requestOf(row, request));
    assert.equal(isFailure(response) ? reasonWord(response.reason) : response, expected, row.name);
  };
  const id = leaseId(7);
  const spans = { ttlMs: 1_000n, usableMs: 940n };
  assertResponse(rows.openLease, {}, { type: "leaseOpened", lease: id, ttl: millis(1_000) }, { leaseId: 7n, ...spans });
  assertResponse(rows.renewLease, {}, { type: "leaseRenewed", lease: id, ttl: millis(1_000) }, spans);
  assertResponse(rows.renewLease, {}, { type: "leaseEnded", lease: id }, "lease-ended");
  assertResponse(rows.revokeLease, {}, { type: "leaseClosed", locks: 3 }, { locks: 3 });
  assertResponse(rows.release, {}, { type: "released", token: fencingToken(9) }, { how: Ending.ENDING_RELEASED });
  assertResponse(
    rows.release,
    {},
    { type: "grantEnded", token: fencingToken(9), how: "revoked" },
    { how: Ending.ENDING_REVOKED },
  );
  assertResponse(rows.release, {}, { type: "staleToken", holder }, "stale-token");
  const unknown = rows.release.fromResult({ type: "notHeld" }, requestOf(rows.release, { lock: "a" }));
  assert.is(isFailure(unknown) && unknown.message, 'lock "a" is not held');
  assertResponse(rows.cancel, {}, { type: "cancelled", token: null }, { token: 0n });
  assertResponse(rows.cancel, {}, { type: "cancelled", token: fencingToken(9) }, { token: 9n });
  const view: Result = { type: "lockView", lock: lockView };
  const holderMessage = {
    owner: "somebody",
    leaseId: 7n,
    token: 42n,
    grantedAtMs: BigInt(holder.grantedAt),
    remainingMs: 1234n,
    ttlMs: 30_000n,
    mode: Mode.MODE_SEMAPHORE,
    permits: 2,
    metadata: "about it",
    context: "task",
    lockDelayMs: 50n,
    yielding: { reason: "please", graceMs: 10n, force: true },
  };
  assertResponse(rows.verify, { lock: "a lock", token: 42n }, view, { current: true, holder: holderMessage });
  assertResponse(rows.verify, { lock: "a lock", token: 41n }, view, { current: false, holder: undefined });
  const delays = [{ token: 41n, owner: "before", remainingMs: 13n, lockDelayMs: 100n }];
  const lock = { name: "a lock", holders: [holderMessage], delays, queueLength: 4, limit: 3 };
  assertResponse(rows.check, { lock: "a lock" }, view, { lock });
  const token = Buffer.from("a lock").toString("base64url");
  assertResponse(
    rows.listLocks,
    {},
    { type: "lockList", locks: [lockView], next: "a lock" },
    { locks: [lock], nextPageToken: token },
  );
  assertResponse(rows.listLocks, {}, { type: "lockList", locks: [], next: null }, { locks: [], nextPageToken: "" });
  const leases: Result = { type: "leaseList", leases: [], next: id };
  assertResponse(rows.listLeases, {}, leases, {
    leases: [],
    nextPageToken: "7",
  });
  assertResponse(rows.getWaitGraph, {}, { type: "waitGraph", waits: [], isWhole: true }, { waits: [], complete: true });
  assertResponse(rows.askYield, {}, { type: "yieldAsked", tokens: [fencingToken(9)] }, { tokens: [9n] });
  assertResponse(rows.resign, {}, { type: "released", token: fencingToken(9) }, {});
});

test("a page has the token of the next page, and ends early if it would be too large", () => {
  const large = { ...lockView, grants: [{ ...grantView, metadata: "x".repeat(600_000) }] };
  const locks = ["a", "b", "c"].map((lock) => ({ ...large, lock }));
  const list = requestOf(rows.listLocks, {});
  const page = rows.listLocks.fromResult({ type: "lockList", locks, next: null }, list);
  assert.ok(!isFailure(page));
  assert.equal(
    [page.locks.map(({ name }) => name), page.nextPageToken],
    [["a"], Buffer.from("a").toString("base64url")],
  );
  const waiter = {
    requestId: requestId("r"),
    owner: "me",
    lease: leaseId(7),
    context: "",
    demands: [{ lock: "a", mode: "exclusive", permits: 1, limit: 0 }],
    priority: 0,
    metadata: "",
    requestedAt: wallTime(5.5),
    position: 3,
    estimate: null,
  } as const;
  const next = (after: string, total: number) => {
    const request = { lock: "a", pageSize: 1, pageToken: after };
    const waiters = rows.listWaiters.fromResult({ type: "waiterList", waiters: [waiter], total }, request);
    return isFailure(waiters) ? waiters : [waiters.nextPageToken, waiters.waiters[0]?.askedAtMs];
  };
  assert.equal(
    [next("2", 4), next("2", 3)],
    [
      ["3", 5n],
      ["", 5n],
    ],
  );
});

test.run();
