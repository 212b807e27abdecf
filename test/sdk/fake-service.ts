// A fake of the Session service, in the process of the test: exclusive locks with one queue each. A rule can drop,
// delay or reject any request. Leases never expire by themselves, and all requests are recorded.

import { Server, ServerCredentials, type ServerDuplexStream, status } from "@grpc/grpc-js";
import {
  type AcquireRequest,
  type ClientMessage,
  LockServiceService,
  type ServerMessage,
  type SessionRequest,
  type SessionResponse,
  WaitEnd,
} from "../../src/transport/generated/lockmgr/v1/lock.ts";
import { Ending, type Event, EventKind, Holder } from "../../src/transport/generated/lockmgr/v1/types.ts";
import { patienceMs } from "../support/patience.ts";

type Stream = ServerDuplexStream<SessionRequest, SessionResponse>;
export type ClientPayload = NonNullable<ClientMessage["message"]>;
export type ServerPayload = NonNullable<ServerMessage["message"]>;
type Reply = (message: ServerPayload) => void;

export interface FakeService {
  readonly endpoint: string;
  /** The `authorization` of each session, in order. */
  readonly authorizations: string[];
  /** Whether sessions with this `authorization` are accepted. */
  accepts: (authorization: string) => boolean;
  /** All requests in order. */
  readonly requests: ClientPayload[];
  /** All requests of one kind. */
  readonly requestsOf: <Case extends ClientPayload["$case"]>(
    kind: Case,
  ) => Extract<ClientPayload, { $case: Case }>["value"][];
  /** Resolves when there is a request that matches, now or later. */
  readonly until: (matches: (request: ClientPayload) => boolean) => Promise<ClientPayload>;
  /** Returns true if it has handled the request. `proceed` handles the request as if there were no rule. */
  rule: (request: ClientPayload, reply: Reply, proceed: () => void) => boolean;
  /** What a welcome names as its cluster. */
  clusterUid: string | undefined;
  /** Becomes a cluster without data, whose lease ids and tokens begin at 1. */
  readonly wipe: (clusterUid: string) => void;
  /** The `usableMs` for a ttl. */
  usableOf: (ttlMs: bigint) => bigint;
  /** The tokens of held locks, by name. */
  readonly holders: Map<string, number>;
  readonly waiting: (lock: string) => number;
  readonly streams: () => number;
  readonly breakStreams: (code?: status) => void;
  /** Sends events to the sessions of a lease. */
  readonly sendLeaseEvents: (lease: number, events: readonly Partial<Event>[]) => void;
  /** Sends events to all watches. */
  readonly sendWatchEvents: (events: readonly Partial<Event>[], revision: number) => void;
  readonly stop: () => void;
}

interface Entry {
  readonly request: AcquireRequest;
  readonly lease: bigint;
  token: number;
  reply: Reply;
}

/** An event with empty fields. */
export const blank: Event = {
  revision: 1n,
  kind: EventKind.EVENT_KIND_UNSPECIFIED,
  lock: "",
  owner: "",
  leaseId: 0n,
  token: 0n,
  text: "",
  spanMs: 0n,
  atMs: 0n,
  queueLength: 0,
  principal: "",
};

async function startFake(credentials: ServerCredentials): Promise<FakeService> {
  const requests: ClientPayload[] = [];
  const listeners = new Set<(request: ClientPayload) => void>();
  const streams = new Map<Stream, { lease: bigint; hello: bigint; watches: Set<bigint> }>();
  const leases = new Map<bigint, bigint>();
  const openedBy = new Map<string, bigint>();
  const entries = new Map<string, Entry>();
  const queues = new Map<string, Entry[]>();
  const holders = new Map<string, number>();
  let tokens = 0;
  let lastLease = 0n;

  const queueOf = (lock: string) => queues.get(lock) ?? queues.set(lock, []).get(lock) ?? [];
  const locksOf = ({ demands }: AcquireRequest) => demands.map(({ lock }) => lock);
  const isFree = (request: AcquireRequest) => locksOf(request).every((lock) => !holders.has(lock));
  const tellGrant = ({ reply, lease, token }: Entry) => {
    const ttlMs = leases.get(lease) ?? 0n;
    const value = { token: BigInt(token), leaseId: lease, ttlMs, usableMs: fake.usableOf(ttlMs) };
    reply({ $case: "acquired", value: { result: { $case: "granted", value } } });
  };
  const grant = (entry: Entry) => {
    entry.token = ++tokens;
    for (const lock of locksOf(entry.request)) holders.set(lock, entry.token);
    tellGrant(entry);
  };
  const revoke = (lease: bigint) => {
    leases.delete(lease);
    for (const entry of entries.values()) if (entry.lease === lease) free(entry.token);
  };
  const free = (token: number) => {
    for (const [lock, held] of [...holders]) if (held === token) holders.delete(lock);
    for (const queue of queues.values()) {
      const first = queue[0];
      if (first === undefined || !isFree(first.request)) continue;
      for (const lock of locksOf(first.request)) queueOf(lock).shift();
      grant(first);
    }
  };
  const leave = (entry: Entry) => {
    for (const lock of locksOf(entry.request))
      queues.set(
        lock,
        queueOf(lock).filter((other) => other !== entry),
      );
  };
  const error = (code: number, reason: string): ServerPayload => ({
    $case: "error",
    value: { code, message: reason, reason },
  });

  const acquire = (request: AcquireRequest, own: bigint, reply: Reply) => {
    const lease = request.under?.$case === "leaseId" && request.under.value > 0n ? request.under.value : own;
    if (!leases.has(lease)) return reply(error(status.FAILED_PRECONDITION, "lease-ended"));
    const key = `${lease} ${request.requestId}`;
    const known = entries.get(key);
    const entry: Entry = known ?? { request, lease, token: 0, reply };
    entry.reply = reply;
    entries.set(key, entry);
    if (entry.token > 0) return tellGrant(entry);
    if (known === undefined && isFree(request)) return grant(entry);
    const blocker = { lock: locksOf(request)[0] ?? "", holder: undefined, delay: undefined, queueLength: 0 };
    if (request.waitMs === 0n)
      return reply({ $case: "acquired", value: { result: { $case: "held", value: blocker } } });
    if (known === undefined) for (const lock of locksOf(request)) queueOf(lock).push(entry);
    reply({ $case: "queued", value: { position: 1, obstacle: blocker } });
  };
  const cancel = (request: string, lease: bigint, reply: Reply) => {
    const entry = entries.get(`${lease} ${request}`);
    const token = entry?.token ?? 0;
    if (entry !== undefined) {
      leave(entry);
      if (token > 0) free(token);
      else {
        const reason = WaitEnd.WAIT_END_CANCELLED;
        entry.reply({ $case: "acquired", value: { result: { $case: "waitEnded", value: { reason } } } });
      }
    }
    reply({ $case: "cancelled", value: { token: BigInt(token) } });
  };
  const open = (ttlMs: bigint, requestId: string) => {
    const leaseId = openedBy.get(requestId) ?? ++lastLease;
    openedBy.set(requestId, leaseId);
    leases.set(leaseId, ttlMs);
    return { leaseId, ttlMs, usableMs: fake.usableOf(ttlMs) };
  };

  const act = (stream: Stream, id: bigint, request: ClientPayload, reply: Reply) => {
    const session = streams.get(stream);
    if (session === undefined) return;
    switch (request.$case) {
      case "hello": {
        const { leaseId, open: opening } = request.value;
        const ttlMs = leases.get(leaseId);
        const isForeign = request.value.clusterUid && request.value.clusterUid !== fake.clusterUid;
        if (leaseId > 0n && (ttlMs === undefined || isForeign)) return fail(stream, status.FAILED_PRECONDITION);
        const lease =
          ttlMs === undefined
            ? open(opening?.ttlMs ?? 0n, opening?.requestId ?? "")
            : { leaseId, ttlMs, usableMs: fake.usableOf(ttlMs) };
        Object.assign(session, { lease: lease.leaseId, hello: id });
        return reply({ $case: "welcome", value: { lease, nodeId: "fake", revision: 1n, clusterUid: fake.clusterUid } });
      }
      case "openLease":
        return reply({ $case: "leaseOpened", value: open(request.value.ttlMs, request.value.requestId) });
      case "renew": {
        const ttlMs = leases.get(request.value.leaseId);
        if (ttlMs === undefined) return reply(error(status.FAILED_PRECONDITION, "lease-ended"));
        return reply({ $case: "renewed", value: { ttlMs, usableMs: fake.usableOf(ttlMs) } });
      }
      case "acquire":
        return acquire(request.value, session.lease, reply);
      case "release":
        free(Number(request.value.token));
        return reply({ $case: "released", value: { how: Ending.ENDING_RELEASED } });
      case "cancel":
        return cancel(request.value.requestId, request.value.under?.value as bigint, reply);
      case "revokeLease":
        revoke(request.value.leaseId);
        return reply({ $case: "revoked", value: { locks: 0 } });
      case "watch":
        session.watches.add(id);
        return reply({ $case: "events", value: { events: [], revision: request.value.afterRevision || 1n } });
      case "check": {
        const lock = { name: request.value.lock, holders: [], delays: [], queueLength: 0, limit: 0 };
        return reply({ $case: "checked", value: { lock } });
      }
      case "verify": {
        const { lock, token } = request.value;
        const current = holders.get(lock) === Number(token);
        const leaseId = [...entries.values()].find((entry) => entry.token === Number(token))?.lease ?? 0n;
        const holder = current ? { ...Holder.decode(Buffer.of()), leaseId, token } : undefined;
        return reply({ $case: "verified", value: { current, holder } });
      }
      case "listLeaseWaiters":
      case "listLocks":
        return reply(error(status.UNIMPLEMENTED, ""));
      case "ping":
        return reply({ $case: "pong", value: {} });
      case "proclaim":
        return reply({ $case: "proclaimed", value: {} });
      default:
        return undefined;
    }
  };
  const fail = (stream: Stream, code: status) => {
    streams.delete(stream);
    stream.emit("error", { code, details: "the fake service broke the stream" });
  };

  const server = new Server();
  const session = (stream: Stream) => {
    const authorization = stream.metadata.get("authorization").join();
    fake.authorizations.push(authorization);
    if (!fake.accepts(authorization)) return fail(stream, status.UNAUTHENTICATED);
    streams.set(stream, { lease: 0n, hello: 0n, watches: new Set() });
    stream.on("data", ({ messages }: SessionRequest) => {
      for (const { id, message: request } of messages) {
        if (request === undefined) continue;
        requests.push(request);
        const reply: Reply = (message) => void (streams.has(stream) && stream.write({ messages: [{ id, message }] }));
        const proceed = () => act(stream, id, request, reply);
        if (!fake.rule(request, reply, proceed)) proceed();
        for (const listener of [...listeners]) listener(request);
      }
    });
    stream.on("end", () => {
      streams.delete(stream);
      stream.end();
    });
    stream.on("cancelled", () => streams.delete(stream));
    stream.on("error", () => streams.delete(stream));
  };
  const { session: definition } = LockServiceService;
  server.addService({ session: definition }, { session });
  const port = await new Promise<number>((resolve, reject) =>
    server.bindAsync("127.0.0.1:0", credentials, (problem, bound) =>
      problem === null ? resolve(bound) : reject(problem),
    ),
  );

  const full = (events: readonly Partial<Event>[]): Event[] => events.map((event) => ({ ...blank, ...event }));
  const fake: FakeService = {
    endpoint: `127.0.0.1:${port}`,
    authorizations: [],
    accepts: () => true,
    requests,
    requestsOf: (kind) => requests.filter(({ $case }) => $case === kind).map(({ value }) => value) as never,
    until: (matches) =>
      new Promise((resolve, reject) => {
        const known = requests.find(matches);
        if (known !== undefined) return resolve(known);
        const timeout = setTimeout(() => reject(new Error("no request has matched in time")), patienceMs);
        const listener = (request: ClientPayload) => {
          if (!matches(request)) return;
          listeners.delete(listener);
          clearTimeout(timeout);
          resolve(request);
        };
        listeners.add(listener);
      }),
    rule: () => false,
    clusterUid: undefined,
    wipe: (clusterUid) => {
      for (const map of [leases, openedBy, entries, queues, holders]) map.clear();
      [tokens, lastLease, fake.clusterUid] = [0, 0n, clusterUid];
      fake.breakStreams();
    },
    usableOf: (ttlMs) => (ttlMs * 9n) / 10n,
    holders,
    waiting: (lock) => queueOf(lock).length,
    streams: () => streams.size,
    breakStreams: (code = status.UNAVAILABLE) => {
      for (const stream of [...streams.keys()]) fail(stream, code);
    },
    sendLeaseEvents: (lease, events) => {
      for (const [stream, { lease: own, hello }] of streams) {
        if (own !== BigInt(lease)) continue;
        const value = { events: full(events), revision: 2n };
        stream.write({ messages: [{ id: hello, message: { $case: "events", value } }] });
      }
      if (events.some(({ kind }) => kind === EventKind.EVENT_KIND_REVOKED)) revoke(BigInt(lease));
    },
    sendWatchEvents: (events, revision) => {
      for (const [stream, { watches }] of streams) {
        for (const id of watches) {
          const value = { events: full(events), revision: BigInt(revision) };
          stream.write({ messages: [{ id, message: { $case: "events", value } }] });
        }
      }
    },
    stop: () => server.forceShutdown(),
  };
  return fake;
}

/** Runs `use` with a new fake service. */
export async function withFake(
  use: (fake: FakeService) => Promise<void>,
  credentials = ServerCredentials.createInsecure(),
): Promise<void> {
  const fake = await startFake(credentials);
  try {
    await use(fake);
  } finally {
    fake.stop();
  }
}

/** Resolves when the signal is aborted. */
export const aborted = (signal: AbortSignal): Promise<void> =>
  new Promise((resolve) => {
    if (signal.aborted) resolve();
    else signal.addEventListener("abort", () => resolve(), { once: true });
  });

/** Returns the error of a promise that must be rejected. */
export const rejection = (promise: Promise<unknown>): Promise<Error & { readonly code?: string }> =>
  promise.then(
    () => {
      throw new Error("the promise was not rejected");
    },
    (error) => error,
  );
