// Watches that have their own stream, over gRPC or HTTP. There are two kinds: locks, and the leader of an election. An
// election is derived from the events of its lock. An observer first gets the current leader, or none, and then every
// change. Events with the same revision are one change.

import type { WatchOptions } from "../../../actors/formats/operations.ts";
import type { Leader, ObserveRequest, ObserveResponse } from "../../generated/lockmgr/v1/election.ts";
import type { WatchRequest, WatchResponse } from "../../generated/lockmgr/v1/lock.ts";
import { type Event, EventKind } from "../../generated/lockmgr/v1/types.ts";
import { newKeepalive } from "../keepalive.ts";
import type { RequestContext } from "../request-context.ts";
import type { RejectedRequest } from "../requests/method.ts";
import { isFailure } from "../status-codes.ts";
import type { Stream } from "../stream.ts";
import { observe, watch } from "./conversions.ts";
import { beginWatch } from "./watch.ts";

interface Watch {
  readonly options: WatchOptions;
  /** After how long without a message the stream gets an empty page. */
  readonly keepaliveMs: number;
  readonly encode: (page: WatchResponse) => readonly Uint8Array[];
}

/** The next page is requested when the socket has taken the current one, so a slow consumer needs memory for one. */
export function serveWatch(context: RequestContext, stream: Stream, { options, keepaliveMs, encode }: Watch): void {
  const { cutOff } = context;
  const failure = cutOff.failure();
  if (failure !== null) return stream.fail(failure);
  /** The client has all events up to this revision; null before the first page. */
  let revision: bigint | null = null;
  /** How many pages the socket has not taken yet. */
  let unsent = 0;
  const send = (page: WatchResponse, next?: () => void): void => {
    const messages = encode(page);
    if (messages.length > 0) keepalive.reset(context.now());
    unsent += 1;
    ({ revision } = page);
    stream.push(messages, () => {
      unsent -= 1;
      if (stream.isOpen) next?.();
    });
  };
  const keepalive = newKeepalive(keepaliveMs, () => {
    if (revision !== null && unsent === 0) send({ events: [], revision });
  });
  cutOff.watches.add(stream);
  stream.onClose = () => {
    keepalive.stop();
    cutOff.watches.delete(stream);
  };
  stream.endAtStop();
  stream.call = beginWatch(context, { options, caller: stream.caller, isOwn: false }, (page) =>
    isFailure(page) ? stream.fail(page) : send(page.response, page.next),
  );
}

/** How requests of a kind of watch are decoded, and how its events are encoded. */
export interface WatchKind<Request, Message> {
  readonly toOptions: (request: Request) => WatchOptions | RejectedRequest;
  /** Returns the conversion for one stream. An empty page is a keepalive. */
  readonly newConverter: (options: WatchOptions) => (page: WatchResponse) => readonly Message[];
}

export const locks: WatchKind<WatchRequest, WatchResponse> = {
  toOptions: watch,
  newConverter: () => (page) => [page],
};

export const leaders: WatchKind<ObserveRequest, ObserveResponse> = {
  toOptions: observe,
  newConverter: ({ after }) => newLeaderTracker({ isResumed: after !== null }).update,
};

/** The current leader; null: there is none; undefined: unknown, because the observer has resumed its watch. */
type Current = Leader | null | undefined;

interface LeaderTracker {
  /** The responses for a page of events. */
  readonly update: (events: WatchResponse) => ObserveResponse[];
}

/** `isResumed`: the observer already knows the leader, and gets changes only. */
export function newLeaderTracker({ isResumed }: { readonly isResumed: boolean }): LeaderTracker {
  let leader: Current;
  let isFirst = !isResumed;
  return {
    update: ({ events, revision }) => {
      const responses: ObserveResponse[] = [];
      for (const [index, event] of events.entries()) {
        const before = leader;
        leader = leaderAfter(event, leader);
        // Only the last event of a revision counts.
        const next = events[index + 1];
        const replaced = responses.at(-1)?.revision === event.revision ? responses.pop() : undefined;
        if (leader !== before || replaced !== undefined) responses.push(response(leader, event.revision));
        if (next === undefined && responses.length > 0)
          responses.push({ ...(responses.pop() as ObserveResponse), revision });
      }
      // The first page has a response even without a leader, and a keepalive repeats the leader.
      const isKeepalive = events.length === 0 && leader !== undefined;
      if (responses.length === 0 && (isFirst || isKeepalive)) responses.push(response(leader, revision));
      if (isFirst) leader ??= null;
      isFirst = false;
      return responses;
    },
  };
}

const response = (leader: Current, revision: bigint): ObserveResponse => ({
  leader: leader ?? undefined,
  revision,
});

function leaderAfter(event: Event, leader: Current): Current {
  switch (event.kind) {
    case EventKind.EVENT_KIND_PRESENT:
    case EventKind.EVENT_KIND_GRANTED:
    case EventKind.EVENT_KIND_PROCLAIMED:
      return { owner: event.owner, leaseId: event.leaseId, token: event.token, value: event.text };
    case EventKind.EVENT_KIND_RELEASED:
    case EventKind.EVENT_KIND_EXPIRED:
    case EventKind.EVENT_KIND_REVOKED:
    case EventKind.EVENT_KIND_FORCED:
      return leader == null || leader.token === event.token ? null : leader;
    default:
      return leader;
  }
}
