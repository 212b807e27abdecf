// Serves a call of the native interface over HTTP. If the request waits in its queues, the response is delayed for up
// to 55 s (long polling), because proxies close slower ones, or for as long as the client prefers. Then the client gets
// the status 202 and its queue position. The request keeps its position; the client repeats it with the same request
// id.

import { randomUUID } from "node:crypto";
import type { DescMessage } from "@bufbuild/protobuf";
import { status } from "@grpc/grpc-js";
import type { FastifyReply, FastifyRequest } from "fastify";
import type { CallId } from "../../../actors/messages.ts";
import type { Result } from "../../../actors/operations.ts";
import { type Instant, millis } from "../../../actors/scalars.ts";
import type { CampaignResponse } from "../../generated/lockmgr/v1/election.ts";
import type { AcquireResponse } from "../../generated/lockmgr/v1/lock.ts";
import type { Queued } from "../calls.ts";
import { methodNamed } from "../descriptors.ts";
import { errorMessage } from "../error-messages.ts";
import type { OpenStreams } from "../grpc/unary.ts";
import type { Meter } from "../metrics.ts";
import type { RequestContext } from "../request-context.ts";
import { type Failure, isFailure } from "../status-codes.ts";
import { beginNative } from "../v1/invoke.ts";
import { toQueued } from "../v1/messages.ts";
import type { NativeMethod } from "../v1/methods.ts";
import { type Message, writeMessage } from "./message-json.ts";
import { respond, respondAcquired, respondFailure, respondQueued } from "./response.ts";
import type { NativeRoute } from "./routes.ts";

/** How long the response to a waiting request is delayed. */
const holdMsMax = 55_000;

/** What every route needs. */
export interface RouteContext {
  readonly context: RequestContext;
  readonly meter: Meter;
  /** The streams that must be ended when the node stops. */
  readonly streams: OpenStreams;
}

/** A decoded request, and the reply to it. */
export interface HttpCall {
  readonly message: Message;
  /** The size of the request in bytes. */
  readonly size: number;
  readonly request: FastifyRequest;
  readonly reply: FastifyReply;
}

export type Serve = (call: HttpCall) => void;

/** Serves a route that has one response. */
export function serveCall(route: NativeRoute, method: NativeMethod<Message, object>, options: RouteContext): Serve {
  const { context, meter, streams } = options;
  const write = writer(route, context, methodNamed(route.call).output);
  return ({ message: received, size, request, reply }) => {
    const startedAt = context.now();
    let queuedAt: Instant | null = null;
    const count = (code: status): void => meter.count(code, 0, millis((queuedAt ?? context.now()) - startedAt));
    const waitMs = method.wait(received);
    // The client needs a request id to find its waiting request again.
    const message = waitMs > 0 && received.requestId === "" ? { ...received, requestId: randomUUID() } : received;
    const holdMs = Math.min(holdMsMax, preferredMs(request.headers.prefer));
    let call: CallId | null = null;
    let last: Result | null = null;
    const hold = newHold(holdMs, (queued) => {
      if (call === null || !context.calls.cancel(call)) return;
      end();
      respondQueued(reply, toQueued(queued), request.url, String(message.requestId));
      count(status.OK);
    });
    const end = (): void => {
      hold.end();
      streams.delete(stop);
    };
    const done = (result: object | Failure): void => {
      end();
      count(isFailure(result) ? respondFailure(reply, forRoute(route, result)) : write(reply, result, message, last));
    };
    const stop = (failure: Failure): void => {
      if (call !== null && context.calls.cancel(call)) done(failure);
    };
    const fromResult = (result: Result, request: Message): object | Failure => {
      last = result;
      return method.fromResult(result, request);
    };
    const onQueued = (queued: Queued): void => {
      queuedAt ??= context.now();
      hold.onQueued(queued);
    };
    const left = waitMs > 0 ? holdMs + context.settings.requestMsMax : Number.POSITIVE_INFINITY;
    const nativeCall = {
      request: message,
      size,
      caller: request.caller,
      left,
      onQueued,
      receivedAt: startedAt,
      carrier: request.headers,
    };
    call = beginNative(context, { ...method, fromResult }, nativeCall, done);
    if (call === null) return;
    if (waitMs > 0) {
      hold.begin();
      // When the node stops, waiting requests end at once; others have a moment to complete.
      streams.add(stop, request.caller);
    }
    reply.raw.on("close", () => {
      if (call === null || !context.calls.cancel(call)) return;
      end();
      count(status.CANCELLED);
    });
  };
}

/** Returns the function that writes a successful response and returns its status code for the metrics. */
function writer(
  { style }: NativeRoute,
  { clusterStatus }: RequestContext,
  schema: DescMessage,
): (reply: FastifyReply, result: object, message: Message, last: Result | null) => status {
  if (style === "acquired") {
    return (reply, result, message, last) =>
      respondAcquired(
        reply,
        acquired(result),
        last === null ? "" : errorMessage(last, lockOf(message), clusterStatus()),
      );
  }
  return (reply, result) => {
    respond(reply, 200, writeMessage(result, schema));
    return status.OK;
  };
}

/** A campaign has the same result as the acquisition of a lock. */
function acquired(response: object): AcquireResponse {
  const { result } = response as AcquireResponse | CampaignResponse;
  return result !== undefined && "result" in result ? result : (response as AcquireResponse);
}

/** The lock that an error message names. */
function lockOf(message: Message): string {
  const [demand] = (message.demands ?? []) as readonly { readonly lock: string }[];
  return demand?.lock ?? String(message.election ?? "");
}

/** The route for a single lock has the fields of its demand in the request itself. */
const forRoute = ({ single }: NativeRoute, failure: Failure): Failure =>
  single ? { ...failure, message: failure.message.replace(/^invalid demands\[0\]\./, "invalid ") } : failure;

/** The `wait` of a `Prefer` header (RFC 7240), in milliseconds. */
function preferredMs(header: string | readonly string[] | undefined): number {
  const seconds = /(?:^|[,;\s])wait\s*=\s*"?(\d{1,9})(?!\d)/i.exec(String(header ?? ""))?.[1];
  return seconds === undefined ? Number.POSITIVE_INFINITY : Number(seconds) * 1000;
}

/** Calls `onTimeout` when `holdMs` have passed and the request is known to be waiting. */
function newHold(holdMs: number, onTimeout: (queued: Queued) => void) {
  let queued: Queued | null = null;
  let hasTimedOut = false;
  let timer: NodeJS.Timeout | undefined;
  const check = (): void => {
    if (hasTimedOut && queued !== null) onTimeout(queued);
  };
  return {
    begin: () => {
      timer = setTimeout(() => {
        hasTimedOut = true;
        check();
      }, holdMs);
    },
    onQueued: (position: Queued): void => {
      queued = position;
      check();
    },
    end: () => clearTimeout(timer),
  };
}
