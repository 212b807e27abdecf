// A session without a socket: the frames to its client and the messages to the gateway are lists.

import { status } from "@grpc/grpc-js";
import type { CallId } from "../../../../../src/actors/core/messages.ts";
import { fencingToken, leaseId, logIndex, millis } from "../../../../../src/actors/core/scalars.ts";
import type { Result } from "../../../../../src/actors/formats/operations.ts";
import type { RequestContext } from "../../../../../src/transport/api/request-context.ts";
import type { Failure } from "../../../../../src/transport/api/status-codes.ts";
import { newNativeMethods } from "../../../../../src/transport/api/v1/native-methods.ts";
import { newClusterUid } from "../../../../../src/transport/api/v1/session/cluster-uid.ts";
import { newSessionMethods } from "../../../../../src/transport/api/v1/session/methods.ts";
import { Session } from "../../../../../src/transport/api/v1/session/session.ts";
import {
  type ServerMessage,
  type SessionRequest,
  SessionResponse,
} from "../../../../../src/transport/generated/lockmgr/v1/lock.ts";
import type { Caller } from "../../../../../src/transport/security/access.ts";
import { anyone } from "../../security/callers.ts";
import { PipedStream } from "../piped-stream.ts";
import { settings } from "../scripted-gateway.ts";
import { acquireRequest, type event, openContext } from "./context.ts";
import type { ClientPayload } from "./session-client.ts";

const never = 2 ** 30;

export function newTestSession({
  keepaliveMs = never,
  caller = anyone(),
  inflightBytesMax = 1 << 24,
  ...parts
}: { keepaliveMs?: number; caller?: Caller; inflightBytesMax?: number } & Partial<
  Pick<RequestContext, "cluster" | "clusterStatus">
> = {}) {
  const { config } = settings();
  const node = { ...config.node, inflightBytesMax, inflightMax: 10_000 };
  const { context, messages, advance } = openContext({ config: { ...config, node } });
  const frames: ServerMessage[][] = [];
  const pending: (() => void)[] = [];
  let isReading = true;
  /** The callbacks of frames that the client has not read yet. */
  const unread: (() => void)[] = [];
  const readAll = (): void => {
    for (const taken of unread.splice(0)) taken();
  };
  const pipe = { paused: 0, resumed: 0, ended: undefined as Failure | null | undefined };
  const counted: string[] = [];
  const wire = {
    caller,
    send: (frame: Uint8Array, taken = () => {}) => {
      frames.push(SessionResponse.decode(frame).messages);
      unread.push(taken);
    },
    pause: () => void pipe.paused++,
    resume: () => void pipe.resumed++,
    end: () => {
      pipe.ended = null;
    },
    cut: () => undefined,
    fail: (failure: Failure) => {
      pipe.ended = failure;
    },
  };
  const stream = new PipedStream(context, wire);
  const served = new Session(
    {
      context: { ...context, ...parts },
      methods: newSessionMethods(Object.values(newNativeMethods(context))),
      cluster: newClusterUid({ ...context, ...parts }),
      meterOf: (name) => ({ count: (code) => void counted.push(`${name} ${code}`) }),
      keepaliveMs,
      soon: (flush) => void pending.push(flush),
    },
    stream,
  );
  const session = {
    received: (request: SessionRequest, length: number) => served.received(request, { length }),
    halfClosed: () => served.halfClosed(),
    cancel: () => stream.close(status.CANCELLED),
  };
  const turn = (): void => {
    for (const flush of pending.splice(0)) flush();
  };
  /** The frames since the last call. */
  const takeFrames = (): ServerMessage[][] => {
    turn();
    if (isReading) readAll();
    return frames.splice(0);
  };
  let last = 0n;
  const send = (...payloads: (ClientPayload | undefined)[]): void =>
    session.received({ messages: payloads.map((message) => ({ id: ++last, message })) }, 100);
  const requests = () => messages.filter((message) => message.type === "request");
  const lastCall = (type: "request" | "watch" = "request"): CallId =>
    (messages.findLast((message) => message.type === type) as { call: CallId }).call;
  const result = (value: Result, call = lastCall()): void => context.calls.result(call, value);
  const watched = (revision: number, events = [] as ReturnType<typeof event>[], call = lastCall("watch")): void =>
    context.calls.watched({ type: "watched", call, revision: logIndex(revision), events });
  return {
    context,
    messages,
    advance,
    session,
    pipe,
    counted,
    send,
    takeFrames,
    requests,
    lastCall,
    result,
    watched,
    stall: () => {
      isReading = false;
    },
    read: () => {
      isReading = true;
      readAll();
    },
  };
}

export const open = { owner: "me", ttlMs: 10_000n, metadata: "", requestId: "" };
export const hello = (lease = 0n, afterRevision = 0n): ClientPayload => ({
  $case: "hello",
  value: { leaseId: lease, open, afterRevision },
});
export const check = (lock: string): ClientPayload => ({ $case: "check", value: { lock } });
export const acquire = (waitMs = 0n): ClientPayload => ({
  $case: "acquire",
  value: acquireRequest({ under: { $case: "leaseId", value: 0n }, waitMs, requestId: "r" }),
});
export const opened: Result = { type: "leaseOpened", lease: leaseId(7), ttl: millis(10_000) };
export const granted: Result = { type: "granted", lease: leaseId(7), token: fencingToken(9), ttl: millis(10_000) };
export const free: Result = { type: "lockView", lock: { lock: "a", grants: [], delays: [], queue: 0 } };

/** A session after its welcome. */
export function newOpenSession(changes: Parameters<typeof newTestSession>[0] = {}) {
  const harness = newTestSession(changes);
  harness.send(hello());
  harness.result(opened);
  harness.watched(20);
  harness.takeFrames();
  return harness;
}

export const cases = (frames: ServerMessage[][]) =>
  frames.flat().map(({ id, message }) => [Number(id), message?.$case]);
export const errors = (frames: ServerMessage[][]) =>
  frames.flat().map(({ id, message }) => (message?.$case === "error" ? [Number(id), message.value.reason] : message));
