// A request of any interface, from its arrival to its response. It is the entry of the table of calls and of its
// admission queue, and the only way of an operation to the gateway.
//
//   waiting ──▶ running ──▶ queued       Each state can be followed by "ended".
//
// Time spent waiting counts towards the wait for the lock and the client's deadline, and dates the request like a delay
// in the network.

import { randomUUID } from "node:crypto";
import type { IncomingHttpHeaders } from "node:http";
import type { CallId } from "../../../actors/core/messages.ts";
import {
  type Instant,
  type Millis,
  millis,
  type RequestId,
  requestId,
  type WallTime,
} from "../../../actors/core/scalars.ts";
import { isRelease, type Operation, type Result } from "../../../actors/formats/operations.ts";
import type { LocalQuotas } from "../../../actors/formats/principals.ts";
import { staysAlone } from "../../../config/settings.ts";
import { keepShapeOf } from "../../../host/shapes.ts";
import type { Caller } from "../../security/access.ts";
import type { AdmissionQueue, Completion, Entry, Lane, Rejection } from "../admission/admission-queue.ts";
import type { NamedSession } from "../admission/call-counts.ts";
import { noMemory, type ReadQueue } from "../admission/read-queue.ts";
import { authorize, deny, type RequestMessage, resultFor } from "../authorization.ts";
import { deadlineExceeded, memoryShort } from "../error-messages.ts";
import { withNamedLease } from "../limits.ts";
import { budgetWithin, isLongDelay, type RequestContext, requestBytesExtra, stopping } from "../request-context.ts";
import { type Failure, isFailure } from "../status-codes.ts";
import type { OpenRequest, Queued } from "./calls.ts";
import type { Method, RequestView } from "./method.ts";
import { needsInquiry, objectionTo } from "./new-member.ts";
import { completionOf, isSmallRead, memoryOf, outlivesCaller, queueOf, waitsUnderLease } from "./rules.ts";

/**
 * `waiting`: the gateway does not have it. `running`: the gateway has it, and has not responded. `queued`: it is in the
 * queues of its locks, and takes no place in admission control.
 */
export type State = "waiting" | "running" | "queued" | "ended";

/** Whoever awaits the response to a request: a gRPC call, an HTTP response, or a session. */
export interface Responder<Response> {
  readonly caller: Caller;
  /** How long the client still waits, in milliseconds; Infinity if it has given no deadline. */
  left(): number;
  /** Called whenever the position of the request in the queues of its locks is reported. */
  onQueued(queued: Queued, request: Request): void;
  /** Called once, unless the request is cancelled. `result` is what the response was made from, if anything. */
  onResponse(response: Response | Failure, request: Request, result: Result | null): void;
}

/** A request as it has arrived. */
export interface Arrival<Input> {
  /** The decoded message. */
  readonly input: Input;
  /** Its size in bytes. */
  readonly size: number;
  readonly receivedAt: Instant;
  /** They may have an idempotency key and a trace context. */
  readonly headers?: IncomingHttpHeaders | undefined;
  /** The input as it has arrived in protobuf, for the interfaces that identify a retry by its bytes. */
  readonly encoded?: Uint8Array | undefined;
  /** A proxy can put several sessions on one connection, so each counts as a client. */
  readonly session?: (NamedSession & { readonly isOpening: boolean; readonly hasEnded?: boolean }) | undefined;
  /** The id of its message in the session. */
  readonly id?: bigint | undefined;
  /** The earliest moment at which the client may have sent it. Absent: when it was received. */
  readonly sentAfter?: Instant | undefined;
  /** The node has put a request id into the input, and has not told the client yet. */
  readonly hasSecretId?: boolean | undefined;
}

const noHeaders: IncomingHttpHeaders = {};
const undoRetryMs = 1_000;

export class Request<Input = unknown, Response = unknown> implements OpenRequest, RequestView {
  state: State = "waiting";
  readonly call: CallId;
  readonly method: Method<Input, Response>;
  readonly input: Input;
  readonly caller: Caller;
  readonly headers: IncomingHttpHeaders;
  readonly id: bigint;
  readonly receivedAt: Instant;
  readonly arrivedAt: WallTime;
  readonly bytes: number;
  /** Until the request has begun, because it keeps a larger buffer alive. */
  encoded: Uint8Array | undefined;
  /** As the caller may send it. Null until the request has begun, and for one that its method answers. */
  operation: Operation | null = null;
  requestId: RequestId | null = null;
  /** It waits for a lock under an id that its client does not know, so only this node can cancel it. */
  isUnnamed: boolean;
  queuedAt: Instant | null = null;
  /** The last position that was reported to the responder. */
  position: number | null = null;

  // These belong to the queue; see `Entry`.
  client: object;
  principal: string | undefined;
  lane: Lane | null = null;
  number = 0;
  places = 0;
  weight = 0;
  since: Instant;

  readonly #context: RequestContext;
  readonly #session: Arrival<Input>["session"];
  readonly #sentAfter: Instant;
  /** Null when the caller has left. */
  #responder: Responder<Response> | null;
  #left = Number.POSITIVE_INFINITY;
  #quotas: LocalQuotas | undefined = undefined;
  /** The queue in which it waits, or has a place. */
  #queue: AdmissionQueue | ReadQueue | null = null;
  /** Another call for which it waits. */
  #part: CallId | null = null;
  /** The id of an unnamed request, before it was made its principal's. */
  #plainId: RequestId | null = null;
  /**
   * A request outside a session keeps its HTTP stream while it waits for a lock. Without memory for that, its wait is
   * withheld, because only the lock table knows whether it would need one.
   */
  #wait: "allowed" | "withheld" | "repeated" = "allowed";

  /** The request can be cancelled from now on, but does nothing before `begin`. */
  constructor(
    context: RequestContext,
    method: Method<Input, Response>,
    responder: Responder<Response>,
    arrival: Arrival<Input>,
  ) {
    const { caller } = responder;
    const { receivedAt, session } = arrival;
    this.method = method;
    this.input = arrival.input;
    this.caller = caller;
    this.headers = arrival.headers ?? noHeaders;
    this.id = arrival.id ?? 0n;
    this.receivedAt = receivedAt;
    this.arrivedAt = context.wallNow();
    this.bytes = arrival.size + requestBytesExtra;
    this.encoded = arrival.encoded;
    this.isUnnamed = arrival.hasSecretId === true;
    this.client = session ?? caller.socket;
    this.principal = caller.identity?.name;
    this.since = receivedAt;
    this.#context = context;
    this.#session = session;
    this.#sentAfter = arrival.sentAfter ?? receivedAt;
    this.#responder = responder;
    this.call = context.calls.add(this);
  }

  // Waiting.

  /** Checks the request, and puts it into its queue. The responder may get the response during this call. */
  begin(): void {
    if (this.#responder === null) return;
    this.#left = this.#responder.left();
    const answer = this.method.answer?.(this.input, this) ?? null;
    if (answer !== null) return void answer.then((response) => this.#endWith(response));
    const operation = this.#permittedOperation();
    this.encoded = undefined;
    if (operation === null) return;
    this.operation = operation;
    if (this.caller === thisNode) this.start(0, 0);
    else if (needsInquiry(operation)) void this.#startAfterInquiry(operation);
    else {
      this.#queue = queueOf(this.#context.admission, operation);
      this.#queue.add(this as Entry);
    }
  }

  ask<Part, Answer>(method: Method<Part, Answer>, input: Part, leftMax = this.#left): Promise<Answer | Failure> {
    const { promise, resolve } = Promise.withResolvers<Answer | Failure>();
    if (this.state === "ended") return promise;
    const receivedAt = this.#context.now();
    const left = Math.min(leftMax, this.#left - (receivedAt - this.receivedAt));
    const { caller, headers } = this;
    const size = this.bytes - requestBytesExtra;
    const arrival = { input, size, receivedAt, headers, session: this.#session, sentAfter: this.#sentAfter };
    this.#part = run(this.#context, method, { ...arrival, caller, left }, resolve).call;
    return promise;
  }

  /** Null if the request is refused. */
  #permittedOperation(): Operation | null {
    const { calls, admission, audit, settings } = this.#context;
    const { method, input, caller } = this;
    const requested = method.toOperation(input, this.arrivedAt, this);
    const isRejected = requested.type === "rejected";
    if (!method.isInternal) admission.callCounts.add(caller, this.#session, isRejected ? undefined : requested);
    if (isRejected) return this.refuse({ reason: requested.reason, message: requested.message });
    const givenId = method.requestId(input, requested, this);
    const mayQueue = waitsUnderLease(requested);
    const id = givenId ?? (mayQueue ? requestId(randomUUID()) : null);
    this.isUnnamed = mayQueue && (givenId === null || this.isUnnamed);
    const permitted = authorize(audit, method.isInternal ? thisNode : caller, requested, id);
    if (isFailure(permitted)) {
      this.#part = deny(this.#context, caller, permitted, (failure) => this.refuse(failure));
      return null;
    }
    const { operation } = permitted;
    admission.identify(caller.socket, this.principal);
    if (calls.isClosed() || (this.isUnnamed && !calls.acceptsUnnamedWaits())) return this.refuse(stopping);
    if (operation.type === "addMember" && settings.isTemporary) {
      audit.operation(caller, operation, "memberRejected");
      return this.refuse({ reason: "memberRejected", message: staysAlone });
    }
    if (this.isUnnamed) this.#plainId = id;
    if (mayQueue && this.#session === undefined && admission.memory.pressure.room() === 0) this.#wait = "withheld";
    this.requestId = permitted.requestId;
    this.#quotas = permitted.quotas;
    return operation;
  }

  async #startAfterInquiry(addition: Parameters<typeof objectionTo>[1]): Promise<void> {
    const { now, audit, settings } = this.#context;
    const failure = await objectionTo(this.#context, addition, budgetWithin(this.#left, settings));
    if (this.state === "ended") return;
    const waitedMs = now() - this.since;
    if (failure === null) return this.start(waitedMs, waitedMs);
    audit.operation(this.caller, addition, failure.reason);
    this.refuse(failure);
  }

  // What the queues ask and decide.

  get isHello(): boolean {
    return this.#session?.isOpening === true;
  }

  get waitMsMax(): number {
    return budgetWithin(this.#left, noTimeout);
  }

  memoryBytes(): number {
    // It replaces a wait whose stream took far more, so it needs no free memory. A weight must be above 0.
    if (this.method === (ownCancel as object)) return 1;
    return memoryOf(this.operation as Operation, this.bytes, this.#session === undefined ? this.headers : null);
  }

  /** Waiting behind calls that are answered uses none of QUORUM_TIMEOUT_MS; only `stalledMs` does. */
  start(waitedMs: number, stalledMs: number): void {
    let operation = this.operation as Operation;
    let waitMs = 0;
    if (operation.type === "acquireAll" && operation.wait > 0) {
      // Only the lock table can end a wait: the lock may be free, or another copy of the request may be in its queue.
      waitMs = Math.max(1, Math.ceil(operation.wait - waitedMs));
      if (waitMs !== operation.wait) operation = { ...operation, wait: millis(waitMs) };
    }
    this.#send(operation, this.#budget(waitMs - stalledMs, waitedMs));
  }

  /** How long the gateway tries the request: QUORUM_TIMEOUT_MS and `extraMs`, unless its client leaves earlier. */
  #budget(extraMs: number, waitedMs: number): Millis {
    const requestMsMax = millis(Math.max(0, Math.floor(this.#context.settings.requestMsMax + extraMs)));
    return budgetWithin(this.#left - waitedMs, { requestMsMax });
  }

  reject(cause: Rejection): void {
    this.#queue = null;
    // Nobody would repeat a release whose caller has left, and sending it ends its wait as well as rejecting it does.
    if (this.#responder === null || this.#session?.hasEnded === true) this.expire();
    else if (cause === "limit") this.receive({ type: "refused", refusal: "overloaded" });
    else this.refuse(memoryShort(this.#context.settings.memory, "calls that would have to wait"));
  }

  expire(): void {
    const { clusterStatus, settings } = this.#context;
    const operation = this.operation as Operation;
    this.#queue = null;
    // Without a leader, the gateway sends nothing on. It knows the cause, and whether nothing can have changed.
    if (clusterStatus()?.leaderReachable !== true) this.#send(operation, millis(0));
    // The caller's own deadline ends its call.
    else if (outlivesCaller(operation) && Number.isFinite(this.#left)) this.#send(operation, settings.requestMsMax);
    // Any other release is sent before its client can do anything else, and is neither held nor repeated.
    else if (isRelease(operation)) this.#send(operation, millis(1));
    else this.receive({ type: "refused", refusal: "unknown-outcome" });
  }

  /** Ends a request that is in no queue, and that the gateway does not have. */
  refuse(failure: Failure): null {
    this.#queue = null;
    this.#endWith(failure);
    return null;
  }

  // Running and queued.

  #send(allowed: Operation, budget: Millis): void {
    const { call, requestId: id, bytes, receivedAt } = this;
    const operation = this.#wait === "withheld" ? { ...allowed, wait: millis(0) } : allowed;
    if (this.state === "waiting") this.state = "running";
    // Written out, because a spread in the middle of an object is slow.
    let message: RequestMessage = { type: "request", call, operation, requestId: id, bytes, budget, receivedAt };
    if (this.#quotas !== undefined) message = { ...message, quotas: this.#quotas };
    if (isLongDelay(this.#context.now() - this.#sentAfter)) message = { ...message, sentAfter: this.#sentAfter };
    this.#context.post(message, this.headers);
  }

  receive(result: Result): void {
    const { state, operation } = this;
    if (state === "ended") return;
    if (operation === null) return this.#endWith(stopping);
    if (result.type === "queued") return this.#queued(result);
    if (this.#mayHaveQueuedCopy(result)) {
      this.#wait = "repeated";
      const usedMs = Number.isFinite(this.#left) ? this.#left - (this.#responder?.left() ?? 0) : 0;
      return this.#send(operation, this.#budget(this.method.wait(this.input), usedMs));
    }
    const how = completionOf(result);
    this.#end();
    const isStop = result.type === "refused" && result.refusal === "stopping";
    if (state !== "waiting" && (how === "abandoned" || isStop || (how === "refused" && state === "queued")))
      this.#undo();
    this.#respondTo(operation, result, state === "queued");
    this.#freePlace(how);
  }

  /**
   * An earlier attempt may be queued, and would be granted after its client was told of a rejection. A repeat with the
   * wait finds that attempt. If there is none, it only gets the stored rejection again.
   */
  #mayHaveQueuedCopy(result: Result): boolean {
    return this.#wait === "withheld" && !this.isUnnamed && result.type === "busy" && result.blocker.queue > 0;
  }

  #queued(queued: Queued): void {
    this.state = "queued";
    this.queuedAt ??= this.#context.now();
    this.#freePlace("answered");
    this.#responder?.onQueued(queued, this);
    this.position = queued.position;
  }

  // Ending.

  cancel(): void {
    const { state, operation } = this;
    this.#responder = null;
    if (state === "ended" || (operation !== null && this.#goesOn(operation))) return;
    this.#leave(state);
    this.#freePlace("abandoned");
  }

  endIfUnnamed(): void {
    const { state, operation } = this;
    if (state === "ended" || operation === null || !this.isUnnamed) return;
    this.#leave(state);
    this.#respondTo(operation, { type: "refused", refusal: "stopping" }, state === "queued");
    this.#freePlace("refused");
  }

  /** A read keeps its place until its response arrives, because the lock thread works on it until then. */
  #goesOn(operation: Operation): boolean {
    const isRead = this.#queue !== null && this.#queue !== this.#context.admission.queues.calls;
    return outlivesCaller(operation) || (isRead && this.state === "running");
  }

  #leave(state: State): void {
    const isSent = this.#end();
    if (state !== "waiting") this.#undo();
    if (isSent) this.#context.post({ type: "cancelled", call: this.call });
  }

  /** Returns whether the gateway has got the request. A place that it has is freed after the response. */
  #end(): boolean {
    const { calls } = this.#context;
    if (this.state === "waiting" && this.#queue !== null) {
      this.#queue.withdraw(this as Entry);
      this.#queue = null;
      if (isRelease(this.operation as Operation)) this.expire();
    }
    const isSent = this.state !== "waiting";
    this.state = "ended";
    calls.delete(this.call);
    keepShapeOf(this);
    if (this.#part !== null) calls.cancel(this.#part);
    return isSent;
  }

  #freePlace(how: Completion): void {
    const queue = this.#queue;
    this.#queue = null;
    queue?.complete(this as Entry, how);
  }

  /** Ends the request without a result of the gateway. */
  #endWith(response: Response | Failure): void {
    if (this.state === "ended") return;
    this.#end();
    this.#respond(response, null);
  }

  #respondTo(operation: Operation, result: Result, wasQueued: boolean): void {
    const { admission, audit, limitHits, settings } = this.#context;
    const { method, input, caller } = this;
    if (method.isInternal) return this.#respond(method.fromResult(result, input, this), result);
    if (isSmallRead(operation) && !admission.memory.unsent.allows(caller.socket, 0))
      return this.#respond(noMemory, null);
    // Only a request that may wait can name another limit for a semaphore. The lock table stores both outcomes.
    if (this.#wait !== "allowed" && (result.type === "busy" || result.type === "limitDiffers")) {
      const what = "calls that would have to wait for a lock";
      return this.#respond(memoryShort(settings.memory, what, "later with a new request id"), null);
    }
    limitHits.note(caller, result);
    const shown = resultFor(audit, caller, operation, withNamedLease(result, input as object));
    if (this.#responder === null) return;
    if (this.#hasRunOut(result, wasQueued)) this.#respond(deadlineExceeded(wasQueued, this.isUnnamed), null);
    else this.#respond(method.fromResult(shown, input, this), shown);
  }

  /**
   * Whether the client has allowed less time than the node does, and that has run out while the leader is healthy. The
   * gateway knows only the budget, so its refusal would blame the leader.
   */
  #hasRunOut(result: Result, wasQueued: boolean): boolean {
    const { calls, clusterStatus, settings } = this.#context;
    return (
      result.type === "refused" &&
      (result.refusal === "unknown-outcome" || result.refusal === "no-leader") &&
      // A node that stops ends its last calls with the same refusal.
      !calls.isClosed() &&
      clusterStatus()?.leaderReachable === true &&
      this.#left < settings.requestMsMax + (wasQueued ? this.method.wait(this.input) : 0)
    );
  }

  #respond(given: Response | Failure, result: Result | null): void {
    const responder = this.#responder;
    this.#responder = null;
    const { fromFailure } = this.method;
    const response = fromFailure !== undefined && isFailure(given as object) ? fromFailure(given as Failure) : given;
    responder?.onResponse(response, this, result);
  }

  /**
   * Nobody can repeat or cancel an unnamed request. So the node cancels it when it ends without an outcome, which also
   * releases a grant that has raced with that.
   */
  #undo(): void {
    const { operation, caller } = this;
    if (!this.isUnnamed || this.#plainId === null || operation === null || !waitsUnderLease(operation)) return;
    const input: Operation = { type: "cancel", request: this.#plainId, lease: operation.under.lease };
    undo(this.#context, caller, input, this.#context.calls.beginUndo());
  }
}

const noTimeout = { requestMsMax: millis(Number.POSITIVE_INFINITY) };

/** The caller of the node's own requests. They are few, and pass no admission queue. */
export const thisNode = { socket: {}, identity: null, problem: null } as Caller;

/** Runs a request whose response goes to a callback. */
export function run<Input, Response>(
  context: RequestContext,
  method: Method<Input, Response>,
  arrival: Partial<Arrival<Input>> & { readonly input: Input; readonly caller: Caller; readonly left?: number },
  done: (response: Response | Failure) => void,
): Request<Input, Response> {
  const { caller, left = Number.POSITIVE_INFINITY } = arrival;
  const responder = { caller, left: () => left, onQueued: () => undefined, onResponse: done };
  const request = new Request(context, method, responder, { size: 0, receivedAt: context.now(), ...arrival });
  request.begin();
  return request;
}

const asGiven: Method<Operation, Result> = {
  name: "",
  toOperation: (operation) => operation,
  requestId: () => null,
  wait: () => millis(0),
  fromResult: (result) => result,
};

/** The method of an operation that the node itself needs. */
export const internal = (id: RequestId | null = null): Method<Operation, Result> => ({
  ...asGiven,
  requestId: () => id,
  isInternal: true,
});

const ownCancel: Method<Operation, Result> = { ...asGiven };

/** No client repeats this cancel, so the node does, until the lock table has answered it or the node has stopped. */
function undo(context: RequestContext, caller: Caller, input: Operation, ended: () => void): void {
  run(context, ownCancel, { input, caller }, (result) => {
    const isAnswered = "type" in result && completionOf(result) === "answered";
    if (isAnswered || context.calls.isClosed()) ended();
    else setTimeout(undo, undoRetryMs, context, caller, input, ended).unref();
  });
}
