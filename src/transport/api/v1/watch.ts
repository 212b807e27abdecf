// A watch at the gateway, for a session or a stream of its own: its limits, and the pages of its events.

import type { CallId } from "../../../actors/core/messages.ts";
import type { LockEvent, WatchOptions } from "../../../actors/formats/operations.ts";
import type { WatchResponse } from "../../generated/lockmgr/v1/lock.ts";
import type { Caller } from "../../security/access.ts";
import { redactEvent } from "../../security/rights.ts";
import { watchesMax } from "../admission/admission.ts";
import type { NamedSession } from "../admission/call-counts.ts";
import { authorizeWatch, deny } from "../authorization.ts";
import { errorMessage, refusalMessage } from "../error-messages.ts";
import { type RequestContext, stopping } from "../request-context.ts";
import type { WatchResult } from "../requests/calls.ts";
import { type Failure, isFailure } from "../status-codes.ts";
import { toEvent } from "./messages.ts";

/** A page of events. */
export interface WatchPage {
  readonly response: WatchResponse;
  /** Requests the next page. No page arrives before that. */
  readonly next: () => void;
  /** The next page comes by itself. */
  readonly isStreamed: boolean;
}

interface Watch {
  readonly caller: Caller;
  readonly session?: NamedSession;
  readonly options: WatchOptions;
  readonly isOwn: boolean;
  /** Which events of a page the client gets. Default: all. */
  readonly select?: ((events: readonly LockEvent[]) => readonly LockEvent[]) | undefined;
}

/**
 * Begins a watch. `onPage` gets one page after the other until the watch is cancelled or fails. `isOwn`: the session
 * needs this watch itself, so no limit applies.
 */
export function beginWatch(
  context: RequestContext,
  { options, caller, isOwn, select, session }: Watch,
  onPage: (page: WatchPage | Failure) => void,
): CallId | null {
  const { calls, post, clusterStatus, audit, wallNow, admission } = context;
  const { watches } = admission.streams;
  if (!isOwn) admission.callCounts.add(caller, session);
  if (calls.isClosed()) {
    onPage(stopping);
    return null;
  }
  const permitted = authorizeWatch(audit, caller, options);
  if (isFailure(permitted)) return deny(context, caller, permitted, onPage);
  const connection = caller.socket;
  admission.identify(connection, caller.identity?.name);
  const share = isOwn ? 0 : 1;
  if (!isOwn && !watches.allows(connection, share)) {
    onPage(tooManyWatches);
    return null;
  }
  watches.count(connection, share);
  const call: CallId = calls.openWatch({
    onResult: (result) => {
      if (result.type === "quota" || result.type === "rateLimited") {
        audit.call(caller, "watch", { ...options.what, outcome: result.type });
        context.limitHits.note(caller, result);
      }
      if (result.type !== "watched") return onPage(watchFailure(result, clusterStatus));
      const deliver = (): void => {
        const time = wallNow();
        const { identity } = caller;
        const events = (select?.(result.events) ?? result.events).map((event) =>
          toEvent(identity === null ? event : redactEvent(identity, event), time),
        );
        const response = { events, revision: BigInt(result.revision) };
        onPage({ response, next: () => post({ type: "continueWatch", call }), isStreamed: result.isStreamed === true });
      };
      if (isOwn) deliver();
      else admission.eventLoop.eventSlicer.run(connection, () => calls.isWatched(call) && deliver());
    },
    onEnd: () => watches.count(connection, -share),
  });
  post({ type: "watch", call, ...permitted });
  return call;
}

const tooManyWatches: Failure = {
  reason: "overloaded",
  message: `too many watches on this connection or of this principal; all connections share the node's limit of ${watchesMax}`,
};

function watchFailure(
  result: Exclude<WatchResult, { type: "watched" }>,
  clusterStatus: RequestContext["clusterStatus"],
): Failure {
  switch (result.type) {
    case "watchTooOld":
      return { reason: "revisionGone", message: revisionGone(result.oldest) };
    case "refused":
      return { reason: result.refusal, message: refusalMessage(result.refusal, clusterStatus()) };
    case "quota":
    case "rateLimited":
      return { reason: result.type, message: errorMessage(result, "", null) };
    default:
      return { reason: "unexpected", message: `unexpected response to a watch: ${result.type}` };
  }
}

const revisionGone = (oldest: number): string =>
  `after_revision is too old: only events after revision ${oldest} are available; restart with after_revision 0`;
