// The operator who takes backups, and restores them after all nodes have lost their data. The clients stay the same,
// and do not know that they talk to a new cluster. It may grant locks that they still hold, so only the rules about
// tokens apply: the fenced resource must reject every client of the old cluster as soon as one of the new has written.

import type { SnapshotSlice } from "../../../../src/actors/core/messages.ts";
import { term, type WallTime } from "../../../../src/actors/core/scalars.ts";
import { forNewCluster } from "../../../../src/actors/lock/snapshot/backup.ts";
import { beginAgain } from "../checkers/checkers.ts";
import { type Cluster, crash, diskOf, nodeOf, start } from "../machines/cluster.ts";
import { replaceDisk } from "../machines/disk.ts";
import { wallNow } from "../machines/node-config.ts";
import { scheduleIn } from "../machines/schedule.ts";
import { createRandom, type Random } from "../plans/random.ts";

interface Backup {
  readonly slices: readonly SnapshotSlice[];
  readonly savedAt: WallTime;
}

/** The first backup may be restored again and again. */
const keptMax = 3;

/** Takes backups, and sometimes restores one, until `until`. Counts restores in `results`. */
export function restoreBackups(
  cluster: Cluster,
  everyMs: number,
  { until, results }: { readonly until: number; readonly results: Map<string, number> },
): void {
  const { plan, timetable } = cluster;
  const random = createRandom(plan.seed, "restores");
  const backups: Backup[] = [];
  const count = (what: string): void => void results.set(what, (results.get(what) ?? 0) + 1);
  const next = (): void => {
    if (timetable.now >= until) return;
    if (backups.length > 0 && random.chance(0.3)) {
      restore(cluster, random.pick(backups), random);
      count("backup: restored");
    } else if (backups.length < keptMax) backups.push(...backUp(cluster, random));
    scheduleIn(timetable, random.between(0, 2 * everyMs), next);
  };
  scheduleIn(timetable, everyMs, next);
}

/** Copies the newest snapshot of a node, which may be older than others. */
function backUp(cluster: Cluster, random: Random): Backup[] {
  const { snapshot } = diskOf(cluster, random.pick(cluster.ids));
  if (snapshot === null) return [];
  // A backup does not contain the members.
  const position = { index: snapshot.position.index, term: snapshot.position.term };
  const slices = snapshot.slices.map((slice) => ({ ...slice, position }));
  return [{ slices, savedAt: wallNow(cluster.timetable.now) }];
}

/** All nodes lose their data, and start with this backup at different times. */
function restore(cluster: Cluster, { slices, savedAt }: Backup, random: Random): void {
  const { ids, ledger, timetable, network, losses } = cluster;
  cluster.witness.befell?.("all data is lost, and a backup is restored");
  for (const id of ids) crash(cluster, id);
  network.cluster += 1;
  const snapshot = slices.map((slice) => forNewCluster(slice, { savedAt, firstToken: 0 }));
  const { position } = snapshot[0] as SnapshotSlice;
  const firstTerm = term(Math.max(position.term, Math.floor(wallNow(timetable.now) / 1000)));
  for (const id of ids) {
    const disk = diskOf(cluster, id);
    replaceDisk(disk, `disk of ${id} since ${timetable.now}`);
    losses.restoreIds.set(disk.directory, `backup of ${savedAt}`);
    disk.hardState = { term: firstTerm, votedFor: null };
    disk.base = position;
    disk.snapshot = { position, slices: [...snapshot] };
  }
  beginAgain(ledger, position.index);
  for (const id of ids) {
    scheduleIn(timetable, random.between(0, 1000), () => {
      if (!nodeOf(cluster, id).isRunning) start(cluster, id);
    });
  }
}
