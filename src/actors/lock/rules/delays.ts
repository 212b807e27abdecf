// Ends lock-delays and minimum holds. A minimum hold begins with its grant. If the grant ends first, the hold continues
// in the record of the lock-delay, and the lock becomes available when both have passed.

import { itemsFrom } from "../../collections/sorted-list.ts";
import type { AlarmId, Command, DelayRecord, LeaseChange } from "../../core/messages.ts";
import { type FencingToken, type Millis, millis } from "../../core/scalars.ts";
import { delayAlarm, holdAlarm, parseAlarm } from "../../rules/alarms.ts";
import { putDelay, removeDelay } from "../table/queue-table.ts";
import { grantOn, type Table } from "../table/table.ts";
import { type ApplyContext, addEvent, changeTerms } from "./apply-context.ts";

/** The span of a lock-delay has passed. */
export function endDelay(context: ApplyContext, alarm: AlarmId): void {
  const record = context.table.delays.get(alarm);
  if (record === undefined || record.delay === 0) return;
  context.changes.push({ type: "alarmCancelled", alarm });
  replaceDelay(context, record, { ...record, delay: millis(0) });
}

/** Shortens a minimum hold to `left`. Has no effect if it is not longer than that, so it can be repeated. */
export function countDown(context: ApplyContext, alarm: AlarmId, left: Millis): void {
  const { table, changes } = context;
  const parsed = parseAlarm(alarm);
  if (parsed?.type !== "hold") return;
  const grant = grantOn(table, parsed.lock, parsed.token);
  const delay = table.delays.get(delayAlarm(parsed.lock, parsed.token));
  if ((grant?.terms?.hold ?? delay?.hold ?? 0) <= left) return;
  changes.push(left > 0 ? { type: "alarmSet", alarm, span: left } : { type: "alarmCancelled", alarm });
  if (grant !== undefined) changeTerms(table, grant, { hold: left });
  if (delay !== undefined) replaceDelay(context, delay, { ...delay, hold: left });
}

export const endHold = (context: ApplyContext, { lock, token }: DelayRecord): void =>
  countDown(context, holdAlarm(lock, token), millis(0));

/** The ended grants of a lock whose minimum hold still lasts: all of them, or the one with this token. */
export function* lastingHolds(table: Table, lock: string, token: FencingToken | null): Iterable<DelayRecord> {
  const delays = table.delaysOf.get(lock);
  if (delays === undefined) return;
  for (const record of token === null ? itemsFrom(delays.records) : [table.delays.get(delayAlarm(lock, token))]) {
    // Those with a minimum hold come first.
    if (!record?.hold) return;
    yield record;
  }
}

/**
 * On a node with `--dev`, the force-release of a test kit lets the lock-delays of its lock run out at once. Only their
 * timers change, so the lock table still depends on the log alone.
 */
export function* delaysEndedByTest(table: Table, command: Command): Iterable<LeaseChange> {
  if (command.type !== "write" || command.write.type !== "forceRelease") return;
  const { lock, reason } = command.write;
  const delays = table.delaysOf.get(lock);
  if (reason !== "taken away by a test" || delays === undefined) return;
  for (const { token, delay } of itemsFrom(delays.records))
    if (delay > 0) yield { type: "alarmSet", alarm: delayAlarm(lock, token), span: millis(0) };
}

function replaceDelay(context: ApplyContext, former: DelayRecord, latter: DelayRecord): void {
  const { table, changed } = context;
  const { lock, owner, lease, token, delay, hold = 0 } = latter;
  removeDelay(table, former);
  if (delay > 0 || hold > 0) {
    putDelay(table, latter);
    return;
  }
  if (table.queues.has(lock)) changed.push(lock);
  addEvent(context, "available", { lock, owner, lease, token, principal: latter.principal });
}
