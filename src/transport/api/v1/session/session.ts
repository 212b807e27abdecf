// A session: one client on one stream, with at most one lease and any number of concurrent requests. It begins with
// `hello`. Messages that arrive before the welcome are handled after it. When the stream ends, its calls are cancelled,
// but the lease, its locks and its waiting requests remain. The client can resume them on any node. Releases and
// cancellations that have arrived are executed even then, because a client that has closed cannot repeat them.

import { randomInt } from "node:crypto";
import { status } from "@grpc/grpc-js";
import { LargeMap } from "../../../../actors/collections/large-map.ts";
import type { CallId } from "../../../../actors/core/messages.ts";
import { type Instant, type LogIndex, memberId, memberName, millis } from "../../../../actors/core/scalars.ts";
import type { LockEvent, WatchOptions } from "../../../../actors/formats/operations.ts";
import { escapeControls } from "../../../../host/logger.ts";
import type {
  ClientMessage,
  Hello,
  ReleaseRequest,
  SessionRequest,
  WatchRequest,
  Welcome,
} from "../../../generated/lockmgr/v1/lock.ts";
import type { Caller } from "../../../security/access.ts";
import type { Name } from "../../admission/call-counts.ts";
import { type Keepalive, newKeepalive } from "../../keepalive.ts";
import { leaseNamed, limitProblem, optionalId } from "../../limits.ts";
import { countFailure, isAccessDenied, type Meter } from "../../metrics.ts";
import type { RequestContext } from "../../request-context.ts";
import type { Queued } from "../../requests/calls.ts";
import { Request, type Responder } from "../../requests/request.ts";
import { type Failure, grpcStatus, isFailure, reasonWord } from "../../status-codes.ts";
import type { DuplexStream } from "../../stream.ts";
import { revisionAfter, watch } from "../conversions.ts";
import { toQueued } from "../messages.ts";
import { beginWatch, type WatchPage } from "../watch.ts";
import type { ReadClusterUid } from "./cluster-uid.ts";
import { Delay } from "./delay.ts";
import type { LeaderCheck } from "./leader-check.ts";
import type { CallCase, ClientPayload, ServerPayload, SessionMethod } from "./methods.ts";
import { Outbox } from "./outbox.ts";
import { OwnReleases } from "./own-releases.ts";

/** The most open calls of a session, including watches. A library can have 9,000 requests, and verify as many grants. */
export const openMax = 20_000;
/** Backpressure: the node stops reading from a session while its client has more bytes than this to read. */
const unsentBytesMax = 64 * 1024;
/** How many messages are handled in one time slice. One request can contain tens of thousands. */
const messagesPerSlice = 16;
/** How many messages of a session can wait for a batch: a renewal and a list. */
const heldMax = 2;
/** What a message takes in memory while it waits. */
const messageBytes = 200;
/** The same for a full batch of releases. */
const batchBytes = 1_000_000;

const watchMethod = "lockmgr.v1.LockService/Watch";

/** Clients choose the ids of calls, so they must not know it. */
const hashSeed = randomInt(2 ** 31);

const releaseCases: ReadonlySet<string | undefined> = new Set<CallCase>([
  "release",
  "cancel",
  "revokeLease",
  "revokeUnusedLease",
  "releaseTicket",
]);

/** The id of a call as a key. Numbers are faster than text. */
const keyOf = (id: bigint): number | string => (id <= 0xffff_ffffn ? Number(id) : String(id));

/** A session passes through these states in this order, and can end in each. */
type State =
  | { readonly type: "awaitingHello" }
  /** The lease is being opened or renewed. Further messages wait. */
  | { readonly type: "opening"; readonly onLease?: (result: ServerPayload | Failure) => void }
  /** The events of the lease have the id of the hello. A session without a lease has the lease 0. */
  | { readonly type: "open"; readonly lease: bigint; readonly helloId: bigint }
  /** The client sends no more, and all its messages are handled. Its open calls still get their responses. */
  | { readonly type: "closing" }
  /** The releases that have arrived are still handled, under this lease. */
  | { readonly type: "ended"; readonly lease: bigint };

/** What the sessions of a thread share. */
interface Shared {
  readonly context: RequestContext;
  readonly methods: Readonly<Record<CallCase, SessionMethod>>;
  /** A node always has these two. The simulator omits them, so it never runs `cluster_uid` or `without_lease`. */
  readonly cluster?: ReadClusterUid;
  readonly checkLeader?: LeaderCheck;
  readonly meterOf: (name: string) => Meter;
  readonly keepaliveMs: number;
  /** Calls back after the current callback. */
  readonly soon: (run: () => void) => void;
}

type CallPayload = Extract<ClientPayload, { $case: CallCase }>;
type Lease = { readonly leaseId: bigint; readonly ttlMs: bigint; readonly usableMs: bigint };

interface OpenWatch {
  call: CallId | null;
}

/** A request whose messages from `next` on are not handled yet. `size` is the share of each in its bytes. */
interface Batch {
  readonly messages: readonly ClientMessage[];
  readonly size: number;
  readonly sentAfter: Instant;
  next: number;
}

export class Session implements Responder<object> {
  readonly caller: Caller;
  /** What its hello says about the client. */
  name: Name = "";
  #state: State = { type: "awaitingHello" };
  readonly #shared: Shared;
  readonly #stream: DuplexStream;
  readonly #outbox: Outbox;
  /** A proxy closes the stream if either side is silent, so each direction has its own timer. */
  readonly #sinceSent: Keepalive;
  readonly #sinceReceived: Keepalive;
  readonly #delay: Delay;
  /** By the ids that the client has given them. */
  readonly #open = new LargeMap<number | string, Request | OpenWatch>(hashSeed);
  #openWatches = 0;
  /** The messages that wait, their number, how many are held for a batch, and their bytes in admission control. */
  readonly #inbox = { batches: [] as Batch[], size: 0, held: 0, countedBytes: 0, isComplete: false };
  readonly #ownReleases = new OwnReleases();
  /** The shortest TTL that a response of this session has named. */
  #ttlMs = Number.POSITIVE_INFINITY;
  #awaitsSlice = false;
  #awaitsLeader = false;
  #isPaused = false;

  constructor(shared: Shared, stream: DuplexStream) {
    this.caller = stream.caller;
    this.#shared = shared;
    this.#stream = stream;
    this.#outbox = new Outbox(stream, shared.soon, () => {
      this.#sinceSent.reset(shared.context.now());
      this.#proceed();
    });
    const ping = (): void => this.#ping();
    this.#sinceSent = newKeepalive(shared.keepaliveMs, ping);
    this.#sinceReceived = newKeepalive(shared.keepaliveMs, ping);
    this.#delay = new Delay(stream.startedAt);
    stream.onClose = (code) => this.#ended(code);
  }

  get isOpening(): boolean {
    return this.#state.type === "opening";
  }

  get hasEnded(): boolean {
    return this.#state.type === "ended";
  }

  // Receiving.

  received({ messages }: SessionRequest, { length: bytes }: { readonly length: number }): void {
    if (this.#state.type === "ended") return;
    const now = this.#shared.context.now();
    this.#sinceReceived.reset(now);
    const sentAfter = this.#delay.received(messages, now);
    if (this.#delay.needsPing && this.#state.type === "open") this.#ping();
    if (messages.length > 0)
      this.#inbox.batches.push({ messages, size: Math.ceil(bytes / messages.length), sentAfter, next: 0 });
    this.#inbox.size += messages.length;
    if (messages.length === 1 && this.#awaitsBatch(messages[0]?.message)) this.#inbox.held += 1;
    else this.#release();
  }

  /** A renewal and a list of the session's lease can wait. Any other message takes them along, and so never waits. */
  #awaitsBatch(request: ClientPayload | undefined): boolean {
    const [state, { size, held }] = [this.#state, this.#inbox];
    if (state.type !== "open" || state.lease === 0n || size !== held + 1 || held === heldMax) return false;
    const { renewals } = this.#shared.context.admission.eventLoop;
    if (request?.$case === "renew" && (request.value.leaseId || state.lease) === state.lease) {
      return renewals.holdsRenewal(this.#ttlMs, this.#release);
    }
    const isList = request?.$case === "listLocks" || request?.$case === "listLeaseWaiters";
    return isList && request.value.leaseId === state.lease && renewals.holdsList(this.#release);
  }

  readonly #release = (): void => {
    if (this.#inbox.held > 0) this.#shared.context.admission.eventLoop.renewals.forget(this.#release);
    this.#inbox.held = 0;
    this.#proceed();
  };

  halfClosed(): void {
    this.#inbox.isComplete = true;
    this.#closeIfDone();
  }

  /** Handles messages until all are handled or the session must wait. Then pauses or resumes reading. */
  #proceed(): void {
    if (this.#inbox.held > 0) return;
    const inbox = this.#inbox;
    const { acceptPriority } = this.#shared.context.admission.eventLoop;
    for (let handled = 0; inbox.size > 0 && !this.#awaitsSlice && !this.#mustWait(); handled += 1) {
      if (handled === messagesPerSlice || acceptPriority.isAccepting) {
        this.#awaitSlice();
        break;
      }
      const batch = inbox.batches[0] as Batch;
      const message = batch.messages[batch.next++] as ClientMessage;
      if (batch.next === batch.messages.length) inbox.batches.shift();
      inbox.size -= 1;
      this.#handle(message, batch);
    }
    this.#countInbox();
    this.#closeIfDone();
    const mustPause = this.#mustWait() || (inbox.size > 0 && !this.#readsAhead());
    if (this.#state.type === "ended" || mustPause === this.#isPaused) return;
    this.#isPaused = mustPause;
    if (mustPause) this.#stream.pause();
    else this.#stream.resume();
  }

  /** Releases are read as they come while there is memory, because a cancelled stream loses its unread messages. */
  #readsAhead(): boolean {
    const { messages, size } = this.#inbox.batches.at(-1) as Batch;
    if (!releaseCases.has(messages.at(-1)?.message?.$case) || size > messageBytes) return false;
    return this.#shared.context.admission.memory.inboxes.allows(this.caller.socket, batchBytes);
  }

  #mustWait(): boolean {
    if (this.#state.type === "ended") return false;
    return this.#state.type === "opening" || this.#awaitsLeader || this.#outbox.unsent > unsentBytesMax;
  }

  #awaitSlice(): void {
    this.#awaitsSlice = true;
    const { acceptPriority, messageSlicer } = this.#shared.context.admission.eventLoop;
    const proceed = (): void => {
      this.#awaitsSlice = false;
      this.#proceed();
    };
    if (acceptPriority.isAccepting) acceptPriority.run(proceed);
    else messageSlicer.run(this.caller.socket, proceed);
  }

  /** Counts the memory of the messages that wait, and ends the session if its connection has more than its share. */
  #countInbox(): void {
    const bytes = this.#inbox.size * messageBytes;
    if (bytes === this.#inbox.countedBytes) return;
    const { inboxes } = this.#shared.context.admission.memory;
    const { socket } = this.caller;
    inboxes.count(socket, bytes - this.#inbox.countedBytes);
    this.#inbox.countedBytes = bytes;
    if (bytes === 0 || inboxes.allows(socket, 0)) return;
    this.#clearInbox();
    this.#stream.fail(tooMuchStored);
  }

  #clearInbox(): void {
    this.#inbox.batches = [];
    this.#inbox.size = 0;
    this.#countInbox();
  }

  #handle(message: ClientMessage, batch: Batch): void {
    const { id, message: request } = message;
    const state = this.#state;
    if (request?.$case === "revokeUnusedLease") request.value.onlyUnused = true;
    if (state.type === "ended") {
      if (releaseCases.has(request?.$case))
        this.#call(id, request as CallPayload, state.lease, batch, message.traceparent);
      return;
    }
    // The only other states in which messages are handled are "awaitingHello" and "open".
    if (state.type !== "open") {
      if (request?.$case !== "hello") this.#stream.fail(invalid("the first message must be hello"));
      else if (this.#mayOpen(id)) this.#hello(id, request.value, batch);
      return;
    }
    if (request === undefined) return this.#sendFailure(id, unknownMessage);
    switch (request.$case) {
      case "hello":
        if (this.#mayOpen(id)) this.#sendFailure(id, invalid("hello was already sent"));
        return;
      case "ping": {
        const pong = () => this.#send(id, { $case: "pong", value: {} });
        return state.lease === 0n ? this.#withLeader(pong) : pong();
      }
      case "pong":
        return;
      case "forget":
        if (request.value !== state.helloId) this.#forget(request.value);
        return;
      case "watch":
        if (this.#mayOpen(id)) this.#watch(id, request.value, state.lease);
        return;
      default:
        if (this.#mayOpen(id)) this.#call(id, request, state.lease, batch, message.traceparent);
    }
  }

  /** Whether a call can be opened with this id. If not, the client gets an error. */
  #mayOpen(id: bigint): boolean {
    if (this.#open.has(keyOf(id))) this.#stream.fail(invalid(`invalid id: ${id} is the id of an open call`));
    else if (id === 0n) this.#sendFailure(id, invalid("invalid id: missing (0 is reserved for pings of the service)"));
    else if (this.#open.size >= openMax) {
      this.#shared.context.admission.callCounts.add(this.caller, this);
      this.#sendFailure(id, tooMany);
    } else return true;
    return false;
  }

  // Opening: check the cluster, open or renew the lease, and watch it.

  #hello(id: bigint, hello: Hello, batch: Batch): void {
    const { leaseId, open, clusterUid: expected } = hello;
    const { cluster } = this.#shared;
    const problem = limitProblem(hello, { leaseId: optionalId, afterRevision: optionalId });
    if (problem !== null) return this.#stream.fail(invalid(problem));
    if (leaseId === 0n && open === undefined) return this.#stream.fail(invalid("hello requires lease_id or open"));
    this.#state = { type: "opening" };
    this.name = leaseId === 0n ? (open?.owner ?? "") : leaseNamed(leaseId);
    if (expected === undefined || cluster === undefined) return this.#beginLease(id, hello, batch, undefined);
    cluster((uid) => {
      if (this.#state.type === "ended") return;
      if (typeof uid !== "string") return this.#stream.fail(uid);
      if (leaseId !== 0n && expected !== "" && expected !== uid) return this.#stream.fail(foreignLease(leaseId));
      this.#beginLease(id, hello, batch, uid);
    });
  }

  #beginLease(id: bigint, hello: Hello, batch: Batch, uid: string | undefined): void {
    const { leaseId, open, afterRevision, withoutLease } = hello;
    if (leaseId === 0n && withoutLease === true && this.#shared.checkLeader !== undefined) {
      return this.#withLeader(() => {
        this.#sendWelcome(id, { lease: undefined, clusterUid: uid, revision: 0n });
        this.#state = { type: "open", lease: 0n, helloId: id };
      });
    }
    const after = revisionAfter(afterRevision);
    const request: CallPayload =
      leaseId === 0n && open !== undefined
        ? { $case: "openLease", value: open }
        : { $case: "renew", value: { leaseId } };
    const onLease = (result: ServerPayload | Failure): void => {
      if (isFailure(result)) return this.#stream.fail(result);
      if (result.$case === "leaseOpened") this.#watchLease(id, result.value, null, uid);
      if (result.$case === "renewed") this.#watchLease(id, { leaseId, ...result.value }, after, uid);
    };
    this.#state = { type: "opening", onLease };
    this.#call(id, request, leaseId, batch);
  }

  /** Calls `respond` if this node reaches a leader, and otherwise ends the session. Further messages wait. */
  #withLeader(respond: () => void): void {
    this.#awaitsLeader = true;
    void this.#shared.checkLeader?.().then((failure) => {
      this.#awaitsLeader = false;
      if (this.#state.type === "ended") return;
      if (failure !== null) return this.#stream.fail(failure);
      respond();
      this.#proceed();
    });
  }

  /** The first page of this watch completes the welcome. */
  #watchLease(id: bigint, lease: Lease, after: LogIndex | null, clusterUid: string | undefined): void {
    const what = { holder: leaseNamed(lease.leaseId) };
    this.#openWatch(id, { what, after, isStreamed: true }, (page) => {
      if (isFailure(page)) return this.#stream.fail(page);
      if (this.#state.type !== "opening") return this.#sendNews(id, page);
      const revision = BigInt(after ?? page.response.revision);
      this.#sendWelcome(id, { lease, clusterUid, revision, ...this.#leadership() });
      // A page without events has the current revision, which the client needs to resume its lease later.
      if (after === null) page.next();
      else this.#sendEvents(id, page);
      this.#state = { type: "open", lease: lease.leaseId, helloId: id };
      this.#proceed();
    });
  }

  // Calls and watches.

  #call(id: bigint, { $case, value }: CallPayload, lease: bigint, batch: Batch, traceparent?: string): void {
    const { context, methods } = this.#shared;
    const method = methods[$case];
    const { size, sentAfter } = batch;
    const input = method.withLease(value, lease);
    const headers = traceparent ? { traceparent } : undefined;
    const arrival = { input, size, receivedAt: context.now(), headers, session: this, id, sentAfter };
    const request = new Request(context, method, this, arrival);
    this.#open.set(keyOf(id), request);
    request.begin();
  }

  left(): number {
    return this.#stream.left();
  }

  onQueued(queued: Queued, { id, position }: Request): void {
    if (queued.position !== position) this.#send(id, { $case: "queued", value: toQueued(queued) });
  }

  onResponse(response: object | Failure, request: Request): void {
    const { context, methods, meterOf } = this.#shared;
    const { id, receivedAt, queuedAt } = request;
    const method = request.method as SessionMethod;
    const state = this.#state;
    this.#open.delete(keyOf(id));
    const hasFailed = isFailure(response);
    const reason = hasFailed ? response.reason : undefined;
    const took = millis((queuedAt ?? context.now()) - receivedAt);
    // A hello that is denied ends the session, which then counts as the rejected request.
    if (state.type !== "opening" || !isAccessDenied(reason))
      meterOf(method.name).count(reason ? grpcStatus[reason] : status.OK, 0, took, this.caller, reason);
    if (method === methods.release && !hasFailed && !("alreadyReleased" in response)) {
      const { withoutEvent, token } = request.input as ReleaseRequest;
      if (withoutEvent) this.#ownReleases.answered(Number(token), context.clusterStatus()?.term);
    }
    if ("ttlMs" in response) this.#ttlMs = Math.min(this.#ttlMs, Number(response.ttlMs));
    if (method === methods.renew && !hasFailed) this.#stream.renewedAt = context.now();
    const result = hasFailed ? response : ({ $case: method.response, value: response } as ServerPayload);
    if (state.type === "opening") state.onLease?.(result);
    else if (state.type !== "ended") this.#respond(id, result);
  }

  #respond(id: bigint, result: ServerPayload | Failure): void {
    // Without a pong, a retry on this stream would look just as old.
    if (isFailure(result) && result.reason === "forgotten" && this.#delay.isLong) this.#stream.fail(delayed);
    else if (isFailure(result)) this.#sendFailure(id, result);
    else if (result.$case !== "renewed") this.#send(id, result);
    else this.#send(id, { $case: "renewed", value: { ...result.value, ...this.#leadership(), ...this.#level() } });
    if (this.#state.type === "closing") this.#closeIfDone();
  }

  /**
   * A client must not leave its region for the leader, so a leader of another region is not named. Nor is any leader
   * named to a principal with a quota that each node counts: its clients together might exceed it there.
   */
  #leadership(): { readonly term: bigint; readonly leaderId: string | undefined } {
    const { clusterStatus, settings } = this.#shared.context;
    const { cluster, node } = settings.config;
    const { term = 0, leader = null, leaderReachable = false } = clusterStatus() ?? {};
    const name = leader !== null && leaderReachable && leader !== node.nodeId ? memberName(leader) : undefined;
    const isNear = name !== undefined && memberId(cluster.regionId, name) === leader;
    const { watches = null, perSecond = null } = this.caller.identity?.quotas ?? {};
    return { term: BigInt(term), leaderId: isNear && watches === null && perSecond === null ? name : undefined };
  }

  #level(): { readonly level?: number } {
    const level = this.#shared.context.cluster()?.level;
    return level === undefined ? {} : { level };
  }

  #watch(id: bigint, request: WatchRequest, lease: bigint): void {
    const isOwn = request.what?.$case === "leaseId" && request.what.value === 0n;
    const options = watch(isOwn ? { ...request, what: { $case: "leaseId", value: lease } } : request);
    if ("type" in options) return this.#sendFailure(id, options);
    this.#openWatch(id, options, (page) => {
      // A page without events counts, too: a watch of a quiet lock needs its revision to resume on another node.
      if (!isFailure(page)) return this.#sendEvents(id, page);
      this.#forget(id);
      if (isAccessDenied(page.reason)) countFailure(this.#shared.meterOf(watchMethod), this.caller, page.reason);
      this.#sendFailure(id, page);
    });
  }

  #openWatch(id: bigint, options: WatchOptions, onPage: (page: WatchPage | Failure) => void): void {
    const opened: OpenWatch = { call: null };
    this.#open.set(keyOf(id), opened);
    this.#openWatches += 1;
    const isOwn = this.#state.type === "opening";
    const { caller } = this;
    const { context } = this.#shared;
    const select = isOwn
      ? (events: readonly LockEvent[]) => this.#ownReleases.removeFrom(events, context.clusterStatus()?.term)
      : undefined;
    opened.call = beginWatch(context, { options, caller, isOwn, select, session: this }, onPage);
  }

  #forget(id: bigint): void {
    const opened = this.#open.get(keyOf(id));
    if (opened === undefined) return;
    this.#open.delete(keyOf(id));
    if (!(opened instanceof Request)) this.#openWatches -= 1;
    if (opened.call !== null) this.#shared.context.calls.cancel(opened.call);
  }

  // Sending.

  #send(id: bigint, message: ServerPayload, taken?: () => void): void {
    if (this.#state.type !== "ended") this.#outbox.add({ id, message }, taken);
  }

  #ping(): void {
    // One ping and its pong serve both directions.
    const now = this.#shared.context.now();
    this.#sinceSent.reset(now);
    this.#sinceReceived.reset(now);
    this.#delay.pinged();
    this.#send(0n, { $case: "ping", value: {} });
  }

  #sendWelcome(id: bigint, welcome: Omit<Welcome, "nodeId">): void {
    const { nodeName: nodeId, requestBytesMax } = this.#shared.context.settings;
    this.#delay.welcomed(this.#shared.context.now());
    this.#send(id, { $case: "welcome", value: { ...welcome, nodeId, requestBytesMax, ...this.#level() } });
  }

  #sendEvents(id: bigint, { response, next }: WatchPage): void {
    this.#send(id, { $case: "events", value: response }, next);
  }

  /** Sends a page with events of the lease. */
  #sendNews(id: bigint, { response, next, isStreamed }: WatchPage): void {
    if (!isStreamed) this.#send(id, { $case: "events", value: response }, next);
    else if (response.events.length > 0) this.#send(id, { $case: "events", value: response });
  }

  #sendFailure(id: bigint, { reason, message }: Failure): void {
    const value = { code: grpcStatus[reason], message: escapeControls(message), reason: reasonWord(reason) };
    this.#send(id, { $case: "error", value });
  }

  // Ending.

  /** After the client's last message, ends the session when all calls have their responses. Watches do not count. */
  #closeIfDone(): void {
    const { type } = this.#state;
    if (!this.#inbox.isComplete || this.#inbox.size > 0 || type === "opening" || type === "ended" || this.#awaitsLeader)
      return;
    this.#state = { type: "closing" };
    if (this.#open.size === this.#openWatches) this.#stream.end();
  }

  #ended(code: status): void {
    const state = this.#state;
    this.#state = { type: "ended", lease: state.type === "open" ? state.lease : 0n };
    this.#sinceSent.stop();
    this.#sinceReceived.stop();
    // Before the welcome, the tokens of a client may belong to another cluster.
    if (state.type !== "open") this.#clearInbox();
    if (code !== status.CANCELLED) this.#outbox.flush();
    for (const { call } of this.#open.values()) if (call !== null) this.#shared.context.calls.cancel(call);
    this.#open.clear();
    this.#release();
  }
}

const invalid = (message: string): Failure => ({ reason: "invalid", message });
const tooMany: Failure = { reason: "overloaded", message: `too many open calls on this session (limit ${openMax})` };
const tooMuchStored: Failure = {
  reason: "overloaded",
  message: "too many messages of this connection wait (INFLIGHT_BYTES_MAX)",
};
const delayed: Failure = {
  reason: "forgotten",
  message: "this session was silent for too long, so its requests may be outdated; repeat them on a new session",
};
const unknownMessage: Failure = {
  reason: "unserved",
  message: "unknown message type; this node may run an older version",
};
const foreignLease = (lease: bigint): Failure => ({
  reason: "leaseUnknown",
  message: `lease ${lease} belongs to another cluster; the data at this address were lost, replaced or restored`,
});
