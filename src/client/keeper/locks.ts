// The locks of a client, from their grant until the program has released them. A lock that is lost stays lost.

import type { Event, Holder } from "../../transport/generated/lockmgr/v1/types.ts";
import type { Ended } from "../api/interface.ts";
import { endings, eventKinds } from "../enums.ts";
import type { LossReason } from "../errors.cts";
import {
  type AcquireSpec,
  type ClientPayload,
  grantGone,
  type ReleaseFields,
  type ServerPayload,
  unverifiable,
} from "../threads/messages.ts";
import { dropCall, startCall } from "./calls.ts";
import { viewOf } from "./lease-views.ts";
import { revokeLease } from "./leases.ts";
import {
  type Call,
  cancelTimer,
  type HeldLock,
  type Keeper,
  type Lease,
  newRequestId,
  notify,
  type Request,
  type Sent,
  setTimer,
} from "./state.ts";

/** More than a client has open requests. */
const earlyEventsMax = 10_000;
/** A lease remembers at least this many ended requests, and at most twice as many. */
const endedMin = 10_000;
/** G5: the time that a holder has to stop after its longest hold, besides its lock-delay. */
const noticeMs = 500;

export function addLock(keeper: Keeper, { number, spec }: Request, sent: Sent, token: bigint): void {
  const { lease, requestId, mustVerify } = sent;
  const name = spec.demands[0]?.lock ?? "";
  const stage = { type: "held" } as const;
  const blocks = new Set(spec.block === undefined ? [] : [spec.block]);
  const lock: HeldLock = {
    number,
    name,
    spec,
    token,
    requestId,
    lease,
    blocks,
    asked: null,
    isForbidden: false,
    stage,
  };
  // After an old copy, the service can give the token of a grant that it has lost to another one.
  const former = lease.locks.get(token);
  if (former !== undefined) loseLock(keeper, former, "forced", grantGone);
  keeper.locks.set(number, lock);
  lease.locks.set(token, lock);
  const granted = { type: "granted", call: number, token: Number(token), lease: viewOf(keeper, lease) } as const;
  if (spec.holdAtMostMs === undefined) notify(keeper, granted);
  else {
    notify(keeper, { ...granted, holdDeadline: keeper.now + spec.holdAtMostMs });
    setTimer(keeper, "hold", number, spec.holdAtMostMs);
  }
  const early = lease.earlyEvents.get(token);
  lease.earlyEvents.delete(token);
  if (early !== undefined) onLockEvent(keeper, lease, early);
  if (mustVerify) verifyLock(keeper, lock);
}

/** Handles the end of a grant or a request to yield. Events and responses take different paths through the service. */
export function onLockEvent(keeper: Keeper, { locks, earlyEvents }: Lease, event: Event): void {
  const lock = locks.get(event.token);
  const kind = eventKinds[event.kind];
  if (lock === undefined) {
    // No grant is on its way, so this is the echo of an own release.
    if (keeper.requests.size === 0) return earlyEvents.clear();
    earlyEvents.set(event.token, event);
    if (earlyEvents.size > earlyEventsMax) earlyEvents.delete(earlyEvents.keys().next().value as bigint);
  } else if (kind === "forced") loseLock(keeper, lock, "forced", event.text);
  else if (kind === "released") {
    // During an own release, its response says who was first.
    if (lock.stage.type === "held") loseLock(keeper, lock, "forced", "another request has released it with its token");
  } else askToYield(keeper, lock, event.lock, event.text, event.spanMs);
}

function askToYield(keeper: Keeper, lock: HeldLock, name: string, reason: string, graceMs: bigint): void {
  lock.asked ??= new Map();
  lock.asked.set(name, { reason, graceMs });
  notify(keeper, { type: "yieldAsked", call: lock.number, request: { lock: name, reason, graceMs: Number(graceMs) } });
}

/** The service has the grant. The event of a request to yield may have been missed. */
export function onConfirmed(keeper: Keeper, lock: HeldLock, name: string, holder: Holder | undefined): void {
  if (holder?.yielding === undefined) return;
  const { reason, graceMs } = holder.yielding;
  const known = lock.asked?.get(name);
  if (known?.reason !== reason || known.graceMs !== graceMs) askToYield(keeper, lock, name, reason, graceMs);
}

export const verification = ({ name, token }: HeldLock): ClientPayload => ({
  $case: "verify",
  value: { lock: name, token },
});

export function verifyLock(keeper: Keeper, lock: HeldLock): void {
  startCall(keeper, { type: "verify", lease: lock.lease, lock }, verification(lock));
}

export function onVerified(keeper: Keeper, lock: HeldLock, { $case, value }: ServerPayload): void {
  if (lock.stage.type !== "held" || lock.isForbidden) return;
  if ($case === "verified") {
    // After an old copy, another lease can have the same token.
    if (value.holder?.leaseId === lock.lease.id) onConfirmed(keeper, lock, lock.name, value.holder);
    else loseLock(keeper, lock, "forced", grantGone);
  } else if ($case === "error" && value.reason === "forbidden") {
    lock.isForbidden = true;
    notify(keeper, { type: "lost", call: lock.number, reason: "forced", why: unverifiable });
  } else lock.lease.nextComparison ??= "renewal";
}

export function loseLock(keeper: Keeper, lock: HeldLock, reason: LossReason, why = ""): void {
  if (lock.stage.type === "held") {
    lock.stage = { type: "lost" };
    if (!lock.isForbidden) notify(keeper, { type: "lost", call: lock.number, reason, why });
    // Until the program has released every lock of a lost lease, it may need the time that the service still allows.
    if (lock.lease.phase === "lost") setTimer(keeper, "lock", lock.number, lock.lease.ttlMs);
    else forgetLock(keeper, lock);
  } else if (lock.stage.type === "releasing") {
    dropCall(keeper, lock.stage.call);
    endRelease(keeper, lock, reason);
  }
}

/** G5. The notice counts from this signal, so that a pause of the process does not use it up. */
export function onHoldTimeout(keeper: Keeper, { number, spec, stage }: HeldLock): void {
  if (stage.type !== "held") return;
  notify(keeper, { type: "overdue", call: number });
  setTimer(keeper, "notice", number, noticeMs + spec.lockDelayMs);
}

/** A lease that was lost during the notice keeps the time that the service still allows. */
export function onNoticeTimeout(keeper: Keeper, lock: HeldLock): void {
  if (lock.stage.type === "held") releaseLock(keeper, lock);
}

export function releaseLock(keeper: Keeper, lock: HeldLock, fields: ReleaseFields = {}): void {
  keeper.closing.kept.delete(lock.number);
  if (lock.stage.type === "lost") forgetLock(keeper, lock);
  else if (lock.stage.type === "held") sendRelease(keeper, lock, lock.isForbidden ? "" : lock.name, fields);
}

function sendRelease(keeper: Keeper, lock: HeldLock, name: string, { traceparent, result }: ReleaseFields = {}): void {
  const { lease, token } = lock;
  const value = { leaseId: lease.id, token, lock: name, requestId: newRequestId(keeper), withoutEvent: true };
  if (result !== undefined && name !== "") Object.assign(value, { result });
  const call = startCall(keeper, { type: "release", lease, lock }, { $case: "release", value }, traceparent);
  lock.stage = { type: "releasing", call };
}

/** The program aborted its request while the grant was on its way. A release would leave `holdAtLeastMs` in force. */
export function undoGrant(keeper: Keeper, lock: HeldLock): void {
  if (lock.stage.type !== "held") return;
  const call = startCall(keeper, { type: "release", lease: lock.lease, lock }, cancellation(lock));
  lock.stage = { type: "releasing", call };
}

export const cancellation = ({ lease, requestId }: Pick<Sent, "lease" | "requestId">): ClientPayload => ({
  $case: "cancel",
  value: { requestId, under: { $case: "leaseId", value: lease.id } },
});

export function onReleased(keeper: Keeper, lock: HeldLock, call: Call, { $case, value }: ServerPayload): void {
  const { payload: sent, attempts } = call;
  if ($case === "released") {
    // After a retry, the other request may have been the first attempt.
    const wasTaken = value.alreadyReleased === true && attempts === 1;
    const ending = wasTaken ? "forced" : (endings[value.how] ?? "released");
    return endRelease(keeper, lock, ending, value.resultRecorded);
  }
  const reason = $case === "error" ? value.reason : "";
  // The right to the lock was withdrawn while it was held. A release without its name needs no right.
  if (reason === "forbidden" && sent.$case === "release" && sent.value.lock !== "") sendRelease(keeper, lock, "");
  else endRelease(keeper, lock, reason === "stale-token" ? "forced" : "expired");
}

function endRelease(keeper: Keeper, lock: HeldLock, ending: Ended, isResultRecorded = false): void {
  const ended = { type: "ended", call: lock.number, ending } as const;
  notify(keeper, isResultRecorded ? { ...ended, isResultRecorded } : ended);
  forgetLock(keeper, lock);
}

export function noteEnded({ lease, requestId }: Sent | HeldLock, { context, demands }: AcquireSpec, token = 0n): void {
  if (lease.ended.length === 2 * endedMin) lease.ended.splice(0, endedMin);
  lease.ended.push({ requestId, context, lock: demands[0]?.lock ?? "", token });
}

function forgetLock(keeper: Keeper, lock: HeldLock): void {
  const { number, token, lease, spec } = lock;
  noteEnded(lock, spec, token);
  keeper.locks.delete(number);
  keeper.unawaited.delete(number);
  keeper.closing.kept.delete(number);
  lease.locks.delete(token);
  if (spec.holdAtMostMs !== undefined)
    for (const timer of ["hold", "notice"] as const) cancelTimer(keeper, timer, number);
  if (lease.phase === "lost" && lease.locks.size === 0) revokeLease(keeper, lease);
}
