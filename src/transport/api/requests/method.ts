// What a request needs to know about its method.

import type { IncomingHttpHeaders } from "node:http";
import type { BinaryReader, BinaryWriter } from "@bufbuild/protobuf/wire";
import type { MethodDefinition } from "@grpc/grpc-js";
import { type Millis, millis, type RequestId, type WallTime } from "../../../actors/core/scalars.ts";
import type { Operation, Result } from "../../../actors/formats/operations.ts";
import type { Caller } from "../../security/access.ts";
import type { Failure } from "../status-codes.ts";

/** An input that is invalid, or contradicts itself. */
export type RejectedRequest = Failure & { readonly type: "rejected" };

export const invalidField = (message: string): RejectedRequest => ({ type: "rejected", reason: "invalid", message });

/** A `Request` as its method sees it. */
export interface RequestView {
  readonly caller: Caller;
  readonly headers: IncomingHttpHeaders;
  readonly encoded: Uint8Array | undefined;
  readonly arrivedAt: WallTime;
  /** For `answer`: runs a part of the request. The promise stays pending if the request ends first. */
  ask<Input, Response>(method: Method<Input, Response>, input: Input, leftMax?: number): Promise<Response | Failure>;
}

/** Converts the decoded message of a client to an operation, and the result to a response. */
export interface Method<Input, Response> {
  /** "lockmgr.v1.LockService/Acquire" */
  readonly name: string;
  /** `arrivedAt` is for people only. */
  toOperation(input: Input, arrivedAt: WallTime, request: RequestView): Operation | RejectedRequest;
  /** The internal request id of a valid input; null if the client has given none. */
  requestId(input: Input, operation: Operation, request: RequestView): RequestId | null;
  /** How long the request may wait for its locks, in addition to the time limit of every call. */
  wait(input: Input): Millis;
  fromResult(result: Result, input: Input, request: RequestView): Response | Failure;
  /** For an interface whose responses can report a failure. */
  fromFailure?(failure: Failure): Response | Failure;
  /** For an input that takes no operation, or several. Null if it takes one. */
  answer?(input: Input, request: RequestView): Promise<Response | Failure> | null;
  /** No client has asked for the operation: it needs no right, and is neither counted nor audited. */
  readonly isInternal?: true;
}

export interface Codec<Message> {
  encode(message: Message): BinaryWriter;
  decode(input: BinaryReader | Uint8Array): Message;
}

/** A row of the table of methods. */
export interface ApiMethod<Input = object, Response = object> extends Method<Input, Response> {
  readonly codec: Codec<Input>;
  serialize(response: Response): Uint8Array;
  /** The LockStatus in the response, for the metrics. */
  lockStatus?(response: Response): number;
  trailers?(response: Response): Readonly<Record<string, string>> | undefined;
}

/** A row that takes no single operation. */
export function answered<Input, Response>(
  { path, responseSerialize }: MethodDefinition<Input, Response>,
  codec: Codec<Input>,
  answer: (input: Input, request: RequestView) => Promise<Response | Failure>,
): ApiMethod<Input, Response> {
  const name = path.slice(1);
  const hasNone = (): never => {
    throw new Error(`${name} has no operation`);
  };
  const conversions = { toOperation: hasNone, requestId: hasNone, fromResult: hasNone };
  return { name, codec, serialize: responseSerialize, wait: () => millis(0), answer, ...conversions };
}
