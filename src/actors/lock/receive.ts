// The lock actor: it applies committed entries to the lock table, executes queries, and takes and restores snapshots.
// Its decisions depend only on the log. One entry can affect any number of requests, so entries are applied in slices,
// between which the other actors of the thread can run.

import { dropOldest, fifoSize, oldest, pushLast } from "../collections/fifo.ts";
import { type Behaviour, type Effect, type Inbox, type Inspection, send, setTimer } from "../core/actor.ts";
import type { LockFacts } from "../core/facts.ts";
import { invariant } from "../core/invariant.ts";
import type { Audience, Command, Entry, LeaseChange, LockToLease, Query, RequestResult } from "../core/messages.ts";
import { type Instant, millis } from "../core/scalars.ts";
import type { Membership } from "../formats/members.ts";
import { needsRemainingTime, type Outcome } from "../formats/operations.ts";
import { captureLeaderTime, partOf } from "../rules/leader-time.ts";
import { isAtLimit, leaseReservesAt } from "../rules/limits.ts";
import { auditGrants } from "./audit.ts";
import { onBatchTimeout, scheduleBatch, sendBatch, skipToSnapshot } from "./history-batches.ts";
import { continueScan, keepDeadlocks, onQuery, usageViews } from "./local-queries.ts";
import { asStored } from "./rules/aliases.ts";
import { type Budget, begin, chargeLocks, proceed } from "./rules/apply.ts";
import { type ApplyContext, newApplyContext, openingOf, takeChanges } from "./rules/apply-context.ts";
import { alarmsOf, leaseOutcome } from "./rules/commands.ts";
import { delaysEndedByTest } from "./rules/delays.ts";
import { freedBy } from "./rules/freed.ts";
import { evaluateView } from "./rules/views.ts";
import { abandonBackup, backUp, beginBackup, continueBackup, endBackup } from "./snapshot/backup.ts";
import { addSlice, capture, finishRestoration, nextSlice } from "./snapshot/snapshot.ts";
import { type Applying, type LockMessage, type LockState, startLock } from "./state.ts";
import { inspectStatistics, markTimelines, restartTimelines } from "./table/statistics.ts";
import { holder, stateDigest, type Table } from "./table/table.ts";
import { noteWaitEnds, paceOf, sinceWaitOf, updatePaces } from "./wait-estimate.ts";
import { nextWatchTurn, serveWatch } from "./watch/watch-turns.ts";
import { needsOnlyEvents, notifyWatchers, restartWatches, unwatch } from "./watch/watches.ts";

type Effects = Effect<"lock">[];
type Write = Extract<Command, { type: "write" }>;

/** The maximum number of changes in one message after a snapshot was restored. */
const changesMax = 4096;
/** The maximum number of steps in one turn of the event loop. */
const stepsMax = 1_000;

/** One turn of the event loop. */
interface Slice extends Budget {
  readonly now: Instant;
}

function receive(state: LockState, message: Inbox<"lock">, now: Instant): Effects {
  let effects = dispatch(state, message, now);
  if (state.catchUps.size > 0) effects = [...effects, ...reportCaughtUp(state)];
  const reserves = leaseReservesAt(state.table.digest.bytes, state.lockTableBytesMax);
  if (reserves.ofTable !== state.leaseReserves.ofTable || reserves.ofShares !== state.leaseReserves.ofShares) {
    state.leaseReserves = reserves;
    effects = [...effects, send("gateway", { type: "leaseReserves", ...reserves })];
  }
  const isFull = isAtLimit(state.table.digest.bytes, state.lockTableBytesMax, state.isFull);
  if (isFull === state.isFull) return effects;
  state.isFull = isFull;
  return [...effects, send("gateway", { type: "limit", limit: "lock-table-full", isReached: isFull })];
}

/** Messages that arrive while an entry is being applied wait until it is complete. */
function dispatch(state: LockState, message: Inbox<"lock">, now: Instant): Effects {
  const slice = { now, stepsLeft: stepsMax };
  if (message.type === "timeout" && message.timer === "scan") return continueScan(state, now);
  if (message.type === "timeout" && message.timer === "apply") return resume(state, slice);
  if (isBusy(state)) {
    // A large entry can have more events than the buffer holds, so watchers may read while it is applied.
    if (message.type === "continueWatch" && needsOnlyEvents(state.watching, message.call)) {
      return serveWatch(state.watching, state.table, message);
    }
    pushLast(state.backlog, message);
    return [];
  }
  const effects = handle(state, message, slice);
  return isBusy(state) ? [...effects, setTimer("apply", millis(0))] : effects;
}

const isBusy = ({ applying, backlog }: LockState): boolean => applying !== null || fifoSize(backlog) > 0;

/** Continues with the work that did not fit into the previous slice. */
function resume(state: LockState, slice: Slice): Effects {
  const effects = state.applying === null ? [] : applyMore(state, state.applying, slice);
  while (state.applying === null && slice.stepsLeft > 0) {
    const message = oldest(state.backlog);
    if (message === undefined) return effects;
    dropOldest(state.backlog);
    slice.stepsLeft -= 1;
    for (const effect of handle(state, message, slice)) effects.push(effect);
  }
  return isBusy(state) ? [...effects, setTimer("apply", millis(0))] : effects;
}

function handle(state: LockState, message: LockMessage, slice: Slice): Effects {
  switch (message.type) {
    case "apply": {
      const { entries, audience } = message;
      const statistics = audience === "proposer" ? state.statistics : null;
      const context = newApplyContext(state.table, slice.now, statistics, state.recorder);
      return applyMore(state, { entries, audience, context, next: 0, application: null }, slice);
    }
    case "read":
      // Only a leader sends queries, and only after its table is restored. So this query is from an earlier term, and
      // its sender will use another leader.
      return state.restoration === null ? onRead(state, message.queries, slice.now) : [];
    case "count":
      return onCount(state, message.call);
    case "catchUp":
      state.catchUps.set(message.call, message.committed);
      return [];
    case "query":
      return onQuery(state, message.call, message.query, slice.now);
    case "watch":
      return serveWatch(state.watching, state.table, message);
    case "timeout":
      return message.timer === "history" ? onBatchTimeout(state) : nextWatchTurn(state.watching, state.table);
    case "flush":
      return [...sendBatch(state), send("history", message)];
    case "backUp":
      return backUp(state, message);
    case "continueWatch":
      if (message.call === state.backup?.call) return continueBackup(state);
      return serveWatch(state.watching, state.table, message);
    case "unwatch":
      if (message.call === state.backup?.call) endBackup(state);
      unwatch(state.watching, message.call);
      return [];
    case "takeSnapshot":
      return onTakeSnapshot(state, message.membership);
    case "readyForSlice":
      return sendSlice(state);
    case "restore":
      restartTimelines(state.statistics, slice.now);
      return onRestore(state, message);
  }
}

/**
 * Applies as much as fits into this slice. Changes and events are sent at once, the response to the proposer when its
 * entry is complete. Changes are sent before responses, so that the lease actor knows a lease before any client does.
 */
function applyMore(state: LockState, applying: Applying, slice: Slice): Effects {
  const { table } = state;
  const { entries, audience, context } = applying;
  const results: RequestResult[] = [];
  const digests: Effects = [];
  const shortened: LeaseChange[] = [];
  let isMarked = false;
  for (; applying.next < entries.length && slice.stepsLeft > 0; applying.next += 1) {
    const entry = entries[applying.next] as Entry;
    // The snapshot already contains this entry. Raft sent it before it learned of the snapshot.
    if (entry.index <= state.restoredIndex) continue;
    if (applying.application === null && !isMarked) {
      markTimelines(state.statistics, table, slice.now);
      isMarked = true;
    }
    const eventsBefore = context.events.length;
    applying.application ??= begin(context, entry, slice.now);
    chargeLocks(slice, context, eventsBefore);
    const isApplied = proceed(context, entry, slice);
    const { outcome } = applying.application;
    if (isApplied && entry.command.type === "write" && outcome !== null) {
      const attempt = attemptOf(state, entry.command, { outcome, audience });
      if (attempt !== null) results.push(resultOf(table, entry.command, outcome, attempt));
    }
    if (context.results.length > 0) {
      for (const result of context.results.splice(0)) {
        if (audience !== "none") results.push(result);
        if (result.result.type === "waitTimedOut" && isSinceStart(state, context)) state.timeouts += 1;
      }
    }
    if (!isApplied) break;
    applying.application = null;
    if (state.isDev) for (const change of delaysEndedByTest(table, entry.command)) shortened.push(change);
    if (entry.command.type === "elapsed") state.isGatewayBehind = true;
    if (entry.index % state.digestEntries === 0) {
      digests.push(send("raft", { type: "digest", digest: { index: entry.index, digest: stateDigest(table) } }));
    }
  }
  state.applying = applying.next < entries.length ? applying : null;
  const changes = takeChanges(context);
  const events = context.events.splice(0);
  const effects: Effects = [];
  if (changes.length > 0) effects.push(send("lease", { type: "changed", changes }));
  if (shortened.length > 0) effects.push(send("lease", { type: "changed", changes: shortened }));
  effects.push(...handOver(results), ...respondAll(state, results), ...digests);
  if (state.auditsGrants) effects.push(...auditGrants(events, audience));
  if (events.length > 0) updatePaces(state.paces, events, slice.now);
  if (context.unqueued.length > 0) noteWaitEnds(state.waitEnds, table, context.unqueued.splice(0), slice.now);
  keepDeadlocks(state, events);
  // Added one by one: a spread could exceed the maximum number of arguments.
  for (const result of notifyWatchers(state.watching, events, table)) effects.push(result);
  if (state.applying === null) effects.push(...beginBackup(state), ...scheduleBatch(state));
  return effects;
}

/** A node that restarts applies its log again, and old timeouts must not look like new ones. */
const isSinceStart = ({ startedAt }: LockState, { loggedAt }: ApplyContext): boolean => (loggedAt ?? 0) >= startedAt;

function resultOf(table: Table, command: Write, result: Outcome, attempt: number): RequestResult {
  const { requestId } = command;
  const stored = result.type === "queued" ? asStored(table, command) : command;
  return stored === command || stored === "ambiguous"
    ? { requestId, result, attempt }
    : { requestId, result, attempt, waitsAs: stored.requestId };
}

/**
 * Which attempt of this node's gateway an outcome responds to; null if none, or if only the leader can respond: it
 * alone knows how much time a holder has left.
 */
function attemptOf(
  state: LockState,
  { attempt, forwarded }: Write,
  { outcome, audience }: { readonly outcome: Outcome; readonly audience: Audience },
): number | null {
  if (audience === "proposer") return attempt;
  if (audience === "none" || forwarded?.gateway !== state.gateway || needsRemainingTime(outcome)) return null;
  return forwarded.attempt;
}

function onRead(state: LockState, queries: readonly Query[], now: Instant): Effects {
  const { table } = state;
  const results: RequestResult[] = [];
  const leases: Extract<LockToLease, { type: "leases" }>["results"][number][] = [];
  const confirmed: Effects = [];
  for (const query of queries) {
    switch (query.type) {
      case "check": {
        const lock = table.locks.get(query.lock);
        const outcome: Outcome =
          lock === undefined ? { type: "free" } : { type: "locked", holder: holder(table, lock) };
        results.push({ requestId: query.requestId, result: outcome });
        break;
      }
      case "view":
        results.push({
          requestId: query.requestId,
          result: evaluateView(table, query.view, paceOf(state.paces, now), sinceWaitOf(state.waitEnds, now)),
        });
        break;
      case "preview": {
        const { requestId, attempt, write } = query;
        confirmed.push(
          send("gateway", { type: "previewed", requestId, attempt, frees: freedBy(table, write, requestId) }),
        );
        break;
      }
      case "confirm":
        confirmed.push(send("lease", { type: "confirmed", ticket: query.ticket }));
        break;
      case "lease":
        leases.push({
          requestId: query.requestId,
          lease: query.lease,
          outcome: leaseOutcome(table, query.lease, query.by),
        });
    }
  }
  const effects = [...respondAll(state, results), ...confirmed];
  if (leases.length > 0) effects.push(send("lease", { type: "leases", results: leases }));
  return effects;
}

/**
 * Responses that name a holder go through the lease actor, which fills in the remaining time. So do all `queued`
 * responses and the ends of waits, because an end must not overtake its `queued`.
 */
const goesThroughLease = ({ result, attempt }: RequestResult): boolean =>
  attempt === null || result.type === "queued" || needsRemainingTime(result);

/**
 * Everybody in a queue waits for its next holder, so that grant also takes the direct way, before all other responses.
 * If it overtakes its `queued`, the gateway ignores it and uses the copy from the lease actor.
 */
function handOver(results: readonly RequestResult[]): Effects {
  const grants = results.filter(({ attempt, result }) => attempt === null && result.type === "granted");
  return grants.length === 0 ? [] : [send("gateway", { type: "handedOver", results: grants })];
}

function respondAll(state: LockState, results: readonly RequestResult[]): Effects {
  const effects: Effects = [];
  const throughLease = results.filter(goesThroughLease);
  if (throughLease.length > 0) effects.push(send("lease", { type: "addRemainingTime", results: throughLease }));
  const others = throughLease.length === 0 ? results : results.filter((response) => !goesThroughLease(response));
  // Without this, the gateway would give new requests a `committedAtArrival` that is too old.
  if (others.length > 0 || state.isGatewayBehind) effects.push(reportToGateway(state, others));
  return effects;
}

function reportToGateway(state: LockState, results: readonly RequestResult[]): Effect<"lock"> {
  state.isGatewayBehind = false;
  return send("gateway", { type: "results", applied: state.table.index, results });
}

function onCount({ table }: LockState, call: number): Effects {
  const counts = { leases: table.leases.size, locks: table.locks.size, fencingCounter: table.fencingToken };
  return [send("gateway", { type: "counted", call, counts })];
}

function reportCaughtUp({ catchUps, table }: LockState): Effects {
  const effects: Effects = [];
  for (const [call, committed] of catchUps) {
    if (table.index < committed) continue;
    catchUps.delete(call);
    effects.push(send("gateway", { type: "caughtUp", call }));
  }
  return effects;
}

/** One snapshot at a time: a request for another one is ignored while one is in progress. */
function onTakeSnapshot(state: LockState, membership: Membership | undefined): Effects {
  if (state.capture !== null || state.restoration !== null) return [];
  state.capture = capture(state.table, membership);
  return [...sendBatch(state), ...sendSlice(state)];
}

/** Sends one slice. The next one follows when storage is ready for it. */
function sendSlice(state: LockState): Effects {
  if (state.capture === null) return [];
  const slice = nextSlice(state.capture, state.sliceRecords);
  if (slice.last) state.capture = null;
  return [send("storage", { type: "snapshotTaken", slice })];
}

/**
 * The first slice replaces the current table by an empty one, because there is memory for one table only. A capture
 * under way has an older position, so storage and raft have discarded it as well.
 */
function onRestore(state: LockState, { slice }: Extract<LockMessage, { type: "restore" }>): Effects {
  const ended = slice.slice === 0 ? [...abandonBackup(state), ...skipToSnapshot(state, slice.position)] : [];
  if (slice.slice === 0) {
    invariant(slice.position.index >= state.table.index, "a snapshot is not older than the applied entries");
    state.table = state.freshTable();
    state.restoredIndex = slice.position.index;
    state.capture = null;
  }
  state.restoration = addSlice(state.restoration, slice, state.freshTable);
  if (!slice.last) return ended;
  const table = finishRestoration(state.restoration);
  state.table = table;
  state.restoration = null;
  state.paces.clear();
  const changes: LeaseChange[] = [{ type: "cleared" }];
  for (const lease of table.leases.values()) changes.push(openingOf(lease));
  // One by one: a spread could exceed the maximum number of arguments.
  for (const change of alarmsOf(table)) changes.push(change);
  const effects: Effects = [...ended, ...beginBackup(state)];
  for (let from = 0; from < changes.length; from += changesMax) {
    effects.push(send("lease", { type: "changed", changes: changes.slice(from, from + changesMax) }));
  }
  effects.push(...leaderTimeOf(table));
  effects.push(reportToGateway(state, []), ...restartWatches(state.watching, table.index));
  effects.push(send("raft", { type: "restored", index: table.index }));
  return effects;
}

/** Sends the leader time of a restored table to the lease actor, in at least one part. */
function leaderTimeOf({ leaderTime }: Table): Effects {
  if (leaderTime === null) return [];
  const captured = captureLeaderTime(leaderTime);
  const effects: Effects = [];
  for (let from = 0; from <= captured.ids.length; from += changesMax) {
    const change: LeaseChange = { type: "leaderTimeLoaded", part: partOf(captured, from, from + changesMax) };
    effects.push(send("lease", { type: "changed", changes: [change] }));
  }
  return effects;
}

function inspectUsage(state: LockState): Pick<LockFacts, "principalsWithoutRoom"> & Inspection {
  const views = usageViews(state);
  return {
    principalsWithoutRoom: views.flatMap(({ principal, isFull }) => (isFull ? principal : [])),
    ...Object.fromEntries(
      views.map(({ principal, leases, locks, waiting, bytes, bytesMax, historyBytes }) => [
        `usage ${principal}`,
        [leases, locks, waiting, bytes, bytesMax, historyBytes],
      ]),
    ),
  };
}

/** The replicated lock table of this node. */
export const lock: Behaviour<"lock", LockState> = {
  start: startLock,
  receive,
  inspect: (state) => ({ ...inspectTable(state), ...inspectUsage(state), timeouts: state.timeouts }),
};

function inspectTable({ table, capture, watching, lockTableBytesMax, statistics }: LockState): Inspection {
  return {
    bytes: table.digest.bytes,
    bytesMax: lockTableBytesMax,
    bytesOfPast: table.digestOfRetries.bytes,
    leases: table.leases.size,
    locks: table.locks.size,
    fencingToken: table.fencingToken,
    leaseId: table.leaseId,
    outcomes: table.retries.lasting.size + table.retries.brief.size,
    endedGrants: table.retries.ended.size,
    waiters: table.waiters.size,
    delays: table.delays.size,
    watches: watching.watchers.size,
    appliedIndex: table.index,
    appliedTerm: table.term,
    snapshotUnderWay: capture === null ? 0 : 1,
    digest: stateDigest(table),
    ...inspectStatistics(statistics, table),
  };
}
