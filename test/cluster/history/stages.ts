// What happens to three real nodes while their histories are checked. Each stage begins and ends with all nodes up.

import * as assert from "uvu/assert";
import { at, leaderOf, withLogsOnFailure } from "../../support/nodes/cluster.ts";
import { injectFaults } from "../../support/nodes/faults.ts";
import { type Linked, startLinked } from "../../support/nodes/links.ts";
import type { LaunchOptions, Site } from "../../support/nodes/node-process.ts";
import { until } from "../../support/patience.ts";
import { Observer } from "./observer.ts";

/** Takes and releases a lock until the node has stored a new snapshot. */
async function untilSnapshot(observer: Observer, { http }: Site): Promise<void> {
  const snapshot = async () =>
    /^lockmgr_storage_snapshot_index.*/m.exec(await (await fetch(`${http}/metrics`)).text())?.[0];
  const before = await snapshot();
  await until("the node has a new snapshot", async () => {
    for (let round = 0; round < 5; round += 1) await (await observer.hold("filler"))();
    return (await snapshot()) !== before;
  });
}

const stages = {
  /** Gaps excuse omissions, so a node that has missed nothing must not report a lost batch or mere counts. */
  async calm(observer) {
    const begunAt = Date.now();
    const refusals = () => observer.recording.lines.filter((line) => line.kind === "fail" && line.out === "held");
    await observer.underLoad(() => until("clients are refused", () => refusals().length >= 20));
    await observer.settle();
    const gaps = observer.answers.flatMap((answer) => answer.gaps);
    assert.equal(
      gaps.filter(({ kind, until_ms }) => kind !== "away" && until_ms > begunAt),
      [],
    );
  },

  faults: (observer, linked) =>
    observer.underLoad(() =>
      injectFaults(linked, { recording: observer.recording, kinds: ["kill", "pause", "cut"], seconds: 25 }),
    ),

  /** A follower misses the end of a hold, and so many entries that it needs a snapshot. */
  async absence(observer, { cluster }) {
    const release = await observer.hold("missed");
    await observer.settle();
    const leader = await leaderOf(cluster);
    const follower = leader === 1 ? 2 : 1;
    await cluster.kill(follower);
    await release();
    for (let count = 0; count < 2; count += 1) await untilSnapshot(observer, at(cluster.sites, leader));
    await cluster.restart(follower);
  },

  /** A node starts alone. Its table has only the snapshot, with a hold whose end is in the file. */
  async outage(observer, { cluster }) {
    const site = at(cluster.sites, 0);
    const release = await observer.hold("nightly");
    await untilSnapshot(observer, site);
    await release();
    await observer.hold("nightly");
    await observer.settle();
    await Promise.all([0, 1, 2].map(cluster.kill));
    const alone = cluster.restart(0);
    await until("the lone node answers", async () => (await observer.read(site)) !== null);
    // The first query may have arrived before the table was restored.
    await observer.read(site);
    await Promise.all([alone, cluster.restart(1), cluster.restart(2)]);
  },
} satisfies Record<string, (observer: Observer, linked: Linked) => Promise<void>>;

export type StageName = keyof typeof stages;
export const stageNames = Object.keys(stages) as StageName[];

export async function observe(names: readonly StageName[], options: LaunchOptions = {}): Promise<Observer> {
  const env = { SNAPSHOT_ENTRIES: "96", TRAILING_ENTRIES: "32", ...options.env };
  const linked = await startLinked({ ...options, size: 3, env });
  const observer = new Observer(linked.cluster.sites);
  await withLogsOnFailure(linked.cluster, async () => {
    await until("the cluster has reached the level that has a history", async () => {
      await observer.settle();
      return observer.answers.some(({ records }) => records.some((record) => record.hold?.how === "released"));
    });
    for (const name of names) {
      await stages[name](observer, linked);
      await observer.settle();
    }
  }).finally(linked.cluster.stop);
  return observer;
}
