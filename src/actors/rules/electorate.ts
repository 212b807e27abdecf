// Quorum arithmetic. A quorum is a majority of regions, with a majority of nodes in each of them. So any two quorums
// have a node in common. With one region this is Raft's own rule.

import type { NodeId, RegionId } from "../core/scalars.ts";
import type { Membership } from "../formats/members.ts";

/** The voting members of every region. A region whose members are not known yet counts as unreachable. */
export type Electorate = ReadonlyMap<RegionId, readonly NodeId[]>;

/** The voters of a membership. A region begins with its first voter, and ends with its last one. */
export function electorateOf({ members, awaited }: Membership): Electorate {
  const electorate = new Map<RegionId, NodeId[]>(awaited.map((region) => [region, []]));
  for (const { node, region, isVoter } of members) {
    if (isVoter) electorate.set(region, [...(electorate.get(region) ?? []), node]);
  }
  return electorate;
}

/** What the settings of a new cluster define: the members of this node's own region, which comes first. */
export const initialElectorate = ({
  regionId,
  regions,
  voters,
}: {
  readonly regionId: RegionId;
  readonly regions: readonly RegionId[];
  readonly voters: readonly NodeId[];
}): Electorate =>
  new Map([
    [regionId, voters],
    ...regions.filter((region) => region !== regionId).map((region) => [region, []] as const),
  ]);

/** The highest value that a majority has reached; 0 if there are no members. */
export function reachedByMajority<Value extends number>(values: readonly Value[]): Value {
  let highest = 0 as Value;
  for (const value of values) {
    if (value <= highest) continue;
    let reached = 0;
    for (const other of values) if (other >= value) reached += 1;
    if (reached > values.length / 2) highest = value;
  }
  return highest;
}

/** Whether the members for which `has` is true are a majority. */
export const isMajority = (members: readonly NodeId[], has: (member: NodeId) => boolean): boolean =>
  reachedByMajority(members.map((member) => (has(member) ? 1 : 0))) === 1;

/** The highest value that a quorum has reached. */
export const reachedByQuorum = <Value extends number>(
  electorate: Electorate,
  indexOf: (member: NodeId) => Value,
): Value => reachedByMajority([...electorate.values()].map((members) => reachedByMajority(members.map(indexOf))));

/** Whether the members for which `has` is true are a quorum. */
export const isQuorum = (electorate: Electorate, has: (member: NodeId) => boolean): boolean =>
  reachedByQuorum(electorate, (member) => (has(member) ? 1 : 0)) === 1;
