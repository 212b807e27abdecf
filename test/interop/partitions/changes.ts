// A mixed fleet goes through joins, departures and faults. After each change it must settle without overlapping work,
// with the fewest moves possible, and with a number of requests that is linear in the number of partitions.

import { deepEqual, equal, ok } from "node:assert/strict";
import { at, type Cluster, leaderOf } from "../../support/nodes/cluster.ts";
import { until } from "../../support/patience.ts";
import { type Fleet, membersLock, type Worker } from "./fleet.ts";
import type { Language, Program } from "./programs.ts";

/** A partition that moves costs a release, and at most one attempt of each worker. A resend can double that. */
const requestsPerPartitionMax = 4;

export async function playChanges(cluster: Cluster, fleet: Fleet, programs: Map<Language, Program>): Promise<void> {
  const workers = new Map<Language, Worker>();
  const newShare = () => Math.floor(fleet.count / (fleet.active.size + 1));
  const sharesOf = (...some: Worker[]) => some.flatMap((worker) => fleet.partitionsOf(worker)).length;
  let deadNode = -1;

  async function change(name: string, moves: number, act: () => unknown): Promise<void> {
    try {
      const before = await requestCounts(cluster);
      await act();
      equal(await fleet.settle(), moves, "the number of moves");
      const requests = [...(await requestCounts(cluster))].map(
        ([key, now]) => [key, now - (before.get(key) ?? 0)] as const,
      );
      const sum = (method: RegExp) => requests.reduce((all, [key, count]) => all + (method.test(key) ? count : 0), 0);
      ok(sum(/\/Acquire/) >= moves || deadNode >= 0, "the metrics do not show the requests");
      ok(sum(/./) <= requestsPerPartitionMax * fleet.count, `${sum(/./)} requests`);
      // One such read can cover all partitions, so their number must not grow with the moves.
      ok(sum(/\/(List|Watch)/) <= 4 * fleet.active.size, `${sum(/\/(List|Watch)/)} lists and watches`);
    } catch (cause) {
      throw new Error(`${name}: ${cause}`, { cause });
    }
  }

  async function killLeader(): Promise<void> {
    deadNode = await leaderOf(cluster);
    await cluster.kill(deadNode);
    await leaderOf(cluster, [deadNode]);
  }

  for (const [language, program] of programs) {
    await change(`${language} joins`, newShare(), () => workers.set(language, fleet.join(program)));
  }
  const [first = [], second = first] = programs.values();

  await change("the leader is killed", 0, killLeader);
  await change("one partition of each worker is force-released", workers.size, async () => {
    for (const worker of workers.values()) await fleet.forceRelease(at(fleet.partitionsOf(worker), 0));
  });
  await cluster.restart(deadNode);
  deadNode = -1;

  await change("a survivor joins", newShare(), () => fleet.join(first));
  const survivor = at([...fleet.active], workers.size);
  await change("the other workers are paused", sharesOf(...workers.values()), () => {
    for (const worker of workers.values()) fleet.signal(worker, "SIGSTOP");
  });
  for (const [language, worker] of workers) {
    await change(`${language} resumes`, newShare(), () => fleet.signal(worker, "SIGCONT"));
  }
  await change("the survivor gets SIGKILL", sharesOf(survivor), () => fleet.signal(survivor, "SIGKILL"));

  await change("the leader is killed during a join", newShare(), async () => {
    const joiner = fleet.join(second);
    await until("the first partition has moved", () => sharesOf(joiner) > 0);
    await killLeader();
  });
  const last = at([...fleet.active], workers.size);
  for (const [language, worker] of workers) {
    await change(`${language} gets SIGTERM`, sharesOf(worker), () => fleet.signal(worker, "SIGTERM"));
    equal(await worker.ended(), language === "java" ? 143 : 0, worker.errors().slice(-2_000));
  }
  fleet.signal(last, "SIGTERM");
  await last.ended();
  deepEqual(await fleet.client.list({ prefix: "orders/" }), [], `${membersLock} and all partitions are released`);
}

/** The calls that each running node has served, by their labels, without renewals and sessions. */
async function requestCounts({ nodes }: Cluster): Promise<Map<string, number>> {
  const counts = new Map<string, number>();
  for (const { site } of nodes.filter((node) => node.isRunning())) {
    const page = await (await fetch(`${site.http}/metrics`)).text();
    for (const [, labels = "", count] of page.matchAll(/^lockmgr_(?:requests|streams)_total(\S+) (\d+)$/gm)) {
      if (/LockService\/(?!RenewLease|Session)/.test(labels)) counts.set(`${site.nodeId}${labels}`, Number(count));
    }
  }
  return counts;
}
