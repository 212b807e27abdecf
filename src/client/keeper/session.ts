// Keeps one session with the service open, and moves to the next route when a node fails or does not respond. Knows
// nothing about leases and locks.

import type { CallError, Hello } from "../../transport/generated/lockmgr/v1/lock.ts";
import { formatDuration } from "../durations.ts";
import type { ServerPayload } from "../messages.ts";
import { sendCall, write } from "./calls.ts";
import { failureFrom, hasNoRoute, isRefusal, isTransient, status, stillResolving } from "./errors.ts";
import { backOffMs, type Keeper, notify, type Resolved, type Route, setTimer, toStream } from "./state.ts";

/** If a node returns only transient errors for this long, another one is tried. */
const failingMsMax = 500;

/** How long a node may take to respond to a hello or a ping. */
const responseMs = ({ config }: Keeper): number => Math.min(Math.max(config.ttlMs / 4, 400), 3_000);
const attemptMs = (keeper: Keeper): number => responseMs(keeper) + (keeper.route?.isProxied ? keeper.tunnelMs : 0);
const tunnelMsMax = 30_000;
/** A healthy name server responds in this time. Without a pause, the next attempt would wait for the same proxy. */
const fallbackLookUpMs = 100;
/** How long a node may be silent before it is pinged. */
const pingMs = ({ config }: Keeper): number => Math.min(config.ttlMs / 3, 5_000);

export const endpointOf = ({ route }: Keeper): string => route?.endpoint ?? "";
const shownRoute = (keeper: Keeper): string => `${endpointOf(keeper)}${keeper.route?.via ?? ""}`;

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
  keeper.outage = { errors: keeper.outage.errors.filter(({ reason }) => reason !== "unreachable"), count: 0 };
  if (keeper.session.type === "down") setTimer(keeper, "session", 0, 0);
}

export function openSession(keeper: Keeper, hello: Hello): void {
  const [route, ...others] = keeper.routes as readonly [Route, ...Route[]];
  keeper.route = route;
  keeper.routes = [...others, route];
  keeper.session = { type: "opening", hello: ++keeper.lastId, openedAt: keeper.now, isAccepted: false };
  toStream(keeper, { type: "open", ...route });
  if (route.problem !== undefined) return leaveNode(keeper, route.problem);
  write(keeper, keeper.session.hello, { $case: "hello", value: hello });
  setTimer(keeper, "session", 0, attemptMs(keeper));
}

export function onAccepted(keeper: Keeper): void {
  const { session, route, now } = keeper;
  if (session.type !== "opening") return;
  session.isAccepted = true;
  if (!route?.isProxied) return;
  keeper.tunnelMs = Math.min(now - session.openedAt, tunnelMsMax);
  setTimer(keeper, "session", 0, responseMs(keeper));
}

/** If no route works, the proxy may be slow and not the nodes, so the next attempt gets twice the time. */
function onNotAccepted(keeper: Keeper): void {
  const limitMs = attemptMs(keeper);
  leaveNode(keeper, `no response within ${formatDuration(limitMs)}`);
  if (keeper.route?.isProxied && hasTriedAll(keeper))
    keeper.tunnelMs = Math.min(keeper.tunnelMs + limitMs, tunnelMsMax);
}

export function setSessionUp(keeper: Keeper, hello: number): void {
  keeper.session = { type: "up", hello, lastMessageAt: keeper.now, failingSince: null };
  keeper.outage = { errors: [], count: 0 };
  // Renewals come first, because thousands of other calls may wait.
  for (const { renewal } of keeper.leases.values()) if (renewal !== null) sendCall(keeper, renewal);
  for (const call of keeper.calls.values()) sendCall(keeper, call);
  setTimer(keeper, "session", 0, pingMs(keeper));
}

/** Ends a session whose node has been silent for too long. */
export function checkSession(keeper: Keeper): void {
  const { session, now } = keeper;
  if (session.type === "up") {
    const silentMs = now - session.lastMessageAt;
    if (silentMs < pingMs(keeper)) return setTimer(keeper, "session", 0, pingMs(keeper) - silentMs);
    if (silentMs >= pingMs(keeper) + responseMs(keeper)) {
      return leaveNode(keeper, `no messages for ${formatDuration(silentMs)}`);
    }
    write(keeper, 0, { $case: "ping", value: {} });
    setTimer(keeper, "session", 0, responseMs(keeper));
  } else if (session.type === "opening" && session.isAccepted) {
    leaveNode(keeper, `${shownRoute(keeper)} responds, but has no leader or no quorum`, "no-quorum");
  } else onNotAccepted(keeper);
}

/** Ends a session whose node keeps returning transient errors. */
export function checkResponse(keeper: Keeper, response: ServerPayload): void {
  const { session, now } = keeper;
  if (session.type !== "up") return;
  if (response.$case !== "error") session.failingSince = null;
  else if (isTransient(response.value)) {
    session.failingSince ??= now;
    if (now - session.failingSince > failingMsMax) endSession(keeper, response.value);
  }
}

export const leaveNode = (keeper: Keeper, message: string, reason = ""): void =>
  endSession(keeper, { code: status.unavailable, message, reason });

/** Closes the stream. The next route is tried at once, or after a delay if all have failed. */
export function endSession(keeper: Keeper, cause: CallError): void {
  const { session, outage, config } = keeper;
  if (session.type === "down") return;
  keeper.session = { type: "down" };
  toStream(keeper, { type: "close" });
  if (session.type === "up") {
    keeper.disconnectedAt = keeper.now;
    for (const call of keeper.calls.values()) call.sentAt = null;
  } else outage.count += 1;

  const { length } = keeper.routes;
  const error = cause.reason === "" && isTransient(cause) ? unreachable(keeper, cause) : cause;
  outage.errors = [...outage.errors, error].slice(-length);
  const round = Math.floor(outage.count / length);
  notify(keeper, { type: "disconnected", error: failureFrom(outageError(keeper)), isRefused: isRefused(keeper) });
  if (keeper.route?.isFallback && keeper.route.problem === stillResolving && round < 2)
    setTimer(keeper, "session", 0, fallbackLookUpMs);
  else if (round === 0) setTimer(keeper, "session", 0, 0);
  else setTimer(keeper, "session", 0, ...backOffMs(round, Math.min(config.ttlMs, ...keeper.leases.keys())));
}

function unreachable(keeper: Keeper, { code, message }: CallError): CallError {
  const { length } = keeper.config.endpoints;
  const all =
    length > 1 && keeper.outage.count >= keeper.routes.length ? `any of ${length} endpoints; last error from ` : "";
  return { code, message: `cannot connect to ${all}${shownRoute(keeper)}: ${message}`, reason: "unreachable" };
}

/**
 * Why there is no session. A node that responds with an error says more than the nodes that are down, and a name often
 * has addresses at which nothing listens.
 */
export const outageError = ({ outage: { errors } }: Keeper): CallError =>
  errors.findLast(({ reason }) => reason !== "unreachable") ??
  errors.findLast((error) => !hasNoRoute(error) && !error.message.endsWith(": connection refused")) ??
  errors.findLast((error) => !hasNoRoute(error)) ??
  errors.at(-1) ?? { code: status.unavailable, message: "not connected to the service yet", reason: "unreachable" };

export const hasTriedAll = ({ outage, routes }: Keeper): boolean =>
  outage.count >= routes.length && routes.every(({ problem }) => problem !== stillResolving);

/** Whether every endpoint has refused its last connection. Further addresses may be of a family that does not work. */
export const isRefused = ({ outage: { errors }, routes, config }: Keeper): boolean =>
  errors.length === routes.length &&
  errors.filter(isRefusal).length >= new Set(config.endpoints).size &&
  errors.every((error) => isRefusal(error) || hasNoRoute(error));
