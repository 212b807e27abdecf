// Compares the responses for waiting requests, their results, and the views of locks and queues with the log.

import type { FencingToken } from "../../../../src/actors/core/scalars.ts";
import type { LockView, Result } from "../../../../src/actors/formats/operations.ts";
import { check } from "../checkers/observer.ts";
import type { ClientWitness, Crowd, Request } from "../clients/clients.ts";
import { describe, isConnected } from "../clients/clients.ts";
import type { Moment } from "../machines/schedule.ts";
import { holderText, type Reference, type Version, versionsBetween } from "./reference.ts";

export function answerRulesOf(reference: Reference): ClientWitness {
  /** How many entries were known to be committed when a request was sent. */
  const floors = new Map<number, number>();
  const { asked, queuedAt, timetable, twin } = reference;
  return {
    asked: (request) => {
      floors.set(request.id, twin.model.index);
      if (request.requestId !== null && !asked.has(request.requestId)) asked.set(request.requestId, timetable.now);
    },
    attempted: () => undefined,
    waiting: ({ requestId }) => {
      // A request may wait a second time if its result was dropped in between.
      const waiter = twin.model.waiting.find((one) => one.requestId === requestId);
      if (waiter !== undefined && !queuedAt.has(waiter.index)) queuedAt.set(waiter.index, timetable.now);
    },
    settled: (request, result) => {
      const from = floors.get(request.id) ?? 0;
      floors.delete(request.id);
      if (result !== null) checkResponse(reference, request, { result, from });
    },
  };
}

function checkResponse(
  reference: Reference,
  request: Request,
  { result, from }: { result: Result; from: number },
): void {
  check(result.type !== "queued", "a queued request gets a final response", () => describe(request));
  switch (request.operation.type) {
    case "acquireAll":
    case "detach":
    case "releaseTicket":
      return checkOutcome(reference, request, result);
    case "releaseAll":
      return checkRelease(reference, request, result);
    case "inspect":
    case "list":
    case "waiters":
      return checkView(reference, request, { result, from });
    default:
      return;
  }
}

function checkOutcome({ granted, ended, outcomes }: Reference, request: Request, result: Result): void {
  const { requestId } = request;
  const seen = (): string =>
    `${describe(request)}: ${JSON.stringify(result)}, in the log ${JSON.stringify(outcomesOf())}`;
  const outcomesOf = () => (requestId === null ? [] : (outcomes.get(requestId) ?? []));
  if (result.type === "granted" || result.type === "grantEnded") {
    const grant = granted.get(result.token);
    const isHis = grant !== undefined && (requestId === null || grant.requestId === requestId);
    check(isHis, "a grant in a response is in the log", seen);
    if (result.type === "grantEnded") {
      check(ended.get(result.token)?.how === result.how, "a grant that is reported as ended has ended", seen);
    }
    return;
  }
  if (requestId === null || result.type === "forgotten") return;
  const isTrue = outcomesOf().some(({ type }) => type === result.type);
  check(isTrue, "the outcome in a response is in the log", seen);
}

function checkRelease({ ended, granted }: Reference, request: Request, result: Result): void {
  const { operation } = request;
  if (operation.type !== "releaseAll") return;
  const { token } = operation;
  const how = ended.get(token)?.how;
  const seen = (): string => `${describe(request)}: ${JSON.stringify(result)}, ended by ${how}`;
  if (result.type === "released") check(how === "released", "a release that is acknowledged is in the log", seen);
  else if (result.type === "grantEnded") check(how === result.how, "a grant that is reported as ended has ended", seen);
  else if (result.type === "notHeld") check(how !== undefined || !granted.has(token), "no grant is lost", seen);
}

// A view shows a state between the request and its response.

function checkView(reference: Reference, request: Request, { result, from }: { result: Result; from: number }): void {
  const seen = (): string => `${describe(request)}: ${JSON.stringify(result)}, since ${from}`;
  if (result.type === "lockView") checkLockView(reference, result.lock, { from, seen });
  else if (result.type === "lockList") {
    const names = result.locks.map(({ lock }) => lock);
    check(
      names.every((name, at) => at === 0 || name > (names[at - 1] as string)),
      "a page of locks is sorted",
      seen,
    );
    for (const view of result.locks) checkLockView(reference, view, { from, seen });
    if (result.next === null) checkList(reference, names, { from, seen });
  } else if (result.type === "waiterList" && request.operation.type === "waiters") {
    const queue = result.waiters.map(({ requestId }) => requestId);
    const isTrue = versionsBetween(reference, request.operation.lock, from).some((one) => sameItems(one.queue, queue));
    check(isTrue && result.total >= queue.length, "the view of a queue matches the log", seen);
  }
}

type TraceOptions = { readonly from: number; readonly seen: () => string };

const sameItems = (one: readonly unknown[], other: readonly unknown[]): boolean =>
  one.length === other.length && one.every((item, at) => item === other[at]);

function checkLockView(reference: Reference, view: LockView, { from, seen }: TraceOptions): void {
  const holders = view.grants.map(holderText).sort();
  const delays = view.delays.map(({ token }) => token).sort();
  const isLike = (one: Version): boolean =>
    sameItems([...one.holders].sort(), holders) &&
    sameItems([...one.delays].sort(), delays) &&
    one.queue.length === view.queue;
  check(
    versionsBetween(reference, view.lock, from).some(isLike),
    "the view of a lock matches the log",
    () => `${seen()}: ${JSON.stringify(versionsBetween(reference, view.lock, from))}`,
  );
}

const isEmpty = ({ holders, delays, queue }: Version): boolean => holders.length + delays.length + queue.length === 0;

/** A lock that was in use the whole time must be in the list. */
function checkList(reference: Reference, names: readonly string[], { from, seen }: TraceOptions): void {
  for (const lock of reference.versions.keys()) {
    const isUsed = versionsBetween(reference, lock, from).every((version) => !isEmpty(version));
    check(!isUsed || names.includes(lock), "a list contains every lock that is in use", () => `${lock}: ${seen()}`);
  }
}

/** The properties of grants in the log, for the checks of the client view. */
export const knownOf = ({ granted, ended }: Reference) => ({
  grantedAt: (token: FencingToken) => granted.get(token)?.at,
  demandsOf: (token: FencingToken) => granted.get(token)?.demands,
  takenAt: (token: FencingToken) => {
    const end = ended.get(token);
    return end?.how === "forced" || end?.how === "revoked" ? end.at : undefined;
  },
});

/**
 * In a healthy cluster no connected client waits after its request has ended. `soon` is the time to resend the request
 * to a new leader and to get the response.
 */
export function checkWaitingClients({ outcomes, timetable }: Reference, crowd: Crowd, soon: number): void {
  for (const call of crowd.calls.values()) {
    const { request, attempt } = call;
    const { requestId, operation } = request;
    if (operation.type !== "acquireAll" || requestId === null || !isConnected(crowd, call)) continue;
    const end = outcomes.get(requestId)?.at(-1);
    check(
      end === undefined || attempt.sentAt >= end.at || timetable.now - end.at < soon,
      "a waiting client gets its response soon after its request has ended",
      () =>
        `${describe(request)}: ${JSON.stringify(end)}, at ${timetable.now} there is no response from ${attempt.node}`,
    );
  }
}

/**
 * In a healthy cluster, since `calmSince`, every alarm rings when its span is over. `soon` is the time until that is in
 * the log.
 */
export function checkAlarms({ alarms, timetable }: Reference, calmSince: Moment, soon: number): void {
  for (const [alarm, { at, span }] of alarms) {
    const due = Math.max(at, calmSince) + 1.02 * span + soon;
    check(
      timetable.now < due,
      "every alarm rings in time",
      () => `${alarm}, set at ${at} for ${span} ms, has not rung by ${timetable.now}`,
    );
  }
}

/** At the end there are no waiters, no grants, no lock-delays and no alarms. */
export function checkNothingLeft({ twin }: Reference): void {
  const { holds, delays, waiting, alarms } = twin.model;
  const left = { holds, delays, waiting, alarms };
  check(
    holds.length + delays.length + waiting.length + alarms.length === 0,
    "at the end there are no waiters, grants or alarms",
    () => JSON.stringify(left),
  );
}
