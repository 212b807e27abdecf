// The one stream that carries the calls. It is late while it seems not to respond, but only its own end, the loss of its
// lease or the welcome of another stream closes it (C4, C9). Without a lease, pings take the place of renewals.

import type { CallError } from "../../transport/generated/lockmgr/v1/lock.ts";
import { sendCall, write } from "./calls.ts";
import { unavailable } from "./errors.ts";
import { reportFailure } from "./outage.ts";
import { beginSearch, closeAttempts, closeStream, endSearch, failAttempt, removeAttempt } from "./search.ts";
import {
  cancelTimer,
  type Greeting,
  isSearching,
  type Keeper,
  notify,
  type OpenSession,
  type Probe,
  setTimer,
} from "./state.ts";
import { overdueMs, renewalIntervalMs } from "./timing.ts";
import { endSilence, noteResponseTime } from "./waits.ts";

const avoidMs = 60_000;

/** Stops looking for the leader. */
export function endMove(keeper: Keeper, kept?: Greeting): void {
  if (keeper.move === null) return;
  const { scout } = keeper.move;
  keeper.move = null;
  cancelTimer(keeper, "move", 0);
  if (scout !== null && scout !== kept) closeStream(keeper, scout.stream);
}

export const avoidNode = ({ avoidedUntil, now }: Keeper, nodeId = ""): void =>
  void avoidedUntil.set(nodeId, now + avoidMs);

/** C9. */
export const wouldWin = ({ session }: Keeper, { id }: Greeting): boolean =>
  session.type === "down" || (session.lateAfter !== null && id > session.lateAfter);

/** Replaces the session, if there is one. */
export function setSessionUp(keeper: Keeper, greeting: Greeting): void {
  const { stream, route } = greeting;
  const hasMoved = !isSearching(keeper);
  endMove(keeper, greeting);
  if (keeper.session.type === "up") closeSession(keeper, keeper.session, true);
  removeAttempt(keeper, stream);
  endSearch(keeper);
  keeper.session = {
    type: "up",
    stream,
    route,
    hasMoved,
    probes: new Map(),
    lateAfter: null,
    isQuiet: false,
    leaderId: undefined,
    requests: 0,
  };
  // Renewals come first, because thousands of other calls may wait.
  for (const { renewal, ttlMs } of keeper.leases.values()) {
    if (renewal === null) continue;
    sendCall(keeper, renewal);
    beginProbe(keeper, ttlMs);
  }
  endSilence(keeper);
  keeper.silence.answeredAt = keeper.now;
  keeper.silence.activeAt = keeper.now;
  for (const call of keeper.calls.values()) sendCall(keeper, call);
  notifyConnected(keeper, keeper.session);
}

function notifyConnected(keeper: Keeper, { route: { endpoint } }: OpenSession): void {
  const { leases, config, clusterUid } = keeper;
  notify(keeper, { type: "connected", endpoint, leaseId: Number(leases.get(config.ttlMs)?.id ?? 0), clusterUid });
}

function closeSession(keeper: Keeper, { stream, route, hasMoved, isQuiet }: OpenSession, isReplaced: boolean): void {
  const isMove = isReplaced && !isSearching(keeper);
  keeper.session = { type: "down" };
  closeStream(keeper, stream);
  // A leader that welcomes sessions and then fails them would draw this one back again and again.
  if (hasMoved && !isMove) avoidNode(keeper, route.nodeId);
  for (const call of keeper.calls.values()) {
    call.sentAt = null;
    call.hasMoved ||= isMove || (isReplaced && isQuiet);
  }
}

/** Ends the session or an attempt. */
export function endStream(keeper: Keeper, stream: number, error: CallError): void {
  const attempt = keeper.attempts.get(stream);
  if (attempt !== undefined) return failAttempt(keeper, attempt, error);
  const session = keeper.session as OpenSession;
  closeSession(keeper, session, false);
  endMove(keeper);
  keeper.disconnectedAt = keeper.now;
  reportFailure(keeper, session, error);
  beginSearch(keeper, session.route);
}

/** Ends the session and all attempts, because the lease of their hellos is gone. */
export function leaveNodes(keeper: Keeper, message: string): void {
  const stream = keeper.session.type === "up" ? keeper.session.stream : [...keeper.attempts.keys()].at(-1);
  if (stream !== undefined) endStream(keeper, stream, unavailable(message, "unreachable"));
  closeAttempts(keeper);
}

/** Begins to wait for the response to a renewal of this ttl, or to a ping. */
export function beginProbe(keeper: Keeper, ttlMs: number): void {
  const { session, lastId, now } = keeper;
  if (session.type === "up") session.probes.set(ttlMs, { lastId, sentAt: now, isOverdue: false });
  setTimer(keeper, "renewal", ttlMs, overdueMs(keeper, ttlMs));
}

export function onProbeOverdue(keeper: Keeper, ttlMs: number, error: CallError): void {
  const { session } = keeper;
  if (session.type !== "up") return;
  const probe = session.probes.get(ttlMs);
  if (probe === undefined) return;
  probe.isOverdue = true;
  if (session.lateAfter === null) searchQuietly(keeper, probe);
  if (!session.isQuiet) return;
  session.isQuiet = false;
  reportFailure(keeper, session, error);
}

/** Makes the session late, without telling the program. */
export function searchQuietly(keeper: Keeper, probe: Probe): void {
  const session = keeper.session as OpenSession;
  session.lateAfter = probe.lastId;
  session.isQuiet = true;
  endMove(keeper);
  beginSearch(keeper, session.route);
}

export function onProbeConfirmed(keeper: Keeper, ttlMs: number): void {
  const session = keeper.session as OpenSession;
  session.probes.delete(ttlMs);
  if (session.lateAfter === null) return;
  session.lateAfter = [...session.probes.values()].find(({ isOverdue }) => isOverdue)?.lastId ?? null;
  if (session.lateAfter !== null) return;
  endSearch(keeper);
  if (!session.isQuiet) notifyConnected(keeper, session);
  session.isQuiet = false;
}

/** L3. `sentAt` is the time of the last confirmed renewal or ping. */
export function scheduleProbe(keeper: Keeper, ttlMs: number, sentAt: number, usableMs = ttlMs): void {
  const intervalMs = Math.min(renewalIntervalMs(keeper, ttlMs), usableMs / 2);
  const delayMs = sentAt + intervalMs - keeper.now;
  setTimer(keeper, "renewal", ttlMs, Math.max(0, delayMs - intervalMs / 10), Math.max(0, delayMs));
}

/** A ping is due, or the response to it is. */
export function onPingTimeout(keeper: Keeper): void {
  const { session, config } = keeper;
  if (session.type !== "up" || !config.withoutLease) return;
  if (session.probes.has(config.ttlMs))
    return onProbeOverdue(keeper, config.ttlMs, unavailable("no response to a ping"));
  write(keeper, session.stream, 0, { $case: "ping", value: {} });
  beginProbe(keeper, config.ttlMs);
}

export function onPong(keeper: Keeper, { probes }: OpenSession): void {
  const { ttlMs } = keeper.config;
  const probe = probes.get(ttlMs);
  if (probe === undefined || keeper.leases.has(ttlMs)) return;
  keeper.responseMs = keeper.now - probe.sentAt;
  noteResponseTime(keeper, probe.sentAt);
  onProbeConfirmed(keeper, ttlMs);
  scheduleProbe(keeper, ttlMs, probe.sentAt);
}
