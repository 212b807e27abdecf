// The ids of alarms, which are spans that the lease actor measures for the lock table: a lock-delay, the wait limit of
// a request, the grace period before a forced release, a minimum hold. Ids are unique, and equal on every replica.

import type { AlarmId } from "../core/messages.ts";
import { type FencingToken, fencingToken, type RequestId, requestId } from "../core/scalars.ts";

/** The purpose of an alarm. */
export type Alarm =
  /** The lock-delay of one lock after this grant has ended. */
  | { readonly type: "delay"; readonly lock: string; readonly token: FencingToken }
  /** The minimum hold of this grant on one of its locks. It begins with the grant, and can outlast it. */
  | { readonly type: "hold"; readonly lock: string; readonly token: FencingToken }
  /** The wait limit of this request. */
  | { readonly type: "wait"; readonly requestId: RequestId }
  /** The grace period after which this grant is force-released on one of its locks. */
  | { readonly type: "yield"; readonly lock: string; readonly token: FencingToken };

export const delayAlarm = (lock: string, token: FencingToken): AlarmId => `d:${token}:${lock}`;
export const holdAlarm = (lock: string, token: FencingToken): AlarmId => `h:${token}:${lock}`;
export const waitAlarm = (requestId: RequestId): AlarmId => `w:${requestId}`;
export const yieldAlarm = (lock: string, token: FencingToken): AlarmId => `y:${token}:${lock}`;

export const isHoldAlarm = (alarm: AlarmId): boolean => alarm.startsWith("h:");

/** Parses an alarm id. Null if none of the functions above made it. */
export function parseAlarm(alarm: AlarmId): Alarm | null {
  if (alarm.startsWith("w:")) return { type: "wait", requestId: requestId(alarm.slice(2)) };
  // Only digits precede the second colon, so the name of a lock may contain colons and line breaks.
  const [, kind, token, lock] = /^([dhy]):(\d+):(.*)$/s.exec(alarm) ?? [];
  if (lock === undefined) return null;
  return { type: kind === "d" ? "delay" : kind === "h" ? "hold" : "yield", lock, token: fencingToken(Number(token)) };
}
