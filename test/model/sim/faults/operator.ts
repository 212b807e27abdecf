// The operator of the cluster. A node with a damaged log, vote or snapshot refuses to start. Its disk may be replaced
// only when all other nodes run and hold an entry that was written after it had stopped. Then nothing that it ever
// promised is needed.

import { millis, type NodeId, wallTime } from "../../../../src/actors/core/scalars.ts";
import { lastCommitted } from "../checkers/checkers.ts";
import { type Client, submit } from "../clients/clients.ts";
import { type Cluster, crash, diskOf, nodeOf, start } from "../machines/cluster.ts";
import { perishable, replaceDisk } from "../machines/disk.ts";
import { holds } from "../machines/disk-contents.ts";
import { scheduleIn } from "../machines/schedule.ts";

const lookMs = 300;
const operator: Client = { name: "operator", clockRate: 1 };

/**
 * Damages a part of the node's disk and restarts the node, which refuses to start. The operator begins to replace the
 * disk after `wait`.
 */
export function rot(cluster: Cluster, id: NodeId, wait: number): void {
  const disk = diskOf(cluster, id);
  disk.ailments.rotten = cluster.random.pick(perishable(disk));
  crash(cluster, id);
  start(cluster, id);
  scheduleIn(cluster.timetable, wait, () => writeOnce(cluster, id));
}

/** One write must succeed without the damaged node. */
function writeOnce(cluster: Cluster, id: NodeId): void {
  const { crowd, timetable, ledger } = cluster;
  const acquire = { type: "acquire", lock: "upkeep", owner: "operator", under: { ttl: millis(1000) } } as const;
  submit(crowd, operator, { operation: { ...acquire, requestedAt: wallTime(0) } }, (result) => {
    if (result?.type === "granted") return replaceWhenSafe(cluster, id, lastCommitted(ledger));
    scheduleIn(timetable, lookMs, () => writeOnce(cluster, id));
  });
}

function replaceWhenSafe(cluster: Cluster, id: NodeId, index: number): void {
  const { ledger, timetable, ids } = cluster;
  const written = ledger.committed[index - 1 - ledger.began];
  const isSafe = ids.every(
    (other) =>
      other === id ||
      (nodeOf(cluster, other).isRunning &&
        written !== undefined &&
        holds(diskOf(cluster, other), { index, term: written.term })),
  );
  if (!isSafe) {
    scheduleIn(timetable, lookMs, () => replaceWhenSafe(cluster, id, index));
    return;
  }
  cluster.witness.befell?.(`${id} gets an empty disk`);
  for (const key of ledger.votes.keys()) if (key.startsWith(`${id}/`)) ledger.votes.delete(key);
  const disk = diskOf(cluster, id);
  replaceDisk(disk);
  disk.ailments.rotten = null;
  start(cluster, id);
}
