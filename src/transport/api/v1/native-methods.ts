// Makes the methods of a running node from the rows of methods.ts, with the limits of its settings.

import type { MethodDefinition } from "@grpc/grpc-js";
import { millis, type RequestId, type WallTime } from "../../../actors/core/scalars.ts";
import type { Operation, Result } from "../../../actors/formats/operations.ts";
import * as clusterProto from "../../generated/lockmgr/v1/cluster.ts";
import * as electionProto from "../../generated/lockmgr/v1/election.ts";
import * as historyProto from "../../generated/lockmgr/v1/history.ts";
import * as lockProto from "../../generated/lockmgr/v1/lock.ts";
import type { Demand } from "../../generated/lockmgr/v1/types.ts";
import { errorMessage } from "../error-messages.ts";
import { limitProblem } from "../limits.ts";
import { type ApiMethod, type Codec, invalidField, type RejectedRequest } from "../requests/method.ts";
import { type Failure, reasonOf } from "../status-codes.ts";
import { nativeRequestId } from "./conversions.ts";
import { type Context, limitsOf, type Row, rows } from "./methods.ts";

export interface NativeMethod<Input, Response> extends ApiMethod<Input, Response> {
  /** These three need no request. */
  toOperation(input: Input, arrivedAt: WallTime): Operation | RejectedRequest;
  requestId(input: Input): RequestId | null;
  fromResult(result: Result, input: Input): Response | Failure;
  /** The input as a session sends it on. */
  withLease(input: Input, lease: bigint): object;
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
  row: Row<AnyRequest, object> & Pick<MethodDefinition<AnyRequest, object>, "path" | "responseSerialize">,
): NativeMethod<AnyRequest, object> {
  const { path, toOperation, scope, wait, withLease, response } = row;
  const limits = limitsOf(path.slice(1), context.settings);
  return {
    name: path.slice(1),
    // buf checks that the request of a method has this name.
    codec: generated[`${path.slice(path.lastIndexOf("/") + 1)}Request`] as Codec<AnyRequest>,
    serialize: row.responseSerialize,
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
