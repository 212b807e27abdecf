// The SDK with real nodes: locks, queues and watches while nodes are killed, event loops block and processes are
// suspended.

import { rmSync } from "node:fs";
import { setTimeout as pause } from "node:timers/promises";
import * as assert from "uvu/assert";
import { type Client, connect, type LockError, type LockEvent } from "../../src/client/index.ts";
import { at, type Cluster, startCluster, withCluster, withLogsOnFailure } from "../support/nodes/cluster.ts";
import { until } from "../support/patience.ts";
import { aborted, rejection } from "../support/promises.ts";
import { suite } from "../support/suite.ts";
import { withProgram } from "./program.ts";
import { newGroup, patient as withoutTimeouts } from "./time.ts";
import { codeOf } from "./with-client.ts";

const test = suite("the SDK and real nodes");
const concurrent = newGroup();

/** The lease outlasts any number of elections. */
const patient = { ...withoutTimeouts, ttlMs: 300_000 };

const endpointsOf = ({ sites }: Cluster) => sites.map(({ grpc }) => grpc);

/** For the tests that do nothing to their node. Each of them has its own locks. */
let shared: Cluster;
test.before(async () => {
  shared = await startCluster({ size: 1 });
});
test.after(() => shared?.stop());
const withSharedNode = (use: (cluster: Cluster) => Promise<void>) => withLogsOnFailure(shared, () => use(shared));

/** Kills and restarts one node after the other, including the one that the session is connected to. */
async function killEach(cluster: Cluster): Promise<void> {
  for (let node = 0; node < cluster.sites.length; node += 1) {
    await cluster.kill(node);
    await cluster.restart(node);
  }
}

/** Uses a lock while `fault` runs, and checks that a watch delivers each event once. Returns the last token. */
async function watchDuring(client: Client, fault: () => Promise<void>): Promise<number> {
  const received: LockEvent[] = [];
  const controller = new AbortController();
  let onBegun: () => void = () => undefined;
  const started = new Promise<void>((resolve) => {
    onBegun = resolve;
  });
  const watching = (async () => {
    const options = { signal: controller.signal, onBegun: () => onBegun() };
    for await (const event of client.watch({ lock: "watched" }, options)) received.push(event);
  })();
  await started;
  let isOver = false;
  const tokens: number[] = [];
  const working = (async () => {
    while (!isOver) await client.withLock("watched", ({ token }) => void tokens.push(token));
  })();
  await fault();
  isOver = true;
  await working;
  const last = tokens.at(-1);
  await until("the last release is received", () =>
    received.some(({ kind, token }) => kind === "released" && token === last),
  );
  controller.abort();
  assert.is(codeOf(await rejection(watching)), "ABORTED");
  const begun = received.filter(({ kind }) => kind === "granted").map(({ token }) => token);
  assert.equal(begun, tokens);
  const ended = received.filter(({ kind }) => kind === "released").map(({ token }) => token);
  assert.equal(ended, begun);
  return at(tokens, tokens.length - 1);
}

test("a queue keeps its order, and a watch delivers every event once, while every node is killed once", () =>
  withCluster({ size: 3 }, async (cluster) => {
    await using client = await connect(endpointsOf(cluster), patient);
    const first = await client.acquire("a");
    const served: number[] = [];
    const tokens: number[] = [];
    let inside = 0;
    const tasks: Promise<void>[] = [];
    for (let task = 0; task < 30; task += 1) {
      const work = client.withLock("a", ({ token }) => {
        inside += 1;
        assert.is(inside, 1);
        served.push(task);
        tokens.push(token);
        inside -= 1;
      });
      tasks.push(work);
    }
    await until("all of them wait", async () => (await client.check("a")).queueLength === 30);
    const lastToken = await watchDuring(client, () => killEach(cluster));
    assert.is(first.state, "held");
    assert.is(await first.release(), "released");
    await Promise.all(tasks);
    assert.equal(
      served,
      Array.from({ length: 30 }, (_, task) => task),
    );
    // Tokens jump at every election, and one can follow the last grant of the watched lock.
    assert.ok(
      tokens.every((token, task) => token > (tokens[task - 1] ?? lastToken)),
      `the tokens grow from ${lastToken}: ${tokens.join(", ")}`,
    );
    assert.equal([(await client.check("a")).holders, await client.waiters("a")], [[], []]);
  }));

test("a thousand tasks that wait for one lock are served in order", () =>
  withSharedNode(async (cluster) => {
    await using client = await connect(endpointsOf(cluster), patient);
    const served: number[] = [];
    const all = Array.from({ length: 1_000 }, (_, task) => task);
    await Promise.all(all.map((task) => client.withLock("crowded", () => void served.push(task))));
    assert.equal(served, all);
  }));

test(
  "if no node responds, a lock is lost before another client can get it",
  concurrent(() =>
    withCluster({ size: 1 }, async (cluster) => {
      const client = await connect(endpointsOf(cluster), { ...patient, ttlMs: 8_000, renewMs: 500 });
      const lock = await client.acquire("a");
      const site = at(cluster.nodes, 0);
      site.signal("SIGSTOP");
      await aborted(lock.signal);
      assert.equal([lock.state, lock.lossReason], ["lost", "unreachable"]);
      assert.is(await lock.release(), "unreachable");
      site.signal("SIGCONT");
      await using next = await client.acquire("a");
      assert.ok(next.token > lock.token);
      await next.release();
      await client.close();
    }),
  ),
);

test(
  "a program that blocks its event loop past the ttl keeps its lock, and the next request gets it afterwards",
  concurrent(() =>
    withSharedNode(async (cluster) => {
      const ttlMs = 10_000;
      const body = `
        const lock = await client.acquire("blocked");
        print(lock.token);
        blockUntilResumed();
        print(lock.state, lock.signal.aborted, await lock.release());`;
      const program = { endpoints: endpointsOf(cluster), options: { ...patient, ttlMs, renewMs: 500 }, body };
      await withProgram(program, async ({ next, resume }) => {
        const token = Number(await next());
        await using client = await connect(endpointsOf(cluster), patient);
        const waiting = client.acquire("blocked");
        await pause(ttlMs + 1_000);
        resume();
        assert.is(await next(), "held false released");
        assert.ok((await waiting).token > token);
      });
    }),
  ),
);

test(
  "a program that was suspended past its ttl sees at once that its lock is lost",
  concurrent(() =>
    withSharedNode(async (cluster) => {
      const body = `
        const lock = await client.acquire("suspended");
        print(lock.token);
        blockUntilResumed();
        print(lock.state, lock.signal.aborted, lock.token);`;
      const program = { endpoints: endpointsOf(cluster), options: { ...patient, ttlMs: 5_000 }, body };
      await withProgram(program, async ({ child, next, resume }) => {
        const token = Number(await next());
        child.kill("SIGSTOP");
        await using client = await connect(endpointsOf(cluster), patient);
        await using lock = await client.acquire("suspended");
        assert.ok(lock.token > token);
        resume();
        child.kill("SIGCONT");
        assert.is(await next(), `lost true ${token}`);
      });
    }),
  ),
);

test("if two clients wait for each other, one of them fails with DEADLOCK and the cycle", () =>
  withSharedNode(async (cluster) => {
    await using one = await connect(endpointsOf(cluster), { ...patient, owner: "one" });
    await using two = await connect(endpointsOf(cluster), { ...patient, owner: "two" });
    let bothHold: () => void = () => undefined;
    const held = new Promise<void>((resolve) => {
      bothHold = resolve;
    });
    let holding = 0;
    const task = (client: typeof one, first: string, second: string) =>
      client.withLock(first, async () => {
        holding += 1;
        if (holding === 2) bothHold();
        await held;
        return client.withLock(second, () => "done");
      });
    const results = await Promise.allSettled([task(one, "left", "right"), task(two, "right", "left")]);
    const refused = results.flatMap((result) => (result.status === "rejected" ? [result.reason as LockError] : []));
    assert.equal(refused.map(codeOf), ["DEADLOCK"]);
    assert.equal(refused[0]?.details.cycle?.map(({ blocker }) => blocker.owner).sort(), ["one", "two"]);
    assert.is(results.filter(({ status }) => status === "fulfilled").length, 1);
  }));

test("closing cancels the grants that the busy program has not read, so they leave no minimum hold", () =>
  withSharedNode(async (cluster) => {
    await using other = await connect(endpointsOf(cluster), patient);
    const client = await connect(endpointsOf(cluster), patient);
    const pending = client.acquire("unread", { holdAtLeastMs: 300_000 }).catch(codeOf);
    await Promise.resolve();
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 500);
    await client.close();
    assert.equal([await pending, (await other.tryAcquire("unread")).acquired], ["CLOSED", true]);
  }));

test("the DEADLOCK of a call for an enclosing lock names the option context, which prevents it", () =>
  withSharedNode(async (cluster) => {
    await using client = await connect(endpointsOf(cluster), patient);
    await client.withLock("parallel/b", async ({ lock: first }) => {
      const error = (await rejection(client.withLock("parallel/b", () => "done"))) as LockError;
      assert.match(error.message, /^deadlock: .* `within` .* its own option `context`/);
      const onQueued = () => void first.release();
      assert.is(await client.withLock("parallel/b", { context: "second", onQueued }, () => "done"), "done");
    });
  }));

test("forceRelease, askYield, lock delays, revokeLease and detached grants work with the service", () =>
  withSharedNode(async (cluster) => {
    await using client = await connect(endpointsOf(cluster), patient);
    await using other = await connect(endpointsOf(cluster), patient);
    const forced = await client.acquire("a", { lockDelayMs: 60_000 });
    assert.equal(await other.forceRelease("a", { reason: "stuck" }), [forced.token]);
    await aborted(forced.signal);
    assert.is(forced.lossReason, "forced");
    assert.is(codeOf(await rejection(other.acquire("a", { waitMs: 0 }))), "LOCK_DELAYED");
    const lock = await client.acquire("b");
    const yieldRequest = new Promise((resolve) => lock.on("yield", resolve));
    assert.equal(await other.askYield("b", { reason: "please", graceMs: 1_000 }), [lock.token]);
    assert.equal(await yieldRequest, { lock: "b", reason: "please", graceMs: 1_000 });
    const before = client.leaseId;
    assert.is(await other.revokeLease(before), 1);
    await aborted(lock.signal);
    assert.is(lock.lossReason, "revoked");
    assert.is(await lock.release(), "revoked");
    await using next = await client.acquire("b");
    assert.is.not(next.leaseId, before);
    const detached = await client.acquireDetached(["d"], { ttlMs: patient.ttlMs });
    assert.is((await other.check("d")).holders[0]?.token, detached.token);
    assert.is(await other.releaseGrant({ ...detached }), "released");
  }));

test("a detached grant is not mistaken for that of another client at a wiped node", () =>
  withCluster({ size: 1 }, async (cluster) => {
    const { ttlMs } = patient;
    await using client = await connect(endpointsOf(cluster), patient);
    const old = await client.acquireDetached("a", { ttlMs });
    const reconnected = new Promise((resolve) => client.on("reconnected", resolve));
    await cluster.kill(0);
    rmSync(at(cluster.sites, 0).dataDir, { recursive: true });
    await cluster.restart(0);
    await using other = await connect(endpointsOf(cluster), patient);
    const { token, leaseId } = await other.acquireDetached("a", { ttlMs });
    assert.equal([token, leaseId], [old.token, old.leaseId]);
    await reconnected;
    assert.is((await client.check("a")).holders[0]?.token, token);
    assert.not.ok((await client.verify("a", old.token)).current);
    assert.is(codeOf(await rejection(client.releaseGrant({ ...old }))), "NOT_FOUND");
    assert.is(codeOf(await rejection(client.revokeLease(old.leaseId))), "NOT_FOUND");
    assert.ok((await other.verify("a", token)).current);
    assert.is(await client.releaseGrant(await client.acquireDetached("b", { ttlMs })), "released");
  }));

test.run();
