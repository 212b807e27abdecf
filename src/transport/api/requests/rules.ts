// What depends on the kind of an operation: the queue in which it waits, its memory there, and what becomes of it when
// its caller leaves.

import type { LeaseId } from "../../../actors/core/scalars.ts";
import {
  type AcquireAll,
  isLocalQuery,
  isRelease,
  isViewQuery,
  type Operation,
  type Result,
} from "../../../actors/formats/operations.ts";
import type { Admission } from "../admission/admission.ts";
import type { AdmissionQueue, Completion } from "../admission/admission-queue.ts";
import type { ReadQueue } from "../admission/read-queue.ts";

const isLeaseList = (operation: Operation): boolean =>
  operation.type === "leaseWaiters" || (operation.type === "list" && operation.lease !== null);

export function queueOf({ queues: { calls, reads } }: Admission, operation: Operation): AdmissionQueue | ReadQueue {
  if (!isViewQuery(operation) && !isLocalQuery(operation)) return calls;
  if (operation.type === "inspect") return reads.singleLocks;
  if (operation.type === "history" || operation.type === "ranking") return reads.history;
  return isLeaseList(operation) ? reads.leaseLists : reads.pages;
}

/** Only little memory is reserved for the response to a read of a single lock or lease. */
export const isSmallRead = (operation: Operation): boolean => operation.type === "inspect" || isLeaseList(operation);

export const waitsUnderLease = (
  operation: Operation,
): operation is AcquireAll & { readonly under: { readonly lease: LeaseId } } =>
  operation.type === "acquireAll" && operation.wait > 0 && "lease" in operation.under;

/** Measured with a heap snapshot. A call outside a session also keeps its HTTP stream. */
const memoryBytes = { inSession: 1_250, alone: 12_000, acquire: 600, demand: 150 };

/** What a request takes while it waits. `headers` is null in a session. */
export function memoryOf(operation: Operation, bytes: number, headers: object | null): number {
  const demands =
    operation.type === "acquireAll" ? memoryBytes.acquire + operation.demands.length * memoryBytes.demand : 0;
  // A decoded string can take two bytes for each character.
  const request = 2 * bytes + demands;
  if (headers === null) return memoryBytes.inSession + request;
  let total = memoryBytes.alone + bytes + request;
  for (const value of Object.values(headers)) total += value?.length ?? 0;
  return total;
}

/**
 * Whether a request goes on after its caller has left. A release without a token does not: the client may have repeated
 * it and acquired the lock again by then, and it would end that grant.
 */
export function outlivesCaller(operation: Operation): boolean {
  if (operation.type === "release") return operation.grant.token !== undefined;
  return operation.type === "forceRelease" ? operation.token !== null : isRelease(operation);
}

export function completionOf(result: Result): Completion {
  if (result.type === "refused") return result.refusal === "unknown-outcome" ? "abandoned" : "refused";
  return result.type === "rateLimited" ? "refused" : "answered";
}
