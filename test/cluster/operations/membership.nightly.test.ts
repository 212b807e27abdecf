// Nodes join, leave and are replaced while clients work. Nothing that was acknowledged is lost.

import { suite } from "uvu";
import { at } from "../../support/nodes/cluster.ts";
import { joining, removeMember, untilVoters } from "../../support/nodes/members.ts";
import {
  kill,
  launch,
  type NodeProcess,
  planSites,
  removeDirectory,
  type Site,
  temporaryDirectory,
  untilReady,
} from "../../support/nodes/node-process.ts";
import { until } from "../../support/patience.ts";
import { checkAll, longestGap, startWorkload, successesAfter } from "../clients/workload.ts";
import { recordFault, recordPhase } from "../recording/recording.ts";
import { checkRecording, startRecording } from "../recording/recording-check.ts";

const test = suite("cluster/membership");

let directory: string;
const running = new Map<Site, NodeProcess>();

test.before.each(() => {
  directory = temporaryDirectory();
});
test.after.each(async () => {
  await Promise.all([...running.values()].map(kill));
  running.clear();
  removeDirectory(directory);
});

const start = (site: Site, options: Parameters<typeof launch>[1] = {}): NodeProcess => {
  const node = launch(site, options);
  running.set(site, node);
  return node;
};
const end = async (site: Site): Promise<void> => void (await kill(running.get(site) as NodeProcess));

/** A cluster of one node, which knows no others. */
const alone = { env: { RAFT_PEERS: "", REGION_PEERS: "" } };

test("one node grows to three, and then every node is replaced, while clients work", async () => {
  const sites = await planSites(6, directory);
  const [first, second, third, ...replacements] = sites as [Site, Site, Site, ...Site[]];
  await untilReady(start(first, alone));
  const locks = Array.from({ length: 6 }, (_, n) => `lock-${n}`);
  const recording = startRecording({ locks: locks.length, nodes: 6, ttlMs: 300_000 });
  const workload = startWorkload({
    recording,
    locks,
    sites,
    clients: 6,
    withinMs: 3_000,
    attemptsMax: 1_000,
    pauseMs: 40,
  });
  const served = (since: string) =>
    until(`clients are served after ${since}`, () => successesAfter(recording, since) >= 100);
  recordPhase(recording, "faults");
  recordFault(recording, "grow", "node-2 and node-3");
  for (const site of [second, third]) start(site, joining(site, [first]));
  let members = [first, second, third];
  await untilVoters(first, members);
  await served("grow");
  for (const replacement of replacements) {
    const old = at(members, 0);
    recordFault(recording, `replace ${old.nodeId}`, replacement.nodeId);
    start(replacement, joining(replacement, members));
    members = [...members, replacement];
    await untilVoters(at(members, 1), members);
    members = members.slice(1);
    // The removed node still responds to this request.
    await removeMember(old, old.nodeId);
    await untilVoters(at(members, 0), members);
    await end(old);
    await served(`replace ${old.nodeId}`);
  }
  recordPhase(recording, "heal");
  await workload.stop();
  recordPhase(recording, "final");
  await checkAll(recording, members, locks);
  checkRecording(recording);
  console.log(`  longest time without a success: ${longestGap(recording).toFixed(0)} ms`);
});

test("one region grows to three, and then the first one leaves, while clients work", async () => {
  const sites = await planSites(1, directory, 3);
  const [first, second, third] = sites as [Site, Site, Site];
  await untilReady(start(first, alone));
  const locks = Array.from({ length: 4 }, (_, n) => `lock-${n}`);
  const recording = startRecording({ locks: locks.length, nodes: 3, ttlMs: 300_000 });
  const workload = startWorkload({
    recording,
    locks,
    sites,
    clients: 4,
    withinMs: 3_000,
    attemptsMax: 1_000,
    pauseMs: 40,
  });
  const served = (since: string) =>
    until(`clients are served after ${since}`, () => successesAfter(recording, since) >= 50);
  recordPhase(recording, "faults");
  start(second, joining(second, [first]));
  start(third, joining(third, [first]));
  await untilVoters(first, sites);
  recordFault(recording, "grow", "two regions");
  await served("grow");
  await removeMember(second, first.nodeId);
  await untilVoters(second, [second, third]);
  await end(first);
  recordFault(recording, "leave", first.nodeId);
  await served("leave");
  recordPhase(recording, "heal");
  await workload.stop();
  recordPhase(recording, "final");
  await checkAll(recording, [second, third], locks);
  checkRecording(recording);
});

test.run();
