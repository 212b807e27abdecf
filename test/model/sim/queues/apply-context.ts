// The context in which the model applies an entry: stored results, events and alarms.

import type { AlarmId } from "../../../../src/actors/core/messages.ts";
import {
  fencingToken,
  implicitLease,
  isImplicit,
  type LeaseId,
  logIndex,
  type Millis,
  millis,
  type RequestId,
} from "../../../../src/actors/core/scalars.ts";
import type { Ending, Holder, Outcome, Write } from "../../../../src/actors/formats/operations.ts";
import { delayAlarm, holdAlarm, waitAlarm, yieldAlarm } from "../../../../src/actors/rules/alarms.ts";
import type { Delay, Effected, Hold, Model, Past, Waiting } from "./model-state.ts";

/** The model leaves open which holder a response names. */
export const anyHolder = {} as Holder;

export const none = millis(0);

/** The entry that is applied, and its effects so far. */
export interface Turn {
  readonly model: Model;
  readonly index: number;
  readonly requestId: RequestId;
  readonly did: Effected;
}

/** A result is stored for longer if a second execution would do harm, unless only a gateway can retry the request. */
export function remember({ model, index }: Turn, requestId: RequestId, outcome: Outcome, asked?: Write): void {
  // The grant of a request shows its result, as long as it exists.
  if (outcome.type === "granted" && model.holds.some((one) => one.requestId === requestId)) return;
  const namesNoToken =
    (asked?.type === "release" && asked.grant.token === undefined) ||
    (asked?.type === "forceRelease" && asked.token === null) ||
    (asked?.type === "askYield" && asked.token === null && asked.force);
  const isHarmful =
    (asked?.type === "releaseTicket" && outcome.type === "released") ||
    ["granted", "leaseOpened", "leaseTtlSet"].includes(outcome.type) ||
    (["released", "forced", "yieldAsked"].includes(outcome.type) && namesNoToken);
  model.past.push({ requestId, index: logIndex(index), outcome, isLasting: isOfClient(requestId) && isHarmful });
}

const isOfClient = (requestId: RequestId): boolean => !requestId.includes(".");

/** Drops the results whose retention has ended. */
export function trimRetries(model: Model): void {
  const { times, retention, past } = model;
  const now = times.at(-1)?.time ?? 0;
  const lastBefore = (age: number): number => times.findLast(({ time }) => time <= now - age)?.index ?? 0;
  const [long, brief] = [lastBefore(retention.lastingMs), lastBefore(retention.briefMs)];
  const isOld = ({ index, isLasting }: Past): boolean => index <= (isLasting ? long : brief);
  for (const { index } of past.filter(isOld)) model.forgottenThrough = Math.max(model.forgottenThrough, index);
  model.past = past.filter((one) => !isOld(one));
  model.over = model.over.filter(({ index }) => index > long);
}

export const isLive = ({ leases }: Model, id: LeaseId): boolean => leases.some((lease) => lease.id === id);

/** The outcome for a request that names a lease which is not live; null if it is. */
export function withoutLease(model: Model, lease: LeaseId): Outcome | null {
  if (isLive(model, lease)) return null;
  const last = isImplicit(lease) ? implicitLease(fencingToken(model.fencingToken)) : model.leaseId;
  return { type: lease >= 1 && lease <= last ? "leaseEnded" : "leaseUnknown", lease };
}

export const granted = ({ leases }: Model, { lease, token }: Pick<Hold, "lease" | "token">): Outcome => ({
  type: "granted",
  lease,
  token,
  ttl: leases.find(({ id }) => id === lease)?.ttl ?? none,
});

export function endLease(turn: Turn, lease: LeaseId, how: Ending): void {
  const { model } = turn;
  for (const waiting of model.waiting.filter((one) => one.lease === lease)) {
    leave(turn, waiting, { type: "leaseEnded", lease });
  }
  for (const hold of model.holds.filter((one) => one.lease === lease)) {
    end(turn, hold, how, { mayRetry: isImplicit(lease) });
  }
  model.leases = model.leases.filter(({ id }) => id !== lease);
}

/** A request leaves the queue without a grant. */
export function leave(turn: Turn, waiting: Waiting, outcome: Outcome): void {
  const { model, did } = turn;
  model.waiting = model.waiting.filter((one) => one !== waiting);
  cancelAlarm(turn, waitAlarm(waiting.requestId));
  remember(turn, waiting.requestId, outcome);
  did.results.push({ requestId: waiting.requestId, outcome });
  for (const { lock } of waiting.demands) addEvent(turn, { ...waiting, lock, kind: "unqueued", text: "" });
}

/** Ends a grant with all its locks. Lost locks stay unavailable for their lock-delay. */
export function end(
  turn: Turn,
  { token, lease }: Hold,
  how: Ending,
  { text, mayRetry = true }: { readonly text?: string; readonly mayRetry?: boolean } = {},
): void {
  const { model, index } = turn;
  const holds = model.holds.filter((one) => one.token === token);
  model.holds = model.holds.filter((one) => one.token !== token);
  for (const hold of holds) endHold(turn, hold, { how, text: text ?? hold.metadata });
  for (const { requestId } of holds.slice(0, 1)) {
    model.past = model.past.filter((one) => one.requestId !== requestId);
    const isLasting = isOfClient(requestId) && mayRetry;
    model.past.push({ requestId, index: logIndex(index), outcome: { type: "grantEnded", token, how }, isLasting });
  }
  if (isImplicit(lease)) model.leases = model.leases.filter(({ id }) => id !== lease);
}

function endHold(turn: Turn, hold: Hold, { how, text }: { how: Ending; text: string }): void {
  const { model, did, index } = turn;
  const { lock, token } = hold;
  const delay = how === "released" ? none : hold.delay;
  if (how === "forced") lift(turn, hold);
  model.over.push({ lock, token, how, index: logIndex(index) });
  cancelAlarm(turn, yieldAlarm(lock, token));
  did.ended.push({ hold, how });
  addEvent(turn, { ...hold, kind: how, text });
  if (delay === 0 && !hold.hold) return;
  const principal = model.leases.find(({ id }) => id === hold.lease)?.principal;
  model.delays.push({ ...hold, how, delay, ...(principal !== undefined && { principal }) });
  if (delay > 0) setAlarm(turn, delayAlarm(lock, token), delay);
  addEvent(turn, { ...hold, kind: "delayed", text: "", span: millis(Math.max(delay, hold.hold ?? 0)) });
}

/** Ends a minimum hold early. */
export function lift(turn: Turn, taken: Hold | Delay): void {
  taken.hold = none;
  cancelAlarm(turn, holdAlarm(taken.lock, taken.token));
  turn.did.lifted.push(taken);
}

/** An alarm that is set again starts from the beginning. */
export function setAlarm({ model, did }: Turn, alarm: AlarmId, span: Millis): void {
  model.alarms = model.alarms.filter((one) => one !== alarm);
  model.alarms.push(alarm);
  did.alarms.push({ set: alarm, span });
}

/** Cancels an alarm. */
export function cancelAlarm({ model, did }: Turn, alarm: AlarmId): void {
  if (!model.alarms.includes(alarm)) return;
  model.alarms = model.alarms.filter((one) => one !== alarm);
  did.alarms.push({ gone: alarm });
}

type EventDetails = Pick<Hold, "lock" | "owner" | "lease"> & {
  readonly token?: Hold["token"];
  readonly kind: Effected["events"][number]["kind"];
  readonly text: string;
  readonly span?: Effected["events"][number]["span"];
};

export function addEvent({ did }: Turn, { lock, owner, lease, token, kind, text, span }: EventDetails): void {
  did.events.push({ kind, lock, owner, lease, token: token ?? fencingToken(0), text, span: span ?? none });
}
