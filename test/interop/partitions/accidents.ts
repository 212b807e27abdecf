// What the program of one language does about bad arguments, a crash loop, workers of the last release, and a service
// that has lost its data.

import { deepEqual, equal, fail, match, notEqual, ok } from "node:assert/strict";
import { rmSync } from "node:fs";
import { setTimeout as pause } from "node:timers/promises";
import { at, type Cluster } from "../../support/nodes/cluster.ts";
import { until } from "../../support/patience.ts";
import { type Fleet, membersLock } from "./fleet.ts";
import type { Program } from "./programs.ts";

export async function playCounts(fleet: Fleet, program: Program): Promise<void> {
  const none = fleet.spawn(program, 0);
  notEqual(await none.ended(), 0);
  match(none.errors(), /the number of partitions must be a whole number from 1 to 8192, not 0/);

  const owner = fleet.join(program);
  await fleet.settle();
  const different = fleet.spawn(program, 2);
  notEqual(await different.ended(), 0);
  match(different.errors(), /the group orders has 1 partitions, not 2/);
  const standby = fleet.join(program);
  equal(await fleet.settle(), 0, "a worker too many moves nothing");

  // The owner rejoins as the newest member, so the standby gets the only partition.
  await fleet.forceRelease(fleet.membershipOf(owner) ?? fail("the owner is no member"));
  equal(await fleet.settle(), 1);
  equal(fleet.partitionsOf(standby).length, 1);
}

/** The worker that crashes does so as soon as it has work, and its supervisor restarts it after a second. */
export async function playCrashLoop(fleet: Fleet, healthy: Program, crashing: Program): Promise<void> {
  const workers = [fleet.join(healthy), fleet.join(healthy)];
  await fleet.settle();
  for (let crashes = 0; crashes < 2; crashes++) {
    const worker = fleet.spawn(crashing);
    await until("the worker has a partition", async () => {
      const { holders } = await fleet.client.check(membersLock);
      ok(holders.length <= 3, `three workers count as ${holders.length} members`);
      for (const each of workers) ok(fleet.partitionsOf(each).length >= fleet.count / 3, "more than a share is idle");
      return fleet.partitionsOf(worker).length > 0;
    });
    fleet.signal(worker, "SIGKILL");
    await pause(1_000);
  }
}

/** `copied` is the example of the last release, which has the whole loop. */
export async function playCopiedWorker(fleet: Fleet, program: Program, copied: Program): Promise<void> {
  const first = fleet.join(copied);
  equal(await fleet.settle(), fleet.count);
  fleet.join(program);
  equal(await fleet.settle(), fleet.count / 2);
  fleet.signal(first, "SIGTERM");
  equal(await fleet.settle(), fleet.count / 2);
  fleet.join(copied);
  equal(await fleet.settle(), fleet.count / 2);
}

export async function playLostData(cluster: Cluster, fleet: Fleet, program: Program): Promise<void> {
  const worker = fleet.join(program);
  await fleet.settle();
  const gone = fleet.join(program);
  await fleet.settle();
  // No event reports this departure, so only a new watch shows it.
  await cluster.kill(0);
  fleet.signal(gone, "SIGKILL");
  rmSync(at(cluster.sites, 0).dataDir, { recursive: true });
  await cluster.restart(0, { FIRST_TOKEN: "clock" });
  await fleet.settle();
  deepEqual(
    fleet.partitionsOf(worker).map(({ token }) => token >= 1_000),
    [true, true],
  );
}
