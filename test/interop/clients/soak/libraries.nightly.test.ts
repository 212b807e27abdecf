// The clients of all languages use three real nodes at the same time, under one fault after another. A node fails for
// longer than a lease, but a quorum remains. So only a client that was stopped may lose a lock.

import assert from "node:assert/strict";
import { setTimeout as pause } from "node:timers/promises";
import { lacking, Missing, skippedWithout } from "../../../support/needs.ts";
import { at, type Cluster, others, withLogsOnFailure } from "../../../support/nodes/cluster.ts";
import { faults } from "../../../support/nodes/faults.ts";
import { type Linked, startLinked } from "../../../support/nodes/links.ts";
import { passes, startProxy, type TcpProxy } from "../../../support/nodes/tcp-proxy.ts";
import { patienceMs, until } from "../../../support/patience.ts";
import { suite } from "../../../support/suite.ts";
import { startDriver } from "../driver.ts";
import { languages } from "../languages.ts";
import { expect } from "../scenario.ts";
import { requestTimeoutMs, type SoakRecord, ttlMs, violationsOf } from "./record.ts";
import { contested, type Member, ownLockOf, work } from "./workload.ts";

const test = suite("interop/soak");
const faultMs = 1.2 * ttlMs;

interface World extends Linked {
  /** Between the clients and each node. */
  readonly proxies: readonly TcpProxy[];
  readonly members: readonly Member[];
  readonly record: SoakRecord;
}

/** Half of the clients at a time, so that the others take their locks. */
async function stopClients({ members, record }: World, half: number): Promise<void> {
  const stopped = members.filter((_, index) => index % 2 === half);
  const from = performance.now();
  for (const { driver } of stopped) driver.signal("SIGSTOP");
  await pause(faultMs);
  for (const { driver } of stopped) driver.signal("SIGCONT");
  for (const { client } of stopped) record.excuses.push({ client, from, to: performance.now() });
}

/** One node after the other, so that the fault meets the leader and the session of every client. */
async function hitEachNode(world: World, kind: keyof typeof faults): Promise<void> {
  for (const [node, { http, nodeId }] of world.cluster.sites.entries()) {
    const repair = faults[kind](world, [node], Math.random);
    await pause(faultMs);
    await repair();
    await until(`${nodeId} is back`, () => succeeds(`${http}/v1/locks/witness`));
  }
}

async function transferLeadership({ cluster }: World): Promise<void> {
  for (const node of [...others(cluster), ...others(cluster)]) {
    const { http, nodeId } = at(cluster.sites, node);
    const request = { method: "POST", headers: { "content-type": "application/json" } };
    const body = JSON.stringify({ node_id: nodeId });
    await until(`${nodeId} leads`, () => succeeds(`${http}/v1/leader:transfer`, { ...request, body }));
    await pause(ttlMs / 6);
  }
}

async function cutClients({ proxies }: World): Promise<void> {
  for (const proxy of proxies) {
    proxy.cut(true);
    await pause(faultMs / proxies.length);
    proxy.cut(false);
  }
}

async function delayResponses({ proxies }: World): Promise<void> {
  for (const proxy of proxies) proxy.treat("back", { type: "pass", delayMs: ttlMs / 4 });
  await pause(2 * ttlMs);
  for (const proxy of proxies) proxy.treat("back", passes);
}

/** The clients are stopped first, because the end of a lease would remove the orphans of other faults. */
const plan: Readonly<Record<string, (world: World) => Promise<void>>> = {
  "some clients are stopped": (world) => stopClients(world, 0),
  "the other clients are stopped": (world) => stopClients(world, 1).then(() => pause(ttlMs)),
  "each node is paused": (world) => hitEachNode(world, "pause"),
  "each node is cut off": (world) => hitEachNode(world, "cut"),
  "each node is killed": (world) => hitEachNode(world, "kill"),
  "the leadership is transferred": transferLeadership,
  "responses are slow": delayResponses,
  "the connections of the clients are cut": cutClients,
};

async function succeeds(url: string, request: RequestInit = {}): Promise<boolean> {
  try {
    const response = await fetch(url, { ...request, signal: AbortSignal.timeout(ttlMs) });
    await response.arrayBuffer();
    return response.ok;
  } catch {
    return false;
  }
}

/** Records the spans in which no node confirms a read. Only a starved machine has them, and no client is to blame. */
async function witness({ sites }: Cluster, record: SoakRecord, end: AbortSignal): Promise<void> {
  let from = performance.now();
  const ask = async (url: string): Promise<void> => {
    while (!end.aborted) {
      if (await succeeds(url)) {
        const to = performance.now();
        if (to - from > ttlMs / 3) record.excuses.push({ from, to });
        from = to;
      }
      await pause(250);
    }
  };
  await Promise.all(sites.map(({ http }) => ask(`${http}/v1/locks/witness`)));
}

/** Waits for releases and cancellations that are on their way. */
async function recordLocks({ members, record }: World): Promise<void> {
  const read = async (lock: string) => {
    const { holders, queueLength } = await at(members, 0).driver.send({ op: "check", name: lock }).response;
    assert.ok(holders !== undefined && queueLength !== undefined, `cannot check ${lock}`);
    return { lock, owners: holders.map(({ owner }) => owner), waiters: queueLength };
  };
  const giveUpAt = performance.now() + patienceMs;
  do {
    await pause(1_000);
    record.locks = await Promise.all([...contested, ...members.map(ownLockOf)].map(read));
  } while ("orphan" in violationsOf(record) && performance.now() < giveUpAt);
}

async function run(world: World, ending: AbortController): Promise<void> {
  const { cluster, proxies, members, record } = world;
  const endpoints = proxies.map(({ port }) => `127.0.0.1:${port}`).join(",");
  const settings = { endpoints, ttlMs, requestTimeoutMs, connectTimeoutMs: patienceMs };
  for (const { client, driver } of members) {
    await expect(driver.send({ op: "connect", owner: client, ...settings }).response);
  }
  const { signal } = ending;
  const working = Promise.all([
    witness(cluster, record, signal),
    ...members.map((member) => work(member, members, signal)),
  ]);
  for (const [name, fault] of Object.entries(plan)) {
    const since = performance.now();
    const isServed = ({ client }: Member) => record.holds.some((hold) => hold.client === client && hold.from > since);
    await until("each client has a new grant", () => signal.aborted || members.every(isServed));
    await pause(ttlMs / 3, undefined, { signal });
    console.log(`${Math.round(performance.now())} ms: ${name}`);
    await fault(world);
  }
  ending.abort();
  await Promise.race([working, pause(patienceMs, undefined, { ref: false })]);
  await recordLocks(world);
  const outages = record.excuses.filter(({ client }) => client === undefined);
  const taken = record.holds.filter(({ takenFrom }) => takenFrom !== undefined);
  const entered = record.holds.filter(({ entryToken }) => entryToken !== undefined);
  const produced = record.holds.filter(({ token }) => taken.some(({ takenFrom }) => takenFrom === token));
  console.log(`${record.calls.length} calls, ${record.holds.length} grants, ${taken.length} hand-overs`);
  if (outages.length > 0) console.log(`these outages excuse losses: ${JSON.stringify(outages)}`);
  assert.deepEqual(violationsOf(record), {});
  for (const member of members) {
    const hasLost = record.holds.some(({ lock, lostAt }) => lock === ownLockOf(member) && lostAt !== undefined);
    assert.ok(hasLost, `${member.client} has not noticed that its lease ended while it was stopped`);
    for (const [what, holds] of Object.entries({ entered, "handed over": produced, "taken over": taken })) {
      const hasDone = holds.some(({ client }) => client === member.client);
      assert.ok(hasDone, `${member.client} has ${what} no lock`);
    }
  }
}

async function buildDrivers(): Promise<Map<string, readonly string[]>> {
  const commands = new Map<string, readonly string[]>();
  for (const [name, { driver, variant }] of Object.entries(languages)) {
    const { command, reason } = await driver();
    if (command === null) throw new Missing(reason);
    commands.set(name, command);
    if (variant !== undefined) commands.set(`${name}-${variant}`, [...command, variant]);
  }
  return commands;
}

const withAll = skippedWithout(lacking("Go", "Java", "Python"), test);

withAll("all libraries keep their promises under kills, pauses, cuts, transfers and slow responses", async () => {
  const commands = await buildDrivers();
  const linked = await startLinked({ size: 3 });
  const proxies = await Promise.all(linked.cluster.sites.map(({ grpc }) => startProxy(Number(grpc.split(":").at(-1)))));
  const record: SoakRecord = { calls: [], holds: [], excuses: [], locks: [] };
  const members: Member[] = [];
  const crash = new Promise<never>((_, reject) => {
    for (const [client, command] of commands) {
      const driver = startDriver(command, ({ message }) => reject(new Error(`${client}: ${message}`)));
      members.push({ client, driver, record });
    }
  });
  const ending = new AbortController();
  try {
    const running = run({ ...linked, proxies, members, record }, ending);
    await withLogsOnFailure(linked.cluster, () => Promise.race([running, crash]));
  } catch (error) {
    for (const { client, driver } of members)
      console.error(`── last output of ${client}\n${driver.stderr().slice(-3_000)}`);
    throw error;
  } finally {
    ending.abort();
    await Promise.all([...members.map(({ driver }) => driver.kill()), ...proxies.map(({ close }) => close())]);
    await linked.cluster.stop();
  }
});

test.run();
