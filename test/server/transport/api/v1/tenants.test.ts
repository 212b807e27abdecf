// What the native interface tells a principal: the messages of its errors, and its usage.

import { Socket } from "node:net";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { leaseId, logIndex, millis } from "../../../../../src/actors/core/scalars.ts";
import type { Result } from "../../../../../src/actors/formats/operations.ts";
import { missingRight } from "../../../../../src/transport/api/error-messages.ts";
import type { RequestContext } from "../../../../../src/transport/api/request-context.ts";
import { invalidField } from "../../../../../src/transport/api/requests/method.ts";
import { run } from "../../../../../src/transport/api/requests/request.ts";
import { toWait } from "../../../../../src/transport/api/v1/messages.ts";
import { type NativeMethod, newNativeMethods } from "../../../../../src/transport/api/v1/native-methods.ts";
import { getUsageMethod } from "../../../../../src/transport/api/v1/usage.ts";
import { beginWatch } from "../../../../../src/transport/api/v1/watch.ts";
import { type GetWaitGraphRequest, LeaseOrder } from "../../../../../src/transport/generated/lockmgr/v1/lock.ts";
import { type Identity, identityOf } from "../../../../../src/transport/security/access-file.ts";
import { acquireRequest, arrivedAt, edge, event, openContext, requestOf } from "./context.ts";

const test = suite("transport/api/v1: tenants");

const anna = identityOf("anna", { hold: ["a"], limits: { per_second: 5, locks: 9 } });
const callerOf = (identity: Identity) => ({
  socket: new Socket(),
  authorization: "",
  identity,
  problem: null,
  until: 0,
});
const rows = newNativeMethods(openContext().context);

/** The message of a call to the gateway, and its response if the gateway has this result. */
function exchange<Request>(
  method: NativeMethod<Request, unknown>,
  fields: Partial<Request>,
  result: Result,
  as = anna,
) {
  const { context, messages } = openContext();
  let response: unknown;
  const call = { input: requestOf(method, fields), size: 0, caller: callerOf(as), left: Number.POSITIVE_INFINITY };
  run(context, method, call, (given) => {
    response = given;
  });
  const [message] = messages;
  assert.ok(message !== undefined && "call" in message);
  context.calls.result(message.call, result);
  return { message, response };
}

test("an error names the lease that the client has sent, also an implicit one", () => {
  const unknown: Result = { type: "leaseUnknown", lease: leaseId(2 ** 52) };
  const expected = { reason: "leaseUnknown", message: "lease 4503599627370499 does not exist" };
  const value = 4503599627370499n;
  assert.equal(exchange(rows.renewLease, { leaseId: value }, unknown).response, expected);
  assert.equal(
    exchange(rows.acquire, acquireRequest({ under: { $case: "leaseId", value } }), unknown).response,
    expected,
  );
});

test("a message has no characters that control a terminal or reverse text", () => {
  assert.is(
    missingRight("anna", "see", "\u009b\u202e\u2028\u007f\u2066ä"),
    'permission denied: anna may not see "\\u009b\\u202e\\u2028\\u007f\\u2066ä"',
  );
});

test("a forbidden request counts towards per_second", () => {
  const below = exchange(rows.check, { lock: "b" }, { type: "forbidden", lock: "" });
  assert.equal(below.message, { type: "denied", call: 2, quotas: anna.quotas });
  assert.equal(below.response, { reason: "forbidden", message: 'permission denied: anna may not see "b"' });
  assert.equal(exchange(rows.check, { lock: "b" }, { type: "rateLimited", limit: 5 }).response, {
    reason: "rateLimited",
    message: "quota exceeded: per_second (limit 5); see ACCESS_FILE of the service",
  });
});

test("a session learns of every lost grant of its lease, but not the names of locks that it may not see", () => {
  const { context } = openContext();
  const watch = { options: { what: { holder: leaseId(7) }, after: null }, caller: callerOf(anna), isOwn: true };
  const seen: unknown[] = [];
  beginWatch(context, watch, (page) => {
    assert.ok("response" in page);
    seen.push(...page.response.events.map(({ lock, token, text, principal }) => [lock, token, text, principal]));
  });
  const events = ["a", "b"].map((lock) => event(3, { kind: "forced", lock, text: "why", by: "bert" }));
  context.calls.watched({ type: "watched", call: 1, revision: logIndex(3), events });
  assert.equal(seen, [
    ["a", 3n, "why", "bert"],
    ["(hidden)", 3n, "", ""],
  ]);
});

const operator = identityOf("operator", { manage: [""] });

test("a principal gets its own usage and limits, and a manager those of all", () => {
  const { context } = openContext();
  const own = (given: RequestContext) =>
    getUsageMethod({ ...given, access: { ...context.access, principals: () => [operator, anna] } }, rows);
  const view = {
    principal: "anna",
    leases: 1,
    locks: 2,
    waiting: 3,
    bytes: 4,
    bytesMax: 5,
    historyBytes: 6,
    isFull: true,
  };
  const usage = (identity: Identity) => {
    const opened = openContext();
    let response: unknown;
    const call = { input: {}, size: 0, caller: callerOf(identity), left: Number.POSITIVE_INFINITY };
    run(opened.context, own(opened.context), call, (given) => {
      response = given;
    });
    const [message] = opened.messages;
    assert.ok(message?.type === "request");
    opened.context.calls.result(message.call, {
      type: "usageList",
      principals: [view],
      bytes: 7,
      bytesMax: 8,
      isFull: false,
    });
    return [message.operation, response];
  };
  const table = { tableBytes: 7n, tableBytesMax: 8n, tableFull: false };
  const limits = { locks: 9n, perSecond: 5n };
  const used = { principal: "anna", leases: 1n, locks: 2n, waiting: 3n, bytes: 4n, limits, full: true, shareBytes: 5n };
  const idle = { principal: "operator", leases: 0n, locks: 0n, waiting: 0n, bytes: 0n, limits: {}, full: false };
  assert.equal(usage(anna), [
    { type: "usage", principal: "anna" },
    { principal: "anna", principals: [used], ...table },
  ]);
  assert.equal(usage(operator), [{ type: "usage" }, { principal: "operator", principals: [used, idle], ...table }]);
});

test("leases are found by owner and principal, but only a client that sees all locks finds those of others", () => {
  const lease = {
    lease: leaseId(1),
    owner: "o",
    ttl: millis(1),
    remaining: millis(1),
    metadata: "",
    locks: 2,
    waiting: 0,
  };
  const page: Result = { type: "leaseList", leases: [{ ...lease, principal: "bert" }], next: leaseId(1) };
  const request = { ownerContains: "O", principal: "bert", order: LeaseOrder.LEASE_ORDER_LOCKS };
  const { message, response } = exchange(rows.listLeases, request, page, operator);
  assert.equal("operation" in message && message.operation, {
    type: "leases",
    owner: "",
    after: 0,
    limit: 100,
    ownerPart: "O",
    principal: "bert",
    byLocks: true,
  });
  assert.equal(response, {
    leases: [
      { leaseId: 1n, owner: "o", ttlMs: 1n, remainingMs: 1n, metadata: "", locks: 2, waiting: 0, principal: "bert" },
    ],
    nextPageToken: "",
  });
  assert.is(exchange(rows.listLeases, request, page).message.type, "denied");
});

test("the wait graph continues on a next page, or begins at given locks", () => {
  const next = { index: logIndex(12), edges: 3 };
  const page: Result = {
    type: "waitGraph",
    waits: [{ ...edge, isElection: true, sinceBlockerWaited: millis(5) }],
    isWhole: false,
    next,
  };
  const operationOf = (fields: Partial<GetWaitGraphRequest>) =>
    rows.getWaitGraph.toOperation(requestOf(rows.getWaitGraph, fields), arrivedAt);
  assert.equal(exchange(rows.getWaitGraph, {}, page).response, {
    waits: [{ ...toWait(edge), election: true, blockerWaitedAgoMs: 5n }],
    complete: false,
    nextPageToken: "12-3",
  });
  assert.equal(operationOf({ pageToken: "12-3" }), { type: "waits", limit: 1_000, after: next });
  assert.equal(operationOf({ locks: ["a"] }), { type: "waitChains", locks: ["a"], limit: 1_000 });
  assert.equal(operationOf({ locks: ["a", ""] }), invalidField("invalid locks[1]: missing (1 to 512 bytes of UTF-8)"));
});

test.run();
