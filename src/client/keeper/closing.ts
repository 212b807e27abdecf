// Closes a client (E1 to E5). Locks are released before their lease is revoked, which would start their lock delays.
// The lock of a running block is never handed on: it is kept until the program releases it, or else left to expire.

import type { Close } from "../threads/messages.ts";
import { closed } from "./errors.ts";
import { isUsed, revokeLease } from "./leases.ts";
import { releaseLock } from "./locks.ts";
import { expireLeases } from "./losses.ts";
import { forgetQuery } from "./queries.ts";
import { abortRequest } from "./requests.ts";
import { closeAttempts, closeStream } from "./search.ts";
import { endMove } from "./session.ts";
import { type HeldLock, type Keeper, notify, setTimer } from "./state.ts";

/** How long closing waits for the next confirmed release or cancellation. */
const closeMsMax = 3_000;

export function onClose(keeper: Keeper, { timeoutMs, inside = [] }: Close): void {
  const { kept, callers } = keeper.closing;
  for (const block of inside) callers.add(block);
  if (keeper.phase !== "running") return;
  keeper.phase = "closing";
  endMove(keeper);
  for (const request of keeper.requests.values()) abortRequest(keeper, request, closed);
  // A lapsed lease has nothing left to wait for.
  expireLeases(keeper);
  for (const lock of keeper.locks.values()) {
    const { blocks } = lock;
    if (timeoutMs === undefined || blocks.size === 0 || lock.stage.type === "releasing") releaseLock(keeper, lock);
    else kept.set(lock.number, blocks);
  }
  onProgress(keeper);
  if (timeoutMs === undefined || kept.size === 0) return;
  setTimer(keeper, "blocks", 0, timeoutMs);
  // A block may wait for one of these calls, so they cannot end with the thread.
  for (const call of keeper.queries.keys()) {
    forgetQuery(keeper, call);
    notify(keeper, { type: "failed", call, error: closed });
  }
}

/** N3: closing keeps no lock for entries without a block. */
export function onBlockLeft(keeper: Keeper, lock: HeldLock, block: number): void {
  lock.blocks.delete(block);
  if (lock.blocks.size === 0 && keeper.phase === "closing") releaseLock(keeper, lock);
}

/** E2: a release has begun, or a release or cancellation has been confirmed. */
export function onProgress(keeper: Keeper): void {
  keeper.closing.isStalled = false;
  setTimer(keeper, "close", 0, Math.min(closeMsMax, keeper.config.requestTimeoutMs));
}

export function continueClosing(keeper: Keeper): void {
  if (keeper.closing.kept.size > 0) return waitForBlocks(keeper);
  if (keeper.closing.isStalled) return finishClosing(keeper);
  if (keeper.undos.size > 0) return;
  // A new session needs the lease.
  if (keeper.session.type === "up") {
    for (const lease of keeper.idleLeases.values()) revokeLease(keeper, lease);
    keeper.idleLeases.clear();
    for (const lease of keeper.leases.values()) if (!isUsed(lease)) revokeLease(keeper, lease);
  }
  if (keeper.leases.size > 0) return;
  if ([...keeper.calls.values()].every(({ purpose }) => purpose.type !== "revoke")) finishClosing(keeper);
}

/** Revokes no lease, because a block with a ttl of its own needs that of the session, too. */
function waitForBlocks(keeper: Keeper): void {
  const { kept, callers, isStalled, isTimedOut } = keeper.closing;
  if (!isTimedOut) for (const blocks of kept.values()) for (const block of blocks) if (!callers.has(block)) return;
  if (!isStalled) {
    if (keeper.undos.size > 0) return;
    for (const { purpose } of keeper.calls.values())
      if (purpose.type === "release" || purpose.type === "cancel") return;
  }
  if (isTimedOut) return finishClosing(keeper);
  callers.clear();
  notify(keeper, { type: "othersEnded" });
}

function finishClosing(keeper: Keeper): void {
  keeper.phase = "closed";
  closeAttempts(keeper);
  if (keeper.session.type === "up") closeStream(keeper, keeper.session.stream);
  // The last renewal that was sent may have arrived.
  const left = [...keeper.locks.values()].flatMap(({ number, spec, lease }) =>
    spec.demands.map(({ lock }) => ({
      lock,
      heldMs: lease.ttlMs,
      hasDelay: spec.lockDelayMs + spec.holdAtLeastMs > 0,
      ...(keeper.closing.kept.has(number) && { isInUse: true }),
    })),
  );
  for (const { demands, detachMs = 0 } of keeper.undos)
    for (const { lock } of demands) left.push({ lock, heldMs: detachMs, hasDelay: false });
  notify(keeper, { type: "closed", left });
}
