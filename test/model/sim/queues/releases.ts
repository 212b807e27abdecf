// How the model releases locks, revokes them, and notifies their holders.

import type { AlarmId } from "../../../../src/actors/core/messages.ts";
import type { LeaseId, Millis } from "../../../../src/actors/core/scalars.ts";
import type { Outcome, Write } from "../../../../src/actors/formats/operations.ts";
import { holdAlarm, parseAlarm, yieldAlarm } from "../../../../src/actors/rules/alarms.ts";
import {
  addEvent,
  anyHolder,
  cancelAlarm,
  end,
  leave,
  lift,
  none,
  remember,
  setAlarm,
  type Turn,
  withoutLease,
} from "./apply-context.ts";
import type { Hold, Model } from "./model-state.ts";
import { belongsToAnother } from "./principals.ts";

type WriteOf<Type extends Write["type"]> = Extract<Write, { type: Type }>;

export function release(turn: Turn, { lock, grant: named, by }: WriteOf<"release">): Outcome {
  const { model } = turn;
  const hold = model.holds.find((one) => one.lock === lock && fits(one, named));
  if (hold === undefined) return notFound(model, lock, named);
  if (belongsToAnother(model, hold.lease, by)) return { type: "heldByAnotherOwner", holder: anyHolder };
  end(turn, hold, "released", { mayRetry: named.token === undefined });
  return { type: "released", token: hold.token };
}

type Named = { readonly lease?: LeaseId; readonly token?: number; readonly owner?: string };

/** All properties that the request names must match. An owner alone identifies no grant. */
const fits = (hold: Hold, { lease, token, owner }: Named): boolean =>
  (lease !== undefined || token !== undefined) &&
  (lease === undefined || hold.lease === lease) &&
  (token === undefined || hold.token === token) &&
  (owner === undefined || hold.owner === owner);

/**
 * The reason why the named grant does not hold the lock. The lease is checked before the token, and the token before
 * the owner.
 */
function notFound(model: Model, lock: string, { lease, token }: Named): Outcome {
  const refused = lease === undefined ? null : withoutLease(model, lease);
  if (refused !== null) return refused;
  const holds = model.holds.filter((one) => one.lock === lock);
  const over = model.over.find((one) => one.lock === lock && one.token === token);
  if (holds.length === 0) return { type: over?.how === "expired" ? "grantExpired" : "notHeld" };
  const ofLease = holds.filter((one) => lease === undefined || one.lease === lease);
  if (ofLease.length === 0) return { type: "heldByAnotherLease", holder: anyHolder };
  const isNamed = ofLease.some((one) => (token === undefined ? lease !== undefined : one.token === token));
  return { type: isNamed ? "heldByAnotherOwner" : "staleToken", holder: anyHolder };
}

export function releaseAll(turn: Turn, { lease, token, lock, result, by }: WriteOf<"releaseAll">): Outcome {
  const { model } = turn;
  const holds = model.holds.filter((one) => one.token === token && (lock === undefined || one.lock === lock));
  const hold = holds.find((one) => one.lease === lease);
  if (hold !== undefined) {
    end(turn, hold, "released", { mayRetry: false });
    return { type: "released", token, ...(result && lock !== undefined && { hasResult: true }) };
  }
  const isHidden = lock === undefined && holds.some((one) => belongsToAnother(model, one.lease, by));
  if (holds.length > 0) return isHidden ? { type: "notHeld" } : { type: "heldByAnotherLease", holder: anyHolder };
  const over = model.over.find((one) => one.token === token);
  if (over !== undefined) return { type: "grantEnded", token, how: over.how };
  const isOfAnother = model.holds.some((one) => one.lock === lock);
  return isOfAnother ? { type: "staleToken", holder: anyHolder } : { type: "notHeld" };
}

export function cancel(turn: Turn, { request, onlyWaiting }: WriteOf<"cancel">): Outcome {
  const { model } = turn;
  const waiting = model.waiting.find((one) => one.requestId === request);
  if (waiting !== undefined) {
    leave(turn, waiting, { type: "requestCancelled" });
    return { type: "cancelled", token: null };
  }
  if (onlyWaiting) return { type: "cancelled", token: null };
  const past = model.past.find((one) => one.requestId === request)?.outcome;
  const token = past?.type === "granted" ? past.token : null;
  const hold = model.holds.find((one) => one.requestId === request || one.token === token);
  if (hold !== undefined) {
    for (const one of model.holds) if (one.token === hold.token) lift(turn, one);
    end(turn, hold, "released");
    return { type: "cancelled", token: hold.token };
  }
  // If the request arrives later, it does nothing.
  if (!model.past.some((one) => one.requestId === request)) remember(turn, request, { type: "requestCancelled" });
  return { type: "cancelled", token: null };
}

export function proclaim(turn: Turn, { lock, lease, token, metadata }: WriteOf<"proclaim">): Outcome {
  const { model } = turn;
  const hold = model.holds.find((one) => one.lock === lock && one.token === token && one.lease === lease);
  if (hold === undefined) {
    const isFree = model.holds.every((one) => one.lock !== lock);
    return isFree ? { type: "notHeld" } : { type: "staleToken", holder: anyHolder };
  }
  hold.metadata = metadata;
  addEvent(turn, { ...hold, kind: "proclaimed", text: metadata });
  return { type: "proclaimed", token };
}

export function askYield(turn: Turn, asked: WriteOf<"askYield">): Outcome {
  const { reason, grace, force } = asked;
  const holds = namedHolds(turn.model, asked);
  const mayWithdraw = asked.by === undefined || asked.by.manages.includes("");
  for (const hold of holds) {
    if (hold.yielding?.force && !force && !mayWithdraw) continue;
    const alarm = yieldAlarm(hold.lock, hold.token);
    hold.yielding = { reason, grace, force };
    if (force) setAlarm(turn, alarm, grace);
    else cancelAlarm(turn, alarm);
    addEvent(turn, { ...hold, kind: "yieldAsked", text: reason, span: grace });
  }
  return { type: "yieldAsked", tokens: holds.map(({ token }) => token) };
}

const namedHolds = ({ holds }: Model, { lock, token }: Pick<WriteOf<"forceRelease">, "lock" | "token">): Hold[] =>
  holds.filter((hold) => hold.lock === lock && (token === null || hold.token === token));

export function ring(turn: Turn, id: AlarmId): void {
  const { model } = turn;
  const alarm = parseAlarm(id);
  cancelAlarm(turn, id);
  if (alarm?.type === "wait") {
    for (const one of model.waiting.filter((waiting) => waiting.requestId === alarm.requestId)) {
      leave(turn, one, { type: "waitTimedOut" });
    }
  } else if (alarm?.type === "delay") {
    for (const one of model.delays) if (one.lock === alarm.lock && one.token === alarm.token) one.delay = none;
  } else if (alarm?.type === "yield") {
    for (const hold of namedHolds(model, alarm)) end(turn, hold, "forced", { text: hold.yielding?.reason ?? "" });
  }
}

export function forceRelease(turn: Turn, asked: WriteOf<"forceRelease">): Outcome {
  const holds = namedHolds(turn.model, asked);
  const ended = turn.model.delays.filter(
    ({ lock, token, hold }) => hold && lock === asked.lock && token === (asked.token ?? token),
  );
  for (const hold of holds) end(turn, hold, "forced", { text: asked.reason });
  for (const delay of ended) lift(turn, delay);
  return { type: "forced", tokens: [...holds, ...ended].map(({ token }) => token) };
}

export function countDown(turn: Turn, alarm: AlarmId, left: Millis): void {
  for (const one of [...turn.model.holds, ...turn.model.delays]) {
    if (holdAlarm(one.lock, one.token) !== alarm || (one.hold ?? 0) <= left) continue;
    one.hold = left;
    if (left > 0) setAlarm(turn, alarm, left);
    else cancelAlarm(turn, alarm);
  }
}

/** A lock is available when both its lock-delay and its minimum hold have passed. */
export function dropPassedDelays(turn: Turn): void {
  const { model } = turn;
  const over = model.delays.filter(({ delay, hold }) => !delay && !hold);
  model.delays = model.delays.filter((delay) => !over.includes(delay));
  for (const delay of over) addEvent(turn, { ...delay, kind: "available", text: "" });
}
