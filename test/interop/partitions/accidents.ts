// What the program of one language does about bad arguments, failing work, locks of other programs, and a service
// that has lost its data.

import { deepEqual, doesNotMatch, equal, fail, match, notEqual } from "node:assert/strict";
import { rmSync } from "node:fs";
import { at, type Cluster } from "../../support/nodes/cluster.ts";
import { until } from "../../support/patience.ts";
import type { Fleet } from "./fleet.ts";
import type { Program } from "./programs.ts";

export async function playCounts(fleet: Fleet, program: Program): Promise<void> {
  const none = fleet.spawn(program, 0);
  notEqual(await none.ended(), 0);
  match(none.errors(), /the number of partitions must be an integer of at least 1, not 0/);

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

export async function playFailingWork(fleet: Fleet, failing: Program): Promise<void> {
  const worker = fleet.join(failing);
  const startsOf = (partition: number) => fleet.log().split(`partition ${partition}: started`).length - 1;
  await until("the work has been retried twice", () => startsOf(0) >= 3 && startsOf(1) > 0);
  match(worker.errors(), /orders\/partitions\/0 failed:.*broken step/s);
  doesNotMatch(worker.errors(), /orders\/partitions\/1 failed/);
  equal(startsOf(1), 1);
}

export async function playForeignLock(fleet: Fleet, program: Program): Promise<void> {
  const lock = "orders/partitions/0";
  const { token } = await fleet.client.acquireDetached(lock, { ttlMs: 300_000, lockDelayMs: 1_000 });
  const worker = fleet.join(program);
  await until("the worker has the other partition", () => fleet.log().includes("partition 1: started"));
  await fleet.client.forceRelease(lock, { token, reason: "a test" });
  equal(await fleet.settle(), 2);
  doesNotMatch(worker.errors(), /failed:/);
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
