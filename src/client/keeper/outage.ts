// Collects the failures of a search, and tells the program why it has no working session.

import type { CallError } from "../../transport/generated/lockmgr/v1/lock.ts";
import { failureFrom, hasNoRoute, isRefusal, isTransient, status, stillResolving, unavailable } from "./errors.ts";
import { setRejected } from "./lease-views.ts";
import { type Attempt, type Keeper, notify, type Route, setTimer } from "./state.ts";
import { patienceMs } from "./timing.ts";

export const shownRoute = ({ endpoint, via = "" }: Route): string => `${endpoint}${via}`;

/** Records that the session or an open attempt has failed, or is silent. */
export function reportFailure(
  keeper: Keeper,
  { stream, route }: Pick<Attempt, "stream" | "route">,
  cause: CallError,
): void {
  const { outage, attempts, routes } = keeper;
  const isAttempt = attempts.has(stream);
  if (isAttempt) outage.count += 1;
  else if (cause.reason === "access-changed" && outage.failures.length === 0) {
    outage.isRoutine = true;
    setTimer(keeper, "routine", 0, patienceMs(keeper));
  }
  if (cause.code === status.unauthenticated) outage.isRoutine = false;
  const error = cause.reason === "" && isTransient(cause) ? unreachable(keeper, route, cause) : cause;
  const failure = { stream, route: isAttempt ? route : null, error };
  outage.failures = [...outage.failures.filter((each) => each.route !== route), failure].slice(-routes.length);
  const isRejected = outage.failures.some((each) => each.error.code === status.unauthenticated);
  setRejected(keeper, isRejected);
  notifyDisconnected(keeper);
}

/** C12: the search after a change of access has used up the patience, unless it has ended. */
export function onRoutineTimeout(keeper: Keeper): void {
  if (!keeper.outage.isRoutine) return;
  keeper.outage.isRoutine = false;
  notifyDisconnected(keeper);
}

function notifyDisconnected(keeper: Keeper): void {
  const [error, { isRoutine = false }] = [failureFrom(outageError(keeper)), keeper.outage];
  notify(keeper, { type: "disconnected", error, isRefused: isRefused(keeper), isRoutine });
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
export function isRefused({ outage: { failures }, routes, config, attempts, session }: Keeper): boolean {
  const [oldestOpen = Number.POSITIVE_INFINITY] = attempts.keys();
  return (
    session.type === "down" &&
    failures.length === routes.length &&
    failures.filter(({ error }) => isRefusal(error)).length >= new Set(config.endpoints).size &&
    failures.every(({ error, stream }) => stream <= oldestOpen && (isRefusal(error) || hasNoRoute(error)))
  );
}
