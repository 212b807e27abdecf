// Finds the voters that the cluster cannot lose: by its layout, or because other voters are already missing.

import type { NodeId } from "../core/scalars.ts";
import { type Electorate, isQuorum } from "../rules/electorate.ts";

/** The voters without any one of which the reachable voters are no quorum. Null if they are none as it is. */
export function criticalVoters(electorate: Electorate, isReachable: (voter: NodeId) => boolean): NodeId[] | null {
  if (!isQuorum(electorate, isReachable)) return null;
  const voters = [...electorate.values()].flat();
  return voters.filter((lost) => !isQuorum(electorate, (voter) => voter !== lost && isReachable(voter)));
}
