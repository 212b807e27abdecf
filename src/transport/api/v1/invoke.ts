// Runs a call: sends the operation of a request to the gateway, and converts the result to a response. gRPC, sessions
// and HTTP share it; they differ in how a client waits. The older interfaces translate their calls to it.

import { randomUUID } from "node:crypto";
import type { CallId } from "../../../actors/core/messages.ts";
import { type LeaseId, type Millis, millis, type RequestId, requestId } from "../../../actors/core/scalars.ts";
import type { AcquireAll, LockEvent, Operation, Result, WatchOptions } from "../../../actors/formats/operations.ts";
import { staysAlone } from "../../../config/settings.ts";
import type { WatchResponse } from "../../generated/lockmgr/v1/lock.ts";
import type { Caller } from "../../security/access.ts";
import { redactEvent } from "../../security/rights.ts";
import { watchesMax } from "../admission/admission.ts";
import type { Completion, QueueEntry } from "../admission/admission-queue.ts";
import { noMemory } from "../admission/read-queue.ts";
import { authorize, authorizeWatch, requestMessage, resultFor } from "../authorization.ts";
import type { Queued, RequestCallbacks, WatchResult } from "../calls.ts";
import { errorMessage, memoryShort, refusalMessage } from "../error-messages.ts";
import { nativeError } from "../grpc/call.ts";
import type { UnaryCall } from "../grpc/services.ts";
import { budgetWithin, type RequestContext, requestBytesExtra, stopping } from "../request-context.ts";
import { type Failure, isFailure } from "../status-codes.ts";
import { admit, completionOf, isLeaseList, type Origin, outlivesCaller, refusedForMemory } from "./admit.ts";
import { withNamedLease } from "./limits.ts";
import { toEvent } from "./messages.ts";
import type { NativeMethod } from "./native-methods.ts";

export interface NativeCall<Request> extends Origin {
  readonly request: Request;
  /** The size of the request in bytes. */
  readonly size: number;
  /** Called whenever the request's position in its queues is reported. */
  readonly onQueued?: ((queued: Queued) => void) | undefined;
  /** For a request whose id the node has chosen: whether the client has been told that id. */
  readonly knowsId?: (() => boolean) | undefined;
}

/** The part of a method that runs a call. */
export interface Conversions<Request, Response>
  extends Pick<NativeMethod<Request, Response>, "toOperation" | "wait" | "fromResult" | "begin"> {
  readonly requestId: (request: Request, operation: Operation) => RequestId | null;
}

/**
 * Begins a call. `done` is called once, now or later, unless the call is cancelled. Returns null if it has already been
 * called.
 */
export function beginNative<Request, Response>(
  context: RequestContext,
  method: Conversions<Request, Response>,
  nativeCall: NativeCall<Request>,
  done: (result: Response | Failure) => void,
): CallId | null {
  if (method.begin !== undefined) return method.begin(nativeCall, done);
  const { request, size, caller, left, receivedAt } = nativeCall;
  const { calls, wallNow, admission, audit } = context;
  const requested = method.toOperation(request, wallNow());
  admission.callCounts.add(caller, nativeCall.session, requested.type === "rejected" ? undefined : requested);
  if (requested.type === "rejected") {
    done({ reason: requested.reason, message: requested.message });
    return null;
  }
  const givenId = method.requestId(request, requested);
  const id = givenId ?? (waitsUnderLease(requested) ? requestId(randomUUID()) : null);
  const permitted = authorize(audit, caller, requested, id);
  if (isFailure(permitted)) return deny(context, caller, permitted, done);
  const { operation } = permitted;
  const withoutWait = withoutWaitIfShort(context, operation, nativeCall);
  admission.identify(caller.socket, caller.identity?.name);
  const isUnnamedWait = waitsUnderLease(requested) && (givenId === null || nativeCall.knowsId !== undefined);
  if (calls.isClosed() || (isUnnamedWait && !calls.acceptsUnnamedWaits())) {
    done(stopping);
    return null;
  }
  if (operation.type === "addMember" && context.settings.isTemporary) {
    audit.operation(caller, operation, "memberRejected");
    done({ reason: "memberRejected", message: staysAlone });
    return null;
  }
  const waitMs = method.wait(request);
  const running = new RunningCall(context, method, nativeCall, operation, done);
  if (id !== null && isUnnamedWait)
    running.undo = undoOf(
      context,
      { type: "cancel", request: id, lease: requested.under.lease },
      caller,
      nativeCall.knowsId,
    );
  const call = calls.open(running);
  const message = requestMessage(withoutWait === null ? permitted : { ...permitted, operation: withoutWait }, {
    call,
    bytes: size + requestBytesExtra,
    receivedAt,
    budget: nativeBudget(left, { waitMs, requestMsMax: context.settings.requestMsMax }),
  });
  running.hasLostWait = withoutWait !== null;
  if (withoutWait !== null && givenId !== null) {
    running.repeatWithWait = () => {
      calls.reopen(call, running);
      context.post({ ...message, operation }, nativeCall.carrier);
    };
  }
  running.entry = admit(context, message, nativeCall, done);
  return calls.isOpen(call) ? call : null;
}

const waitsUnderLease = (
  operation: Operation,
): operation is AcquireAll & { readonly under: { readonly lease: LeaseId } } =>
  operation.type === "acquireAll" && operation.wait > 0 && "lease" in operation.under;

const undoRetryMs = 1_000;

/**
 * Nobody can repeat or cancel a waiting request whose id its client does not know. So the node cancels it when its call
 * ends without an outcome, which also releases a grant that has raced with that.
 */
function undoOf(context: RequestContext, cancel: Operation, caller: Caller, knowsId?: () => boolean): () => void {
  const attempt = (ended: () => void): void => {
    const call = { request: cancel, size: 0, caller, left: Number.POSITIVE_INFINITY };
    beginNative(context, ownOperation, call, (result) => {
      const mustRetry = "type" in result && (result.type === "refused" || result.type === "rateLimited");
      if (mustRetry) setTimeout(attempt, undoRetryMs, ended).unref();
      else ended();
    });
  };
  return () => {
    if (!knowsId?.()) attempt(context.calls.beginUndo());
  };
}

const ownOperation: Conversions<Operation, Result> = {
  toOperation: (operation) => operation,
  requestId: () => null,
  wait: () => millis(0),
  fromResult: (result) => result,
};

/**
 * A request outside a session keeps its HTTP stream while it waits for a lock. Without memory for that, it is sent with
 * no wait, because only the lock table knows whether it would need one. Null if it stays as it is.
 */
function withoutWaitIfShort(
  { admission }: RequestContext,
  operation: Operation,
  { session }: Origin,
): Operation | null {
  return waitsUnderLease(operation) && session === undefined && admission.memory.pressure.room() === 0
    ? { ...operation, wait: millis(0) }
    : null;
}

/** A call from its admission until its result. It can wait for hours, so it keeps only what the response needs. */
class RunningCall<Request, Response> implements RequestCallbacks {
  /** Until the first response. */
  entry: QueueEntry | undefined = undefined;
  /** It was sent with no wait, although its client allowed one. */
  hasLostWait = false;
  /**
   * An earlier attempt may be queued, and would be granted after its client was told of a rejection. A repeat with the
   * wait finds that attempt. If there is none, it only gets the stored rejection again.
   */
  repeatWithWait: (() => void) | null = null;
  /** Called if the call ends without an outcome, although its request may have reached the lock table. */
  undo: (() => void) | null = null;
  readonly #context: RequestContext;
  readonly #method: Conversions<Request, Response>;
  readonly #request: Request;
  readonly #operation: Operation;
  readonly #caller: Caller;
  readonly #left: number;
  readonly #onQueued: NativeCall<Request>["onQueued"];
  /** Null when the caller has left. */
  #done: ((result: Response | Failure) => void) | null;
  #isQueued = false;

  constructor(
    context: RequestContext,
    method: Conversions<Request, Response>,
    { request, caller, left, onQueued }: NativeCall<Request>,
    operation: Operation,
    done: (result: Response | Failure) => void,
  ) {
    this.#context = context;
    this.#method = method;
    this.#request = request;
    this.#operation = operation;
    this.#caller = caller;
    this.#left = left;
    this.#onQueued = onQueued;
    this.#done = done;
  }

  onResult(result: Result): void {
    const repeat = this.repeatWithWait;
    this.repeatWithWait = null;
    if (repeat !== null && result.type === "busy" && result.blocker.queue > 0) return repeat();
    const how = completionOf(result);
    this.#complete(how);
    const isStop = result.type === "refused" && result.refusal === "stopping";
    if (how === "abandoned" || isStop || (how === "refused" && this.#isQueued)) this.undo?.();
    const response = this.#responseTo(result);
    this.#done?.(response);
  }

  onQueued(queued: Queued): void {
    this.#complete("answered");
    this.#isQueued = true;
    this.#onQueued?.(queued);
  }

  onCancel(): boolean {
    this.#done = null;
    if (outlivesCaller(this.#operation)) return true;
    const isSent = this.entry?.state !== "waiting";
    this.#complete("abandoned");
    if (isSent) this.undo?.();
    return false;
  }

  #complete(how: Completion): void {
    if (this.entry !== undefined) this.#context.admission.queues.calls.complete(this.entry, how);
    this.entry = undefined;
  }

  #responseTo(result: Result): Response | Failure {
    const { admission, audit, limitHits, settings } = this.#context;
    const operation = this.#operation;
    // Only little memory was reserved for a read of a single lock or lease.
    const isSmallRead = operation.type === "inspect" || isLeaseList(operation);
    if (isSmallRead && !admission.memory.unsent.allows(this.#caller.socket, 0)) return noMemory;
    if (result === refusedForMemory) return memoryShort(settings.memory, "calls that would have to wait");
    // Only a request that may wait can name another limit for a semaphore. The lock table stores both outcomes.
    if (this.hasLostWait && (result.type === "busy" || result.type === "limitDiffers"))
      return memoryShort(settings.memory, "calls that would have to wait for a lock", "later with a new request id");
    limitHits.note(this.#caller, result);
    const shown = resultFor(audit, this.#caller, operation, withNamedLease(result, this.#request as object));
    const isClientsDeadline =
      hasRunOut(this.#context, result) &&
      this.#left < settings.requestMsMax + (this.#isQueued ? this.#method.wait(this.#request) : 0);
    return isClientsDeadline
      ? deadlineExceeded(this.#isQueued, this.undo !== null)
      : this.#method.fromResult(shown, this.#request);
  }
}

/** Rejects a call that its client may not make. It counts towards the client's requests per second. */
function deny(
  { calls, post }: RequestContext,
  { identity, problem }: Caller,
  failure: Failure,
  done: (failure: Failure) => void,
): CallId | null {
  if (problem !== null || identity === null || identity.quotas.perSecond === null || calls.isClosed()) {
    done(failure);
    return null;
  }
  const call = calls.open({
    onResult: (result) =>
      done(result.type === "rateLimited" ? { reason: result.type, message: errorMessage(result, "", null) } : failure),
  });
  post({ type: "denied", call, quotas: identity.quotas });
  return call;
}

/** A method as a unary call of gRPC. */
export const unaryCall = <Request, Response extends object>(
  context: RequestContext,
  method: NativeMethod<Request, Response>,
): UnaryCall<Request, Response> => ({
  mayWait: (request) => method.wait(request) > 0,
  begin: ({ bytes, headers, caller, left, onQueued, receivedAt }, request, done) =>
    beginNative(
      context,
      method,
      { request, size: bytes.length, caller, left, onQueued, receivedAt, carrier: headers },
      done,
    ),
  toError: nativeError,
});

/**
 * For a call whose client allowed less time than the node does: whether that time has run out while the leader is
 * healthy. The gateway knows only the budget, so its refusal would blame the leader.
 */
const hasRunOut = ({ calls, clusterStatus }: RequestContext, result: Result): boolean =>
  result.type === "refused" &&
  (result.refusal === "unknown-outcome" || result.refusal === "no-leader") &&
  // A node that stops ends its last calls with the same refusal.
  !calls.isClosed() &&
  clusterStatus()?.leaderReachable === true;

const deadlineExceeded = (isQueued: boolean, isUndone: boolean): Failure => ({
  reason: "deadlineExceeded",
  message: isUndone
    ? "the deadline of the call has passed, so its request is cancelled; give it a request_id to keep its position"
    : isQueued
      ? "the deadline of the call has passed, but the request keeps waiting until wait_ms is over; " +
        "retry with the same request_id, or cancel the request"
      : "the deadline of the call has passed, and the outcome is unknown; " +
        "retry with the same request_id or idempotency-key",
});

/** How long a request that may wait in queues for `waitMs` is tried, if its client waits for `left` ms. */
export const nativeBudget = (
  left: number,
  { waitMs, requestMsMax }: { readonly waitMs: Millis; readonly requestMsMax: Millis },
): Millis => budgetWithin(left, { requestMsMax: millis(waitMs + requestMsMax) });

/** A page of events. */
export interface WatchPage {
  readonly response: WatchResponse;
  /** Requests the next page. No page arrives before that. */
  readonly next: () => void;
  /** The next page comes by itself. */
  readonly isStreamed: boolean;
}

interface WatchCall extends Pick<Origin, "caller" | "session"> {
  readonly options: WatchOptions;
  readonly isOwn: boolean;
  /** Which events of a page the client gets. Default: all. */
  readonly select?: ((events: readonly LockEvent[]) => readonly LockEvent[]) | undefined;
}

/**
 * Begins a watch. `onPage` gets one page after the other until the watch is cancelled or fails. `isOwn`: the session
 * needs this watch itself, so no limit applies.
 */
export function beginWatch(
  context: RequestContext,
  { options, caller, isOwn, select, session }: WatchCall,
  onPage: (page: WatchPage | Failure) => void,
): CallId | null {
  const { calls, post, clusterStatus, audit, wallNow, admission } = context;
  const { watches } = admission.streams;
  if (!isOwn) admission.callCounts.add(caller, session);
  if (calls.isClosed()) {
    onPage(stopping);
    return null;
  }
  const permitted = authorizeWatch(audit, caller, options);
  if (isFailure(permitted)) return deny(context, caller, permitted, onPage);
  const connection = caller.socket;
  admission.identify(connection, caller.identity?.name);
  const share = isOwn ? 0 : 1;
  if (!isOwn && !watches.allows(connection, share)) {
    onPage(tooManyWatches);
    return null;
  }
  watches.count(connection, share);
  const call: CallId = calls.openWatch({
    onResult: (result) => {
      if (result.type === "quota" || result.type === "rateLimited") {
        audit.call(caller, "watch", { ...options.what, outcome: result.type });
        context.limitHits.note(caller, result);
      }
      if (result.type !== "watched") return onPage(watchFailure(result, clusterStatus));
      const deliver = (): void => {
        const time = wallNow();
        const { identity } = caller;
        const events = (select?.(result.events) ?? result.events).map((event) =>
          toEvent(identity === null ? event : redactEvent(identity, event), time),
        );
        const response = { events, revision: BigInt(result.revision) };
        onPage({ response, next: () => post({ type: "continueWatch", call }), isStreamed: result.isStreamed === true });
      };
      if (isOwn) deliver();
      else admission.eventLoop.eventSlicer.run(connection, () => calls.isWatched(call) && deliver());
    },
    onEnd: () => watches.count(connection, -share),
  });
  post({ type: "watch", call, ...permitted });
  return call;
}

const tooManyWatches: Failure = {
  reason: "overloaded",
  message: `too many watches on this connection or of this principal; all connections share the node's limit of ${watchesMax}`,
};

function watchFailure(
  result: Exclude<WatchResult, { type: "watched" }>,
  clusterStatus: RequestContext["clusterStatus"],
): Failure {
  switch (result.type) {
    case "watchTooOld":
      return { reason: "revisionGone", message: revisionGone(result.oldest) };
    case "refused":
      return { reason: result.refusal, message: refusalMessage(result.refusal, clusterStatus()) };
    case "quota":
    case "rateLimited":
      return { reason: result.type, message: errorMessage(result, "", null) };
    default:
      return { reason: "unexpected", message: `unexpected response to a watch: ${result.type}` };
  }
}

const revisionGone = (oldest: number): string =>
  `after_revision is too old: only events after revision ${oldest} are available; restart with after_revision 0`;
