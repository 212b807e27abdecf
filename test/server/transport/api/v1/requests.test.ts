// Requests of the native interface, without a socket: their operations, the errors for invalid fields, their ids, and
// how long they may wait.

import { createHash } from "node:crypto";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { leaseId, millis } from "../../../../../src/actors/core/scalars.ts";
import type { Operation } from "../../../../../src/actors/formats/operations.ts";
import { run } from "../../../../../src/transport/api/requests/request.ts";
import { nativeRequestId } from "../../../../../src/transport/api/v1/conversions.ts";
import { usableMs } from "../../../../../src/transport/api/v1/messages.ts";
import { type NativeMethod, newNativeMethods } from "../../../../../src/transport/api/v1/native-methods.ts";
import { Mode } from "../../../../../src/transport/generated/lockmgr/v1/types.ts";
import { exclusive } from "../../../../cluster/clients/native-calls.ts";
import { anyone } from "../../security/callers.ts";
import { settings } from "../scripted-gateway.ts";
import { acquireRequest, arrivedAt, openContext, requestOf } from "./context.ts";

const test = suite("transport/api/native-requests");

const rows = newNativeMethods(openContext().context);
const acquire = acquireRequest();
const lease = { leaseId: 7n, token: 9n };

test("every request has its operation", () => {
  const assertOperation = <Request>(
    row: NativeMethod<Request, unknown>,
    request: Partial<Request>,
    operation: unknown,
  ): void => assert.equal(row.toOperation(requestOf(row, request), arrivedAt) as unknown, operation, row.name);
  const open = { owner: "me", ttlMs: 1_000n };
  const opening = { type: "openLease", owner: "me", ttl: 1_000 };
  assertOperation(rows.openLease, open, opening);
  assertOperation(rows.openLease, { ...open, metadata: "m" }, { ...opening, metadata: "m" });
  assertOperation(rows.renewLease, { leaseId: 7n }, { type: "renewLease", lease: 7 });
  assertOperation(rows.revokeLease, { leaseId: 7n }, { type: "endLease", lease: 7 });
  assertOperation(rows.revokeLease, { leaseId: 7n, onlyUnused: true }, { type: "endUnusedLease", lease: 7 });
  const all = {
    type: "acquireAll",
    owner: "me",
    under: { lease: 7 },
    context: "",
    wait: 0,
    priority: 0,
    delay: 0,
    metadata: "",
    requestedAt: arrivedAt,
  };
  const demand = { lock: "a lock", mode: "exclusive", permits: 1, limit: 0 };
  assertOperation(rows.acquire, acquire, { ...all, demands: [demand] });
  assertOperation(
    rows.acquire,
    acquireRequest({
      demands: [
        { lock: "one", mode: Mode.MODE_UNSPECIFIED, permits: 0, limit: 0 },
        { lock: "two", mode: Mode.MODE_SHARED, permits: 1, limit: 0 },
        { lock: "three", mode: Mode.MODE_SEMAPHORE, permits: 0, limit: 5 },
        { lock: "four", mode: Mode.MODE_SEMAPHORE, permits: 5, limit: 5 },
      ],
      waitMs: 5_000n,
      priority: 9,
      lockDelayMs: 60n,
      metadata: "m",
      context: "task",
    }),
    {
      ...all,
      demands: [
        { lock: "one", mode: "exclusive", permits: 1, limit: 0 },
        { lock: "two", mode: "shared", permits: 1, limit: 0 },
        { lock: "three", mode: "semaphore", permits: 1, limit: 5 },
        { lock: "four", mode: "semaphore", permits: 5, limit: 5 },
      ],
      context: "task",
      wait: 5_000,
      priority: 9,
      delay: 60,
      metadata: "m",
    },
  );
  const own = rows.acquire.toOperation(acquireRequest({ under: { $case: "ttlMs", value: 2_000n } }), arrivedAt);
  assert.equal((own as Extract<Operation, { type: "acquireAll" }>).under, { ttl: 2_000 });
  const releasing = { type: "releaseAll", lease: 7, token: 9 };
  assertOperation(rows.release, lease, releasing);
  assertOperation(rows.release, { ...lease, lock: "a" }, { ...releasing, lock: "a" });
  assertOperation(rows.release, { ...lease, leaseId: 2n ** 52n + 9n }, { ...releasing, lease: 2 ** 52 + 9 });
  for (const [under, scope] of [
    [{ $case: "leaseId", value: 7n }, { lease: leaseId(7) }],
    [{ $case: "owner", value: "me" }, { owner: "me" }],
  ] as const) {
    const cancelled = { type: "cancel", request: nativeRequestId(scope, "r"), lease: "lease" in scope ? 7 : null };
    assertOperation(rows.cancel, { requestId: "r", under }, cancelled);
  }
  assertOperation(rows.verify, { lock: "a lock", token: 9n }, { type: "inspect", lock: "a lock", token: 9 });
  assertOperation(rows.check, { lock: "a lock" }, { type: "inspect", lock: "a lock", token: null });
  const listed = { type: "list", prefix: "a", owner: "", lease: null, grantedBefore: null, after: "", limit: 100 };
  assertOperation(rows.listLocks, { prefix: "a" }, listed);
  const pageToken = Buffer.from("ä/b").toString("base64url");
  assertOperation(
    rows.listLocks,
    { prefix: "a", owner: "me", leaseId: 2n ** 52n + 1n, minAgeMs: 1_000n, pageSize: 1000, pageToken },
    { ...listed, owner: "me", lease: 2 ** 52 + 1, grantedBefore: arrivedAt - 1_000, after: "ä/b", limit: 1000 },
  );
  const waiters = { type: "waiters", lock: "a lock", after: 4, limit: 2 };
  assertOperation(rows.listWaiters, { lock: "a lock", pageSize: 2, pageToken: "4" }, waiters);
  assertOperation(rows.listLeases, {}, { type: "leases", owner: "", after: 0, limit: 100 });
  const proclaim = { type: "proclaim", lock: "a lock", lease: 7, token: 9, metadata: "m" };
  assertOperation(rows.proclaim, { ...lease, lock: "a lock", metadata: "m" }, proclaim);
  assertOperation(rows.proclaimLeader, { ...lease, election: "a lock", value: "m" }, proclaim);
  const why = { lock: "a lock", reason: "why" };
  const asked = { type: "askYield", ...why, token: null, grace: 5, force: true };
  assertOperation(rows.askYield, { ...why, graceMs: 5n, force: true }, asked);
  assertOperation(rows.forceRelease, { ...why, token: 9n }, { type: "forceRelease", ...why, token: 9 });
  assertOperation(rows.getWaitGraph, {}, { type: "waits", limit: 1_000 });
  const campaign = { election: "e", owner: "me", leaseId: 7n, value: "v", waitMs: 5n, lockDelayMs: 6n };
  const campaigning = {
    ...all,
    demands: [{ ...demand, lock: "e" }],
    wait: 5,
    delay: 6,
    metadata: "v",
    context: "campaign RUNJ5CLwUpcZ",
    isElection: true,
  };
  assertOperation(rows.campaign, { ...campaign, requestId: "r" }, campaigning);
  assertOperation(rows.resign, lease, releasing);
});

const problems = <Request>(row: NativeMethod<Request, unknown>, request: Partial<Request>): string => {
  const operation = row.toOperation(requestOf(row, request), arrivedAt);
  return operation.type === "rejected" ? `${operation.reason}: ${operation.message}` : "";
};

test("the error for an invalid field has its name, value and limit", () => {
  const of = (changes: Parameters<typeof acquireRequest>[0]) => problems(rows.acquire, acquireRequest(changes));
  const demand = (changes: object) => of({ demands: [exclusive("one"), { ...exclusive("two"), ...changes }] });
  const semaphore = (permits: number, limit: number) => demand({ mode: Mode.MODE_SEMAPHORE, permits, limit });
  const ttl = (value: bigint) => ({ $case: "ttlMs", value }) as const;
  const many = (count: number) => of({ demands: Array.from({ length: count }, (_, n) => exclusive(`${n}`)) });
  const table: [problem: string, message: string, reason?: string][] = [
    [of({ demands: [] }), "invalid demands: missing (1 to 64 elements)"],
    [many(64), ""],
    [many(65), "invalid demands: 65 elements (maximum 64)"],
    [demand({ lock: "" }), "invalid demands[1].lock: missing (1 to 512 bytes of UTF-8)"],
    [demand({ lock: "x".repeat(513) }), "invalid demands[1].lock: 513 bytes (maximum 512)"],
    [demand({ lock: "one" }), 'invalid demands[1].lock: "one" occurs twice', "conflict"],
    [demand({ mode: 9 }), "invalid demands[1].mode: 9 (use MODE_EXCLUSIVE, MODE_SHARED or MODE_SEMAPHORE)"],
    [demand({ permits: 2 }), "invalid demands[1].permits: 2 (maximum 1, except for a semaphore)"],
    [demand({ limit: 1 }), "invalid demands[1].limit: 1 (only a semaphore has a limit)"],
    [semaphore(1, 0), "invalid demands[1].limit: missing, a semaphore needs it"],
    [semaphore(1, 1_000_000), ""],
    [semaphore(1, 1_000_001), "invalid demands[1].limit: 1000001 (maximum 1000000)"],
    [semaphore(4, 3), "invalid demands[1].permits: 4 (the limit of the semaphore is 3)", "conflict"],
    [of({ owner: "\ud800" }), "invalid owner: not valid UTF-8"],
    [of({ owner: "" }), ""],
    [of({ owner: "", under: ttl(1_000n) }), "invalid owner: missing (1 to 512 bytes of UTF-8)"],
    [of({ under: undefined }), "lease_id or ttl_ms is required"],
    [of({ under: { $case: "leaseId", value: 0n } }), "invalid lease_id: missing (minimum 1)"],
    [of({ under: ttl(999n) }), "invalid ttl_ms: 999 (minimum 1000)"],
    [of({ under: ttl(300_000n) }), ""],
    [
      of({ under: ttl(1_000n), waitMs: 1n }),
      "invalid wait_ms: 1 (must be 0 with ttl_ms; only a request with lease_id can wait)",
    ],
    [of({ waitMs: -1n }), "invalid wait_ms: -1 (minimum 0)"],
    [of({ waitMs: 86_400_000n }), ""],
    [of({ waitMs: 2n ** 63n - 1n }), `invalid wait_ms: ${2n ** 63n - 1n} (maximum 86400000)`],
    [of({ priority: 10 }), "invalid priority: 10 (maximum 9)"],
    [of({ lockDelayMs: 3_600_001n }), "invalid lock_delay_ms: 3600001 (maximum 3600000)"],
    [of({ metadata: "x".repeat(4096) }), ""],
    [of({ metadata: "ä".repeat(2049) }), "invalid metadata: 4098 bytes (maximum 4096)"],
    [of({ context: "x".repeat(129) }), "invalid context: 129 bytes (maximum 128)"],
    [of({ requestId: "x".repeat(128) }), ""],
    [of({ within: { parties: [] } }), "invalid within.parties: missing (1 to 64 elements)"],
    [
      of({ within: { parties: [{ leaseId: 1n, context: "x".repeat(129) }] } }),
      "invalid within.parties[0].context: 129 bytes (maximum 128)",
    ],
    [of({ requestId: "x".repeat(129) }), "invalid request_id: 129 bytes (maximum 128)"],
    [problems(rows.release, { ...lease, token: 0n }), "invalid token: missing (minimum 1)"],
    [problems(rows.cancel, {}), "invalid request_id: missing (1 to 128 bytes of UTF-8)"],
    [problems(rows.cancel, { requestId: "r" }), "lease_id, owner or listed is required"],
    [problems(rows.openLease, { owner: "me", ttlMs: 3_600_001n }), "invalid ttl_ms: 3600001 (maximum 3600000)"],
    [problems(rows.forceRelease, { lock: "a" }), "invalid reason: missing (1 to 1024 bytes of UTF-8)"],
    [
      problems(rows.askYield, { lock: "a", reason: "r", graceMs: 3_600_001n }),
      "invalid grace_ms: 3600001 (maximum 3600000)",
    ],
    [problems(rows.listLeases, { pageSize: 1001 }), "invalid page_size: 1001 (maximum 1000)"],
    [
      problems(rows.listLeases, { pageSize: 1, pageToken: "x" }),
      "invalid page_token: not the next_page_token of an earlier page",
    ],
    [problems(rows.listLeases, { order: 9 as never }), "invalid order: 9 (use LEASE_ORDER_ID or LEASE_ORDER_LOCKS)"],
    [
      problems(rows.listQueues, { order: 9 as never }),
      "invalid order: 9 (use QUEUE_ORDER_LENGTH, QUEUE_ORDER_WAITING_TIME, QUEUE_ORDER_STALLED, QUEUE_ORDER_NO_PROGRESS or QUEUE_ORDER_GRANT_AGE)",
    ],
    [
      problems(rows.rankLocks, { order: 9 as never }),
      "invalid order: 9 (use RANK_ORDER_WAITED, RANK_ORDER_REFUSALS or RANK_ORDER_LOSSES)",
    ],
    [
      problems(rows.getWaitGraph, { locks: ["a"], pageToken: "1-1" }),
      "page_token cannot be combined with locks, which has only one page",
      "conflict",
    ],
    [problems(rows.getWaitGraph, { limit: 10_001 }), "invalid limit: 10001 (maximum 10000)"],
    [problems(rows.campaign, { owner: "me", leaseId: 7n }), "invalid election: missing (1 to 512 bytes of UTF-8)"],
  ];
  for (const [problem, message, reason = "invalid"] of table) {
    assert.is(problem, message === "" ? "" : `${reason}: ${message}`);
  }
});

test("no request id looks like an option of the command line", () => {
  for (let id = 0; id < 500; id += 1) {
    assert.not.match(rows.acquire.requestId({ ...acquire, requestId: String(id) }) ?? "", /^-/);
  }
});

test("a request id is derived from the client's id and its scope", () => {
  const idOf = (scope: string) =>
    createHash("sha256").update(`lockmgr.v1\0${scope}\0mine`).digest("base64url").slice(0, 24);
  const own = acquireRequest({ under: { $case: "ttlMs", value: 2_000n }, requestId: "mine" });
  assert.is(rows.acquire.requestId({ ...acquire, requestId: "mine" }), idOf("7"));
  assert.is(rows.acquire.requestId(own), idOf("owner\x002\0me"));
  const idIn = <Request extends { requestId: string }>(row: NativeMethod<Request, unknown>, fields: Partial<Request>) =>
    row.requestId({ ...requestOf(row, fields), requestId: "mine" });
  assert.is(idIn(rows.openLease, { owner: "me" }), idOf("owner\x002\0me"));
  assert.is(idIn(rows.release, lease), idOf("7"));
  assert.is(idIn(rows.forceRelease, { lock: "x" }), idOf("lock\x001\0x"));
  assert.is(rows.acquire.requestId(acquire), null);
  const cancel = rows.cancel.toOperation({ requestId: "mine", under: { $case: "owner", value: "me" } }, arrivedAt);
  assert.is((cancel as Extract<Operation, { type: "cancel" }>).request, rows.acquire.requestId(own));
});

test("different scopes never lead to the same request id", () => {
  assert.is.not(nativeRequestId({ owner: "a" }, "b\0c"), nativeRequestId({ owner: "a\0b" }, "c"));
  assert.is.not(nativeRequestId({ lock: "a" }, "b\0c"), nativeRequestId({ lock: "a\0b" }, "c"));
});

test("the usable time is the ttl minus the clock rate error and the allowance", () => {
  assert.is(usableMs(millis(10_000), settings()), 9_850n);
  assert.is(usableMs(millis(1_001), settings()), 940n);
  assert.is(usableMs(millis(10), settings()), 0n);
});

test("a waiting call lasts as long as its wait, but at most until the client's deadline", () => {
  const budget = (left: number, waitMs: number) => {
    const { context, messages } = openContext({ requestMsMax: millis(5_000) });
    const input = acquireRequest({ waitMs: BigInt(waitMs) });
    run(context, newNativeMethods(context).acquire, { input, caller: anyone(), left }, () => undefined);
    return (messages[0] as { budget: number }).budget;
  };
  assert.equal(
    [budget(Infinity, 0), budget(Infinity, 60_000), budget(10_000, 60_000), budget(1e12, 86_400_000), budget(-5, 10)],
    [5_000, 65_000, 9_950, 86_405_000, 0],
  );
});

test.run();
