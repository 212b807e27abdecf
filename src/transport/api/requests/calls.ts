// The table of open calls, by the ids under which the gateway knows them. A call is a `Request` or a watch. It ends
// once, with its response or by being cancelled.

import { LargeMap } from "../../../actors/collections/large-map.ts";
import type { BackedUp, CallId, ClientsToGateway, GatewayToClients, Watched } from "../../../actors/core/messages.ts";
import type { Result } from "../../../actors/formats/operations.ts";

/** The request is waiting in its queues; the final result follows. */
export type Queued = Extract<Result, { type: "queued" }>;
type Report = Watched | BackedUp | Extract<GatewayToClients, { type: "counted" }>;
/** What a watch, a backup or a count receives. Everything except `watched` and `backedUp` ends it. */
export type WatchResult = Report | Exclude<Result, { type: "queued" }>;

/** A `Request` as this table sees it. */
export interface OpenRequest {
  /** A response of the gateway. */
  receive(result: Result): void;
  /** The caller has left, and gets no response. */
  cancel(): void;
  /** For a stop: cancels a wait whose id its client does not know, and tells its caller. */
  endIfUnnamed(): void;
}

interface WatchCallbacks {
  readonly onResult: (result: WatchResult) => void;
  /** Called when the watch ends, for whatever reason. */
  readonly onEnd?: () => void;
}

export type Calls = ReturnType<typeof newCalls>;

/** The number of a call modulo `instances` is the instance of this actor: the host routes responses by it. */
export function newCalls(
  post: (message: ClientsToGateway) => void,
  { instance = 0, instances = 1 }: { readonly instance?: number; readonly instances?: number } = {},
) {
  const requests = new LargeMap<CallId, OpenRequest>(0);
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
    watch?.onEnd?.();
    return watch !== undefined;
  };
  return {
    /** Only a request itself calls these two. */
    add: (request: OpenRequest): CallId => {
      const call = next();
      requests.set(call, request);
      return call;
    },
    delete: (call: CallId): void => void requests.delete(call),
    /** Begins a call that is no operation: a watch, a backup, a count of the lock table, or that of a denial. */
    openWatch: (callbacks: WatchCallbacks): CallId => {
      const call = next();
      watches.set(call, callbacks);
      return call;
    },
    result: (call: CallId, result: Result): void => {
      const request = requests.get(call);
      if (request !== undefined) return request.receive(result);
      if (result.type === "queued") return;
      const watch = watches.get(call);
      endWatch(call);
      watch?.onResult(result);
    },
    watched: (events: Report): void => {
      const watch = watches.get(events.call);
      if (events.type === "watchTooOld" || events.type === "counted") endWatch(events.call);
      watch?.onResult(events);
    },
    /** Cancels a call because its client has left. It may have ended already. */
    cancel: (call: CallId): void => {
      requests.get(call)?.cancel();
      if (endWatch(call)) post({ type: "cancelled", call });
    },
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
      for (const request of requests.values()) request.endIfUnnamed();
      await Promise.all(undoing);
    },
    /** No more calls may be opened. */
    close: () => {
      closed = true;
    },
    isClosed: () => closed,
    /** Ends all open calls: their outcomes will not arrive any more. */
    abandon: () => {
      for (const request of requests.values()) request.receive({ type: "refused", refusal: "unknown-outcome" });
      for (const [call, { onResult }] of watches) {
        if (endWatch(call)) onResult({ type: "refused", refusal: "stopping" });
      }
    },
  };
}
