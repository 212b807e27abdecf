// Makes the methods of a running node from the rows of methods.ts, with the limits of its settings.

import type { BinaryReader, BinaryWriter } from "@bufbuild/protobuf/wire";
import type { CallId } from "../../../actors/core/messages.ts";
import { type Millis, millis, type RequestId, type WallTime } from "../../../actors/core/scalars.ts";
import type { Operation, Result } from "../../../actors/formats/operations.ts";
import * as clusterProto from "../../generated/lockmgr/v1/cluster.ts";
import * as electionProto from "../../generated/lockmgr/v1/election.ts";
import * as historyProto from "../../generated/lockmgr/v1/history.ts";
import * as lockProto from "../../generated/lockmgr/v1/lock.ts";
import type { Demand } from "../../generated/lockmgr/v1/types.ts";
import type { Caller } from "../../security/access.ts";
import { errorMessage } from "../error-messages.ts";
import { type Failure, reasonOf } from "../status-codes.ts";
import { invalidField, nativeRequestId, type RejectedRequest } from "./conversions.ts";
import { limitProblem } from "./limits.ts";
import { type Context, limitsOf, type Row, rows } from "./methods.ts";

interface Codec<Message> {
  readonly encode: (message: Message) => BinaryWriter;
  readonly decode: (input: BinaryReader | Uint8Array) => Message;
}

export interface NativeMethod<Request, Response> {
  /** "lockmgr.v1.LockService/Acquire". */
  readonly name: string;
  readonly codec: Codec<Request>;
  /** The operation, or why the request is rejected. `arrivedAt` is for people only. */
  readonly toOperation: (request: Request, arrivedAt: WallTime) => Operation | RejectedRequest;
  /** The internal request id; null if the client has given none. Only for valid requests. */
  readonly requestId: (request: Request) => RequestId | null;
  /** How long the request may wait in its queues, in addition to the time limit of every call. */
  readonly wait: (request: Request) => Millis;
  /** The request as a session sends it on. */
  readonly withLease: (request: Request, lease: bigint) => object;
  /** The response for a final result. `toQueued` of messages.ts converts results that are not final. */
  readonly fromResult: (result: Result, request: Request) => Response | Failure;
  /** Replaces `beginNative`, for a method that needs more than the result of its operation. */
  readonly begin?: (
    call: { readonly caller: Caller; readonly request: Request },
    done: (result: Response | Failure) => void,
  ) => CallId | null;
}

type MethodOf<Given> = Given extends Row<infer Request, infer Response> ? NativeMethod<Request, Response> : never;
export type NativeMethods = { readonly [Key in keyof typeof rows]: MethodOf<(typeof rows)[Key]> };

export const newNativeMethods = (context: Context) =>
  Object.fromEntries(
    Object.entries(rows).map(([key, each]) => [key, method(context, each as never)]),
  ) as unknown as NativeMethods;

/** The fields of requests that all methods treat alike. */
interface AnyRequest {
  readonly requestId?: string;
  readonly lock?: string;
  readonly election?: string;
  readonly demands?: readonly Demand[];
}

/** The lock that error messages name. */
export const lockOf = ({ lock, election, demands }: AnyRequest): string => demands?.[0]?.lock ?? lock ?? election ?? "";

const generated: Readonly<Record<string, unknown>> = {
  ...lockProto,
  ...electionProto,
  ...clusterProto,
  ...historyProto,
};

/** Adds to a row what all methods have in common. */
function method(
  context: Context,
  { path, toOperation, scope, wait, withLease, response }: Row<AnyRequest, object> & { readonly path: string },
): NativeMethod<AnyRequest, object> {
  const limits = limitsOf(path.slice(1), context.settings);
  return {
    name: path.slice(1),
    // buf checks that the request of a method has this name.
    codec: generated[`${path.slice(path.lastIndexOf("/") + 1)}Request`] as Codec<AnyRequest>,
    toOperation: (request, arrivedAt) => {
      const problem = limitProblem(request, limits);
      return problem === null ? toOperation(request, arrivedAt, context) : invalidField(problem);
    },
    requestId: (request) =>
      scope === undefined || !request.requestId ? null : nativeRequestId(scope(request), request.requestId),
    wait: wait ?? (() => millis(0)),
    withLease: withLease ?? ((request) => request),
    fromResult: (result, request) => {
      const message = result.type === "refused" ? null : response(result, request, context);
      if (message !== null) return message;
      const reason = reasonOf(result.type === "refused" ? result.refusal : result.type);
      if (reason !== "unexpected")
        return { reason, message: errorMessage(result, lockOf(request), context.clusterStatus()) };
      return scope === undefined || !request.requestId
        ? { reason, message: `unexpected response: ${result.type}` }
        : { reason: "conflict", message: "request_id was already used for a different request" };
    },
  };
}
