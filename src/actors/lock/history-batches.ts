// Decides when the lock actor sends a batch to the history actor. It never waits for that actor, and an idle node sends
// nothing. Entries whose batch was not sent before a crash are still in the log, and are recorded after the restart.

import { type Effect, send, setTimer } from "../core/actor.ts";
import type { CallId } from "../core/messages.ts";
import { millis } from "../core/scalars.ts";
import type { LocalQuery } from "../formats/operations.ts";
import type { SnapshotPosition } from "../formats/records.ts";
import { restoringIndex } from "../rules/history-pages.ts";
import { lastingHoldsOf, newSweep, waitedHoldsOf } from "./history/lasting-holds.ts";
import { skipTo, takeBatch } from "./history/recorder.ts";
import { noneWaiting, waitingRequestsOf } from "./history/waiting-requests.ts";
import type { LockState } from "./state.ts";

type Effects = Effect<"lock">[];

const batchMs = millis(1000);
/** A batch with so many records and tallies is sent without waiting. */
const itemsMax = 1000;

/** Must be called when all entries of a message are applied. */
export function scheduleBatch(state: LockState): Effects {
  const { recorder, table } = state;
  if (recorder === null || recorder.since === null) return [];
  const items = recorder.records.length + recorder.tallies.length;
  if (items >= itemsMax) return sendBatch(state);
  const hasNews = items > 0 || (table.locks.size > 0 && table.fencingToken !== recorder.lastToken);
  if (recorder.isTimerSet || !hasNews) return [];
  recorder.isTimerSet = true;
  return [setTimer("history", batchMs)];
}

export function onBatchTimeout(state: LockState): Effects {
  if (state.recorder !== null) state.recorder.isTimerSet = false;
  return sendBatch(state);
}

/** Also precedes a snapshot, whose entries are never applied again, and a clean stop. */
export const sendBatch = ({ recorder, table }: LockState): Effects =>
  recorder === null || recorder.since === null
    ? []
    : [send("history", { type: "record", batch: takeBatch(recorder, table) })];

/** Must be called before a snapshot replaces the table. The first one is that of this node. */
export function skipToSnapshot(state: LockState, { index }: SnapshotPosition): Effects {
  const { recorder } = state;
  if (recorder === null) return [];
  const effects = sendBatch(state);
  skipTo(recorder, index, recorder.after > 0);
  recorder.sweep = newSweep();
  return effects;
}

type Query = Extract<LocalQuery, { type: "history" | "ranking" }>;

export function queryHistory({ recorder, table, restoration }: LockState, call: CallId, query: Query): Effects {
  if (recorder === null) return [send("gateway", { type: "responded", call, result: { type: "historyOff" } })];
  const isWhole = restoration === null;
  const held = query.type === "history" ? lastingHoldsOf(table, query) : waitedHoldsOf(table, query);
  const lasting = {
    index: isWhole ? table.index : restoringIndex,
    at: recorder.at,
    token: table.fencingToken,
    ...held,
    waiting: query.type === "history" && isWhole ? waitingRequestsOf(table, query, held) : noneWaiting,
  };
  const effects: Effects = isWhole ? [send("history", { type: "record", batch: takeBatch(recorder, table) })] : [];
  return [...effects, send("history", { type: "query", call, query, lasting })];
}
