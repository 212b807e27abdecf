// What the keeper knows, what it receives, and the effects that it returns. Times are milliseconds on the clock of
// ../monotonic.ts, which both of its threads read.

import type {
  CallError,
  ClientMessage,
  DetachRequest,
  ServerMessage,
} from "../../transport/generated/lockmgr/v1/lock.ts";
import type { Event, Holder, Waiter, Yielding } from "../../transport/generated/lockmgr/v1/types.ts";
import type { LossReason } from "../errors.cts";
import type {
  AcquireSpec,
  CallNumber,
  ClientPayload,
  ErrorData,
  FromKeeper,
  Setting,
  ToKeeper,
  Traced,
} from "../threads/messages.ts";
import { TransientMap } from "./transient-map.ts";
import type { WatchProgress } from "./watch-pages.ts";

export interface KeeperConfig extends Omit<Setting, "security"> {
  /** Unique among all clients, also of earlier processes. Request ids begin with it. */
  readonly incarnation: string;
}

/** One way to reach an endpoint. A name has one for each of its addresses. */
export interface Route {
  readonly endpoint: string;
  readonly address?: string;
  /** Follows the endpoint in messages. */
  readonly via?: string;
  /** Why the name has no address yet. */
  readonly problem?: string;
  /** The node of its last welcome. */
  nodeId?: string;
}

/** Replaces the routes of an endpoint. */
export interface Resolved {
  readonly type: "resolved";
  readonly endpoint: string;
  readonly routes: readonly Route[];
}

export type Inbox =
  | { readonly type: "start" }
  | Resolved
  | ToKeeper
  | (FromStream & { readonly stream: number })
  | ({ readonly type: "timeout" } & Timer);

/** A stream sends nothing after it has broken or was closed. */
export type FromStream =
  /** The endpoint has accepted the connection. */
  | { readonly type: "accepted" }
  | { readonly type: "received"; readonly message: ServerMessage }
  /** The reason is empty unless the service has given one. */
  | { readonly type: "broken"; readonly error: CallError };

/** A stream has the id of its hello. */
export type ToStream =
  | { readonly type: "open"; readonly stream: number; readonly route: Route; readonly isScout?: true }
  | { readonly type: "write"; readonly stream: number; readonly message: ClientMessage }
  /** The endpoint has not accepted the connection within the patience. The stream stays open. */
  | { readonly type: "silent"; readonly stream: number }
  | { readonly type: "close"; readonly stream: number };

export interface Timer {
  readonly timer:
    | "search"
    | "silence"
    | "routine"
    | "attempt"
    | "move"
    | "close"
    | "blocks"
    | "retry"
    | "call"
    | "renewal"
    | "deadline"
    | "idle"
    | "comparison"
    | "request"
    | "hold"
    | "notice"
    | "lock";
  /** The stream, call, request or lock, or the ttl of the lease; 0 for the others. */
  readonly id: number;
}

export type Effect =
  | { readonly type: "send"; readonly to: "program"; readonly message: FromKeeper }
  | { readonly type: "send"; readonly to: "stream"; readonly message: ToStream }
  /** Replaces the same timer. The host chooses a delay from `min` to `max` at random. */
  | ({ readonly type: "setTimer"; readonly min: number; readonly max: number } & Timer)
  | ({ readonly type: "cancelTimer" } & Timer);

export interface Keeper {
  readonly config: KeeperConfig;
  /** The time of the current message, and its effects so far. */
  now: number;
  effects: Effect[];
  phase: "running" | "closing" | "closed";
  readonly closing: Closing;
  /** Numbers calls, leases and request ids. */
  lastId: number;
  session: Session;
  /** By their stream, the oldest first. They can outlast their search. */
  readonly attempts: Map<number, Attempt>;
  search: Search;
  /** Only while the session is up, and not late. */
  move: Move | null;
  /** The nodes to which the session does not move before these times. */
  readonly avoidedUntil: Map<string, number>;
  /** The stream of the last attempt. */
  lastStream: number;
  /** The term of Raft that a node has named last. */
  term: bigint | undefined;
  /** The cluster that has given all leases. Empty until a node has named it. */
  clusterUid: string;
  /** Routes take turns: the first is tried next. */
  routes: readonly Route[];
  /** How long the last confirmed renewal or ping took. */
  responseMs: number;
  readonly silence: Silence;
  /** The open watches of the program, including those that it has paused. */
  watches: number;
  /** The last errors of this search, at most one for each route, and how many there were. See C12 for `isRoutine`. */
  outage: { failures: Failure[]; count: number; isRoutine?: boolean };
  /** When the last session ended. */
  disconnectedAt: number;
  readonly calls: TransientMap<number, Call>;
  /** The active and the lapsed leases, by their ttl. */
  readonly leases: Map<number, Lease>;
  /** By their ttl: further leases that are not renewed, and that the service may still have. */
  readonly idleLeases: Map<number, Lease>;
  readonly openings: Map<number, Opening>;
  readonly requests: TransientMap<CallNumber, Request>;
  readonly locks: TransientMap<CallNumber, HeldLock>;
  readonly queries: Map<CallNumber, Call>;
  /** The failed requests whose detached grant the service may still have. */
  readonly undos: Set<AcquireSpec>;
  /** The locks whose release the program does not wait for, with `lastId` at that release. The oldest is the first. */
  readonly unawaited: Map<CallNumber, number>;
  /** What is sent when the unawaited releases before it have ended. */
  readonly heldBack: Set<Call | Request>;
}

/** See waits.ts. */
export interface Silence {
  /** Null while there is none. */
  since: number | null;
  /** The number of waiting calls. */
  waiting: number;
  /** The recent response time. */
  responseMs: number;
  /** When a waiting call has last had its response, or the session has begun. */
  answeredAt: number;
  /** The same, but without a response that ends a pause of the program. */
  activeAt: number;
  hasTimer: boolean;
}

/** See closing.ts. */
export interface Closing {
  /** The locks that running blocks still use, each with its blocks. */
  readonly kept: Map<CallNumber, ReadonlySet<number>>;
  /** The blocks that wait inside `close`. */
  readonly callers: Set<number>;
  /** Whether the timer of E2 has expired since the last progress. */
  isStalled: boolean;
  /** Whether the close timeout has passed. */
  isTimedOut: boolean;
}

export type Session = { readonly type: "down" } | OpenSession;

export interface OpenSession {
  readonly type: "up";
  readonly stream: number;
  readonly route: Route;
  readonly hasMoved: boolean;
  /** By the ttl of their lease, the oldest first. */
  readonly probes: Map<number, Probe>;
  /** Null unless the session is late. The welcome of a hello with a higher id then replaces it. */
  lateAfter: number | null;
  /** Whether only a silence has made it late, so that the program learns nothing of the search (C4). */
  isQuiet: boolean;
  /** The leader that the node has named last. It names none if it leads. */
  leaderId: string | undefined;
  /** How many requests for locks have begun on it. */
  requests: number;
}

/** A renewal or a ping that has had no success yet, as of its first transmission on the session. */
export interface Probe {
  readonly lastId: number;
  readonly sentAt: number;
  isOverdue: boolean;
}

/** A stream whose hello has no response yet. */
export interface Greeting {
  readonly stream: number;
  readonly route: Route;
  /** The lease that the hello opens. Null: it resumes that of the session. */
  readonly opening: Opening | null;
  /** It neither opens nor resumes a lease, and only shows whether responses arrive (L11). */
  readonly omitsLease: boolean;
  readonly sentAt: number;
  readonly afterRevision: bigint;
  /** Orders the hello among the probes. */
  readonly id: number;
}

export interface Attempt {
  readonly stream: number;
  readonly route: Route;
  readonly dialledAt: number;
  /** A quiet search has begun it, so it ends a lease only in an outage (C4). */
  readonly isQuiet: boolean;
  /** Null until the endpoint has accepted the connection. */
  greeting: Greeting | null;
}

/** See search.ts. A round ends when all routes that may be dialled have been tried. */
export interface Search {
  /** The time of the last attempt, also of an earlier search. */
  dialledAt: number;
  attempts: number;
  rounds: number;
  readonly tried: Set<Route>;
}

/** See moves.ts. */
export interface Move {
  readonly leaderId: string;
  readonly tried: readonly Route[];
  readonly scout: Greeting | null;
}

export interface Failure {
  readonly stream: number;
  /** Null for the end of a session, after which its route deserves an attempt. */
  readonly route: Route | null;
  readonly error: CallError;
}

/** A message to the service that has no final response yet. */
export interface Call extends Traced {
  readonly id: number;
  readonly purpose: Purpose;
  payload: ClientPayload;
  /** The cluster that the ids in the payload belong to. Empty until a node has named it. */
  clusterUid: string;
  attempts: number;
  /** When the current attempt was sent; null while the call waits for a session or for its retry. */
  sentAt: number | null;
  /** The error that caused the last retry. */
  lastError: CallError | null;
  hasTimers: boolean;
  /** `idle`: it is queued for a lock, or the program does not wait for it. `answered`: a retry would wait again. */
  wait: "idle" | "waiting" | "answered";
  /** Whether it was open during a move to the leader. */
  hasMoved: boolean;
  /** How often a limit of the node may still refuse this watch (W3). */
  limitRetries?: number;
  /** Only for a watch of the program. */
  progress?: WatchProgress;
}

export type Purpose =
  | { readonly type: "query"; readonly number: CallNumber }
  /** `isEarly`: it may overtake the end of an idle lease, which still counts against a quota. */
  | { readonly type: "open"; readonly opening: Opening; readonly isEarly: boolean }
  | { readonly type: "revoke" }
  /** H2: the cancellation of a detach, which outlasts its lease. */
  | { readonly type: "undo"; readonly spec: AcquireSpec }
  | { readonly type: "renew" | "watch" | "compare" | "inspect"; readonly lease: Lease }
  | { readonly type: "acquire" | "cancel"; readonly lease: Lease; readonly request: Request }
  | { readonly type: "release" | "verify"; readonly lease: Lease; readonly lock: HeldLock };

export interface Opening {
  /** The lease that is renewed in place of a new one, which would count against a quota. */
  readonly idle: Lease | undefined;
  readonly ttlMs: number;
  readonly requestId: string;
  /** Before the first attempt, because a later one may only return the lease that the first has opened. */
  readonly startedAt: number;
}

export interface Lease {
  /** Identifies the lease within this client. */
  readonly key: number;
  readonly id: bigint;
  readonly ttlMs: number;
  /**
   * `lapsed`: its deadline has passed without a lock, and the client tries to resume it (L10). `lost`: the service may
   * still have it. `ended`: it has not, or the client has given it up.
   */
  phase: "active" | "lapsed" | "lost" | "ended";
  /** When the first late renewal of this lapse has arrived, and whether one that was sent since was late too (L10). */
  lateness: { readonly since: number; readonly isLasting: boolean } | null;
  /** Until when the hellos of this lapse name it. Null: the next hello begins such a period (L11). */
  namedUntil: number | null;
  /** Whether this lapse has begun its second period. */
  isNamedAgain: boolean;
  deadline: number;
  /** When the last confirmed renewal was sent. */
  renewedAt: number;
  /** The reason of the loss if the deadline passes now. */
  expectedLoss: LossReason;
  /** Whether a node rejects the credentials, so that this loss would name them (L9). */
  isRejected: boolean;
  renewal: Call | null;
  /** All events up to this revision have arrived. 0: events may have been missed. */
  revision: bigint;
  /** The session repeats the events up to this revision, which the former one has received since the hello. */
  repeatedUntil: bigint;
  /** The term in which the lease was opened, or which has last caused a comparison. */
  term: bigint | undefined;
  comparison: Comparison | null;
  /** When to compare again. `now`: as soon as the current comparison has ended. */
  nextComparison: "now" | "timer" | "renewal" | null;
  readonly calls: TransientMap<number, Call>;
  /** By fencing token: the locks, and events that have arrived before their grant. */
  readonly locks: TransientMap<bigint, HeldLock>;
  readonly earlyEvents: Map<bigint, Event>;
  /** The latest requests that have ended, the oldest first. An old copy of the data can bring them back. */
  ended: EndedRequest[];
}

export interface EndedRequest {
  readonly requestId: string;
  readonly context: string;
  /** The first of its locks. */
  readonly lock: string;
  /** 0 if the client has seen no grant. */
  readonly token: bigint;
}

/** See comparison.ts. */
export interface Comparison {
  step: "waiters" | "cancel" | "watch" | "locks" | "repair";
  /** The calls of this step that have not been started, and the number of those that are open. */
  readonly due: ClientPayload[];
  open: number;
  /** The request ids whose cancellation the service has confirmed. */
  readonly cancelled: Set<string>;
  /** What the service has listed so far. */
  readonly waiters: Waiter[];
  readonly grants: { readonly lock: string; readonly holder: Holder }[];
}

/** A request of the program for locks. */
export interface Request extends Traced {
  readonly number: CallNumber;
  readonly spec: AcquireSpec;
  readonly startedAt: number;
  /** Orders it among calls and unawaited releases. */
  readonly id: number;
  /** Whether the service has ever queued it, under any request id (R8). */
  wasQueued: boolean;
  stage: { readonly type: "needsLease" } | Sent | { readonly type: "cancelling"; readonly error: ErrorData };
}

export interface Sent {
  readonly type: "sent";
  readonly lease: Lease;
  readonly call: Call;
  readonly requestId: string;
  /** Whether it may overtake an unawaited release. */
  readonly isEarly: boolean;
  /** What `call` asks for, once a detached request has its grant. */
  readonly detach?: DetachRequest;
  isQueued: boolean;
  /** Whether the service may have lost the grant, or the event of its loss may have been missed. */
  mustVerify: boolean;
}

/** A lock from its grant until the program has released it. It has the number of its request. */
export interface HeldLock {
  readonly number: CallNumber;
  /** The first of its names. All locks of a grant end together. */
  readonly name: string;
  readonly spec: AcquireSpec;
  readonly token: bigint;
  readonly requestId: string;
  readonly lease: Lease;
  /** The blocks that use it. */
  readonly blocks: Set<number>;
  /** The latest request to yield that the program has been told of, by lock name. */
  asked: Map<string, Omit<Yielding, "force">> | null;
  /** It may not be verified, so it is lost for the program. The service may have it, so it stays `held` here. */
  isForbidden: boolean;
  stage: { readonly type: "held" } | { readonly type: "lost" } | { readonly type: "releasing"; readonly call: Call };
}

export const newSearch = (dialledAt: number): Search => ({ dialledAt, attempts: 0, rounds: 0, tried: new Set() });

export const isRenewable = ({ phase }: Lease): boolean => phase === "active" || phase === "lapsed";

export const activeLeases = ({ leases }: Keeper): Lease[] =>
  [...leases.values()].filter(({ phase }) => phase === "active");

export const isSearching = ({ session }: Keeper): boolean => session.type === "down" || session.lateAfter !== null;

export const isQuiet = ({ session }: Keeper): boolean => session.type === "up" && session.isQuiet;

export const isInOutage = (keeper: Keeper): boolean => isSearching(keeper) && !isQuiet(keeper);

export const startKeeper = (config: KeeperConfig): Keeper => ({
  config,
  now: 0,
  effects: [],
  phase: "running",
  closing: { kept: new Map(), callers: new Set(), isStalled: false, isTimedOut: false },
  lastId: 0,
  session: { type: "down" },
  attempts: new Map(),
  search: newSearch(Number.NEGATIVE_INFINITY),
  move: null,
  avoidedUntil: new Map(),
  lastStream: 0,
  term: undefined,
  clusterUid: "",
  routes: config.endpoints.map((endpoint) => ({ endpoint })),
  responseMs: 0,
  silence: {
    since: null,
    waiting: 0,
    responseMs: 0,
    answeredAt: Number.NEGATIVE_INFINITY,
    activeAt: Number.NEGATIVE_INFINITY,
    hasTimer: false,
  },
  watches: 0,
  outage: { failures: [], count: 0 },
  disconnectedAt: Number.NEGATIVE_INFINITY,
  calls: new TransientMap(),
  leases: new Map(),
  idleLeases: new Map(),
  openings: new Map(),
  requests: new TransientMap(),
  locks: new TransientMap(),
  queries: new Map(),
  undos: new Set(),
  unawaited: new Map(),
  heldBack: new Set(),
});

/** Calls and requests with a higher id come after an unawaited release that has not ended. */
export const firstUnawaited = ({ unawaited }: Keeper): number =>
  unawaited.size === 0 ? Number.POSITIVE_INFINITY : (unawaited.values().next().value as number);

export const newRequestId = (keeper: Keeper): string => `${keeper.config.incarnation}-${++keeper.lastId}`;

export const notify = ({ effects }: Keeper, message: FromKeeper): void =>
  void effects.push({ type: "send", to: "program", message });

export const toStream = ({ effects }: Keeper, message: ToStream): void =>
  void effects.push({ type: "send", to: "stream", message });

export const setTimer = ({ effects }: Keeper, timer: Timer["timer"], id: number, min: number, max = min): void =>
  void effects.push({ type: "setTimer", timer, id, min, max });

export const cancelTimer = ({ effects }: Keeper, timer: Timer["timer"], id: number): void =>
  void effects.push({ type: "cancelTimer", timer, id });
