// All messages between actors, in the order in which a request travels: client → gateway → raft → storage and peers →
// raft → lock → lease → gateway → client. `channelMessages` at the end lists which actor may send which
// messages to which other actor. A message is written once, as its `type` and its fields: its TypeScript type and its
// bytes derive from that. Messages are plain data, so they can be copied between threads and read in a trace.

import {
  type Field,
  flag,
  index,
  integer,
  type KindOf,
  kinds,
  lease,
  list,
  mark,
  measuredSpan,
  measuredTime,
  moment,
  node,
  nullable,
  oneOf,
  optional,
  record,
  region,
  request,
  span,
  term,
  text,
  type UnionOf,
  union,
  type ValueOf,
} from "../formats/fields.ts";
import { historyBatch, historyQueryFields, lastingPage, rankQueryFields } from "../formats/history.ts";
import { introduction, linkView, membership, regionView } from "../formats/members.ts";
import {
  clusterStatus,
  counts,
  type Limit,
  localQuery,
  lockEvent,
  memberChange,
  operation,
  type Result,
  result,
  role,
  viewQuery,
  watchOptions,
  write,
} from "../formats/operations.ts";
import { localQuotas, principal } from "../formats/principals.ts";
import { leaderTimePart, snapshotPosition, snapshotSlice } from "../formats/records.ts";
import { command, entry, hardState, raftMessage, since, snapshotChunk, stateDigest } from "../formats/replication.ts";

export type { RegionView } from "../formats/members.ts";
export type {
  DelayRecord,
  EndedGrant,
  GrantTerms,
  LeaseRecord,
  LockRecord,
  RememberedOutcome,
  SnapshotCounters,
  SnapshotPosition,
  SnapshotSlice,
  TimeMark,
  WaiterRecord,
} from "../formats/records.ts";

/**
 * The actors of a node. `clients`, `storage`, `peers` and `history` do I/O and live outside `src/actors`; `supervisor`
 * is the main thread.
 */
export type ActorName =
  | "supervisor"
  | "clients"
  | "gateway"
  | "raft"
  | "storage"
  | "peers"
  | "lock"
  | "lease"
  | "region"
  | "founding"
  | "history";

export type {
  AlarmId,
  Command,
  Entry,
  HardState,
  RaftMessage,
  SnapshotChunk,
  StateDigest,
} from "../formats/replication.ts";

// Clients ↔ gateway.

/** Identifies one call of one client. Chosen by `clients`, never used twice. */
export type CallId = number;
const call = integer;

const queued = result as Field<Extract<Result, { type: "queued" }>>;

/**
 * Requests the lock table of this node, slice by slice, as soon as it contains the outcome of the request `after`. This
 * was a request to the leader, so the backup contains everything that was acknowledged before it.
 */
const backUp = { backUp: { call, after: request } };
export type BackUp = KindOf<typeof backUp>;

const continueWatch = { continueWatch: { call } };

const clientsToGateway = {
  request: {
    call,
    /** Equal for all retries of one request. Null if the client gave none; the gateway then chooses one. */
    requestId: nullable(request),
    operation,
    /** The size of the request in bytes, for admission control. */
    bytes: integer,
    /** How long the client waits for the response. */
    budget: measuredSpan,
    quotas: optional(localQuotas),
    /** When the node began to work on it. Absent: just now. */
    receivedAt: optional(moment),
    /** For a request that may be long delayed: the earliest moment at which its client may have sent it. */
    sentAfter: optional(moment),
    /** Asks for its timing, even if it is not slow: the W3C `traceparent` of its span, or empty if it has none. */
    trace: optional(text),
  },
  /** A request for which the client has no right counts towards its requests per second, and gets a response. */
  denied: { call, quotas: localQuotas },
  /** The limits of all principals in the access file. A leader needs them for the requests of other nodes. */
  quotas: { all: list(localQuotas) },
  /** Requests the size of this node's lock table. */
  count: { call },
  /**
   * Requests `caughtUp` as soon as this node's lock table contains what is known to be committed now. `call` is the
   * number of the instance of `clients`, which has one such request at a time.
   */
  catchUp: { call },
  /** Subscribes to events until it is cancelled. */
  watch: { call, options: watchOptions, quotas: optional(localQuotas) },
  ...backUp,
  /** The client has read the last page of its watch, or the last slice of its backup, and can receive the next. */
  ...continueWatch,
  /** The client has disconnected or given up. The call gets no response. */
  cancelled: { call },
};
/** The messages about a call. */
export type ClientsToGateway = Exclude<KindOf<typeof clientsToGateway>, { type: "quotas" | "catchUp" }>;

const responded = { responded: { call, result } };

const caughtUp = { caughtUp: { call } };

/** Grants that have begun or ended, for the audit log. */
const audit = { audit: { events: list(lockEvent) } };

/** To a watcher: all events up to `revision`, or the end of the watch. */
const watched = {
  /** `isStreamed`: this page needs no `continueWatch`. */
  watched: { call, revision: index, events: list(lockEvent), isStreamed: optional(flag) },
  /** The watch ends, because events after the revision that it started from have been dropped. */
  watchTooOld: { call, oldest: index },
};
export type Watched = KindOf<typeof watched>;

/**
 * The next slice of a backup. Null if the backup has ended early, because this node is making another one, or has
 * replaced its lock table by a snapshot.
 */
const backedUp = { backedUp: { call, slice: nullable(snapshotSlice) } };
export type BackedUp = KindOf<typeof backedUp>;

/** What the gateway knows about the time of a request. */
const timing = record({
  requestId: request,
  operation,
  /** Null if the caller has left without one. */
  result: nullable(result),
  attempts: integer,
  receivedAt: moment,
  /** Whether it had to wait for a leader, or for a connection to the leader. */
  lackedLeader: flag,
  /** When it was first sent to the current leader, and its last attempt. Null if it is held. */
  sent: nullable(record({ to: node, at: moment, attempt: integer })),
  endedAt: moment,
});
export type Timing = ValueOf<typeof timing>;

/** A slow or traced request gets its first response, or its caller has left. It has `call` or `forwardedBy`. */
const timed = { timed: { call: optional(integer), forwardedBy: optional(node), trace: optional(text), timing } };
export type Timed = KindOf<typeof timed>;

const gatewayToClients = {
  ...responded,
  /** The request waits in the queues of its locks. `responded` follows when the wait ends. */
  waiting: { call, result: queued },
  counted: { call, counts },
  ...caughtUp,
  ...audit,
  ...watched,
  ...backedUp,
  ...timed,
  clusterStatus: { clusterStatus },
};
export type GatewayToClients = KindOf<typeof gatewayToClients>;

// Gateway ↔ raft, lease, lock.

/** A query of the lock table. It is executed after a round has confirmed that this node still leads. */
const query = kinds("query", {
  check: { requestId: request, lock: text },
  view: { requestId: request, view: viewQuery },
  /** What a release would free. The response is `previewed`. */
  preview: { requestId: request, attempt: integer, write },
  /** The state of a lease that the lease actor does not know, or that has no principal. It is unknown if `by` may not use it. */
  lease: { requestId: request, lease, by: optional(principal) },
  /**
   * Confirms only that this node still leads. It passes through the lock actor, so the lease actor receives all earlier
   * changes before it.
   */
  confirm: { ticket: integer },
});
export type Query = ValueOf<typeof query>;

/**
 * A node that does not lead drops proposals and reads. The sender learns from `clusterStatus`, `leading` or `following`
 * that the leadership has changed, and resends every request that has no response.
 */
const gatewayToRaft = {
  /** `joinsQueue`: the commands are expected only to add requests to the end of a queue. */
  propose: { commands: list(command), joinsQueue: mark },
  read: { queries: list(query) },
  /** Changes the members. `change` is null if only the list is requested. */
  memberRequest: { requestId: request, change: nullable(memberChange) },
  transferRequest: { requestId: request, to: nullable(node), from: nullable(node) },
};
export type GatewayToRaft = KindOf<typeof gatewayToRaft>;

/** A request to renew a lease. */
const renewal = record({ requestId: request, lease, by: optional(principal) });
export type Renewal = ValueOf<typeof renewal>;

const gatewayToLease = { renew: { renewals: list(renewal) } };
export type GatewayToLease = KindOf<typeof gatewayToLease>;

const gatewayToLock = {
  count: { call },
  catchUp: { call, committed: index },
  query: { call, query: localQuery },
  watch: { call, options: watchOptions },
  ...backUp,
  ...continueWatch,
  unwatch: { call },
};

/**
 * Sent at every change of role, term or leader, so that the gateway can resend its pending requests to the new leader.
 * If only `committed` has changed, it is sent at intervals.
 */
const raftToGateway = {
  clusterStatus: {
    role,
    term,
    /** The node that receives requests. Null while no leader is known, and during a leadership transfer. */
    leader: nullable(node),
    /** The highest index that is known to be committed in the group. This node's own log may not reach it yet. */
    committed: index,
    isLearner: mark,
  },
};
export type RaftToGateway = KindOf<typeof raftToGateway>;

/** The level of the cluster has changed. Initially it is `levelMin`, and it is never lower. */
const levelChanged = { level: { level: integer } };

const requestResult = record({
  requestId: request,
  result,
  /**
   * The attempt that this responds to. Null for the end of a wait, which goes to all callers that have received
   * `queued`. Absent for reads and renewals, which have a single response.
   */
  attempt: optional(nullable(integer)),
  /** With `queued`: the id that the end of the wait will have, if it is not `requestId` (see lock/rules/aliases.ts). */
  waitsAs: optional(request),
});
export type RequestResult = ValueOf<typeof requestResult>;

/** The responses to `memberRequest`, and to renewals. */
const results = { results: { results: list(requestResult) } };

/**
 * For actors that act only on the leader. `leading` may be repeated in the same term; the receiver then restarts all
 * its timers.
 */
const leadership = {
  leading: { term },
  following: { term },
};
export type Leadership = KindOf<typeof leadership>;
export type RaftToLease = Leadership;

// Raft ↔ storage.

const envelope = { send: { to: node, message: raftMessage } };
export type Envelope = KindOf<typeof envelope>;

const raftToStorage = {
  append: {
    /** Null if the term and the vote have not changed. */
    hardState: nullable(hardState),
    /** Consecutive. They replace everything that the log holds from the first of their indexes on. */
    entries: list(entry),
    /**
     * How often this node has replaced entries since it started. `persisted` repeats the number, which identifies the
     * version of the log.
     */
    replacements: integer,
    /** Messages to other nodes. Storage passes them to `peers` once this append and all earlier ones are durable. */
    release: list(kinds("message", envelope)),
  },
  /** The log up to and including `through` is in a snapshot and can be deleted. */
  compact: { through: index },
  /** Reads a chunk of the newest snapshot, to be sent to `to`. */
  readChunk: { to: node, position: nullable(snapshotPosition), chunk: integer },
  /** A chunk from the leader. After the last one, the snapshot replaces this node's log and lock table. */
  receiveChunk: { from: node, chunk: snapshotChunk },
};
export type RaftToStorage = KindOf<typeof raftToStorage>;

const storageToRaft = {
  /**
   * The first message after the start. At the same time storage sends the snapshot to the lock actor, which reports
   * `restored` when it is complete.
   */
  loaded: {
    /** The id of the data directory. */
    directory: text,
    hardState,
    snapshot: nullable(snapshotPosition),
    /** The entries after the snapshot. */
    entries: list(entry),
    /** The time of day. */
    loadedAt: optional(measuredTime),
  },
  /**
   * An append and all earlier ones are durable: this hard state, and the log up to this last entry, as of this number
   * of replacements.
   */
  persisted: {
    replacements: integer,
    hardState,
    lastIndex: index,
    lastTerm: term,
    /** The time of day. */
    flushedAt: optional(measuredTime),
  },
  /** The disk has become slow, or fast again. See slow-disk.ts. */
  diskSpeed: { isSlow: flag },
  /** A snapshot that this node has taken is durable. */
  snapshotSaved: { position: snapshotPosition },
  /** `chunk` is null if the snapshot has been replaced. The transfer then starts again with the newest one. */
  chunkRead: { to: node, chunk: nullable(snapshotChunk) },
  /**
   * The response to `receiveChunk`, unless `snapshotInstalled` is. `next` is the chunk that the leader should send
   * next. It is null if the leader needs no response, because storage is still processing an earlier chunk.
   */
  chunkReceived: { from: node, position: snapshotPosition, next: nullable(integer) },
  /** The last chunk is stored. The snapshot has replaced this node's log. */
  snapshotInstalled: { from: node, position: snapshotPosition },
};
export type StorageToRaft = KindOf<typeof storageToRaft>;

const limit = oneOf<Record<Limit, number>>("limit", { "disk-full": 0, "log-full": 1, "lock-table-full": 2 });

/** A limit has been reached, or is no longer reached. Sent at every change. Initially no limit is reached. */
const limitChanged = { limit: { limit, isReached: flag } };

// Raft ↔ raft of another node, through `peers`.

const peersToRaft = {
  received: { from: node, message: raftMessage },
  /**
   * The members of another region by the settings of its nodes. Sent once, before any message from one of them. Raft
   * ignores this message when the log defines the members.
   */
  founders: { region, members: list(node) },
  /** Another node has connected. */
  introduced: { introduction },
  /** A member has been rejected only because it has this directory instead of the recorded one. */
  returned: { node, directory: text },
};
export type PeersToRaft = KindOf<typeof peersToRaft>;

/** For the log of the leader: a member has lost data, and is being replaced. */
const dataLost = { dataLost: { node, problem: oneOf("problem", { otherDirectory: 0, forgotEntries: 1 }) } };

/**
 * The members in the log, or null if it defines none yet. Sent when this node's log is loaded, and at every change.
 * `peers` connects to these nodes and rejects all others.
 */
const members = {
  members: {
    membership: nullable(membership),
    /**
     * The entry that contains them. Index 0 and term 0 if there is none, or if the founders may have committed nothing
     * yet. Then another founder can have a log with another list.
     */
    since,
    /** The id of this node's data directory. */
    directory: nullable(text),
  },
};

/** Whether this node knows a leader, at every change. Without one, its cluster grants and renews nothing. */
const led = { led: { hasLeader: flag } };

/** The voters of each region, at every change. */
const voters = { electorate: { regions: list(record({ region, voters: list(node) })) } };

// Gateway ↔ gateway of another node, through `peers`.

const forwardedFields = {
  requestId: request,
  committedAtArrival: index,
  operation,
  bytes: integer,
  budget: measuredSpan,
  /** The attempt number of the gateway that forwards the request. The response repeats it. */
  attempt: integer,
  /** The gateway that forwards the request, identified by the `incarnation` of its node. */
  gateway: text,
};
/** Between nodes, `trace` is outside of this row. */
export const untracedRequest = record(forwardedFields);
const forwardedRequest = record({
  ...forwardedFields,
  /** The W3C `traceparent` of its span on the node that forwards it. */
  trace: optional(text),
});
export type ForwardedRequest = ValueOf<typeof forwardedRequest>;

/** A response to another gateway. */
export const attemptResult = record({ requestId: request, result, attempt: integer });
export type AttemptResult = ValueOf<typeof attemptResult>;

const gatewayToPeers = {
  forward: { to: node, requests: list(forwardedRequest) },
  reply: { to: node, results: list(attemptResult) },
};

const peersToGateway = {
  forwarded: { from: node, requests: list(forwardedRequest) },
  replied: { from: node, results: list(attemptResult) },
  /** A connection to another node was established, has another address, or was lost (`clientAddress` is null). */
  link: { node, clientAddress: nullable(text) },
};
export type PeersToGateway = KindOf<typeof peersToGateway>;

// Raft → lock → lease, storage, gateway.

/**
 * Which attempts the outcomes of entries respond to: those that this node's gateway has proposed, those that it has
 * forwarded to a leader in another region, or none.
 */
const audience = oneOf("audience", { proposer: 0, forwarder: 1, none: 2 });
export type Audience = ValueOf<typeof audience>;

const raftToLock = {
  apply: {
    /** Consecutive and committed. */
    entries: list(entry),
    audience,
  },
  /** Sent after every entry up to the read index. */
  read: { queries: list(query) },
  /** Makes the lock actor send a snapshot of its current state to storage. The position includes `membership`. */
  takeSnapshot: { membership: optional(membership) },
};
export type RaftToLock = KindOf<typeof raftToLock>;

const lockToRaft = {
  /** The lock table is now the snapshot that storage has sent. Raft sends the entries after `index` next. */
  restored: { index },
  digest: { digest: stateDigest },
};
export type LockToRaft = KindOf<typeof lockToRaft>;

/**
 * `applied` is the last entry that the lock table contains. The gateway derives `committedAtArrival` of new requests
 * from it.
 */
/** `frees` is a name for what the release would free; null if nothing. */
const previewed = { previewed: { requestId: request, attempt: integer, frees: nullable(text) } };
export type Previewed = KindOf<typeof previewed>;

const lockToGateway = {
  /** The result of `leaseReservesAt`. Sent at every change. */
  leaseReserves: { ofTable: flag, ofShares: flag },
  ...previewed,
  results: { applied: index, results: list(requestResult) },
  /** Grants of requests that have waited. They also come through the lease actor, behind their `queued`. */
  handedOver: { results: list(requestResult) },
  counted: { call, counts },
  ...caughtUp,
  ...audit,
  /** The outcome of a `query`. */
  ...responded,
  ...watched,
  ...backedUp,
};

const leaseChange = kinds("change", {
  opened: { lease, ttl: span, renewals: integer, principal: optional(text) },
  /** Renewed through the log: the ttl, or this new one, starts again. An expiry with fewer renewals is void. */
  renewed: { lease, renewals: integer, ttl: optional(span) },
  ended: { lease },
  /** The lease actor must propose an `alarm` entry after `span`. */
  alarmSet: { alarm: text, span },
  alarmCancelled: { alarm: text },
  /** The first entry of `term` has been applied. */
  termBegun: { term },
  /** A leader has reported its time. */
  leaderTime: { time: span },
  /** Leader time begins with this entry, or this is a part of a snapshot, after its leases and alarms. */
  leaderTimeLoaded: { part: leaderTimePart },
  /** The lock table is replaced by a snapshot. Its leases follow as `opened`. */
  cleared: {},
});
export type LeaseChange = ValueOf<typeof leaseChange>;

/** The state of a lease in the lock table. */
const leaseOutcome = oneOf("lease outcome", { live: 0, unknown: 1, ended: 2 });
export type LeaseOutcome = ValueOf<typeof leaseOutcome>;

const lockToLease = {
  confirmed: { ticket: integer },
  /** Changes of leases and alarms, in the order of the log. */
  changed: { changes: list(leaseChange) },
  /** Results that name a holder. The lease actor adds the remaining time and passes them on to the gateway. */
  addRemainingTime: { results: list(requestResult) },
  /** The results of the lease actor's own queries. */
  leases: { results: list(record({ requestId: request, lease, outcome: leaseOutcome })) },
};
export type LockToLease = KindOf<typeof lockToLease>;

const leaseToRaft = {
  propose: { commands: list(command) },
  read: { queries: list(query) },
};
export type LeaseToRaft = KindOf<typeof leaseToRaft>;

// Region ↔ region of another node, through `peers`. Region → raft, gateway, clients.

const regionMessageRows = {
  /** `sentAt` is a moment of the sender's clock. The `pong` returns it. */
  ping: { number: 0, fields: { sentAt: moment } },
  pong: { number: 1, fields: { sentAt: moment } },
};
export const regionMessage = union<RegionMessage>("message", regionMessageRows);
export type RegionMessage = UnionOf<typeof regionMessageRows>;

const regionToPeers = { sendRegionMessage: { to: node, message: regionMessage } };

const peersToRegion = {
  received: { from: node, message: regionMessage },
  /** A connection to another node was established, has another address, or was lost. */
  link: { node, isUp: flag, httpUrl: optional(text) },
};

/** Makes the leader transfer its leadership to one of these nodes, which are in the preferred regions. */
const regionToRaft = { transfer: { to: list(node) } };

/**
 * Whether this node can reach a quorum, and the number of regions. Sent at every change. Always true with one region.
 */
const regionToGateway = { quorum: { isReachable: flag, regions: integer } };

/**
 * How this node sees the other regions, and the number of all voters. Sent when the members change. With several
 * regions also whenever a connection is established or lost, and about twice a second.
 */
const regionToClients = { regions: { regions: list(regionView), voters: integer } };

/** Requests this node's connections to the other voters. The response goes to all instances of `clients`. */
const listLinks = { listLinks: {} };

const links = { links: { links: list(linkView) } };
export type Links = KindOf<typeof links>;

// Founding ↔ peers, raft. Founding → clients, supervisor.

/** What another node says in its handshake. */
const contact = record({
  node,
  /** Where it is, for people. */
  address: text,
  /** Otherwise it responds to a call of this node. */
  isCaller: flag,
  clusterId: text,
  uid: nullable(text),
  /** Whether its log shows that its cluster exists. */
  isMember: flag,
  /** Whom it expects at this address. `toNode` is null if it knows only the region. */
  toRegion: region,
  toNode: nullable(node),
  /** Whether the node that it expects has never run in its cluster. */
  isTargetNew: flag,
  hasLeader: flag,
  /** Itself, and the members of its cluster whose addresses it knows. */
  members: list(record({ node, region })),
  /** Whether it is known to be a node, or could do the same harm as a client. */
  isProven: flag,
});
export type Contact = ValueOf<typeof contact>;

/** A node of the other cluster `uid`. */
const stranger = record({ node, address: text, uid: text });
export type Stranger = ValueOf<typeof stranger>;

/** This node or another member has met a stranger. */
const strangerMet = { strangerMet: {} };

/** A message with a ticket gets an `answer`. `peers` also passes on `members`, so that both use the same list. */
const peersToFounding = {
  ...members,
  /** A handshake in either direction, whether it is accepted or not. */
  met: { contact, ticket: nullable(integer) },
  /** An address of the settings has responded, or cannot be reached. `hasCluster`: it has rejected this node so. */
  asked: { place: text, hasCluster: flag },
  /** A cluster asks whether it could add this node. `differing` is a setting that must be equal, but is not. */
  inquired: { ticket: integer, contact, differing: nullable(text) },
  /** The members of the cluster in JOIN, before a node without REGION_ID asks to be added. */
  listed: { ticket: integer, members: list(record({ node, region })) },
};

const foundingAnswer = {
  answer: {
    ticket: integer,
    /** `starting` makes a caller try again soon. `showCluster`: it gets the handshake of this node, and no stream. */
    code: oneOf("answer", { goOn: 0, starting: 1, showCluster: 2, canJoin: 3, cannotJoin: 4 }),
    reason: text,
  },
};
export type FoundingAnswer = KindOf<typeof foundingAnswer>;

const foundingNotice = oneOf("notice", {
  neverCreates: 0,
  clusterFound: 1,
  joinedByOthers: 2,
  doubtfulCall: 3,
  restoredWithJoin: 4,
  foundersMissing: 5,
  clockUnset: 6,
});
export type FoundingNotice = ValueOf<typeof foundingNotice>;

const foundingToPeers = {
  ...foundingAnswer,
  /** Whether to ask the members in JOIN to add this node. */
  joining: { isOn: flag },
  /** Accepts nothing more. */
  giveWay: {},
  /** Reports it, here and to the other members. */
  stranger: { stranger },
  /** For the log. */
  notice: { notice: foundingNotice, peer: text },
};

const foundingToRaft = {
  /** Whether this node may vote and campaign, although no list of members records its directory. */
  founding: { isAllowed: flag },
  readLog: { ticket: integer },
};

/** Whether the log contains only the first entries of leaders. */
const logRead = { logRead: { ticket: integer, isBlank: flag } };

/** Sent when the log is loaded, and at every change. `uid` may still change unless the node is a member. */
const ownCluster = {
  cluster: { uid: nullable(text), isMember: flag, waitingReason: nullable(text), level: optional(integer) },
};
export type OwnCluster = KindOf<typeof ownCluster>;

/** What contradicts the way in which the node has started. Its threads then end, and start again in the same process. */
const discoveries = {
  /** The node serves a cluster that must give way to another. */
  otherCluster: { stranger },
  /** The node was restored from a backup, but a serving cluster counts it as a member. It does not start again. */
  stillMember: { stranger },
  /** The node joins without REGION_ID, and the cluster has these regions. */
  otherRegions: { regions: list(region) },
};
export type Discovery = KindOf<typeof discoveries>;

// Snapshots: lock ↔ storage.

const lockToStorage = { snapshotTaken: { slice: snapshotSlice } };
export type LockToStorage = KindOf<typeof lockToStorage>;

const storageToLock = {
  restore: { slice: snapshotSlice },
  /**
   * Storage is ready for the next slice of a snapshot. The lock actor waits for it, so that few slices are in memory at
   * a time.
   */
  readyForSlice: {},
};
export type StorageToLock = KindOf<typeof storageToLock>;

// Lock → history → gateway.

/** Tells the history when this node cannot serve. */
const peersToHistory = {
  contact: { hasLeader: flag, members: integer },
  /** Why the leader rejects all new locks; empty when it accepts them again. */
  leaderLimit: { reason: text },
};

const lockToHistory = {
  /** Gets no response. A batch that cannot be written becomes a gap. */
  record: { batch: historyBatch },
  /** Follows the batches of all applied entries. */
  query: {
    call,
    query: kinds("query", { history: historyQueryFields, ranking: rankQueryFields }),
    lasting: lastingPage,
  },
};

// Supervisor ↔ raft, gateway. Supervisor → clients. Supervisor → lock → history → supervisor.

/** The worst state of the threads that a leader needs to serve requests; see host/health-watch.ts. */
const threadHealth = { threadHealth: { health: oneOf("thread health", { responsive: 1, late: 2, hung: 3 }) } };
export type ThreadHealth = KindOf<typeof threadHealth>["health"];

/** All threads that hang now. */
const hungThreads = { hungThreads: { names: list(text) } };

/** Sent before a clean stop: transfer the leadership if this node has it. */
const transferLeadership = { transferLeadership: {} };

/** The response, as soon as this node does not lead, or has no other voter to transfer the leadership to. */
const transferSettled = { transferSettled: {} };

/** Sent before a clean stop: reject new calls and complete the pending ones. */
const drain = { drain: {} };

/** The response, as soon as no request is in progress. Requests that wait for a lock do not count. */
const drained = { drained: {} };

/** Sent before the history actor stops. It follows the last batch, so its return shows that the batch has arrived. */
const flush = { flush: {} };

// Channels.

/** Sender → receiver → messages. Sending any other message does not compile. */
export const channelMessages = {
  supervisor: { raft: { ...transferLeadership, ...threadHealth }, gateway: drain, lock: flush, clients: hungThreads },
  clients: { gateway: clientsToGateway, region: listLinks },
  gateway: {
    clients: gatewayToClients,
    raft: { ...gatewayToRaft, ...limitChanged },
    lease: gatewayToLease,
    lock: gatewayToLock,
    peers: gatewayToPeers,
    supervisor: drained,
  },
  raft: {
    storage: raftToStorage,
    peers: { ...envelope, ...members, ...led, ...dataLost },
    lock: raftToLock,
    lease: leadership,
    gateway: { ...raftToGateway, ...levelChanged, ...results, ...limitChanged },
    region: { ...leadership, ...voters },
    supervisor: transferSettled,
    founding: logRead,
  },
  storage: { raft: storageToRaft, peers: envelope, lock: storageToLock, gateway: limitChanged },
  peers: {
    raft: { ...peersToRaft, ...strangerMet },
    gateway: peersToGateway,
    region: peersToRegion,
    founding: peersToFounding,
    history: peersToHistory,
  },
  lock: {
    raft: lockToRaft,
    lease: lockToLease,
    gateway: { ...lockToGateway, ...limitChanged },
    storage: lockToStorage,
    history: { ...lockToHistory, ...flush },
  },
  lease: { raft: leaseToRaft, gateway: results },
  region: {
    raft: regionToRaft,
    gateway: regionToGateway,
    peers: regionToPeers,
    clients: { ...regionToClients, ...links },
  },
  founding: { raft: foundingToRaft, peers: foundingToPeers, clients: ownCluster, supervisor: discoveries },
  history: { gateway: responded, supervisor: flush },
};
type Rows = typeof channelMessages;
export type Channels = { [From in keyof Rows]: { [To in keyof Rows[From]]: KindOf<Rows[From][To]> } };

/** The timers of each actor. */
export interface Timers {
  supervisor: never;
  clients: never;
  gateway: "deadline" | "resend";
  raft: "election" | "heartbeat" | "append" | "confirm" | "transfer" | "snapshot";
  storage: never;
  peers: never;
  lock: "apply" | "scan" | "watch" | "history";
  lease: "tick";
  region: "tick";
  founding: "listen" | "clock";
  history: never;
}
