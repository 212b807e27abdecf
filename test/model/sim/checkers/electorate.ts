// The nodes of a cluster, and which of them are a quorum. This does not use the arithmetic in src, so that the tests
// check it.

import { type NodeId, nodeId, type RegionId, regionId } from "../../../../src/actors/core/scalars.ts";
import type { Membership } from "../../../../src/actors/formats/members.ts";

export type Electorate = ReadonlyMap<RegionId, readonly NodeId[]>;

/** Names the regions and their nodes, given the size of each region. A single region has short names. */
export const electorateOf = (regions: readonly number[]): Electorate =>
  new Map(
    regions.map((size, at) => {
      const region = regions.length === 1 ? "n" : String.fromCharCode(97 + at);
      return [regionId(region), Array.from({ length: size }, (_, node) => nodeId(`${region}${node + 1}`))];
    }),
  );

/** The first `sizes` nodes of each region. Regions without any are left out. */
export const firstOf = (electorate: Electorate, sizes: readonly number[]): Electorate =>
  new Map(
    [...electorate]
      .map(([region, nodes], at) => [region, nodes.slice(0, sizes[at] ?? 0)] as const)
      .filter(([, nodes]) => nodes.length > 0),
  );

export const regionOf = (electorate: Electorate, node: NodeId): RegionId =>
  [...electorate.keys()].find((region) => electorate.get(region)?.includes(node)) as RegionId;

export const isMajority = <One>(all: readonly One[], is: (one: One) => boolean): boolean =>
  2 * all.filter(is).length > all.length;

/** A majority of regions, in each of which a majority of nodes agree. */
export const isQuorum = (electorate: Electorate, agrees: (node: NodeId) => boolean): boolean =>
  isMajority([...electorate.values()], (nodes) => isMajority(nodes, agrees));

/** The voters of each region that has one, and no voters for a region whose members are not known yet. */
export function votersOf({ members, awaited }: Membership): Electorate {
  const voters = members.filter(({ isVoter }) => isVoter);
  const regions = new Set([...awaited, ...voters.map(({ region }) => region)]);
  const of = (region: RegionId): NodeId[] => voters.filter((voter) => voter.region === region).map(({ node }) => node);
  return new Map([...regions].map((region) => [region, of(region)]));
}

/** Whether every quorum of one electorate has a node in common with every quorum of the other. */
export function quorumsMeet(one: Electorate, other: Electorate): boolean {
  const nodes = [...new Set([...one.values(), ...other.values()].flat())];
  for (let part = 0; part < 2 ** nodes.length; part += 1) {
    const isIn = (node: NodeId): boolean => Math.floor(part / 2 ** nodes.indexOf(node)) % 2 === 1;
    if (isQuorum(one, isIn) && isQuorum(other, (node) => !isIn(node))) return false;
  }
  return true;
}
