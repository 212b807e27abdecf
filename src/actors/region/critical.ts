// Finds which and how many voters the cluster can lose: by its layout, and with the voters that are already missing.

import type { NodeId } from "../core/scalars.ts";
import { type Electorate, isQuorum } from "../rules/electorate.ts";

/** The voters without any one of which the reachable voters are no quorum. Null if they are none as it is. */
export function criticalVoters(electorate: Electorate, isReachable: (voter: NodeId) => boolean): NodeId[] | null {
  if (!isQuorum(electorate, isReachable)) return null;
  const voters = [...electorate.values()].flat();
  return voters.filter((lost) => !isQuorum(electorate, (voter) => voter !== lost && isReachable(voter)));
}

/** How many more voters may fail, whichever they are, while the rest is a quorum. Null if it is none as it is. */
export function toleratedFailures(electorate: Electorate, isReachable: (voter: NodeId) => boolean): number | null {
  const lossesToEndMajority = (present: number, all: number): number => present - Math.floor(all / 2);
  const byRegion = [...electorate.values()]
    .map((voters) => lossesToEndMajority(voters.filter(isReachable).length, voters.length))
    .filter((losses) => losses > 0)
    .sort((one, other) => one - other);
  const regions = lossesToEndMajority(byRegion.length, electorate.size);
  // In the worst case, the failures hit the weakest regions.
  return regions <= 0 ? null : byRegion.slice(0, regions).reduce((sum, losses) => sum + losses) - 1;
}
