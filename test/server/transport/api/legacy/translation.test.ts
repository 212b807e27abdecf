// Conversions of requests and responses without a socket: every field, every row of the status tables, and the limits.

import { status } from "@grpc/grpc-js";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { fencingToken, instant, leaseId, millis } from "../../../../../src/actors/core/scalars.ts";
import type { Result } from "../../../../../src/actors/formats/operations.ts";
import { newLeasedMethods } from "../../../../../src/transport/api/legacy/leased.ts";
import { newStatelessMethods } from "../../../../../src/transport/api/legacy/stateless.ts";
import { hashedRequestId } from "../../../../../src/transport/api/legacy/translator.ts";
import { idempotencyKeyBytesMax, textBytesMax, textProblem } from "../../../../../src/transport/api/limits.ts";
import type { Method } from "../../../../../src/transport/api/requests/method.ts";
import { run } from "../../../../../src/transport/api/requests/request.ts";
import { grpcStatus, httpStatus, isFailure } from "../../../../../src/transport/api/status-codes.ts";
import { anyone } from "../../security/callers.ts";
import { holder } from "../scripted-gateway.ts";
import { arrivedAt, openContext } from "../v1/context.ts";

const test = suite("transport/api/translation");

function openMethods() {
  const { context, messages } = openContext();
  return { context, messages, methods: newStatelessMethods(context) };
}

const request = { lockId: "the lock", clientId: "the client", timeoutMs: 7000n };
const incomingCall = (key?: string) => ({
  input: request,
  size: 10,
  encoded: new Uint8Array(10),
  caller: anyone(),
  headers: { "idempotency-key": key },
  left: 1_050,
  receivedAt: instant(5),
});

/** The response of a method to a result of the gateway. */
function responseTo<Response extends object>(
  select: (methods: ReturnType<typeof newStatelessMethods>) => Method<typeof request, Response>,
  result: Result,
): Response {
  const { context, methods } = openMethods();
  const responses: Response[] = [];
  const { call } = run(
    context,
    select(methods),
    incomingCall(),
    (response) => !isFailure(response) && responses.push(response),
  );
  context.calls.result(call, result);
  assert.is(responses.length, 1);
  return responses[0] as Response;
}

test("an acquire reaches the gateway with all its fields", () => {
  const { context, messages, methods } = openMethods();
  run(context, methods.acquireLock, incomingCall("an id"), () => assert.unreachable());
  assert.equal(messages, [
    {
      type: "request",
      call: 1,
      requestId: hashedRequestId("com.geastalt.lock.grpc.LockService/AcquireLock", "an id", new Uint8Array(10)),
      operation: {
        type: "acquire",
        lock: "the lock",
        owner: "the client",
        under: { ttl: 7000 },
        requestedAt: arrivedAt,
      },
      // The encoded size, and the additional memory of a request.
      bytes: 10 + 64,
      budget: 1_000,
      receivedAt: 5,
    },
  ]);
});

test("a request is identified by procedure, key and bytes together", () => {
  const bytes = Buffer.from("bytes");
  const ids = [
    hashedRequestId("Service/Acquire", "key", bytes),
    hashedRequestId("Service/Release", "key", bytes),
    hashedRequestId("Service/Acquire", "another", bytes),
    hashedRequestId("Service/Acquire", "key", Buffer.from("others")),
    hashedRequestId("Service/Acquire", "keyb", Buffer.from("ytes")),
  ];
  assert.is(new Set(ids).size, ids.length);
  // A retry may reach a node of another release.
  assert.is(ids[0], "ufOYG5LRiRe2ZdsuWgMv3Fpd");
});

test("an idempotency key, a name and a ttl may be as long as the limit", () => {
  const { context, messages, methods } = openMethods();
  run(context, methods.acquireLock, incomingCall("x".repeat(idempotencyKeyBytesMax)), () => assert.unreachable());
  const results: unknown[] = [];
  run(context, methods.acquireLock, incomingCall("x".repeat(idempotencyKeyBytesMax + 1)), (result) =>
    results.push(result),
  );
  assert.is(messages.length, 1);
  assert.is(results.length, 1);
  assert.is(textProblem("name", "x".repeat(textBytesMax)), null);
  assert.match(textProblem("name", "x".repeat(textBytesMax + 1)) ?? "", "maximum 512");
  assert.match(textProblem("name", "ä".repeat(textBytesMax / 2 + 1)) ?? "", "maximum 512");
  const { createLease } = newLeasedMethods(openContext({ leaseMsMax: millis(3_600_999) }).context);
  const isSent = (ttlSeconds: bigint): boolean =>
    run(context, createLease, { ...incomingCall(), input: { ownerId: "me", ttlSeconds } }, () => undefined).state !==
    "ended";
  assert.equal([0n, 1n, 3600n, 3601n].map(isSent), [false, true, true, false]);
});

test("a node that stops rejects new calls", () => {
  const { context, messages, methods } = openMethods();
  context.calls.close();
  const results: unknown[] = [];
  const { state } = run(context, methods.acquireLock, incomingCall(), (one) => results.push(one));
  assert.equal([state, messages.length, context.calls.inProgress()], ["ended", 0, 0]);
  const [failure] = results as [object];
  assert.ok(isFailure(failure) && failure.reason === "stopping");
});

test("the remaining time of a lock is in whole milliseconds, rounded up and never negative", () => {
  const rows: [number, bigint][] = [
    [1233.2, 1234n],
    [0.4, 1n],
    [0, 0n],
    [-3, 0n],
  ];
  for (const [remaining, ttlMs] of rows) {
    const locked: Result = { type: "locked", holder: { ...holder, remaining: millis(remaining) } };
    const response = responseTo(({ checkLock }) => checkLock, locked);
    assert.equal([response.ttlMs, response.expiresAt], [ttlMs, BigInt(Math.floor(arrivedAt + remaining))]);
  }
});

test("expires_at is the arrival of the request plus the ttl", () => {
  const granted: Result = { type: "granted", lease: leaseId(1), token: fencingToken(5), ttl: millis(7000) };
  const response = responseTo(({ acquireLock }) => acquireLock, granted);
  assert.equal([response.fencingToken, response.expiresAt], [5n, BigInt(arrivedAt + 7000)]);
});

const { FAILED_PRECONDITION, INVALID_ARGUMENT, NOT_FOUND, PERMISSION_DENIED, RESOURCE_EXHAUSTED, UNAVAILABLE } = status;

test("every reason has a gRPC status and an HTTP status", () => {
  const rows: [keyof typeof grpcStatus, status, number][] = [
    ["no-leader", UNAVAILABLE, 503],
    ["unknown-outcome", UNAVAILABLE, 503],
    ["overloaded", RESOURCE_EXHAUSTED, 429],
    ["waiting-full", RESOURCE_EXHAUSTED, 429],
    ["disk-full", RESOURCE_EXHAUSTED, 507],
    ["log-full", RESOURCE_EXHAUSTED, 429],
    ["lock-table-full", RESOURCE_EXHAUSTED, 429],
    ["no-quorum", UNAVAILABLE, 503],
    ["stopping", UNAVAILABLE, 503],
    ["not-upgraded", status.UNIMPLEMENTED, 501],
    ["held", FAILED_PRECONDITION, 409],
    ["grantEnded", FAILED_PRECONDITION, 409],
    ["leaseUnknown", NOT_FOUND, 404],
    ["leaseEnded", FAILED_PRECONDITION, 409],
    ["leaseInUse", FAILED_PRECONDITION, 409],
    ["ticketSpent", FAILED_PRECONDITION, 409],
    ["ticketDiffers", status.INVALID_ARGUMENT, 400],
    ["ticketOfAnother", status.PERMISSION_DENIED, 403],
    ["ticketOfAnotherCluster", NOT_FOUND, 404],
    ["leaseOfAnother", PERMISSION_DENIED, 403],
    ["notHeld", NOT_FOUND, 404],
    ["grantExpired", FAILED_PRECONDITION, 409],
    ["staleToken", FAILED_PRECONDITION, 409],
    ["heldByAnotherLease", PERMISSION_DENIED, 403],
    ["heldByAnotherOwner", PERMISSION_DENIED, 403],
    ["forgotten", UNAVAILABLE, 503],
    ["busy", FAILED_PRECONDITION, 409],
    ["waitTimedOut", FAILED_PRECONDITION, 409],
    ["requestCancelled", FAILED_PRECONDITION, 409],
    ["deadlock", FAILED_PRECONDITION, 409],
    ["limitDiffers", FAILED_PRECONDITION, 409],
    ["queueFull", RESOURCE_EXHAUSTED, 429],
    ["quota", RESOURCE_EXHAUSTED, 429],
    ["rateLimited", RESOURCE_EXHAUSTED, 429],
    ["forbidden", status.PERMISSION_DENIED, 403],
    ["unauthenticated", status.UNAUTHENTICATED, 401],
    ["keysUnavailable", status.UNAVAILABLE, 503],
    ["accessChanged", status.UNAVAILABLE, 503],
    ["memberRejected", FAILED_PRECONDITION, 409],
    ["historyOff", FAILED_PRECONDITION, 409],
    ["historyUnavailable", status.UNAVAILABLE, 503],
    ["invalidPageToken", INVALID_ARGUMENT, 400],
    ["invalid", INVALID_ARGUMENT, 400],
    ["conflict", INVALID_ARGUMENT, 409],
    ["revisionGone", status.OUT_OF_RANGE, 410],
    ["unread", RESOURCE_EXHAUSTED, 429],
    ["deadlineExceeded", status.DEADLINE_EXCEEDED, 504],
    ["unserved", status.UNIMPLEMENTED, 501],
    ["unexpected", status.INTERNAL, 500],
  ];
  for (const [reason, grpc, http] of rows) assert.equal([grpcStatus[reason], httpStatus[reason]], [grpc, http], reason);
  assert.is(rows.length, Object.keys(grpcStatus).length);
});

test.run();
