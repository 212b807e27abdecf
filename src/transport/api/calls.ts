// The open calls of clients: which callback receives the response of the gateway. A call ends once, with its response
// or by being cancelled. After a cancellation its callback is never called.

import { LargeMap } from "../../actors/collections/large-map.ts";
import type { BackedUp, CallId, ClientsToGateway, GatewayToClients, Watched } from "../../actors/core/messages.ts";
import type { Result } from "../../actors/formats/operations.ts";

/** The request is waiting in its queues; the final result follows. */
export type Queued = Extract<Result, { type: "queued" }>;
type Report = Watched | BackedUp | Extract<GatewayToClients, { type: "counted" }>;
/** What a watch, a backup or a count receives. Everything except `watched` and `backedUp` ends it. */
export type WatchResult = Report | Exclude<Result, { type: "queued" }>;

export interface RequestCallbacks {
  onResult(result: Result): void;
  /** Called whenever the request's position in its queues is reported. */
  onQueued?(queued: Queued): void;
  /** Returns whether the request goes on without its caller. It then stays open, and still gets its result. */
  onCancel?(): boolean;
  /** Only for a wait whose id its client does not know: cancels its request. */
  readonly undo?: (() => void) | null;
}

interface WatchCallbacks {
  readonly onResult: (result: WatchResult) => void;
  /** Called when the watch ends, for whatever reason. */
  readonly onEnd: () => void;
}

export type Calls = ReturnType<typeof newCalls>;

/** The number of a call modulo `instances` is the instance of this actor: the host routes responses by it. */
export function newCalls(
  post: (message: ClientsToGateway) => void,
  { instance = 0, instances = 1 }: { readonly instance?: number; readonly instances?: number } = {},
) {
  const requests = new LargeMap<CallId, RequestCallbacks>(0);
  const watches = new LargeMap<CallId, WatchCallbacks>(0);
  let last: CallId = instance;
  let closed = false;
  let acceptsUnnamedWaits = true;
  /** The cancels of waits without an id that have no outcome yet. */
  const undoing = new Set<Promise<void>>();
  const next = (): CallId => {
    last += instances;
    return last;
  };
  const endWatch = (call: CallId): boolean => {
    const watch = watches.get(call);
    watches.delete(call);
    watch?.onEnd();
    return watch !== undefined;
  };
  return {
    open: (callbacks: RequestCallbacks): CallId => {
      const call = next();
      requests.set(call, callbacks);
      return call;
    },
    /** Keeps a call open for another result. Only its own `onResult` may do that. */
    reopen: (call: CallId, callbacks: RequestCallbacks): void => void requests.set(call, callbacks),
    /** Begins a call that is no operation: a watch, a backup, or a count of the lock table. */
    openWatch: (callbacks: WatchCallbacks): CallId => {
      const call = next();
      watches.set(call, callbacks);
      return call;
    },
    result: (call: CallId, result: Result): void => {
      const request = requests.get(call);
      // Not a final result, even if it arrives as a response.
      if (result.type === "queued") return request?.onQueued?.(result);
      if (request !== undefined) {
        requests.delete(call);
        return request.onResult(result);
      }
      const watch = watches.get(call);
      endWatch(call);
      watch?.onResult(result);
    },
    wait: (call: CallId, result: Queued): void => requests.get(call)?.onQueued?.(result),
    watched: (events: Report): void => {
      const watch = watches.get(events.call);
      if (events.type === "watchTooOld" || events.type === "counted") endWatch(events.call);
      watch?.onResult(events);
    },
    /** Cancels a call because its client has left. Returns whether it was still open. */
    cancel: (call: CallId): boolean => {
      if (requests.get(call)?.onCancel?.() === true) return true;
      if (!requests.delete(call) && !endWatch(call)) return false;
      post({ type: "cancelled", call });
      return true;
    },
    isOpen: (call: CallId) => requests.has(call),
    isWatched: (call: CallId) => watches.has(call),
    inProgress: () => requests.size + watches.size,
    /** Notes that the request of a wait without an id is being cancelled. Call the result when that has ended. */
    beginUndo: (): (() => void) => {
      const { promise, resolve } = Promise.withResolvers<void>();
      undoing.add(promise);
      return () => {
        undoing.delete(promise);
        resolve();
      };
    },
    acceptsUnnamedWaits: () => acceptsUnnamedWaits,
    /** For a stop. Resolves when their requests are cancelled, for which the gateway must still accept calls. */
    endUnnamedWaits: async (): Promise<void> => {
      acceptsUnnamedWaits = false;
      for (const [call, request] of [...requests]) {
        if (!request.undo || !requests.delete(call)) continue;
        post({ type: "cancelled", call });
        request.onResult({ type: "refused", refusal: "stopping" });
      }
      await Promise.all(undoing);
    },
    /** No more calls may be opened. */
    close: () => {
      closed = true;
    },
    isClosed: () => closed,
    /** Ends all open calls: their outcomes will not arrive any more. */
    abandon: () => {
      // The callback of one call can end others.
      for (const [call, request] of requests) {
        if (requests.delete(call)) request.onResult({ type: "refused", refusal: "unknown-outcome" });
      }
      for (const [call, { onResult }] of watches) {
        if (endWatch(call)) onResult({ type: "refused", refusal: "stopping" });
      }
    },
  };
}
