// Makes a row of the table of methods for an older interface. A translator converts the request to an operation, and the
// result to a response. The translators are in stateless.ts and leased.ts.

import { createHash } from "node:crypto";
import type { IncomingHttpHeaders } from "node:http";
import type { MethodDefinition } from "@grpc/grpc-js";
import { millis, type RequestId, requestId, type WallTime } from "../../../actors/core/scalars.ts";
import { isWrite, type Operation, type Result } from "../../../actors/formats/operations.ts";
import type { Settings } from "../../../config/settings.ts";
import { type FieldLimits, idempotencyKeyBytesMax, limitProblem, name, number, ttlSecondsMax } from "../limits.ts";
import { type RequestContext, stopping } from "../request-context.ts";
import { type ApiMethod, type Codec, invalidField, type RejectedRequest } from "../requests/method.ts";
import type { Failure } from "../status-codes.ts";

export interface Translator<Input, Response> {
  readonly definition: MethodDefinition<Input, Response>;
  readonly codec: Codec<Input>;
  readonly toOperation: (input: Input, arrivedAt: WallTime) => Operation | RejectedRequest;
  /** Null: the result is a failure. */
  readonly response: (result: Result, arrivedAt: WallTime) => Response | null;
}

/** A field has the same limit in every request. A lease id that is too large names an unknown lease. */
const fieldLimits = (settings: Settings): FieldLimits => ({
  lockId: name,
  clientId: name,
  lockName: name,
  ownerId: name,
  leaseId: number(1, Number.POSITIVE_INFINITY),
  ttlSeconds: number(1, ttlSecondsMax(settings)),
});

export function translate<Input extends object, Response>(
  { settings, calls }: RequestContext,
  { definition, codec, toOperation, response }: Translator<Input, Response>,
  toFailure: (result: Result, input: Input) => Failure,
): ApiMethod<Input, Response> {
  const limits = fieldLimits(settings);
  const method = definition.path.slice(1);
  return {
    name: method,
    codec,
    serialize: definition.responseSerialize,
    toOperation: (input, arrivedAt, { headers }) => {
      const problem = keyProblem(idempotencyKey(headers, settings)) ?? limitProblem(input, limits);
      const operation = problem === null ? toOperation(input, arrivedAt) : invalidField(problem);
      // These interfaces report a node that stops before they report a missing right.
      return operation.type !== "rejected" && calls.isClosed() ? { type: "rejected", ...stopping } : operation;
    },
    requestId: (input, operation, { headers, encoded }) => {
      const key = idempotencyKey(headers, settings);
      // Reads and renewals can be repeated, so only writes need deduplication.
      if (key === null || !isWrite(operation)) return null;
      return hashedRequestId(method, key, encoded ?? codec.encode(input).finish());
    },
    wait: () => millis(0),
    fromResult: (result, input, { arrivedAt }) => response(result, arrivedAt) ?? toFailure(result, input),
  };
}

/**
 * The idempotency key of a request, or null. A retry with the same key gets the response of the first attempt.
 * `x-request-id` is not a key by default: applications forward it for tracing, so unrelated requests share it.
 */
const idempotencyKey = (headers: IncomingHttpHeaders, { isRequestIdHeaderUnique }: Settings): string | null =>
  (headers["idempotency-key"] || (isRequestIdHeaderUnique && headers["x-request-id"]) || null)?.toString() ?? null;

/** Each character of a header is one byte. */
const keyProblem = (key: string | null): string | null =>
  key !== null && key.length > idempotencyKeyBytesMax
    ? `invalid idempotency key: ${key.length} bytes (maximum ${idempotencyKeyBytesMax})`
    : null;

/** A retry has the same method, key and bytes. A request with the same key and other bytes is a different request. */
export const hashedRequestId = (method: string, key: string, bytes: Uint8Array): RequestId =>
  requestId(createHash("sha256").update(`${method}\0${key}\0`).update(bytes).digest("base64url").slice(0, 24));
