// A cluster of each real release is upgraded to this build, one node at a time, while clients work.

import { randomUUID } from "node:crypto";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { buildRelease, isSince, type Release, testedReleases } from "../../../tools/releases.ts";
import { kindsOf, strictHealth } from "../../cli/health.ts";
import { ticketCalls } from "../../cluster/clients/tickets.ts";
import { eventTimes, grantTime } from "../../cluster/clients/times.ts";
import { checkAll, startWorkload, successesAfter } from "../../cluster/clients/workload.ts";
import { recordFault, recordPhase } from "../../cluster/recording/recording.ts";
import { checkRecording, startRecording } from "../../cluster/recording/recording-check.ts";
import { at, leaderOf, others, startSites, withLogsOnFailure } from "../../support/nodes/cluster.ts";
import { kill, launch, planSites, temporaryDirectory, untilReady } from "../../support/nodes/node-process.ts";
import { until } from "../../support/patience.ts";
import { suite } from "../../support/suite.ts";
import { assertHas } from "./fixtures.ts";

const test = suite("released/data/upgrade");

async function upgradeFrom(release: Release): Promise<void> {
  const hasTickets = isSince("c571f2e0", release);
  const released = { program: join(await buildRelease(release), "dist", "src", "main.js") };
  const sites = await planSites(3, temporaryDirectory());
  const started = await startSites(sites, released);
  const nodes = [...started.nodes];
  const cluster = { ...started, nodes };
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

  const untilServed = async (step: string): Promise<void> => {
    recordFault(recording, step, "one");
    await until(`clients are served after: ${step}`, () => successesAfter(recording, step) >= 100);
  };
  const stop = async (node: number): Promise<void> => {
    at(nodes, node).signal("SIGTERM");
    assert.is((await at(nodes, node).ended).code, 0);
  };
  const restart = async (node: number, version: "old" | "new"): Promise<void> => {
    await stop(node);
    nodes[node] = launch(at(sites, node), version === "old" ? released : {});
    await untilReady(at(nodes, node));
    await untilServed(`${at(sites, node).nodeId} is ${version}`);
  };
  const post = async (node: number, path: string, body: object) => {
    const response = await fetch(`${at(sites, node).http}${path}`, { method: "POST", body: JSON.stringify(body) });
    return { status: response.status, body: await response.json() };
  };

  try {
    await withLogsOnFailure(cluster, async () => {
      recordPhase(recording, "faults");
      const request = { owner: "steady", ttl_ms: 300_000, request_id: "steady" };
      const steady = await post(0, "/v1/locks/steady:acquire", request);
      assert.is(steady.status, 200);
      await untilServed("the start");

      const last = await leaderOf(cluster);
      const [first = 0, second = 0] = others(cluster, last);
      const [early, late] = [ticketCalls(at(sites, first)), ticketCalls(at(sites, last))];
      let job = await late.acquire("job");
      /** Passes the lock on by a ticket, which works only once. */
      const handOver = async (from: number, to: number, worker: string): Promise<void> => {
        const { token = 0, lease_id } = job.granted ?? {};
        const request = { token, lease_id, ttl_ms: 300_000, request_id: `for ${worker}` };
        const { body } = await post(from, "/v1/locks/job:detach", request);
        const ticket = body as { ticket: string };
        job = await ticketCalls(at(sites, to)).takeOver("job", ticket, worker);
        assertHas(job, { status: 200, granted: { token: (next: number) => next > token } }, worker);
        const second = await ticketCalls(at(sites, from)).takeOver("job", ticket, `second ${worker}`);
        assert.is(second.reason, "ticket-spent");
      };
      const queued = hasTickets ? await late.detach("queued", await late.acquire("queued")) : null;
      if (!hasTickets) assert.is((await late.takeOver("free", { ticket: "any" })).status, 405);
      /** Only releases with tickets report their health. */
      const untilWarnings = async (node: number, expected: string): Promise<void> => {
        const found = async () => kindsOf(await strictHealth([at(sites, node).grpc])).join();
        if (hasTickets) await until(`the warnings are "${expected}"`, async () => (await found()) === expected);
      };
      await untilWarnings(first, "");
      await restart(first, "new");
      for (const node of [first, second]) await untilWarnings(node, `mixed-versions ${at(sites, first).nodeId}`);
      await restart(second, "new");
      // The old leader passes its role to a new node, and follows it.
      await restart(last, "old");
      if (hasTickets) {
        await handOver(first, last, "worker at the old node");
        await handOver(last, first, "worker at the new node");
      } else {
        assert.is((await early.detach("job", job)).reason, "not-upgraded");
        assert.is((await late.detach("job", job)).status, 405);
      }
      // The old version reads what the new one has written to its disk.
      await restart(first, "old");
      await restart(first, "new");
      await restart(last, "new");

      recordPhase(recording, "heal");
      await workload.stop();
      recordPhase(recording, "final");
      await checkAll(recording, sites, locks);
      checkRecording(recording);
      const { token, lease_id } = (steady.body as { granted: { token: number; lease_id: number } }).granted;
      const retried = await post(last, "/v1/locks/steady:acquire", request);
      assertHas(retried, { status: 200, body: { granted: { token, lease_id } } }, "the grant from before the upgrade");

      await until("the level is raised, so that a grant has the time of its event on all nodes", async () => {
        const lock = randomUUID();
        await post(last, `/v1/locks/${lock}:acquire`, { owner: "late", ttl_ms: 300_000 });
        const times = await Promise.all(sites.map((site) => eventTimes(site, lock, 1)));
        return new Set([await grantTime(at(sites, last), lock), ...times.flat()]).size === 1;
      });
      await until("the cluster has today's level", async () => {
        const lock = randomUUID();
        const { token, lease_id } = (await early.acquire(lock)).granted ?? {};
        const { body } = await post(first, `/v1/locks/${lock}:release`, { token, lease_id, result: { exit_code: 0 } });
        return "result_recorded" in (body as object);
      });
      await handOver(first, last, "worker after the upgrade");
      if (queued !== null) assert.is((await early.takeOver("queued", queued)).status, 200);
      // A release of today's level still starts, as return.long.test.ts shows.
      if (isSince("3bb8e2fe", release)) return;
      await post(last, "/v1/locks/final:acquire", { owner: "late", ttl_ms: 300_000 });
      // The node has then stored that entry.
      await eventTimes(at(sites, first), "final", 1);
      await stop(first);
      const outdated = launch(at(sites, first), released);
      nodes[first] = outdated;
      await until("the old node refuses to start", () => !outdated.isRunning());
      await outdated.ended;
      assert.match(outdated.stdout() + outdated.stderr(), "was written by a newer version");
    });
  } finally {
    await workload.stop();
    await Promise.all(nodes.map(kill));
  }
}

for (const name of testedReleases) {
  test(`nodes of ${name} work with new ones, and a node can go back until the last is upgraded`, () =>
    upgradeFrom(name));
}

test.run();
