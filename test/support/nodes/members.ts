// Changes the members of a running cluster of real nodes.

import { credentials, Metadata } from "@grpc/grpc-js";
import {
  type AddMemberResponse,
  ClusterServiceClient,
  type Member,
  MemberRole,
} from "../../../src/transport/generated/lockmgr/v1/cluster.ts";
import { patienceMs, until } from "../patience.ts";
import type { LaunchOptions, Site } from "./node-process.ts";

/** The settings with which a node joins the cluster of `members`. */
export const joining = (site: Site, members: readonly Site[]): LaunchOptions => ({
  env: {
    RAFT_PEERS: "",
    REGION_PEERS: "",
    JOIN: members.map(({ grpc }) => grpc).join(),
    REGION_ADDRESS: `127.0.0.1:${site.regionPort}`,
  },
});

type Answer = Pick<AddMemberResponse, "members">;

async function ask(
  { grpc }: Site,
  call: (client: ClusterServiceClient, done: (error: Error | null, answer?: Answer) => void) => void,
): Promise<readonly Member[]> {
  const client = new ClusterServiceClient(grpc, credentials.createInsecure());
  try {
    return await new Promise((resolve, reject) => {
      call(client, (error, answer) => (answer === undefined ? reject(error) : resolve(answer.members)));
    });
  } finally {
    client.close();
  }
}

const withDeadline = () => ({ deadline: Date.now() + patienceMs });

export const membersOf = (through: Site): Promise<readonly Member[]> =>
  ask(through, (client, done) => client.listMembers({}, new Metadata(), withDeadline(), done));

export const removeMember = (through: Site, nodeId: string): Promise<readonly Member[]> =>
  ask(through, (client, done) => client.removeMember({ nodeId }, new Metadata(), withDeadline(), done));

/** Waits until exactly these nodes are members, and all of them vote. */
export const untilVoters = (through: Site, sites: readonly Site[]): Promise<void> =>
  until(`the voters are ${sites.map(({ nodeId }) => nodeId).join()}`, async () => {
    const members = await membersOf(through);
    const voters = members.filter(({ role }) => role !== MemberRole.MEMBER_ROLE_LEARNER).map(({ nodeId }) => nodeId);
    return members.length === sites.length && sites.every(({ nodeId }) => voters.includes(nodeId));
  });
