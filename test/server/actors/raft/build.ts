// Builders of Raft states and messages for tests. A state is built by the actor's own `start`, and then changed as the
// test needs it. Nothing is mocked.

import * as assert from "uvu/assert";
import type { Inbox } from "../../../../src/actors/core/actor.ts";
import type { Config } from "../../../../src/actors/core/config.ts";
import type {
  Audience,
  Command,
  Entry,
  Query,
  RaftMessage,
  RaftToGateway,
  SnapshotChunk,
} from "../../../../src/actors/core/messages.ts";
import {
  type Instant,
  instant,
  logIndex,
  millis,
  nodeId,
  regionId,
  requestId,
  type Term,
  term,
} from "../../../../src/actors/core/scalars.ts";
import { append, lastIndex } from "../../../../src/actors/raft/log.ts";
import { newProgress, type Progress } from "../../../../src/actors/raft/progress.ts";
import { raft } from "../../../../src/actors/raft/receive.ts";
import {
  type Candidate,
  envelope,
  type Leader,
  type RaftEffect,
  type RaftState,
} from "../../../../src/actors/raft/state.ts";
import { configOf } from "../config.ts";
import { membershipOf } from "./members.ts";

export const a = nodeId("a");
export const b = nodeId("b");
export const c = nodeId("c");

export const at = (moment: number): Instant => instant(moment);

export const config = (voters: readonly string[] = ["a", "b", "c"], logBytesMax = 1e9): Config =>
  configOf({
    cluster: { regionId: regionId("here"), regions: [regionId("here")], voters: voters.map(nodeId), digestEntries: 64 },
    node: {
      heartbeatMs: millis(50),
      appendEntriesMax: 4,
      appendsInflightMax: 2,
      snapshotEntries: 8,
      trailingEntries: 2,
      logBytesMax,
      leaderWaitMs: millis(3000),
    },
  });

export const noop: Command = { type: "noop" };

/** A command that can be distinguished from others. */
export const command = (name: string): Command => ({
  type: "write",
  requestId: requestId(name),
  committedAtArrival: logIndex(0),
  attempt: 1,
  write: { type: "release", lock: name, grant: { owner: "o" } },
});

/** Entries from index `from` on, one for each term given. */
export const entries = (terms: readonly number[], from = 1): Entry[] =>
  terms.map((each, place) => ({ index: logIndex(from + place), term: term(each), command: noop }));

interface StateOptions {
  readonly voters?: readonly string[];
  readonly logBytesMax?: number;
  readonly term?: number;
  readonly votedFor?: string | null;
  /** The terms of the log's entries, from index 1 on; all of them durable. */
  readonly log?: readonly number[];
  readonly commitIndex?: number;
  readonly leader?: string | null;
  readonly leaderHeardAt?: number;
  /** The commit index that the leader has reported. By default `commitIndex`. */
  readonly committedByLeader?: number;
}

/** A follower that has already reported its state, so that the next `receive` returns only new effects. */
export function follower(options: StateOptions = {}): RaftState {
  const state = raft.start(config(options.voters, options.logBytesMax));
  const now = term(options.term ?? 1);
  state.loaded = true;
  state.membership = membershipOf(options.voters ?? ["a", "b", "c"]);
  state.log.memberships.push({ index: logIndex(0), term: term(0), membership: state.membership });
  state.memberChange = state.log.memberships.at(-1) ?? null;
  state.isFounding = false;
  state.term = now;
  state.votedFor = options.votedFor == null ? null : nodeId(options.votedFor);
  state.writtenHardState = { term: now, votedFor: state.votedFor };
  state.durableHardState = state.writtenHardState;
  append(state.log, entries(options.log ?? []));
  state.durableIndex = lastIndex(state.log);
  state.commitIndex = logIndex(options.commitIndex ?? 0);
  state.sentToLock = state.commitIndex;
  state.leader = options.leader == null ? null : nodeId(options.leader);
  state.leaderContactAt = at(options.leaderHeardAt ?? Number.NEGATIVE_INFINITY);
  state.committedByLeader =
    state.leader === null ? null : logIndex(options.committedByLeader ?? options.commitIndex ?? 0);
  state.reportedStatus = { ...statusMessage("follower", now, state.leader), committed: state.commitIndex };
  state.reportedStatusAt = at(Number.POSITIVE_INFINITY);
  return state;
}

export function candidate(
  options: StateOptions & { readonly pre?: boolean; readonly votes?: readonly string[] } = {},
): RaftState {
  const state = follower({ votedFor: options.pre === true ? null : "a", ...options, leader: null });
  const role: Candidate = {
    type: "candidate",
    pre: options.pre ?? false,
    transfer: false,
    votes: new Map(),
    undecided: 0,
  };
  for (const voter of options.votes ?? ["a"]) role.votes.set(nodeId(voter), true);
  state.role = role;
  state.committedByLeader = null;
  state.reportedStatus = { ...statusMessage("candidate", state.term, null), committed: state.commitIndex };
  return state;
}

/** A leader whose followers have all entries by default. */
export function leader(
  options: StateOptions & { readonly matched?: Readonly<Record<string, number>>; readonly firstIndex?: number } = {},
): RaftState {
  const state = follower({ votedFor: "a", ...options, leader: "a" });
  const last = lastIndex(state.log);
  const role: Leader = {
    type: "leader",
    followers: new Map(
      state.peers.map((peer) => {
        const progress = newProgress(logIndex(last + 1), at(0));
        progress.mode = "replicating";
        progress.canLead = true;
        progress.matchIndex = logIndex(options.matched?.[peer] ?? last);
        progress.nextIndex = logIndex(progress.matchIndex + 1);
        return [peer, progress];
      }),
    ),
    firstIndex: logIndex(options.firstIndex ?? 1),
    electedAt: at(0),
    transferredAt: at(0),
    sendsHeartbeats: state.peers.length > 0,
    isIdle: false,
    excusedUntil: null,
    forgetful: new Set(),
    elapsedAt: at(0),
    absent: new Set(),
    followsTime: true,
    raisedAt: at(0),
    stranger: null,
    proposals: [],
    regionIndex: state.commitIndex,
    announced: state.commitIndex,
    round: 0,
    waiting: [],
    rounds: [],
    transfer: null,
    memberRequests: [],
  };
  state.role = role;
  state.reportedLeading = state.term;
  state.reportedStatus = { ...statusMessage("leader", state.term, a), committed: state.commitIndex };
  return state;
}

export function leading(state: RaftState): Leader {
  if (state.role.type !== "leader") throw new Error(`a ${state.role.type} where a leader was expected`);
  return state.role;
}

export const progressOf = (state: RaftState, peer: string): Progress => {
  const progress = leading(state).followers.get(nodeId(peer));
  if (progress === undefined) throw new Error(`no follower ${peer}`);
  return progress;
};

export const received = (from: string, message: RaftMessage) =>
  ({ type: "received", from: nodeId(from), message }) as const;

type Position = readonly [index: number, term: number];
export type Message<Type extends RaftMessage["type"]> = Extract<RaftMessage, { type: Type }>;

/** Entries without a command are given by their terms. They follow the entry `after`. */
export const appendRequest = (
  at: number,
  fields: {
    readonly after?: Position;
    readonly entries?: readonly number[] | readonly Entry[];
    readonly commit?: number;
    readonly round?: number;
    readonly digest?: Message<"appendRequest">["digest"];
  } = {},
): Message<"appendRequest"> => {
  const [index, before] = fields.after ?? [0, 0];
  const sent = fields.entries ?? [];
  return {
    type: "appendRequest",
    term: term(at),
    previousIndex: logIndex(index),
    previousTerm: term(before),
    entries: typeof sent[0] === "object" ? (sent as Entry[]) : entries(sent as number[], index + 1),
    commitIndex: logIndex(fields.commit ?? 0),
    round: fields.round ?? 0,
    digest: fields.digest ?? null,
  };
};

type Fields<Type> = { readonly [Key in keyof Type]?: Type[Key] extends number | null ? number | null : Type[Key] };

export const appendResponse = (fields: Fields<Message<"appendResponse">> = {}): RaftMessage =>
  ({
    type: "appendResponse",
    term: 1,
    round: 0,
    canLead: true,
    matchIndex: null,
    conflictTerm: 0,
    conflictIndex: 0,
    ...fields,
  }) as RaftMessage;

export const voteRequest = (
  at: number,
  [index, last]: Position = [0, 0],
  { transfer = false }: { readonly transfer?: boolean } = {},
): Message<"voteRequest"> => ({
  type: "voteRequest",
  term: term(at),
  lastIndex: logIndex(index),
  lastTerm: term(last),
  transfer,
});

export const preVoteRequest = (at: number, [index, last]: Position = [0, 0]): Message<"preVoteRequest"> => ({
  type: "preVoteRequest",
  term: term(at),
  lastIndex: logIndex(index),
  lastTerm: term(last),
});

export const voteResponse = (at: number, granted: boolean): Message<"voteResponse"> => ({
  type: "voteResponse",
  term: term(at),
  granted,
});

export const preVoteResponse = (at: number, granted: boolean): Message<"preVoteResponse"> => ({
  type: "preVoteResponse",
  term: term(at),
  granted,
});

export const chunk = (index: number, atTerm: number, which = 0, chunks = 2): SnapshotChunk => ({
  position: { index: logIndex(index), term: term(atTerm) },
  chunk: which,
  chunks,
  bytes: new Uint8Array([which]),
  checksum: 0,
});

export const check = (name: string): Query => ({ type: "check", requestId: requestId(name), lock: name });
export const confirm = (ticket: number): Query => ({ type: "confirm", ticket });

/** Sends a message to the raft actor at this time, and compares all effects. */
export const expect = (state: RaftState, moment: number, message: Inbox<"raft">, effects: readonly object[]): void =>
  assert.equal(raft.receive(state, message, at(moment)), effects);

// Effects.

export const toPeer = (to: string, message: RaftMessage): RaftEffect => ({
  type: "send",
  to: "peers",
  message: envelope(nodeId(to), message),
});

/** A message to storage. */
export const write = (fields: {
  readonly hardState?: { readonly term: number; readonly votedFor: string | null };
  readonly entries?: readonly Entry[];
  readonly replacements?: number;
  readonly release?: readonly { readonly to: string; readonly message: RaftMessage }[];
}): RaftEffect => ({
  type: "send",
  to: "storage",
  message: {
    type: "append",
    hardState:
      fields.hardState === undefined
        ? null
        : {
            term: term(fields.hardState.term),
            votedFor: fields.hardState.votedFor === null ? null : nodeId(fields.hardState.votedFor),
          },
    entries: fields.entries ?? [],
    replacements: fields.replacements ?? 0,
    release: (fields.release ?? []).map(({ to, message }) => envelope(nodeId(to), message)),
  },
});

const statusMessage = (role: RaftToGateway["role"], now: number, who: string | null): RaftToGateway => ({
  type: "clusterStatus",
  role,
  term: term(now),
  leader: who === null ? null : nodeId(who),
  committed: logIndex(0),
});

export const led = (hasLeader: boolean): RaftEffect => ({
  type: "send",
  to: "peers",
  message: { type: "led", hasLeader },
});

export const clusterStatus = (
  role: RaftToGateway["role"],
  now: number,
  who: string | null,
  committed: number = 0,
): RaftEffect => ({
  type: "send",
  to: "gateway",
  message: { ...statusMessage(role, now, who), committed: logIndex(committed) },
});

export const leadership = (type: "leading" | "following", now: Term | number): RaftEffect[] => [
  { type: "send", to: "lease", message: { type, term: term(now) } },
  { type: "send", to: "region", message: { type, term: term(now) } },
];

export const election: RaftEffect = { type: "setTimer", timer: "election", min: millis(500), max: millis(1000) };
export const heartbeat: RaftEffect = { type: "setTimer", timer: "heartbeat", min: millis(50), max: millis(50) };
export const noLeaderTimers: RaftEffect[] = [
  { type: "cancelTimer", timer: "heartbeat" },
  { type: "cancelTimer", timer: "confirm" },
  { type: "cancelTimer", timer: "transfer" },
];
export const apply = (applied: readonly Entry[], audience: Audience): RaftEffect => ({
  type: "send",
  to: "lock",
  message: { type: "apply", entries: applied, audience },
});
