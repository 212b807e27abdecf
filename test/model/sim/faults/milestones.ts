// Counts the situations that runs with several regions must reach. A run without any of them proves little about
// regions.

import type { ActorName, Entry, GatewayToClients } from "../../../../src/actors/core/messages.ts";
import type { NodeId } from "../../../../src/actors/core/scalars.ts";
import type { Ledger } from "../checkers/checkers.ts";
import { isMajority, isQuorum, regionOf } from "../checkers/electorate.ts";
import type { Witness } from "../checkers/observer.ts";
import type { Disk } from "../machines/disk.ts";
import { holds } from "../machines/disk-contents.ts";
import type { Cargo } from "../machines/network.ts";

export const milestones = [
  "leaders in two regions",
  "quorum without the leader",
  "commit known to a follower first",
  "read after a grant known to a follower only",
  "leader left its halved region",
  "transfer to another region",
  "QUORUM_FAILED",
] as const;

export type Milestones = Map<(typeof milestones)[number], number>;

interface Counted {
  readonly witness: Witness;
  readonly counts: Milestones;
  /** `node` is the first to know that an entry is committed. */
  readonly noteCommitted: (entry: Entry, node: NodeId) => void;
}

/** `hears` returns whether a link is up. */
export function countMilestones(ledger: Ledger, hears: (at: NodeId, other: NodeId) => boolean): Counted {
  const { electorate, leaders, disks, handed } = ledger;
  const counts: Milestones = new Map();
  const leading = new Set<NodeId>();
  let transferee: NodeId | null = null;
  /** The last grant that a follower knew to be committed before its leader did. */
  let early = { index: 0, leader: null as NodeId | null };
  const count = (name: (typeof milestones)[number]): void => void counts.set(name, (counts.get(name) ?? 0) + 1);
  const isAbroad = (one: NodeId, other: NodeId): boolean => regionOf(electorate, one) !== regionOf(electorate, other);

  function noteLeadership(node: NodeId, type: string): void {
    if (type === "leading") {
      if ([...leading].some((other) => isAbroad(node, other))) count("leaders in two regions");
      if (transferee === node) count("transfer to another region");
      transferee = null;
      leading.add(node);
    } else if (leading.delete(node)) {
      const agrees = (other: NodeId): boolean => other === node || hears(node, other);
      const own = electorate.get(regionOf(electorate, node)) ?? [];
      if (isQuorum(electorate, agrees) && !isMajority(own, agrees)) count("leader left its halved region");
    }
  }

  const said = (node: NodeId, from: ActorName, to: ActorName, message: unknown): void => {
    const { type } = message as { type: string };
    if (from === "raft" && to === "lease") noteLeadership(node, type);
    else if (to === "raft" && type === "read") {
      if (early.leader === node && early.index > (handed.get(node) ?? 0)) {
        count("read after a grant known to a follower only");
      }
    } else if (from === "gateway" && to === "clients" && type === "responded") {
      const { result } = message as Extract<GatewayToClients, { type: "responded" }>;
      if (result.type === "refused" && result.refusal === "no-quorum") count("QUORUM_FAILED");
    }
  };
  const transmitted = (from: NodeId, to: NodeId, cargo: Cargo): void => {
    if (cargo.type === "raft" && cargo.message.type === "timeoutNow" && isAbroad(from, to)) transferee = to;
  };
  const noteCommitted = ({ index, term, command }: Entry, node: NodeId): void => {
    const leader = leaders.get(term);
    if (leader === undefined) return;
    if (!holds(disks.get(leader) as Disk, { index, term })) count("quorum without the leader");
    if (leader === node) return;
    count("commit known to a follower first");
    if (command.type === "write" && command.write.type.startsWith("acquire")) early = { index, leader };
  };
  return { witness: { said, transmitted, stopped: (node) => void leading.delete(node) }, counts, noteCommitted };
}
