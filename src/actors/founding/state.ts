// The state of the founding actor: how far this node is on its way into a cluster.

import type { Effect } from "../core/actor.ts";
import type { Config } from "../core/config.ts";
import type { Contact } from "../core/messages.ts";
import { type WallTime, wallTime } from "../core/scalars.ts";
import type { Membership } from "../formats/members.ts";

export type FoundingEffect = Effect<"founding">;

/** See the table in docs/internals/DESIGN.md. */
export type Phase =
  | { readonly type: "loading" }
  /**
   * The places that have not answered yet. The node's own port is one: the members of a cluster keep calling it. So is
   * a clock that has not been set.
   */
  | { readonly type: "asking"; readonly places: Set<string> }
  | { readonly type: "mayCreate" }
  | { readonly type: "waiting"; readonly hasFoundCluster: boolean }
  | { readonly type: "joining" }
  /** The log shows that its cluster exists. */
  | { readonly type: "member" }
  | { readonly type: "givingWay" };

export interface FoundingState {
  readonly config: Config;
  phase: Phase;
  /** The newest list in the log. Before the phase `member`, that of another founder may still replace it. */
  membership: Membership | null;
  /** The last node whose cluster named this one before it was a member. It may have been electing itself just then. */
  earlyCaller: Contact | null;
  /** Whether it listens for longer because its timer was late. */
  listensLonger: boolean;
  /** The time of day. See `receiveAt`. */
  wallNow: WallTime;
}

export const start = (config: Config): FoundingState => ({
  config,
  phase: { type: "loading" },
  membership: null,
  earlyCaller: null,
  listensLonger: false,
  wallNow: config.node.startedAt ?? wallTime(0),
});

/** The id of the backup with which this node has started, or null. */
export const restoreIdOf = ({ node }: Config): string | null => (node.isRestored ? node.newClusterUid : null);

/** Such a node keeps asking, because the cluster from its backup may exist already. */
export const restoredWithJoin =
  "this node was restored from a backup, but has JOIN, so it creates no cluster. To restore a whole cluster, give its nodes RAFT_PEERS (and REGION_PEERS) instead of JOIN; lockmgr restore-cluster does that for a cluster of init. To join a cluster that serves, start this node with an empty DATA_DIR";

export const needsAllPeers = "this node has no data, and creates a cluster only with all its peers";
export const missingPeersRemedy =
  "Start the missing peers, or correct their addresses. Only if no cluster exists yet, CREATE_CLUSTER=true lets a quorum create it";

export const clockUnset =
  "the clock of this node shows a time before 2025, so it creates no cluster, whose tokens could repeat earlier ones. Set the clock. Without a backup, FIRST_TOKEN=1 (--first-token 1) needs no clock, but repeats tokens after a loss of data";

export const hasPeers = ({ node }: Config): boolean => (node.peerAddresses?.length ?? 0) > 0;

/** Whether its settings let this node create a cluster without any other. */
export const startsAlone = (config: Config): boolean => config.node.founding === "afterAsking" && !hasPeers(config);
