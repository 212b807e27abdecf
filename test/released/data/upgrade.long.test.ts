// Clusters of real releases are upgraded to this build while clients work: one node at a time from the last release,
// and with all nodes stopped from each.

import { randomUUID } from "node:crypto";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { peerVersionMin } from "../../../src/transport/peers/handshake.ts";
import {
  buildRelease,
  isSince,
  lastRelease,
  type Release,
  releasedFile,
  testedReleases,
} from "../../../tools/releases.ts";
import { kindsOf, strictHealth } from "../../cli/health.ts";
import { ticketCalls } from "../../cluster/clients/tickets.ts";
import { eventTimes, grantTime } from "../../cluster/clients/times.ts";
import { checkAll, startWorkload, successesAfter } from "../../cluster/clients/workload.ts";
import { recordFault, recordPhase } from "../../cluster/recording/recording.ts";
import { checkRecording, startRecording } from "../../cluster/recording/recording-check.ts";
import { at, type Cluster, leaderOf, others, startSites, withLogsOnFailure } from "../../support/nodes/cluster.ts";
import {
  kill,
  type LaunchOptions,
  launch,
  planSites,
  temporaryDirectory,
  untilReady,
} from "../../support/nodes/node-process.ts";
import { until } from "../../support/patience.ts";
import { suite } from "../../support/suite.ts";
import { assertHas } from "./fixtures.ts";

const test = suite("released/data/upgrade");

const today: LaunchOptions = {};
const programOf = async (release: Release): Promise<LaunchOptions> => ({
  program: join(await buildRelease(release), "dist", "src", "main.js"),
});

interface Upgrade {
  readonly cluster: Cluster;
  /** Stops those of the nodes that run, starts them all with this version, and waits until clients are served. */
  readonly restart: (places: readonly number[], version: LaunchOptions) => Promise<void>;
}

async function post({ sites }: Cluster, node: number, path: string, body: object) {
  const response = await fetch(`${at(sites, node).http}${path}`, { method: "POST", body: JSON.stringify(body) });
  return { status: response.status, body: await response.json() };
}

/** Whether the cluster has today's level: a new grant has the time of its event, and its release records a result. */
async function isRaised(cluster: Cluster, node: number): Promise<boolean> {
  const [lock, site] = [randomUUID(), at(cluster.sites, node)];
  const { token, lease_id } = (await ticketCalls(site).acquire(lock)).granted ?? {};
  assert.ok(token, `${site.nodeId} grants a lock`);
  const times = new Set([await grantTime(site, lock), ...(await eventTimes(site, lock, 1))]);
  const { status, body } = await post(cluster, node, `/v1/locks/${lock}:release`, {
    token,
    lease_id,
    result: { exit_code: 0 },
  });
  assert.is(status, 200);
  return times.size === 1 && "result_recorded" in (body as object);
}

/** Passes a lock on by a ticket, which works only once. */
async function handOver({ sites }: Cluster, from: number, to: number): Promise<void> {
  const [lock, sender, receiver] = [randomUUID(), ticketCalls(at(sites, from)), ticketCalls(at(sites, to))];
  const job = await sender.acquire(lock);
  const ticket = await sender.detach(lock, job);
  const isNewer = (token: number) => token > (job.granted?.token ?? Number.POSITIVE_INFINITY);
  assertHas(await receiver.takeOver(lock, ticket), { status: 200, granted: { token: isNewer } }, "the take-over");
  assert.is((await sender.takeOver(lock, ticket, "second worker")).reason, "ticket-spent");
}

/** `steps` must leave all nodes running with this build. Then every node must have all that the release has granted. */
async function upgradeFrom(release: Release, size: number, steps: (upgrade: Upgrade) => Promise<void>): Promise<void> {
  const released = await programOf(release);
  const sites = await planSites(size, temporaryDirectory());
  const started = await startSites(sites, released);
  const nodes = [...started.nodes];
  const cluster = { ...started, nodes, kill: (node: number) => kill(at(nodes, node)) };
  const locks = Array.from({ length: 4 }, (_, n) => `lock-${n}`);
  const recording = startRecording({ locks: locks.length, nodes: size, ttlMs: 300_000 });
  const workload = startWorkload({
    recording,
    locks,
    sites,
    clients: 4,
    withinMs: 3_000,
    attemptsMax: 1_000,
    pauseMs: 40,
  });

  const untilServed = async (step: string): Promise<void> => {
    recordFault(recording, step, "one");
    await until(`clients are served after: ${step}`, () => successesAfter(recording, step) >= 100);
  };
  const stop = async (node: number): Promise<void> => {
    if (!at(nodes, node).isRunning()) return;
    at(nodes, node).signal("SIGTERM");
    assert.is((await at(nodes, node).ended).code, 0);
  };
  let restarts = 0;
  const restart: Upgrade["restart"] = async (places, version) => {
    await Promise.all(places.map(stop));
    for (const node of places) nodes[node] = launch(at(sites, node), version);
    await Promise.all(places.map((node) => untilReady(at(nodes, node))));
    await untilServed(`restart ${++restarts}, of ${places.map((node) => at(sites, node).nodeId)}`);
  };

  try {
    await withLogsOnFailure(cluster, async () => {
      recordPhase(recording, "faults");
      const request = { owner: "steady", ttl_ms: 300_000, request_id: "steady" };
      const steady = await post(cluster, 0, "/v1/locks/steady:acquire", request);
      assert.is(steady.status, 200);
      const calls = ticketCalls(at(sites, 0));
      const queued = isSince("c571f2e0", release) ? await calls.detach("queued", await calls.acquire("queued")) : null;
      await untilServed("the start");

      await steps({ cluster, restart });

      recordPhase(recording, "heal");
      await workload.stop();
      recordPhase(recording, "final");
      await checkAll(recording, sites, locks);
      checkRecording(recording);
      const { token, lease_id } = (steady.body as { granted: { token: number; lease_id: number } }).granted;
      for (const node of sites.keys()) {
        const retried = await post(cluster, node, "/v1/locks/steady:acquire", request);
        assertHas(
          retried,
          { status: 200, body: { granted: { token, lease_id } } },
          "the grant from before the upgrade",
        );
        assert.ok(await isRaised(cluster, node), `the level at ${at(sites, node).nodeId}`);
      }
      await handOver(cluster, 0, 1);
      if (queued !== null) assert.is((await calls.takeOver("queued", queued)).status, 200);
    });
  } finally {
    await workload.stop();
    await Promise.all(nodes.map(kill));
  }
}

test("nodes of the last release work with new ones, and a node can go back", () =>
  upgradeFrom(lastRelease, 3, async ({ cluster, restart }) => {
    const released = await programOf(lastRelease);
    const last = await leaderOf(cluster);
    const [first = 0, second = 0] = others(cluster, last);
    const untilWarnings = async (node: number, expected: string): Promise<void> => {
      const found = async () => kindsOf(await strictHealth([at(cluster.sites, node).grpc])).join();
      await until(`the warnings are "${expected}"`, async () => (await found()) === expected);
    };
    await untilWarnings(first, "");
    await restart([first], today);
    for (const node of [first, second]) await untilWarnings(node, `mixed-versions ${at(cluster.sites, first).nodeId}`);
    await restart([second], today);
    // The old leader passes its role to a new node, and follows it.
    await restart([last], released);
    await handOver(cluster, first, last);
    await handOver(cluster, last, first);
    // The old version reads what the new one has written to its disk.
    await restart([first], released);
    await restart([first], today);
    await restart([last], today);
  }));

for (const release of testedReleases) {
  test(`a stopped cluster of ${release} starts at today's level without its dead member, which catches up later`, () =>
    upgradeFrom(release, 3, async ({ cluster, restart }) => {
      const dead = await leaderOf(cluster);
      const living = others(cluster, dead);
      await cluster.kill(dead);
      await restart(living, today);
      for (const node of living) assert.ok(await isRaised(cluster, node), "the level without the dead member");
      await restart([dead], today);
    }));
}

test("the oldest version that a node accepts as a peer is that of the last release", async () => {
  assert.is(peerVersionMin, JSON.parse(await releasedFile(lastRelease, "package.json")).version);
});

test.run();
