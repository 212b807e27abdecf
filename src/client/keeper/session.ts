// Keeps one session with the service open, and moves to the next route when a node fails or does not respond. Attempts
// overlap, because one address may lead to a dead machine several times in a row. Knows nothing about leases and locks.

import type { CallError, Hello } from "../../transport/generated/lockmgr/v1/lock.ts";
import { formatDuration } from "../durations.ts";
import type { ServerPayload } from "../threads/messages.ts";
import { sendCall, write } from "./calls.ts";
import { failureFrom, hasNoRoute, isRefusal, isTransient, status, stillResolving } from "./errors.ts";
import {
  type Attempt,
  backOffMs,
  cancelTimer,
  type Keeper,
  notify,
  type Opening,
  type Resolved,
  type Route,
  type Scout,
  type Session,
  setTimer,
  toStream,
} from "./state.ts";

/** If a node returns only transient errors for this long, another one is tried. */
const failingMsMax = 500;

/** How long a node may take to respond to a hello or a ping. */
export const responseMs = ({ config }: Keeper): number => Math.min(Math.max(config.ttlMs / 4, 400), 3_000);
const shortestTtlMs = ({ config, leases }: Keeper): number => Math.min(config.ttlMs, ...leases.keys());
const attemptsMax = 8;
const avoidMs = 60_000;
const tunnelMsMax = 30_000;
/** A healthy name server responds in this time. Without a pause, the next attempt would wait for the same proxy. */
const fallbackLookUpMs = 100;
/** How long a node may be silent before it is pinged. */
const pingMs = ({ config }: Keeper): number => Math.min(config.ttlMs / 3, 5_000);

/** How long an attempt is the newest one. A client without a lease has nothing to lose, and so has less haste. */
function overlapMs(keeper: Keeper): number {
  const { config, leases } = keeper;
  // A program that renews more often than usual can use only a part of its ttl, as `lockmgr run` does.
  const usedMs = (shortestTtlMs(keeper) * 3 * config.renewMs) / config.ttlMs;
  return Math.min(responseMs(keeper), Math.max(100, Math.round(leases.size > 0 ? usedMs / 40 : config.ttlMs / 10)));
}

const shownRoute = ({ endpoint, via = "" }: Route): string => `${endpoint}${via}`;

/** New addresses are tried first. Known ones keep their turn, in whichever order the name server lists them. */
export function onResolved(keeper: Keeper, { endpoint, routes: found }: Resolved): void {
  const isSame = (a: Route, b: Route): boolean =>
    a.endpoint === b.endpoint && a.address === b.address && a.via === b.via && a.problem === b.problem;
  const added = found.filter((route) => !keeper.routes.some((other) => isSame(route, other)));
  const gone = keeper.routes.filter(
    (route) => route.endpoint === endpoint && !found.some((other) => isSame(route, other)),
  );
  keeper.routes = [...added, ...keeper.routes.filter((route) => !gone.includes(route))];
  if (gone.every(({ problem }) => problem === undefined)) return;
  // The attempts without an address have shown nothing about the nodes.
  keeper.outage = { failures: keeper.outage.failures.filter(({ error }) => error.reason !== "unreachable"), count: 0 };
  if (keeper.session.type === "down") setTimer(keeper, "session", 0, 0);
}

export function beginAttempt(keeper: Keeper, { hello, opening }: { hello: Hello; opening: Opening | null }): void {
  setTimer(keeper, "session", 0, overlapMs(keeper));
  if (keeper.attempts.size >= attemptsMax) return;
  const [route, ...others] = keeper.routes as readonly [Route, ...Route[]];
  keeper.routes = [...others, route];
  const stream = ++keeper.lastId;
  const limitMs = responseMs(keeper) + (route.isProxied ? keeper.tunnelMs : 0);
  const attempt: Attempt = { stream, route, opening, openedAt: keeper.now, limitMs, isAccepted: false };
  keeper.attempts.set(stream, attempt);
  keeper.lastStream = stream;
  toStream(keeper, { type: "open", stream, route });
  if (route.problem !== undefined) return endStream(keeper, stream, unavailable(route.problem));
  write(keeper, stream, stream, { $case: "hello", value: hello });
  setTimer(keeper, "attempt", stream, limitMs);
}

export function onAccepted(keeper: Keeper, attempt: Attempt): void {
  attempt.isAccepted = true;
  if (!attempt.route.isProxied) return;
  keeper.tunnelMs = Math.min(keeper.now - attempt.openedAt, tunnelMsMax);
  setTimer(keeper, "attempt", attempt.stream, responseMs(keeper));
}

export function onAttemptTimeout(keeper: Keeper, { stream, route, limitMs, isAccepted }: Attempt): void {
  if (isAccepted) {
    const message = `${shownRoute(route)} responds, but has no leader or no quorum`;
    return endStream(keeper, stream, unavailable(message, "no-quorum"));
  }
  endStream(keeper, stream, unavailable(`no response within ${formatDuration(limitMs)}`), true);
  // If no route works, the proxy may be slow and not the nodes, so the next attempt gets twice the time.
  if (route.isProxied && hasTriedAll(keeper))
    keeper.tunnelMs = Math.min(Math.max(keeper.tunnelMs, 2 * limitMs - responseMs(keeper)), tunnelMsMax);
}

function removeAttempt(keeper: Keeper, stream: number): void {
  keeper.attempts.delete(stream);
  cancelTimer(keeper, "attempt", stream);
}

export function closeStream(keeper: Keeper, stream: number, hasTimedOut = false): void {
  removeAttempt(keeper, stream);
  toStream(keeper, { type: "close", stream, hasTimedOut });
}

export function closeAttempts(keeper: Keeper, kept?: number): void {
  for (const stream of keeper.attempts.keys()) if (stream !== kept) closeStream(keeper, stream);
}

/** Stops looking for the leader. */
export function endMove(keeper: Keeper, kept?: Scout): void {
  if (keeper.move === null) return;
  const { scout } = keeper.move;
  keeper.move = null;
  cancelTimer(keeper, "move", 0);
  if (scout !== null && scout !== kept) closeStream(keeper, scout.stream);
}

export const avoidNode = ({ avoidedUntil, now }: Keeper, nodeId = ""): void =>
  void avoidedUntil.set(nodeId, now + avoidMs);

/** Replaces the session, if there is one. */
export function setSessionUp(keeper: Keeper, opened: Scout): void {
  const { stream, route } = opened;
  const { session: former, routes } = keeper;
  const hasMoved = former.type === "up";
  if (hasMoved) {
    endMove(keeper, opened);
    closeStream(keeper, former.stream);
    for (const call of keeper.calls.values()) call.sentAt = null;
    // If this node fails, the others come first.
    keeper.routes = routes.toSorted((a, b) => Number(a === route) - Number(b === route));
  }
  removeAttempt(keeper, stream);
  closeAttempts(keeper);
  keeper.session = { type: "up", stream, route, hasMoved, lastMessageAt: keeper.now, failingSince: null };
  keeper.outage = { failures: [], count: 0 };
  // Renewals come first, because thousands of other calls may wait.
  for (const { renewal } of keeper.leases.values()) if (renewal !== null) sendCall(keeper, renewal);
  for (const call of keeper.calls.values()) sendCall(keeper, call);
  setTimer(keeper, "session", 0, pingMs(keeper));
}

/** Ends a session whose node has been silent for too long. */
export function checkSession(keeper: Keeper, { stream, lastMessageAt }: Session & { type: "up" }): void {
  const silentMs = keeper.now - lastMessageAt;
  if (silentMs < pingMs(keeper)) return setTimer(keeper, "session", 0, pingMs(keeper) - silentMs);
  if (silentMs >= pingMs(keeper) + responseMs(keeper)) {
    return leaveNodes(keeper, `no messages for ${formatDuration(silentMs)}`);
  }
  write(keeper, stream, 0, { $case: "ping", value: {} });
  setTimer(keeper, "session", 0, responseMs(keeper));
}

/** Ends a session whose node keeps returning transient errors. */
export function checkResponse(keeper: Keeper, response: ServerPayload): void {
  const { session, now } = keeper;
  if (session.type !== "up") return;
  if (response.$case !== "error") session.failingSince = null;
  else if (isTransient(response.value)) {
    session.failingSince ??= now;
    if (now - session.failingSince > failingMsMax) endStream(keeper, session.stream, response.value);
  }
}

const unavailable = (message: string, reason = ""): CallError => ({ code: status.unavailable, message, reason });

/** Ends the session, or all attempts to open one. */
export function leaveNodes(keeper: Keeper, message: string, reason = ""): void {
  const stream = keeper.session.type === "up" ? keeper.session.stream : [...keeper.attempts.keys()].at(-1);
  closeAttempts(keeper, stream);
  if (stream !== undefined) endStream(keeper, stream, unavailable(message, reason));
}

/** Ends the session or an attempt. The next route is tried at once, or after a delay if all have failed. */
export function endStream(keeper: Keeper, stream: number, cause: CallError, hasTimedOut = false): void {
  const { session, outage } = keeper;
  const { route } = session.type === "up" ? session : (keeper.attempts.get(stream) as Attempt);
  keeper.session = { type: "down" };
  closeStream(keeper, stream, hasTimedOut);
  if (session.type === "up") {
    endMove(keeper);
    // A leader that welcomes sessions and then fails them would draw this one back again and again.
    if (session.hasMoved) avoidNode(keeper, route.nodeId);
    keeper.disconnectedAt = keeper.now;
    for (const call of keeper.calls.values()) call.sentAt = null;
  } else outage.count += 1;

  const { length } = keeper.routes;
  const error = cause.reason === "" && isTransient(cause) ? unreachable(keeper, route, cause) : cause;
  const failure = { stream, route: session.type === "up" ? null : route, error };
  outage.failures = [...outage.failures.filter((each) => each.route !== route), failure].slice(-length);
  notify(keeper, { type: "disconnected", error: failureFrom(outageError(keeper)), isRefused: isRefused(keeper) });
  // A later attempt has set the time for the next one.
  if (session.type === "down" && stream !== keeper.lastStream) return;
  const round = Math.floor(outage.count / length);
  if (route.isFallback && route.problem === stillResolving && round < 2)
    setTimer(keeper, "session", 0, fallbackLookUpMs);
  else if (round === 0) setTimer(keeper, "session", 0, 0);
  else setTimer(keeper, "session", 0, ...backOffMs(round, shortestTtlMs(keeper)));
}

function unreachable(keeper: Keeper, route: Route, { code, message }: CallError): CallError {
  const { length } = keeper.config.endpoints;
  const all =
    length > 1 && keeper.outage.count >= keeper.routes.length ? `any of ${length} endpoints; last error from ` : "";
  return { code, message: `cannot connect to ${all}${shownRoute(route)}: ${message}`, reason: "unreachable" };
}

/**
 * Why there is no session. A node that responds with an error says more than the nodes that are down, and a name often
 * has addresses at which nothing listens.
 */
export function outageError({ outage }: Keeper): CallError {
  const errors = outage.failures.map(({ error }) => error);
  return (
    errors.findLast(({ reason }) => reason !== "unreachable") ??
    errors.findLast((error) => !hasNoRoute(error) && !error.message.endsWith(": connection refused")) ??
    errors.findLast((error) => !hasNoRoute(error)) ??
    errors.at(-1) ??
    unavailable("not connected to the service yet", "unreachable")
  );
}

/** One route can fail many times while the first attempt on another is open. */
export const hasTriedAll = ({ outage: { failures, count }, routes }: Keeper): boolean =>
  count >= routes.length &&
  failures.filter(({ route }) => route !== null).length >= routes.length &&
  routes.every(({ problem }) => problem !== stillResolving);

/** Whether every endpoint has refused its last connection. Further addresses may be of a family that does not work. */
export function isRefused({ outage: { failures }, routes, config, attempts }: Keeper): boolean {
  const [oldestOpen = Number.POSITIVE_INFINITY] = attempts.keys();
  return (
    failures.length === routes.length &&
    failures.filter(({ error }) => isRefusal(error)).length >= new Set(config.endpoints).size &&
    failures.every(({ error, stream }) => stream < oldestOpen && (isRefusal(error) || hasNoRoute(error)))
  );
}
