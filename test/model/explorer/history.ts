// The past events that the rules need: leaders, votes, committed entries, ended leases, and the responses to each
// client. They are part of the state: two executions that lead to equal nodes are different states if the nodes have
// made different promises.

import type { NodeId } from "../../../src/actors/core/scalars.ts";
import type { Content } from "../sim/checkers/raft-rules.ts";

/** A lock as its client sees it. */
export interface Hold {
  readonly lock: string;
  readonly token: number;
  readonly lease: number;
  /** The client relies on it until then. */
  readonly until: number;
  readonly releasing: boolean;
}

/** A call without a response. */
export interface Waiting {
  readonly call: number;
  readonly node: NodeId;
  readonly requestId: string | null;
  readonly sentAt: number;
  /** The highest term that had a leader when the call was made. */
  readonly floor: number;
  /** The highest token in any response until then. */
  readonly tokenFloor: number;
  /** How many entries a read must see: those that any node knew to be committed when the call was made. */
  readonly committedFloor: number;
  /** The token under which the lock was held when the call was made. */
  readonly holder: number | null;
}

export interface ClientState {
  /** The index of the current or next line of its script. */
  readonly next: number;
  readonly waiting: Waiting | null;
  readonly holds: readonly Hold[];
  readonly lease: { readonly id: number; readonly until: number } | null;
}

export interface History {
  readonly leaders: Readonly<Record<number, NodeId>>;
  /** As `voter/term`. */
  readonly votes: Readonly<Record<string, NodeId>>;
  readonly committed: readonly Content[];
  /** When a replica first saw a lease end. */
  readonly ended: Readonly<Record<number, number>>;
  /** The token of each request that was granted, by request id. */
  readonly granted: Readonly<Record<string, number>>;
  readonly tokenSeen: number;
  readonly clients: readonly ClientState[];
}

export const emptyHistory = (clients: number): History => ({
  leaders: {},
  votes: {},
  committed: [],
  ended: {},
  granted: {},
  tokenSeen: 0,
  clients: Array.from({ length: clients }, () => ({ next: 0, waiting: null, holds: [], lease: null })),
});

export const highestTerm = ({ leaders }: History): number => Math.max(0, ...Object.keys(leaders).map(Number));

export const withClient = (history: History, at: number, client: Partial<ClientState>): History => ({
  ...history,
  clients: history.clients.map((former, place) => (place === at ? { ...former, ...client } : former)),
});

/** All expired leases and locks count as equal. */
export function forgetBeliefs(history: History, now: number): History {
  const isStale = history.clients.some(
    ({ holds, lease }) =>
      holds.some(({ until }) => until <= now) || (lease !== null && lease.until !== 0 && lease.until <= now),
  );
  if (!isStale) return history;
  return {
    ...history,
    clients: history.clients.map((client) => ({
      ...client,
      holds: client.holds.map((hold) => (hold.until > now ? hold : { ...hold, until: 0 })),
      lease: client.lease === null || client.lease.until > now ? client.lease : { ...client.lease, until: 0 },
    })),
  };
}
