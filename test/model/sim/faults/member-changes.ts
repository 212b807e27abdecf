// The operator who adds and removes nodes at random: single ones, the leader, and whole regions. Some removed nodes
// continue to run with the members that they know. Others get an empty disk, and may join again. In the meantime all
// nodes are upgraded, one after another.

import type { NodeId } from "../../../../src/actors/core/scalars.ts";
import type { Membership } from "../../../../src/actors/formats/members.ts";
import type { MemberOperation, Result } from "../../../../src/actors/formats/operations.ts";
import { regionOf } from "../checkers/electorate.ts";
import { type Client, type Crowd, submit } from "../clients/clients.ts";
import { type Cluster, crash, currentLeader, diskOf, nodeOf, start } from "../machines/cluster.ts";
import { replaceDisk } from "../machines/disk.ts";
import type { SimNode } from "../machines/node.ts";
import { schedule, scheduleIn } from "../machines/schedule.ts";
import type { MemberWork, Plan } from "../plans/plan-shape.ts";
import { createRandom, type Random } from "../plans/random.ts";

const operator: Client = { name: "operator", clockRate: 1 };

/** The number of nodes in each region, including those that join. */
export const sizesOf = ({ regions, members }: Plan): readonly number[] =>
  members === null ? regions : members.joining.map((joining, at) => (regions[at] ?? 0) + joining);

/** Clients use the members that were committed last. */
export function useMembers(
  { nodes: known }: Crowd,
  nodes: ReadonlyMap<NodeId, SimNode>,
  { members }: Membership,
): void {
  known.clear();
  for (const { node } of members) known.set(node, nodes.get(node) as SimNode);
}

interface Work {
  readonly cluster: Cluster;
  readonly random: Random;
  readonly until: number;
  /** The number of responses of each kind. */
  readonly results: Map<string, number>;
}

/** Requests changes until `until`. */
export function changeMembers(
  cluster: Cluster,
  { everyMs }: MemberWork,
  { until, results }: Pick<Work, "until" | "results">,
): void {
  const random = createRandom(cluster.plan.seed, "operator of the members");
  const work: Work = { cluster, random, until, results };
  const next = (): void => {
    if (cluster.timetable.now >= until) return;
    for (const operation of drawChanges(work)) request(work, operation);
    scheduleIn(cluster.timetable, random.between(0, 2 * everyMs), next);
  };
  next();
  const from = random.between(cluster.timetable.now, until);
  for (const id of cluster.ids) {
    schedule(cluster.timetable, random.between(from, until), () => upgrade(cluster, id));
  }
}

function upgrade(cluster: Cluster, id: NodeId): void {
  cluster.witness.befell?.(`${id} is upgraded`);
  crash(cluster, id);
  cluster.upgraded.add(id);
  start(cluster, id);
}

function drawChanges({ cluster, random }: Work): readonly Exclude<MemberOperation, { type: "listMembers" }>[] {
  const { crowd, electorate, ids } = cluster;
  const others = ids.filter((id) => !crowd.nodes.has(id));
  if (others.length > 0 && random.chance(0.5)) {
    const node = random.pick(others);
    const region = regionOf(electorate, node);
    return [{ type: "addMember", node, region, address: `${node}:1`, directory: null }];
  }
  const leader = currentLeader(cluster);
  const victim = leader !== null && random.chance(0.3) ? leader : random.pick([...crowd.nodes.keys()]);
  const region = electorate.get(regionOf(electorate, victim)) ?? [];
  const victims = electorate.size > 1 && random.chance(0.2) ? region : [victim];
  return victims.map((node) => ({ type: "removeMember", node }));
}

function request(work: Work, operation: Exclude<MemberOperation, { type: "listMembers" }>): void {
  const { cluster, random, results } = work;
  submit(cluster.crowd, operator, { operation }, (result) => {
    const kind = `${operation.type}: ${kindOf(result)}`;
    results.set(kind, (results.get(kind) ?? 0) + 1);
    if (operation.type !== "removeMember" || result?.type !== "memberList" || !random.chance(0.5)) return;
    scheduleIn(cluster.timetable, random.between(0, 2000), () => wipe(work, operation.node));
  });
}

const kindOf = (result: Result | null): string =>
  result?.type === "memberRejected" ? result.problem : (result?.type ?? "no response");

/** Gives a removed node an empty disk. In the meantime it may have become a member again. */
function wipe({ cluster, until }: Work, id: NodeId): void {
  const { timetable, ledger } = cluster;
  const changes = ledger.members.inForce(ledger.committed);
  const isMember = changes.some(({ membership }) => membership.members.some(({ node }) => node === id));
  if (timetable.now < until && !isMember) emptyDisk(cluster, id);
}

function emptyDisk(cluster: Cluster, id: NodeId): void {
  const { timetable, ledger, plan } = cluster;
  cluster.witness.befell?.(`${id} gets an empty disk`);
  crash(cluster, id);
  cluster.joining.add(id);
  const disk = diskOf(cluster, id);
  replaceDisk(disk, `disk of ${id} since ${timetable.now}`);
  for (const key of ledger.votes.keys()) if (key.startsWith(`${id}/`)) ledger.votes.delete(key);
  scheduleIn(timetable, plan.node.electionMsMax, () => {
    if (!nodeOf(cluster, id).isRunning) start(cluster, id);
  });
}
