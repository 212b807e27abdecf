// Decides whether the endpoints of `health` belong to several clusters. Only a client can see two that never meet.
// Clusters from one backup can have the same uid, node ids, leader and term, so their data directories tell them apart.
// Leaders and terms are never compared: they also differ within one cluster during an election.
//
// Over HTTP, `/v1/cluster` has the same evidence: two nodes that reach a leader, but have none of their
// `directories.digests` in common, belong to different clusters.

import type { GetClusterResponse, HealthWarning } from "../../transport/generated/lockmgr/v1/cluster.ts";

export interface EndpointResponse {
  readonly endpoint: string;
  readonly cluster: GetClusterResponse;
}

/** The members come from the leader, so they show that the node reaches it now. */
export const reachesLeader = ({ leader, members }: GetClusterResponse): boolean => leader !== "" && members.length > 0;

export function splitWarnings(responses: readonly EndpointResponse[]): HealthWarning[] {
  const uids = new Set(responses.map(({ cluster }) => cluster.clusterUid).filter(Boolean));
  const clusters = [...uids].flatMap((uid) => {
    const withUid = responses.filter(({ cluster }) => cluster.clusterUid === uid);
    const restores = groupedByDirectories(withUid);
    return restores.length > 1 ? restores : [withUid];
  });
  if (clusters.length < 2) return [];
  const groups = clusters
    .map(
      (group) =>
        `[${group
          .map(({ endpoint }) => endpoint)
          .sort()
          .join(", ")}]`,
    )
    .sort();
  const message = `the endpoints ${groups.join(" and ")} belong to different clusters, which can grant the same lock`;
  return [{ kind: "several-clusters", nodeIds: [], message, remedy: "correct the endpoints, or end the split brain" }];
}

/** Leaves out nodes without a leader: every member that such a node knows may have been replaced. */
function groupedByDirectories(responses: readonly EndpointResponse[]): EndpointResponse[][] {
  let groups: EndpointResponse[][] = [];
  for (const response of responses) {
    const digests = response.cluster.directories?.digests ?? [];
    if (digests.length === 0 || !reachesLeader(response.cluster)) continue;
    const overlapping = groups.filter((group) =>
      group.some(({ cluster }) => cluster.directories?.digests.some((digest) => digests.includes(digest))),
    );
    groups = [...groups.filter((group) => !overlapping.includes(group)), [...overlapping.flat(), response]];
  }
  return groups;
}
