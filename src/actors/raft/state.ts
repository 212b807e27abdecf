// The state of a node as a member of its Raft group. The role is one value that changes only through `becomeFollower`,
// `becomeCandidate` and `becomeLeader`, so that no state of a previous role remains.

import type { Effect } from "../core/actor.ts";
import { send } from "../core/actor.ts";
import { type Config, startedWithoutTime } from "../core/config.ts";
import type {
  Command,
  Entry,
  Envelope,
  HardState,
  Query,
  RaftMessage,
  RaftToGateway,
  SnapshotPosition,
  StateDigest,
  ThreadHealth,
} from "../core/messages.ts";
import {
  type Instant,
  instant,
  type LogIndex,
  logIndex,
  type NodeId,
  type RequestId,
  type Term,
  term,
  type WallTime,
} from "../core/scalars.ts";
import type { Introduction, Membership } from "../formats/members.ts";
import type { Limit, MemberChange } from "../formats/operations.ts";
import { type Electorate, initialElectorate, isMajority, isQuorum } from "../rules/electorate.ts";
import { emptyLog, type Log, type MembershipChange } from "./log.ts";
import type { Progress } from "./progress.ts";

export type RaftEffect = Effect<"raft">;

export interface Follower {
  readonly type: "follower";
  /**
   * Up to where the leader's log is durable, as reported by other members: by the leader for a majority of its region,
   * by members of this region for themselves.
   */
  readonly flushed: Map<NodeId, LogIndex>;
}

export const newFollower = (): Follower => ({ type: "follower", flushed: new Map() });

export interface Candidate {
  readonly type: "candidate";
  /** Whether this is a pre-vote, which does not change the term (thesis §9.6). */
  readonly pre: boolean;
  /** Whether the election is part of a leadership transfer. */
  readonly transfer: boolean;
  readonly votes: Map<NodeId, boolean>;
  /** The number of votes that this node has held in a row without a result. */
  readonly undecided: number;
}

export interface Leader {
  readonly type: "leader";
  readonly followers: Map<NodeId, Progress>;
  /** The index of the first entry of this term. No query is executed before it is committed (thesis §6.4). */
  readonly firstIndex: LogIndex;
  readonly electedAt: Instant;
  /** When it last began a transfer because of a limit or a hung thread, or else when it was elected. */
  transferredAt: Instant;
  /** False while this node has been the only member. */
  sendsHeartbeats: boolean;
  /** Whether the next heartbeat is due after `idleHeartbeatMs`. */
  isIdle: boolean;
  /** Until when the followers may be silent after a late timer. Null if the next late timer is excused (pauses.ts). */
  excusedUntil: Instant | null;
  /** Members that have lost entries which they had acknowledged. They are not among `followers`. */
  readonly forgetful: Set<NodeId>;
  /** When the last `elapsed` entry of this term was appended, or the term began. */
  elapsedAt: Instant;
  /** Members that have not responded for a while, until the counters have been raised after their absence. */
  readonly absent: Set<NodeId>;
  /** The last contact of a member with another cluster, until the counters have been raised after its end. */
  stranger: { readonly metAt: Instant; readonly isRaised: boolean } | null;
  /** False for the first leader of a cluster that counts from 1, until it replaces or removes an absent member. */
  followsTime: boolean;
  /** When the counters were last raised. */
  raisedAt: Instant;
  /** Commands that arrived while the last batch was stored. They are appended together afterwards. */
  readonly proposals: Command[];
  /** A majority of this region has had the log durably up to here. Never decreases, because followers rely on it. */
  regionIndex: LogIndex;
  /** The highest index that `announce` has sent to members in other regions. */
  announced: LogIndex;
  /** The last confirmation round that was started. */
  round: number;
  /** Queries that wait for the next round. */
  waiting: Query[];
  /** Rounds in progress, oldest first, with their queries. */
  readonly rounds: { readonly round: number; readonly readIndex: LogIndex; readonly waiting: readonly Query[] }[];
  /** The transferee. Nothing is proposed, confirmed or read during a transfer. */
  transfer: { readonly to: NodeId; sent: boolean } | null;
  /** The last request of a client that has started a transfer. */
  transferRequest?: RequestId;
  /** Changes of the members that are not committed yet, oldest first. */
  readonly memberRequests: MemberRequest[];
}

/** A requested change of the members. `isAppended`: it is in the log. */
interface MemberRequest {
  readonly requestId: RequestId;
  readonly change: MemberChange;
  isAppended: boolean;
}

type Role = Follower | Candidate | Leader;

export interface RaftState {
  readonly config: Config;
  readonly self: NodeId;
  /**
   * The members by the settings of all nodes. They count until the log defines the members. Those of another region are
   * unknown until one of them has connected.
   */
  founders: Electorate;
  /** The newest membership in the log. Null if there is none. */
  membership: Membership | null;
  /** Where the log defines it. */
  memberChange: MembershipChange | null;
  /** Whether other members may still replace it, because this node does not know whether a cluster exists. */
  isFounding: boolean;
  /** Whether this node may vote and campaign while the log defines no members. */
  mayFound: boolean;
  /** The voters of `membership`, or else the founders. */
  electorate: Electorate;
  /** All members but this node, including learners. */
  peers: readonly NodeId[];
  /** What other nodes have said about themselves since this one started. */
  readonly introductions: Map<NodeId, Introduction>;
  /** Members that have asked to come back with another data directory, and when they last did. */
  readonly returned: Map<NodeId, { readonly directory: string; readonly at: Instant }>;
  /** The members whose directory has changed in the log since this node started. */
  readonly withNewDirectory: Set<NodeId>;
  /** How many voters this node has replaced because they had lost data. */
  membersReplaced: number;
  /** False until storage has loaded the log. Until then all messages from other nodes are dropped. */
  loaded: boolean;
  term: Term;
  votedFor: NodeId | null;
  /** The time of day less `now`. Storage reports the time at the start, and with every flush. */
  wallOffset: number | null;
  /** The time of day at `now`; null if the host does not use `receiveAt`. */
  wallNow: WallTime | null;
  /** The hard state that was last sent to storage, and the last one that is durable. */
  writtenHardState: HardState;
  durableHardState: HardState;
  log: Log;
  /** Whether the log has reached its memory limit. */
  isLogFull: boolean;
  /** The limits of disk and memory that this node has reached, and since when. */
  readonly limits: Map<Limit, Instant>;
  /** See slow-disk.ts. */
  isDiskSlow: boolean;
  threadHealth: ThreadHealth;
  /** The log is durable up to here. */
  durableIndex: LogIndex;
  commitIndex: LogIndex;
  /**
   * The commit index of `leader`. Null until it has committed an entry of its own term, because it does not know it
   * before. This node's log may not reach so far.
   */
  committedByLeader: LogIndex | null;
  role: Role;
  leader: NodeId | null;
  /** When the last message from `leader` arrived. */
  leaderContactAt: Instant;
  /** When a late election timer was last excused (pauses.ts). */
  excusedAt: Instant;
  /** The newest durable snapshot of this node. */
  snapshot: SnapshotPosition;
  isSnapshotInProgress: boolean;
  /** Set while the log has grown, but not enough for a snapshot. */
  snapshotTimer: "off" | "set" | "expired";
  /** How often entries have been replaced. Storage may still report the durability of an earlier version of the log. */
  replacements: number;
  /** The number of snapshot chunks that storage is processing. It may be about to replace the log. */
  chunksInStorage: number;
  /** The last entry that was sent to the lock actor. Null while it restores a snapshot. */
  sentToLock: LogIndex | null;
  /** The snapshot that the lock actor last restored. It may report this before storage has reported the snapshot. */
  restoredIndex: LogIndex | null;
  /** The lock table's last few digests, at the indexes where replicas are compared. */
  readonly digests: StateDigest[];
  /** The leader's digest at an index that this node has not reached. */
  digestAwaited: StateDigest | null;
  /**
   * The status last reported to the gateway, and the term in which this node leads according to the last message to the
   * lease and region actors.
   */
  reportedStatus: RaftToGateway | null;
  reportedStatusAt: Instant;
  reportedLeading: Term | null;
  /** Whether the supervisor waits for `transferSettled`. */
  isTransferAwaited: boolean;
}

export function start(config: Config): RaftState {
  const blank: HardState = { term: term(0), votedFor: null };
  const founders = initialElectorate(config.cluster);
  return {
    config,
    self: config.node.nodeId,
    founders,
    membership: null,
    memberChange: null,
    isFounding: true,
    mayFound: config.node.founding === "atOnce" && !startedWithoutTime(config),
    electorate: founders,
    peers: config.cluster.voters.filter((voter) => voter !== config.node.nodeId),
    introductions: new Map(),
    returned: new Map(),
    withNewDirectory: new Set(),
    membersReplaced: 0,
    loaded: false,
    term: term(0),
    votedFor: null,
    wallOffset: null,
    wallNow: null,
    writtenHardState: blank,
    durableHardState: blank,
    log: emptyLog(),
    isLogFull: false,
    limits: new Map(),
    isDiskSlow: false,
    threadHealth: "responsive",
    durableIndex: logIndex(0),
    commitIndex: logIndex(0),
    committedByLeader: null,
    role: newFollower(),
    leader: null,
    leaderContactAt: instant(Number.NEGATIVE_INFINITY),
    excusedAt: instant(Number.NEGATIVE_INFINITY),
    snapshot: { index: logIndex(0), term: term(0) },
    isSnapshotInProgress: false,
    snapshotTimer: "off",
    replacements: 0,
    chunksInStorage: 0,
    sentToLock: null,
    restoredIndex: null,
    digests: [],
    digestAwaited: null,
    reportedStatus: null,
    reportedStatusAt: instant(Number.NEGATIVE_INFINITY),
    reportedLeading: null,
    isTransferAwaited: false,
  };
}

/** The voters of this node's region. */
export const ownRegion = ({ electorate, config }: RaftState): readonly NodeId[] =>
  electorate.get(config.cluster.regionId) ?? [];

/**
 * Whether a node may lead if the members for which `has` is true support it. They must be a quorum and include a
 * majority of its own region. Otherwise the leader would have to wait for other regions with every entry.
 */
export const mayLeadWith = (state: RaftState, has: (member: NodeId) => boolean): boolean =>
  isQuorum(state.electorate, has) && isMajority(ownRegion(state), has);

/**
 * A node without the log of a cluster may have lost it, and with it its votes. It only votes to create a cluster. The
 * same holds while it receives the log again: that begins with lists which name it with its former data directory, or
 * with none.
 */
export function mayVote({ membership, mayFound, self, introductions }: RaftState): boolean {
  const member = membership?.members.find(({ node }) => node === self);
  if (membership === null || member?.directory === null) return mayFound;
  return member === undefined || member.directory === introductions.get(self)?.directory;
}

/** Whether this node may campaign. Learners, removed nodes and new ones may not. */
export const isVoter = (state: RaftState): boolean => mayVote(state) && ownRegion(state).includes(state.self);

/** Whether this node is a quorum by itself. */
export const isAlone = ({ electorate, self }: RaftState): boolean => isQuorum(electorate, (member) => member === self);

/**
 * Whether this node may become the leader. Its log must not be about to be replaced by a snapshot, its lock table must
 * be restored, and no thread may hang. Otherwise clients would wait for it, although another node could serve them.
 */
export const canLead = ({ chunksInStorage, sentToLock, threadHealth }: RaftState): boolean =>
  chunksInStorage === 0 && sentToLock !== null && threadHealth !== "hung";

/**
 * What a follower tells its leader about `canLead`. A voter at a limit of its disk or memory would reject all new work,
 * one with a slow disk would not be elected in time, and a late thread may hang, so they must not be chosen. None of this
 * keeps a learner from becoming a voter.
 */
export const offersToLead = (state: RaftState): boolean => canLead(state) && (!isImpaired(state) || !isVoter(state));

export const isImpaired = ({ limits, isDiskSlow, threadHealth }: RaftState): boolean =>
  limits.size > 0 || isDiskSlow || threadHealth !== "responsive";

/** Whether this node would be the first leader of a cluster whose tokens, lease ids and terms begin with 1. */
export const countsFromOne = ({ membership, config }: RaftState): boolean =>
  membership === null && config.node.counter === undefined;

export const hardState = (state: RaftState): HardState => ({ term: state.term, votedFor: state.votedFor });

export const sameHardState = (a: HardState, b: HardState): boolean => a.term === b.term && a.votedFor === b.votedFor;

export const envelope = (to: NodeId, message: RaftMessage): Envelope => ({ type: "send", to, message });

/** Sends a message that depends only on durable state. */
export const sendMessage = (to: NodeId, message: RaftMessage): RaftEffect => send("peers", envelope(to, message));

/**
 * Sends a message that depends on this node's term and vote. If these are not durable yet, storage sends the message
 * after the flush (Raft §5, "updated on stable storage before responding to RPCs").
 */
export function sendAfterPersist(state: RaftState, to: NodeId, message: RaftMessage): RaftEffect {
  if (sameHardState(hardState(state), state.durableHardState)) return sendMessage(to, message);
  return write(state, { release: [envelope(to, message)] });
}

/** Writes to storage, which sends the messages in `release` once everything is durable. */
export const write = (
  { replacements }: RaftState,
  {
    hardState: newHardState = null,
    entries = [],
    release = [],
  }: {
    readonly hardState?: HardState | null;
    readonly entries?: readonly Entry[];
    readonly release?: readonly Envelope[];
  },
): RaftEffect => send("storage", { type: "append", hardState: newHardState, entries, replacements, release });

/**
 * Whether this node has heard from a leader so recently that an election would only be a disturbance (thesis §4.2.3).
 */
export const hasRecentLeader = (state: RaftState, now: Instant): boolean =>
  state.role.type === "leader" ||
  (state.leader !== null && now - state.leaderContactAt < state.config.node.electionMsMin);
