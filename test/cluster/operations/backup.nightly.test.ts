// Backups of real nodes, taken and restored with the command line: locks survive, and no token is issued twice.

import { join } from "node:path";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { command, type Ended } from "../../cli/commands.ts";
import {
  at,
  type Cluster,
  leaderOf,
  others,
  statusOf,
  untilStatusOf,
  withCluster,
} from "../../support/nodes/cluster.ts";
import { until } from "../../support/patience.ts";
import { statelessClient } from "../clients/clients.ts";
import { startWorkload, successesAfter } from "../clients/workload.ts";
import { recordFault, recordPhase } from "../recording/recording.ts";
import { startRecording } from "../recording/recording-check.ts";

const test = suite("cluster/backup");

async function lockmgr(...args: readonly string[]): Promise<Ended> {
  const ended = await command(["snapshot", ...args]);
  assert.is(ended.code, 0, `${args.join(" ")}: ${ended.stderr}`);
  return ended;
}

/** Acquires locks through every node in turn. Returns their tokens. */
async function hold(cluster: Cluster, name: string, count: number): Promise<Map<string, number>> {
  const tokens = new Map<string, number>();
  const clients = cluster.sites.map(({ grpc }) => statelessClient(grpc));
  for (let number = 0; number < count; number += 1) {
    const lock = `${name}-${number}`;
    const { token } = await at(clients, number % clients.length).acquire({ lock, client: "me", timeoutMs: 300_000 });
    tokens.set(lock, token);
  }
  for (const client of clients) client.close();
  return tokens;
}

async function checkHeld({ sites }: Cluster, tokens: ReadonlyMap<string, number>): Promise<void> {
  const client = statelessClient(at(sites, 0).grpc);
  for (const [lock, token] of tokens) assert.is((await client.check(lock)).token, token, lock);
  client.close();
}

const directoryOf = ({ sites }: Cluster, node: number, name: string): string =>
  join(at(sites, node).dataDir, "..", `${name}-${node}`);

/** Starts a new cluster from a backup, in new directories. The old nodes must not run. */
async function restore(cluster: Cluster, name: string, file: string): Promise<void> {
  for (const node of cluster.nodes.keys())
    await lockmgr("restore", file, "--data-dir", directoryOf(cluster, node, name));
  await Promise.all(
    cluster.nodes.map((_, node) => cluster.restart(node, { DATA_DIR: directoryOf(cluster, node, name) })),
  );
}

const killAll = (cluster: Cluster) => Promise.all(cluster.nodes.map((_, node) => cluster.kill(node)));

test("restored clusters have every lock that was acknowledged before the backup, and issue no token twice", () =>
  withCluster({ size: 3 }, async (cluster) => {
    const locks = Array.from({ length: 6 }, (_, number) => `lock-${number}`);
    const recording = startRecording({ locks: locks.length, nodes: 3, ttlMs: 300_000 });
    const options = { recording, locks, sites: cluster.sites, clients: 6, withinMs: 3_000, attemptsMax: 400 };
    const workload = startWorkload({ ...options, pauseMs: 40 });
    const file = directoryOf(cluster, 0, "first.backup");
    recordFault(recording, "load", "none");
    const held = await hold(cluster, "before", 20);
    const follower = at(cluster.sites, at(others(cluster, await leaderOf(cluster)), 0));
    await lockmgr("save", file, "--endpoints", follower.grpc);
    recordFault(recording, "saved", "none");
    const late = await hold(cluster, "after", 5);
    await until("clients are served after the backup", () => successesAfter(recording, "saved") >= 100);
    await workload.stop();
    recordPhase(recording, "final");
    const tokens = recording.lines.flatMap((line) => ("token" in line && line.token !== undefined ? [line.token] : []));
    const highest = Math.max(...tokens, ...late.values());
    await killAll(cluster);

    await restore(cluster, "second", file);
    await checkHeld(cluster, held);
    const next = await hold(cluster, "next", 5);
    assert.ok(Math.min(...next.values()) > highest + 2 ** 40);
    // It still has the lock that was granted after the backup, but no other node talks to it.
    await cluster.kill(2);
    const returned = cluster.restart(2, { DATA_DIR: at(cluster.sites, 2).dataDir }).catch(() => undefined);
    await until("the old node is rejected", () =>
      /node-3 belongs to cluster \S+, and node-\d to \S+; after a restore, all nodes need the same backup/.test(
        at(cluster.nodes, 0).stdout(),
      ),
    );
    assert.is((await untilStatusOf(at(cluster.sites, 2))).leaderAddress, "");
    await cluster.kill(2);
    await returned;

    // The majority is lost: the data of one node are left.
    const survivor = at(cluster.sites, 0);
    const issued = Math.max(...next.values());
    // A new leader of a restored cluster can raise the counter.
    await until("it has applied everything", async () => Number((await statusOf(survivor))?.fencingCounter) >= issued);
    await killAll(cluster);
    const rescued = directoryOf(cluster, 0, "rescued.backup");
    const { stderr } = await lockmgr("save", rescued, "--data-dir", directoryOf(cluster, 0, "second"));
    assert.match(stderr, /warning: a single node does not know what was acknowledged/);
    await restore(cluster, "third", rescued);
    await checkHeld(cluster, new Map([...held, ...next]));
    const last = await hold(cluster, "last", 3);
    assert.ok(Math.min(...last.values()) > issued);
    await killAll(cluster);

    // The first backup again.
    await restore(cluster, "fourth", file);
    await checkHeld(cluster, held);
    assert.ok(Math.min(...(await hold(cluster, "next", 3)).values()) > Math.max(...last.values()));
  }));

test.run();
