// Looks for a node while the session is down or late (C5 to C8). Attempts overlap, because one address may lead to a
// dead machine several times in a row. A silent attempt is reported but stays open, because its node may only be slow.

import type { CallError } from "../../transport/generated/lockmgr/v1/lock.ts";
import { formatDuration } from "../durations.ts";
import { write } from "./calls.ts";
import { unavailable } from "./errors.ts";
import { hello } from "./openings.ts";
import { reportFailure, shownRoute } from "./outage.ts";
import {
  type Attempt,
  cancelTimer,
  type Greeting,
  isInOutage,
  isQuiet,
  isSearching,
  type Keeper,
  newSearch,
  type Resolved,
  type Route,
  setTimer,
  toStream,
} from "./state.ts";
import { hasLargeReserve, patienceMs, retryMs, urgency, usedMs, withJitter } from "./timing.ts";

const attemptsMax = 8;
/** With a short ttl, attempts follow each other faster than a healthy node can answer. */
const graceMs = 1_000;
const gapMsMax = 5_000;
const transportMsMax = 30_000;

/** New addresses are tried first. Known ones keep their turn, in whichever order the name server lists them. */
export function onResolved(keeper: Keeper, { endpoint, routes: found }: Resolved): void {
  const isSame = (a: Route, b: Route): boolean =>
    a.endpoint === b.endpoint && a.address === b.address && a.via === b.via && a.problem === b.problem;
  const added = found.filter((route) => !keeper.routes.some((other) => isSame(route, other)));
  const gone = keeper.routes.filter(
    (route) => route.endpoint === endpoint && !found.some((other) => isSame(route, other)),
  );
  keeper.routes = [...added, ...keeper.routes.filter((route) => !gone.includes(route))];
  // C8: a machine that has given up its address may drop packets.
  for (const attempt of [...keeper.attempts.values()]) {
    const { route, greeting } = attempt;
    const isStale = route.endpoint === endpoint && !found.some(({ address }) => address === route.address);
    if (isStale && greeting === null) endAttempt(keeper, attempt);
  }
  if (added.length > 0 && isSearching(keeper)) setTimer(keeper, "search", 0, 0);
  if (gone.every(({ problem }) => problem === undefined)) return;
  // The attempts without an address have shown nothing about the nodes.
  keeper.outage = { failures: keeper.outage.failures.filter(({ error }) => error.reason !== "unreachable"), count: 0 };
}

function tryLast(keeper: Keeper, route: Route): void {
  keeper.routes = keeper.routes.toSorted((a, b) => Number(a === route) - Number(b === route));
}

export function beginSearch(keeper: Keeper, failed: Route): void {
  tryLast(keeper, failed);
  // A node that ends each session at once must not cause a busy loop.
  setGap(keeper, retryMs(keeper, 1), keeper.now - keeper.search.dialledAt);
  keeper.search = newSearch(keeper.search.dialledAt);
}

/** The attempts that stay can still renew the lease. */
export function endSearch(keeper: Keeper): void {
  cancelTimer(keeper, "search", 0);
  keeper.outage = { failures: [], count: 0 };
  for (const { stream, greeting } of keeper.attempts.values()) {
    if (greeting === null || greeting.opening !== null) closeStream(keeper, stream);
  }
}

/** C6: the time until the route may be dialled. */
function blockedMs(keeper: Keeper, route: Route): number {
  const newest = [...keeper.attempts.values()].findLast((attempt) => attempt.route === route);
  if (newest === undefined) return 0;
  const freeAt = newest.dialledAt + (newest.greeting === null ? 1 : 3) * patienceMs(keeper);
  return Math.max(0, Math.min(freeAt, urgency(keeper).urgentAt) - keeper.now);
}

const nextRoute = (keeper: Keeper): Route | undefined => keeper.routes.find((route) => blockedMs(keeper, route) === 0);

function setGap(keeper: Keeper, gapMs: number, passedMs = 0): void {
  const [min, max] = withJitter(Math.min(gapMs, urgency(keeper).gapMsMax));
  setTimer(keeper, "search", 0, Math.max(0, min - passedMs), Math.max(0, max - passedMs));
}

/** C5, C8: after its first session, a client may be one of thousands that search together. */
const isRestrained = (keeper: Keeper): boolean =>
  (keeper.session.type === "up" || Number.isFinite(keeper.disconnectedAt)) && !hasLargeReserve(keeper);

/** C8. If all nodes are slow, the oldest attempt is the first to get its welcome. */
function makeRoom(keeper: Keeper): void {
  const { attempts, now } = keeper;
  const unaccepted = isRestrained(keeper) ? [...attempts.values()].filter(({ greeting }) => greeting === null) : [];
  for (const { stream, dialledAt } of unaccepted.slice(1)) if (now - dialledAt >= graceMs) closeStream(keeper, stream);
  if (attempts.size < attemptsMax) return;
  const later = [...attempts.values()].slice(1);
  closeStream(keeper, (later.find(({ greeting }) => greeting === null) ?? (later[0] as Attempt)).stream);
}

export function continueSearch(keeper: Keeper): void {
  const route = nextRoute(keeper);
  if (route !== undefined) return dial(keeper, route);
  setTimer(keeper, "search", 0, Math.ceil(Math.min(...keeper.routes.map((each) => blockedMs(keeper, each)))));
}

export function dial(keeper: Keeper, route: Route): void {
  const { attempts, search, now } = keeper;
  if (route.problem === undefined) makeRoom(keeper);
  tryLast(keeper, route);
  search.dialledAt = now;
  search.tried.add(route);
  if (isRestrained(keeper))
    setTimer(keeper, "search", 0, Math.ceil(Math.min(3 * patienceMs(keeper), gapMsMax, urgency(keeper).gapMsMax)));
  else setGap(keeper, Math.min((usedMs(keeper) / 20) * 2 ** search.attempts++, patienceMs(keeper)));
  const attempt: Attempt = { stream: ++keeper.lastId, route, dialledAt: now, isQuiet: isQuiet(keeper), greeting: null };
  // For a route without an address, the host only resolves the name again.
  toStream(keeper, { type: "open", stream: attempt.stream, route });
  attempts.set(attempt.stream, attempt);
  keeper.lastStream = attempt.stream;
  if (route.problem === undefined) setTimer(keeper, "attempt", attempt.stream, patienceMs(keeper));
  else failAttempt(keeper, attempt, unavailable(route.problem));
}

export function greet(keeper: Keeper, stream: number, route: Route): Greeting {
  const { hello: value, opening } = hello(keeper);
  write(keeper, stream, stream, { $case: "hello", value });
  const { afterRevision, leaseId } = value;
  const omitsLease = opening === null && leaseId === 0n;
  return { stream, route, opening, omitsLease, sentAt: keeper.now, afterRevision, id: ++keeper.lastId };
}

/** The hello waits for this, so that a slow connection takes no time from the lease. */
export function onAccepted(keeper: Keeper, attempt: Attempt): void {
  attempt.greeting = greet(keeper, attempt.stream, attempt.route);
  setTimer(keeper, "attempt", attempt.stream, patienceMs(keeper));
  if (attempt.stream === keeper.lastStream && !isRestrained(keeper))
    setGap(keeper, patienceMs(keeper), keeper.now - attempt.dialledAt);
}

/** The attempt has been silent for the patience, or until its limit. */
export function onAttemptTimeout(keeper: Keeper, attempt: Attempt): void {
  const { stream, route, dialledAt, greeting } = attempt;
  const isAccepted = greeting !== null;
  const limitAt = isAccepted ? greeting.sentAt + keeper.config.ttlMs : dialledAt + transportMsMax;
  const error = isAccepted
    ? unavailable(`${shownRoute(route)} responds, but has no leader or no quorum`, "no-quorum")
    : unavailable(`no response within ${formatDuration(Math.round(patienceMs(keeper)))}`);
  if (keeper.now >= limitAt) return failAttempt(keeper, attempt, error);
  setTimer(keeper, "attempt", stream, Math.ceil(limitAt - keeper.now));
  if (!isAccepted) toStream(keeper, { type: "silent", stream });
  if (isInOutage(keeper)) reportFailure(keeper, attempt, error);
}

export function failAttempt(keeper: Keeper, attempt: Attempt, error: CallError): void {
  if (isInOutage(keeper)) reportFailure(keeper, attempt, error);
  endAttempt(keeper, attempt);
}

function endAttempt(keeper: Keeper, attempt: Attempt): void {
  closeStream(keeper, attempt.stream);
  // A later attempt has set the time for the next one.
  if (!isSearching(keeper) || attempt.stream !== keeper.lastStream) return;
  const { search } = keeper;
  const next = nextRoute(keeper);
  if (next !== undefined && !search.tried.has(next)) return setTimer(keeper, "search", 0, 0);
  search.tried.clear();
  setGap(keeper, retryMs(keeper, ++search.rounds));
}

export function removeAttempt(keeper: Keeper, stream: number): void {
  keeper.attempts.delete(stream);
  cancelTimer(keeper, "attempt", stream);
}

export function closeStream(keeper: Keeper, stream: number): void {
  removeAttempt(keeper, stream);
  toStream(keeper, { type: "close", stream });
}

export function closeAttempts(keeper: Keeper): void {
  for (const stream of keeper.attempts.keys()) closeStream(keeper, stream);
}
