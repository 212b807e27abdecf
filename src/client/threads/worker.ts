// The connection of the program's thread to the keeper in its worker thread. Matches messages to calls, and fails all
// calls when the worker thread ends. The thread starts with the first call.

import { MessageChannel, type MessagePort, receiveMessageOnPort, SHARE_ENV, Worker } from "node:worker_threads";
import { workingDirectoryProblem } from "../../system/working-directory.ts";
import { LockError } from "../errors.cts";
import { threadSource } from "../host/thread.bundle.cjs";
import { closed, unknownResponse } from "../keeper/errors.ts";
import { TransientMap } from "../keeper/transient-map.ts";
import { onAbort } from "../locks/abort.ts";
import { Origins } from "../queries/origins.ts";
import type {
  CallNumber,
  ClientPayload,
  Close,
  ErrorData,
  FromKeeper,
  ServerPayload,
  Setting,
  ToKeeper,
} from "./messages.ts";
import { passClockOn } from "./monotonic.ts";
import { newOutbox } from "./outbox.ts";

/** A message about a call, or about the lock that the call has acquired. */
export type CallMessage = Extract<FromKeeper, { readonly call: CallNumber }>;
export type ClientNews = Exclude<FromKeeper, CallMessage>;

type ResponseOf<Case> = Extract<ServerPayload, { $case: Case }>["value"];

export interface Link {
  readonly origins: Origins;
  /** Starts the worker thread without a call. */
  readonly start: () => void;
  /** A query without a `clusterUid` is bound to the cluster that has given its ids. */
  readonly post: (message: ToKeeper) => void;
  /** Starts a call. `onMessage` gets its messages until `endCall`. */
  readonly newCall: (onMessage: (message: CallMessage) => void) => CallNumber;
  readonly endCall: (call: CallNumber) => void;
  /** Sends a message to the service, and resolves with its response, which must be of the expected kind. */
  readonly query: <Case extends ServerPayload["$case"]>(
    payload: ClientPayload,
    expected: Case,
    signal?: AbortSignal,
    clusterUid?: string,
    /** Default: the request timeout. Null: no limit. */
    timeoutMs?: number | null,
  ) => Promise<ResponseOf<Case>>;
  /** Handles all messages that the keeper has sent, without waiting for the event loop, which may be blocked. */
  readonly drain: () => void;
  /** Resolves when the worker thread has ended, or for a caller inside blocks when only such callers are left. */
  readonly close: (how: Required<Omit<Close, "type">>) => Promise<void>;
  /** Ends the worker thread at once. */
  readonly terminate: () => Promise<void>;
}

export const toError = ({ code, message, details }: ErrorData, cause?: unknown): LockError =>
  new LockError(code, message, { cause, ...(details === undefined ? {} : { details }) });

export const abortedError = (signal: AbortSignal): LockError =>
  new LockError("ABORTED", "the call was aborted", { cause: signal.reason });

export const closedError = (): LockError => toError(closed);

/**
 * An error from a message of the keeper has the stack of the message handler. Call this where a call throws it: in an
 * async function, the new stack has the functions that await that one. The error keeps its identity.
 */
export function withCallerStack(error: unknown): unknown {
  if (error instanceof LockError) Error.captureStackTrace(error, withCallerStack);
  return error;
}

/** The same for `Promise.catch`. */
export function throwToCaller(error: unknown): never {
  throw withCallerStack(error);
}

const batchMax = 32;

interface Thread {
  readonly worker: Worker;
  readonly port: MessagePort;
  readonly ended: Promise<void>;
}

function startThread(setting: Setting): Thread {
  const problem = workingDirectoryProblem();
  if (problem !== null) throw new LockError("UNSUPPORTED", problem);
  const { port1: port, port2 } = new MessageChannel();
  passClockOn();
  const worker = new Worker(threadSource, {
    // A program that is bundled has no file of this package.
    eval: true,
    workerData: { setting, port: port2 },
    transferList: [port2],
    name: "lockmgr",
    // Flags of the program, such as --input-type, must not apply to the worker thread.
    execArgv: [],
    // Node.js crashes when it copies a variable whose name is not UTF-8.
    env: SHARE_ENV,
  });
  return { worker, port, ended: new Promise((resolve) => worker.once("exit", () => resolve())) };
}

export function newLink(
  setting: Setting,
  activeTraceparent: () => string | undefined,
  onNews: (message: ClientNews) => void,
): Link {
  let thread: Thread | undefined;
  const closingInside: (() => void)[] = [];
  const calls = new TransientMap<CallNumber, (message: CallMessage) => void>();
  let lastCall = 0;
  /** Why no further call can begin. */
  let end: ErrorData | null = null;
  const send = newOutbox<ToKeeper>((messages) => thread?.port.postMessage(messages), batchMax);
  const origins = new Origins();
  const post = (given: ToKeeper): void => {
    const message =
      given.type === "query" ? { ...given, clusterUid: given.clusterUid || origins.of(given.payload) } : given;
    const isCall = message.type === "acquire" || message.type === "release" || message.type === "query";
    const traceparent = isCall ? activeTraceparent() : undefined;
    send(isCall && traceparent !== undefined ? { ...message, traceparent } : message);
  };

  // A message can abort a signal whose listener drains, too. So the rest of the batch is not a local variable.
  let rest: FromKeeper[] = [];
  const handleRest = () => {
    for (let message = rest.pop(); message !== undefined; message = rest.pop()) {
      try {
        origins.note(message);
        if (message.type === "closed") void thread?.worker.terminate();
        if (message.type === "othersEnded") for (const resume of closingInside.splice(0)) resume();
        if ("call" in message) calls.get(message.call)?.(message);
        else onNews(message);
      } catch (error) {
        // The next message may be the loss of a lock.
        queueMicrotask(() => {
          throw error;
        });
      }
    }
  };
  const handleBatch = (batch: FromKeeper[]) => {
    rest = batch.reverse();
    handleRest();
  };
  const drain = () => {
    handleRest();
    if (thread === undefined) return;
    const { port } = thread;
    for (let next = receiveMessageOnPort(port); next !== undefined; next = receiveMessageOnPort(port)) {
      handleBatch(next.message);
    }
  };
  const start = () => {
    thread = startThread(setting);
    const { worker, port } = thread;
    port.on("message", handleBatch);
    worker.on("error", (error) => {
      end = { code: "INTERNAL", message: `the worker thread of the client failed: ${String(error)}` };
    });
    worker.once("exit", () => {
      end ??= closed;
      drain();
      port.close();
      for (const [call, listener] of [...calls.entries()]) listener({ type: "failed", call, error: end });
      onNews({ type: "rejected", error: end });
    });
  };

  const newCall: Link["newCall"] = (listener) => {
    if (end !== null) throw toError(end);
    if (thread === undefined) start();
    calls.set(++lastCall, listener);
    return lastCall;
  };
  const endCall = (call: CallNumber) => void calls.delete(call);

  const sendQuery: Link["query"] = (payload, expected, signal, clusterUid, timeoutMs = setting.requestTimeoutMs) =>
    new Promise((resolve, reject) => {
      if (signal?.aborted === true) throw abortedError(signal);
      const call = newCall((message) => {
        endCall(call);
        stopListening();
        if (message.type === "responded" && message.response.$case === expected)
          resolve(message.response.value as never);
        else reject(toError(message.type === "failed" ? message.error : unknownResponse));
      });
      const stopListening = onAbort(signal, () => {
        endCall(call);
        post({ type: "forget", call });
        reject(abortedError(signal as AbortSignal));
      });
      post({ type: "query", call, payload, timeoutMs, clusterUid });
    });
  const query: Link["query"] = (...request) => sendQuery(...request).catch(throwToCaller);

  return {
    origins,
    start,
    post,
    newCall,
    endCall,
    query,
    drain,
    close: async (how) => {
      end ??= closed;
      if (thread === undefined) return;
      post({ type: "close", ...how });
      if (how.inside.length === 0) return thread.ended;
      await Promise.race([thread.ended, new Promise<void>((resolve) => closingInside.push(resolve))]);
    },
    terminate: async () => void (await thread?.worker.terminate()),
  };
}
