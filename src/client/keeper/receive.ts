// The keeper: the actor that keeps the session, the leases and the locks of a client. It decides until when the program
// may rely on a lock. Like the actors of the service it has no clock, socket or randomness of its own, so the same code
// runs in a worker thread (../host) and in the simulator.

import type { CallError, ServerMessage, Welcome } from "../../transport/generated/lockmgr/v1/lock.ts";
import { formatDuration } from "../durations.ts";
import { waitEnds } from "../enums.ts";
import type { ServerPayload } from "../threads/messages.ts";
import { acceptResponse, dropCall, sendCall, write } from "./calls.ts";
import { continueClosing, onBlockLeft, onClose, onProgress } from "./closing.ts";
import { beginComparison, compare, compareAfterRenewal, onCompared, onWatched } from "./comparison.ts";
import { isDetaching } from "./detaching.ts";
import { failureFrom, isLeaseGone, isPermanent, status, unavailable } from "./errors.ts";
import { foreignResponse, isForeign } from "./foreign-calls.ts";
import * as leases from "./leases.ts";
import { onHoldTimeout, onNoticeTimeout, onReleased, onVerified, releaseLock, undoGrant } from "./locks.ts";
import { expireLeases, loseLease, onLeaseEvents, onWelcomeWithoutLease } from "./losses.ts";
import { onLeaderNamed, onRequestBegun, onScouted, scoutNext } from "./moves.ts";
import { reopenLease } from "./openings.ts";
import { hasTriedAll, isRefused, onRoutineTimeout, outageError } from "./outage.ts";
import { addQuery, forgetQuery, onQueryResponse } from "./queries.ts";
import * as requests from "./requests.ts";
import * as search from "./search.ts";
import * as session from "./session.ts";
import { onSilenceTimeout, probeSession } from "./silence.ts";
import {
  activeLeases,
  type Call,
  type Effect,
  firstUnawaited,
  type Greeting,
  type Inbox,
  isInOutage,
  isSearching,
  type Keeper,
  type Move,
  notify,
  type Opening,
  type OpenSession,
  type Timer,
} from "./state.ts";
import { endSilence, noteResponseTime, provesService } from "./waits.ts";

export function receive(keeper: Keeper, message: Inbox, now: number): Effect[] {
  keeper.effects = [];
  if (keeper.phase === "closed") return keeper.effects;
  keeper.now = now;
  const unawaited = firstUnawaited(keeper);
  const kept = keeper.closing.kept.size;
  expireLeases(keeper);
  handle(keeper, message);
  if (firstUnawaited(keeper) > unawaited) sendHeldBack(keeper);
  if (keeper.closing.kept.size < kept) onProgress(keeper);
  if (keeper.phase === "closing") continueClosing(keeper);
  return keeper.effects;
}

/** Stops at the first one that must still wait. Otherwise the end of each release would visit all of them. */
function sendHeldBack(keeper: Keeper): void {
  for (const each of keeper.heldBack) {
    if (each.id > firstUnawaited(keeper)) return;
    keeper.heldBack.delete(each);
    if ("purpose" in each) sendCall(keeper, each);
    else requests.sendRequest(keeper, each);
  }
}

function handle(keeper: Keeper, message: Inbox): void {
  switch (message.type) {
    case "start":
      return search.continueSearch(keeper);
    case "resolved":
      return search.onResolved(keeper, message);
    case "acquire":
      onRequestBegun(keeper);
      return requests.startRequest(keeper, message.call, message.spec, message.traceparent);
    case "abandon":
      ifPresent(keeper, keeper.locks.get(message.call), undoGrant);
      return ifPresent(keeper, keeper.requests.get(message.call), requests.abandonRequest);
    case "release":
      return ifPresent(keeper, keeper.locks.get(message.call), (_, lock) => {
        if (message.isUnawaited) keeper.unawaited.set(lock.number, keeper.lastId);
        releaseLock(keeper, lock, message);
      });
    case "entered":
      return void keeper.locks.get(message.call)?.blocks.add(message.block);
    case "left":
      return ifPresent(keeper, keeper.locks.get(message.call), (_, lock) => onBlockLeft(keeper, lock, message.block));
    case "expired": {
      const lease = [...keeper.leases.values()].find(({ key }) => key === message.lease);
      if (lease !== undefined) loseLease(keeper, lease, "expired", "lost");
      return;
    }
    case "query": {
      const call = addQuery(keeper, message);
      if (keeper.session.type === "up" && admitCall(keeper, call)) sendCall(keeper, call);
      return;
    }
    case "watching":
      keeper.watches += message.change;
      return session.endMove(keeper);
    case "forget":
      return forgetQuery(keeper, message.call);
    case "close":
      return onClose(keeper, message);
    case "accepted":
      return ifPresent(keeper, keeper.attempts.get(message.stream), search.onAccepted);
    case "received":
      if (keeper.move?.scout?.stream !== message.stream) return onMessage(keeper, message.stream, message.message);
      return onScoutMessage(keeper, keeper.move, message.message);
    case "broken":
      if (keeper.move?.scout?.stream === message.stream) return scoutNext(keeper, keeper.move);
      return onBroken(keeper, message.stream, message.error);
    case "timeout":
      return onTimeout(keeper, message);
  }
}

/** A message can refer to something that has ended while the message was on its way. */
function ifPresent<Item>(keeper: Keeper, item: Item | undefined, use: (keeper: Keeper, item: Item) => void): void {
  if (item !== undefined) use(keeper, item);
}

function onTimeout(keeper: Keeper, { timer, id }: Timer): void {
  switch (timer) {
    case "search":
      return search.continueSearch(keeper);
    case "silence":
      return onSilenceTimeout(keeper);
    case "routine":
      return onRoutineTimeout(keeper);
    case "attempt":
      return ifPresent(keeper, keeper.attempts.get(id), search.onAttemptTimeout);
    case "move":
      return ifPresent(keeper, keeper.move ?? undefined, scoutNext);
    case "retry":
      return ifPresent(keeper, keeper.calls.get(id), sendCall);
    case "call":
      return ifPresent(keeper, keeper.calls.get(id), onCallTimeout);
    case "renewal":
      return onRenewalTimeout(keeper, id);
    case "comparison":
      return ifPresent(keeper, keeper.leases.get(id), beginComparison);
    case "idle":
      return void keeper.idleLeases.delete(id);
    case "deadline":
      // `expireLeases` has done the work.
      return;
    case "request":
      return ifPresent(keeper, keeper.requests.get(id), requests.onRequestTimeout);
    case "hold":
      return ifPresent(keeper, keeper.locks.get(id), onHoldTimeout);
    case "notice":
      return ifPresent(keeper, keeper.locks.get(id), onNoticeTimeout);
    case "lock":
      // E3: this would revoke a lost lease under a running block.
      if (keeper.closing.kept.has(id)) return;
      return ifPresent(keeper, keeper.locks.get(id), releaseLock);
    case "close":
      keeper.closing.isStalled = true;
      return;
    case "blocks":
      keeper.closing.isTimedOut = true;
      return;
  }
}

function onRenewalTimeout(keeper: Keeper, ttlMs: number): void {
  const lease = keeper.leases.get(ttlMs);
  if (lease === undefined) session.onPingTimeout(keeper);
  else leases.onRenewalTimeout(keeper, lease);
}

// The session.

/** The deadline of a lease can close a stream just before its message is handled. */
const isOpen = ({ session: current, attempts }: Keeper, stream: number): boolean =>
  (current.type === "up" && current.stream === stream) || attempts.has(stream);

function onMessage(keeper: Keeper, stream: number, { id, message }: ServerMessage): void {
  if (!isOpen(keeper, stream) || message === undefined) return;
  const { $case, value } = message;
  if ($case === "ping") return write(keeper, stream, id, { $case: "pong", value: {} });
  if ($case === "error" && Number(id) === stream) return onBroken(keeper, stream, value);
  const attempt = keeper.attempts.get(stream);
  if (attempt === undefined) return onSessionMessage(keeper, keeper.session as OpenSession, Number(id), message);
  const { greeting } = attempt;
  if ($case !== "welcome" || greeting === null) return;
  if (greeting.omitsLease) return onWelcomeWithoutLease(keeper, greeting);
  if (session.wouldWin(keeper, greeting)) return onWelcome(keeper, greeting, value);
  if (!isOtherCluster(keeper, value)) leases.onWelcomed(keeper, greeting, value);
  search.closeStream(keeper, stream);
}

function onSessionMessage(keeper: Keeper, current: OpenSession, id: number, message: ServerPayload): void {
  const { $case, value } = message;
  if (provesService(message)) endSilence(keeper);
  if ($case === "pong") return session.onPong(keeper, current);
  if ($case === "events" && id === current.stream) {
    return ifPresent(keeper, leases.sessionLease(keeper), (_, lease) => onLeaseEvents(keeper, lease, value));
  }
  const call = keeper.calls.get(id);
  if (call === undefined || call.sentAt === null) return;
  if (isGrantWithoutDeadline(call, message)) {
    // The renewal that ends the lapse sends the request again.
    call.sentAt = null;
    return;
  }
  if (acceptResponse(keeper, call, message)) return onResponse(keeper, call, message);
  if (!provesService(message)) probeSession(keeper);
}

/** L10. Only a further lease can be lapsed while there is a session. */
const isGrantWithoutDeadline = ({ purpose }: Call, { $case, value }: ServerPayload): boolean =>
  purpose.type === "acquire" &&
  purpose.lease.phase === "lapsed" &&
  $case === "acquired" &&
  value.result?.$case === "granted";

function onScoutMessage(keeper: Keeper, move: Move, message: ServerMessage): void {
  const welcome = onScouted(keeper, move, message);
  if (welcome !== null) onWelcome(keeper, move.scout as Greeting, welcome);
}

const isOtherCluster = (keeper: Keeper, { clusterUid }: Welcome): boolean =>
  keeper.clusterUid !== "" && clusterUid !== keeper.clusterUid;

/** The loss of its lease ends all attempts and scouts, so a welcome that resumes a lease is about the current one. */
function onWelcome(keeper: Keeper, greeting: Greeting, welcome: Welcome): void {
  const { lease: opened, revision, clusterUid, term } = welcome;
  const { stream, route, opening, sentAt, afterRevision } = greeting;
  if (isOtherCluster(keeper, welcome)) leaveCluster(keeper);
  keeper.clusterUid = clusterUid ?? "";
  keeper.term = term;
  keeper.responseMs = keeper.now - sentAt;
  noteResponseTime(keeper, sentAt);
  for (const call of keeper.calls.values()) admitCall(keeper, call);
  const resumed = [...keeper.leases.values()];
  route.nodeId = welcome.nodeId;
  if (opening === null) leases.onWelcomed(keeper, greeting, welcome, true);
  else if (opened !== undefined) leases.startLease(keeper, opening, opened);
  const lease = leases.sessionLease(keeper);
  if (lease?.phase !== "active" && !(keeper.config.withoutLease && opened === undefined)) {
    return onBroken(keeper, stream, unavailable("the response with the lease arrived too late"));
  }
  session.setSessionUp(keeper, greeting);
  for (const each of resumed) compare(keeper, each);
  if (lease === undefined) return session.scheduleProbe(keeper, keeper.config.ttlMs, sentAt);
  lease.repeatedUntil = lease.revision > afterRevision ? lease.revision : 0n;
  lease.revision = revision;
  onLeaderNamed(keeper, welcome.leaderId);
  for (const request of requests.needingLease(keeper, lease.ttlMs)) requests.sendRequest(keeper, request);
}

function leaveCluster(keeper: Keeper): void {
  keeper.idleLeases.clear();
  for (const lease of keeper.leases.values()) loseLease(keeper, lease, "revoked", "ended");
  for (const { lease } of keeper.locks.values()) lease.phase = "ended";
}

/** Ends a call that was meant for another cluster than that of the session. Returns whether it may be sent. */
function admitCall(keeper: Keeper, call: Call): boolean {
  const response = isForeign(keeper, call) ? foreignResponse(call.payload) : null;
  if (response === null) call.clusterUid = keeper.clusterUid;
  else endCall(keeper, call, response);
  return response === null;
}

function onBroken(keeper: Keeper, stream: number, error: CallError): void {
  if (!isOpen(keeper, stream)) return;
  const lease = leases.sessionLease(keeper);
  // These two errors concern only these streams, and must not become the error of a call.
  if (isLeaseGone(error) && (!keeper.attempts.get(stream)?.isQuiet || isInOutage(keeper))) {
    keeper.openings.delete(keeper.config.ttlMs);
    session.leaveNodes(keeper, error.message);
    if (lease !== undefined) loseLease(keeper, lease, "revoked", "ended");
  } else if (error.code === status.outOfRange) {
    session.endStream(keeper, stream, unavailable(error.message, "unreachable"));
    if (lease !== undefined && isSearching(keeper)) lease.revision = 0n;
  } else session.endStream(keeper, stream, error);
  if (keeper.session.type === "up") return;
  // While a lease lives, there is time to replace a token or a certificate. A client without one gets as long.
  const { withoutLease, ttlMs } = keeper.config;
  const hasTime = withoutLease ? keeper.now < keeper.disconnectedAt + ttlMs : activeLeases(keeper).length > 0;
  if (hasTriedAll(keeper) && isPermanent(error) && !hasTime) onRejected(keeper, error);
  if (!isRefused(keeper)) return;
  for (const each of keeper.requests.values())
    if (each.spec.waitMs === 0 && !isDetaching(each)) requests.onRequestTimeout(keeper, each);
}

/** Without this, a watch or a wait without a limit would never end. The keeper still tries to connect. */
function onRejected(keeper: Keeper, error: CallError): void {
  notify(keeper, { type: "rejected", error: failureFrom(error) });
  for (const request of keeper.requests.values()) requests.abortRequest(keeper, request, failureFrom(error));
  for (const call of keeper.queries.values()) failCall(keeper, call, error);
}

// Responses.

function onCallTimeout(keeper: Keeper, call: Call): void {
  const message = `no response within ${formatDuration(keeper.config.requestTimeoutMs)}`;
  const timedOut = { code: status.deadlineExceeded, message, reason: "" };
  failCall(keeper, call, call.lastError ?? (isInOutage(keeper) ? outageError(keeper) : timedOut));
}

const failCall = (keeper: Keeper, call: Call, value: CallError): void =>
  endCall(keeper, call, { $case: "error", value });

function endCall(keeper: Keeper, call: Call, response: ServerPayload): void {
  dropCall(keeper, call);
  onResponse(keeper, call, response);
}

function onResponse(keeper: Keeper, call: Call, response: ServerPayload): void {
  const { purpose } = call;
  const { $case, value } = response;
  // Its errors may concern a request or a grant that has ended. The next renewal shows the end of the lease.
  if (purpose.type === "compare") return onCompared(keeper, purpose.lease, call, response);
  // The deadline of a lease with a lock has not passed, so it cannot have expired.
  if ("lease" in purpose && showsEndOfLease(response)) return loseLease(keeper, purpose.lease, "revoked", "ended");
  switch (purpose.type) {
    case "acquire":
      return requests.onAcquireResponse(keeper, purpose.request, response);
    case "cancel":
      if (keeper.phase === "closing" && $case !== "error") onProgress(keeper);
      return requests.onCancelled(keeper, purpose.request);
    case "release":
      if (keeper.phase === "closing") onProgress(keeper);
      return onReleased(keeper, purpose.lock, call, response);
    case "undo":
      if (keeper.phase === "closing") onProgress(keeper);
      return void keeper.undos.delete(purpose.spec);
    case "verify":
      return onVerified(keeper, purpose.lock, response);
    case "open":
      if (purpose.isEarly && $case === "error" && value.reason === "quota" && keeper.phase === "running") {
        return reopenLease(keeper, purpose.opening.ttlMs);
      }
      return onOpened(keeper, purpose.opening, response);
    case "inspect":
      if ($case === "leases") leases.onInspected(keeper, purpose.lease, value);
      return;
    case "renew":
      if ($case !== "renewed") return;
      leases.onRenewed(keeper, purpose.lease, call.sentAt as number, value.usableMs);
      onLeaderNamed(keeper, value.leaderId);
      return compareAfterRenewal(keeper, purpose.lease, value.term);
    case "watch":
      return onWatched(keeper, purpose.lease, response);
    case "query":
      return onQueryResponse(keeper, purpose.number, call, response);
    case "revoke":
      return;
  }
}

function showsEndOfLease({ $case, value }: ServerPayload): boolean {
  if ($case === "error") return isLeaseGone(value);
  const result = $case === "acquired" ? value.result : undefined;
  return result?.$case === "waitEnded" && waitEnds[result.value.reason] === "lease-ended";
}

/** The requests open another lease if this one has ended, or if an idle one cannot be renewed with their ttl. */
function onOpened(keeper: Keeper, opening: Opening, { $case, value }: ServerPayload): void {
  const { ttlMs, idle } = opening;
  if ($case === "leaseOpened") leases.startLease(keeper, opening, value);
  else if (idle && $case === "renewed" && Number(value.ttlMs) === ttlMs) {
    leases.startLease(keeper, opening, { ...value, leaseId: idle.id });
  } else {
    keeper.openings.delete(ttlMs);
    keeper.idleLeases.delete(ttlMs);
  }
  for (const request of requests.needingLease(keeper, ttlMs)) {
    if ($case === "error" && !isLeaseGone(value) && !idle) requests.failRequest(keeper, request, failureFrom(value));
    else requests.sendRequest(keeper, request);
  }
}
