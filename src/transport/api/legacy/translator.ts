// Turns a call of an older interface into a call of the native path. A translator converts the request to an operation,
// and the result to a response; v1/invoke.ts does everything in between. The translators are in stateless.ts and
// leased.ts.

import { createHash } from "node:crypto";
import type { MethodDefinition } from "@grpc/grpc-js";
import type { CallId } from "../../../actors/core/messages.ts";
import { millis, type RequestId, requestId, type WallTime } from "../../../actors/core/scalars.ts";
import { isWrite, type Result } from "../../../actors/formats/operations.ts";
import type { Settings } from "../../../config/settings.ts";
import { type RequestContext, stopping } from "../request-context.ts";
import type { Failure } from "../status-codes.ts";
import { invalidField } from "../v1/conversions.ts";
import { beginNative, type Conversions, type NativeCall } from "../v1/invoke.ts";
import { type FieldLimits, idempotencyKeyBytesMax, limitProblem, name, number, ttlSecondsMax } from "../v1/limits.ts";
import type { NativeMethod } from "../v1/native-methods.ts";

export interface LegacyCall<Request> extends Omit<NativeCall<Request>, "size"> {
  /** The request encoded in protobuf, even if it arrived as JSON. */
  readonly bytes: Uint8Array;
  /** Identifies the request in retries; see `idempotencyKey`. */
  readonly key: string | null;
}

/** Begins a call, as `beginNative` does. */
export type Procedure<Request, Response> = (
  call: LegacyCall<Request>,
  done: (result: Response | Failure) => void,
) => CallId | null;

export interface LegacyMethod<Request = object, Response = object>
  extends Pick<NativeMethod<Request, Response>, "codec"> {
  readonly definition: MethodDefinition<Request, Response>;
  readonly begin: Procedure<Request, Response>;
}

export interface Translator<Request, Response>
  extends Omit<LegacyMethod<Request, Response>, "begin">,
    Pick<NativeMethod<Request, Response>, "toOperation"> {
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

export function translate<Request extends object, Response>(
  context: RequestContext,
  { definition, codec, toOperation, response }: Translator<Request, Response>,
  toFailure: (result: Result, request: Request) => Failure,
): LegacyMethod<Request, Response> {
  const limits = fieldLimits(context.settings);
  const conversions: Conversions<{ call: LegacyCall<Request>; arrivedAt: WallTime }, Response> = {
    toOperation: ({ call: { request, key }, arrivedAt }) => {
      const problem = keyProblem(key) ?? limitProblem(request, limits);
      const operation = problem === null ? toOperation(request, arrivedAt) : invalidField(problem);
      // These interfaces report a node that stops before they report a missing right.
      return operation.type !== "rejected" && context.calls.isClosed() ? { type: "rejected", ...stopping } : operation;
    },
    // Reads and renewals can be repeated, so only writes need deduplication.
    requestId: ({ call: { key, bytes } }, operation) =>
      key === null || !isWrite(operation) ? null : hashedRequestId(definition.path.slice(1), key, bytes),
    wait: () => millis(0),
    fromResult: (result, { call, arrivedAt }) => response(result, arrivedAt) ?? toFailure(result, call.request),
  };
  const begin: Procedure<Request, Response> = (call, done) => {
    const { bytes, caller, left, receivedAt, carrier } = call;
    const request = { call, arrivedAt: context.wallNow() };
    return beginNative(context, conversions, { request, size: bytes.length, caller, left, receivedAt, carrier }, done);
  };
  return { definition, codec, begin };
}

/**
 * The idempotency key of a request, or null. A retry with the same key gets the response of the first attempt.
 * `x-request-id` is not a key by default: applications forward it for tracing, so unrelated requests share it.
 */
export const idempotencyKey = (
  header: (name: string) => string | undefined,
  { isRequestIdHeaderUnique }: Settings,
): string | null => header("idempotency-key") || (isRequestIdHeaderUnique && header("x-request-id")) || null;

/** Each character of a header is one byte. */
const keyProblem = (key: string | null): string | null =>
  key !== null && key.length > idempotencyKeyBytesMax
    ? `invalid idempotency key: ${key.length} bytes (maximum ${idempotencyKeyBytesMax})`
    : null;

/** A retry has the same method, key and bytes. A request with the same key and other bytes is a different request. */
export const hashedRequestId = (method: string, key: string, bytes: Uint8Array): RequestId =>
  requestId(createHash("sha256").update(`${method}\0${key}\0`).update(bytes).digest("base64url").slice(0, 24));
