// The expected state of the lock table. The real lock table and the model apply every entry as soon as it is known to
// be committed, and their results are stored with the time. The responses, events and views that nodes send later are
// compared with them.

import type { Retention } from "../../../../src/actors/core/config.ts";
import type { AlarmId, Entry } from "../../../../src/actors/core/messages.ts";
import type { FencingToken, LeaseId, RequestId } from "../../../../src/actors/core/scalars.ts";
import type { Demand, Ending, LockEvent, Outcome } from "../../../../src/actors/formats/operations.ts";
import { check } from "../checkers/observer.ts";
import type { Moment, Schedule } from "../machines/schedule.ts";
import { type Hold, isBefore, type Model, rivals } from "./model-state.ts";
import { clash } from "./rules.ts";
import { applyToBoth, createTwin, type Receive, type TableResult, type Twin } from "./twin.ts";

/** A grant, according to the log. */
export interface Granted {
  readonly at: Moment;
  readonly index: number;
  readonly requestId: RequestId;
  readonly lease: LeaseId;
  readonly demands: readonly Demand[];
}

export interface Ended {
  readonly at: Moment;
  readonly how: Ending;
}

/** The state of a lock from an entry on. */
export interface Version {
  readonly index: number;
  readonly holders: readonly string[];
  readonly delays: readonly number[];
  readonly queue: readonly RequestId[];
}

type FinalOutcome = Outcome & { readonly index: number; readonly at: Moment };

interface Lost {
  readonly demand: Demand;
  readonly token: FencingToken;
  readonly at: Moment;
  readonly until: Moment;
}

export interface Reference {
  readonly twin: Twin;
  readonly timetable: Schedule;
  /** How much faster than true time a clock may run, and how much it may gain in addition; null if that is unknown. */
  readonly clocks: { readonly error: number; readonly step: number } | null;
  /** All events, in order. */
  readonly events: LockEvent[];
  /** When each entry was applied. */
  readonly appliedAt: Map<number, Moment>;
  /** The results that each entry has led to. */
  readonly results: Map<number, readonly TableResult[]>;
  readonly granted: Map<FencingToken, Granted>;
  readonly ended: Map<FencingToken, Ended>;
  /** The final outcomes of requests. There is more than one only if an earlier one was dropped. */
  readonly outcomes: Map<RequestId, FinalOutcome[]>;
  readonly versions: Map<string, Version[]>;
  /** The alarms that are set, and since when. */
  readonly alarms: Map<AlarmId, { readonly at: Moment; readonly span: number }>;
  /** The lost grants whose lock-delay may still last. */
  lost: Lost[];
  /** The grants whose minimum hold lasts, by true time. */
  promised: Lost[];
  /**
   * When clients first sent a request, and when they were first notified that it is queued, by the entry that queued
   * it.
   */
  readonly asked: Map<RequestId, Moment>;
  readonly queuedAt: Map<number, Moment>;
}

export const createReference = (
  parts: Pick<Reference, "timetable" | "clocks">,
  { retention, receive }: { retention: Retention; receive: Receive },
): Reference => ({
  ...parts,
  twin: createTwin(retention, receive),
  events: [],
  appliedAt: new Map(),
  results: new Map(),
  granted: new Map(),
  ended: new Map(),
  outcomes: new Map(),
  versions: new Map(),
  alarms: new Map(),
  lost: [],
  promised: [],
  asked: new Map(),
  queuedAt: new Map(),
});

/** Called when an entry is known to be committed. */
export function noteEntry(reference: Reference, entry: Entry): void {
  const { twin, timetable } = reference;
  const { model } = twin;
  const { index } = entry;
  const { expected, output } = applyToBoth(twin, entry);
  const { now: at } = timetable;
  reference.appliedAt.set(index, at);
  reference.events.push(...output.events);
  if (output.results.length > 0) reference.results.set(index, output.results);
  for (const { requestId, outcome } of expected.results)
    if (outcome.type !== "queued") noteOutcome(reference, requestId, { outcome, index });
  for (const alarm of expected.alarms) {
    if ("set" in alarm) reference.alarms.set(alarm.set, { at, span: alarm.span });
    else reference.alarms.delete(alarm.gone);
  }
  for (const { hold, how } of expected.ended) {
    reference.ended.set(hold.token, { at, how });
    if (how !== "released" && hold.delay > 0) noteLost(reference, hold);
  }
  reference.promised = reference.promised.filter(
    ({ demand, token, until }) =>
      until > at && !expected.lifted.some((one) => one.lock === demand.lock && one.token === token),
  );
  for (const token of expected.granted) {
    const demands = model.holds.filter((hold) => hold.token === token);
    const [any] = demands;
    if (any === undefined) continue;
    const { requestId, lease } = any;
    reference.granted.set(token, { at, index, requestId, lease, demands });
    for (const hold of demands) {
      checkGrant(reference, hold);
      checkMinimumHold(reference, hold);
    }
  }
  const touched = new Set(expected.events.map(({ lock }) => lock));
  for (const lock of touched) noteVersion(reference, lock);
}

/** A request that was not granted is never granted later, as long as its outcome is stored. */
function noteOutcome(
  { appliedAt, outcomes, twin, timetable }: Reference,
  requestId: RequestId,
  { outcome, index }: { outcome: Outcome; index: number },
): void {
  const known = outcomes.get(requestId) ?? [];
  outcomes.set(requestId, known);
  const last = known.at(-1);
  // A retry gets the same response again.
  if (last?.type === outcome.type) return;
  // `forgotten` only says that the outcome is unknown. A later retry counts as a new request.
  const end = known.findLast(({ type }) => type !== "forgotten");
  if (end !== undefined && end.type !== "grantEnded" && timetable.now - end.at < twin.model.retention.briefMs) {
    check(
      outcome.type !== "granted",
      "a request that has ended is not granted later",
      () => `${requestId}: ${JSON.stringify(end)}, then ${JSON.stringify(outcome)} at ${index}`,
    );
  }
  // The outcome may be stored since an earlier entry, if the request was cancelled before it arrived.
  const past = twin.model.past.find((one) => one.requestId === requestId);
  const since = past?.index ?? index;
  known.push({ ...outcome, index: since, at: appliedAt.get(since) as Moment });
}

function noteLost(reference: Reference, hold: Hold): void {
  const { clocks, timetable } = reference;
  const { now } = timetable;
  if (clocks === null) return;
  reference.lost = reference.lost.filter(({ until }) => until > now);
  const until = now + (hold.delay - clocks.step) / (1 + clocks.error) - 0.01;
  reference.lost.push({ demand: hold, token: hold.token, at: now, until });
}

function checkMinimumHold({ promised, clocks, timetable: { now } }: Reference, grant: Hold): void {
  const lasting = promised.filter(({ demand }) => demand.lock === grant.lock && clash(demand, grant));
  check(
    lasting.length === 0,
    "nothing is granted that conflicts with a minimum hold",
    () => `${grant.lock} by ${grant.token} at ${now}: ${JSON.stringify(lasting)}`,
  );
  if (grant.hold && clocks !== null)
    promised.push({ demand: grant, token: grant.token, at: now, until: now + grant.hold });
}

function checkGrant(reference: Reference, hold: Hold): void {
  const { model } = reference.twin;
  const { now } = reference.timetable;
  const lost = reference.lost.filter(({ demand, until }) => demand.lock === hold.lock && until > now);
  const held = model.holds.filter(({ lock }) => lock === hold.lock);
  const permits = [...lost.map(({ demand }) => demand), ...held].reduce((sum, one) => sum + one.permits, 0);
  check(
    !lost.some(({ demand }) => clash(demand, hold)) && (hold.mode !== "semaphore" || permits <= hold.limit),
    "nothing is granted that conflicts with a lock-delay",
    () => `${hold.lock} by ${hold.token} at ${now}: ${JSON.stringify(lost)}`,
  );
  const asked = reference.asked.get(hold.requestId);
  if (asked === undefined) return;
  for (const other of model.waiting) {
    const told = reference.queuedAt.get(other.index);
    const isRival = other.priority >= hold.place.priority && other.demands.some((demand) => rivals(demand, hold));
    check(
      !isRival || told === undefined || told >= asked,
      "a queued request is not overtaken by one that was sent later",
      () => `${other.requestId} was queued at ${told}; ${hold.requestId} was sent at ${asked} and has ${hold.lock}`,
    );
  }
}

/** The visible properties of a grant. */
export const holderText = (hold: Omit<Hold, "place" | "lock" | "requestId">): string => {
  const { token, lease, owner, mode, permits, limit, context, delay, metadata, yielding } = hold;
  return JSON.stringify([token, lease, owner, mode, permits, limit, context, delay, metadata, yielding?.reason ?? ""]);
};

/** The current state of a lock. */
const versionOf = ({ index, holds, delays, waiting }: Model, lock: string): Version => ({
  index,
  holders: holds.filter((hold) => hold.lock === lock).map(holderText),
  delays: delays.filter((delay) => delay.lock === lock).map(({ token }) => token),
  queue: waiting
    .filter(({ demands }) => demands.some((demand) => demand.lock === lock))
    .sort((one, other) => (isBefore(one, other) ? -1 : 1))
    .map(({ requestId }) => requestId),
});

function noteVersion({ twin, versions }: Reference, lock: string): void {
  const known = versions.get(lock) ?? [];
  versions.set(lock, known);
  known.push(versionOf(twin.model, lock));
}

const nothing: Version = { index: 0, holders: [], delays: [], queue: [] };

/** The states that a lock may have had since an entry. */
export function versionsBetween({ versions }: Reference, lock: string, from: number): readonly Version[] {
  const known = [nothing, ...(versions.get(lock) ?? [])];
  const first = known.findLastIndex(({ index }) => index <= from);
  return known.slice(Math.max(first, 0));
}
