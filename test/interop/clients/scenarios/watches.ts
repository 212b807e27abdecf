// How every client watches locks. A scenario reads one event before it changes anything, which shows that the watch has
// begun.

import assert from "node:assert/strict";
import { connect } from "../../../../src/client/index.ts";
import { at } from "../../../support/nodes/cluster.ts";
import { passes } from "../../../support/nodes/tcp-proxy.ts";
import { patienceMs, until } from "../../../support/patience.ts";
import { type Context, expect, patient, type Reader, replaceNode, type Scenario } from "../scenario.ts";
import { connectToLeader, displaceEvents, manyNames } from "./disturbances.ts";

/** Returns a watch of the prefix `name` that has begun, and the lock `name` of the other client. */
async function beginWatch({ name, watch, other }: Context) {
  const lock = await other.acquire(name);
  const events = watch();
  const { token, resumeAfter } = await events.event();
  assert.equal(token, lock.token);
  return { events, lock, resumeAfter };
}

async function expectEvents(events: Reader, expected: readonly (readonly [kind: string, lock: string])[]) {
  for (const [index, pair] of expected.entries()) {
    const { kind, lock } = await events.event();
    assert.deepEqual([index, kind, lock], [index, ...pair]);
  }
}

/** Changes a lock before, during and after an outage. The watch must have each change once. */
async function watchThrough(context: Context, outage: Readonly<Record<"begin" | "end", () => unknown>>) {
  const { events, lock } = await beginWatch(context);
  const expectText = async (text: string) => {
    const event = await events.event();
    assert.deepEqual([event.kind, event.text], ["proclaimed", text]);
  };
  await lock.proclaim("read");
  await expectText("read");
  await lock.proclaim("unread");
  await outage.begin();
  for (const text of ["during", "also during"]) await lock.proclaim(text);
  await outage.end();
  for (const text of ["unread", "during", "also during"]) await expectText(text);
  await lock.proclaim("after");
  await expectText("after");
}

async function watchCount({ cluster }: Context): Promise<number> {
  const metrics = await (await fetch(`${at(cluster.sites, 0).http}/metrics`)).text();
  return Number(/^lockmgr_clients_watches\S* (\d+)$/m.exec(metrics)?.[1] ?? assert.fail("the metric is missing"));
}

export const watchScenarios: readonly Scenario[] = [
  {
    rule: "a watch yields the present holders, and then each change of its locks",
    run: async ({ name, watch, other, untilLockHas }) => {
      const first = await other.acquire(name, { metadata: "größe" });
      const events = watch();
      let last = 0;
      const expectEvent = async (kind: string, fields: object) => {
        const { revision, resumeAfter, ...event } = await events.event();
        assert.ok(revision >= last && revision > 0, `revision ${revision} follows ${last}`);
        if (kind !== "present") assert.ok(resumeAfter > 0);
        last = revision;
        assert.deepEqual(event, { ...event, kind, lock: name, ...fields });
      };
      const held = { owner: "other", leaseId: other.leaseId, token: first.token };
      await expectEvent("present", { ...held, text: "größe", queueLength: 0 });
      await other.acquire(`unrelated/${name}`);
      await first.proclaim("new");
      await expectEvent("proclaimed", { ...held, text: "new" });
      const waiting = assert.rejects(other.acquire(name), { code: "ABORTED" });
      await expectEvent("queued", { ...held, token: 0, queueLength: 1 });
      await untilLockHas({ holders: 1, waiters: 1 });
      await other.cancelWait(at(await other.waiters(name), 0).request);
      await waiting;
      await expectEvent("unqueued", { queueLength: 0 });
      await other.askYield(name, { reason: "please" });
      await expectEvent("yield-asked", { ...held, text: "please" });
      await first.release();
      await expectEvent("released", held);

      const { token } = await other.acquire(name, { lockDelayMs: 1 });
      await other.forceRelease(name, { reason: "stuck" });
      await expectEvent("granted", { ...held, token });
      await expectEvent("forced", { token, text: "stuck" });
      for (const kind of ["delayed", "available"]) await expectEvent(kind, {});
      await other.revokeLease((await other.acquireDetached(name, { ttlMs: patienceMs })).leaseId);
      await other.acquireDetached(name, { ttlMs: 1_000 });
      for (const kind of ["granted", "revoked", "granted", "expired"]) await expectEvent(kind, {});
    },
  },
  {
    rule: "a watch of one lock or one lease leaves out the others",
    run: async ({ name, watch, cluster }) => {
      // The usual other client may still hold locks of earlier scenarios.
      await using other = await connect(at(cluster.sites, 0).grpc, patient);
      const [own, longer] = [await other.acquire(name), `${name}/longer`];
      const [byName, byLease] = [watch({ name }), watch({ leaseId: own.leaseId })];
      for (const events of [byName, byLease]) await expectEvents(events, [["present", name]]);
      await other.acquireDetached(`${name}/detached`, { ttlMs: patienceMs });
      await other.acquire(longer);
      await own.release();
      await expectEvents(byName, [["released", name]]);
      await expectEvents(byLease, [
        ["granted", longer],
        ["released", name],
      ]);
    },
  },
  {
    rule: "a watch resumes after a revision, and misses nothing of a change with several events",
    run: async (context) => {
      const { name, watch, other } = context;
      const { events, lock } = await beginWatch(context);
      await other.acquire([`${name}/a`, `${name}/b`]);
      const both = [await events.event(), await events.event()];
      await expect(events.stop());
      await lock.release();
      const resume = (after: number) => watch({ prefix: name, afterRevision: at(both, after).resumeAfter });
      await expectEvents(resume(0), [...both.map(({ lock }) => ["granted", lock] as const), ["released", name]]);
      await expectEvents(resume(1), [["released", name]]);
    },
  },
  {
    rule: "a watch continues without a gap or a repeat after its events were lost on the way",
    isForReverseProxies: true,
    run: (context) =>
      watchThrough(context, {
        begin: () => context.proxy.treat("back", { type: "swallow" }),
        end: () => {
          context.proxy.cut(true);
          context.proxy.treat("back", passes);
          context.proxy.cut(false);
        },
      }),
  },
  {
    rule: "a watch continues without a gap or a repeat through a killed leader",
    nodes: 3,
    connect: null,
    run: async (context) => {
      const stopLeader = await connectToLeader(context);
      await watchThrough(context, { begin: () => stopLeader("SIGKILL"), end: () => undefined });
    },
  },
  {
    rule: "closing ends watches and observers without an error, and campaigns with one",
    run: async (context) => {
      const { name, send, observe, campaign, untilLockHas } = context;
      const [{ events }, observer] = [await beginWatch(context), observe(`${name}/vacant`)];
      await observer.leader();
      const candidate = campaign();
      await expectEvents(events, [["queued", name]]);
      const waiting = observer.next();
      await untilLockHas({ holders: 1, waiters: 1 });
      await expect(send({ op: "close" }));
      await expect(waiting, { ended: true });
      await expect(candidate.response, { error: "CLOSED" });
      // The end of the candidate may still have arrived.
      const last = await events.next();
      await expect(last.event?.kind === "unqueued" ? events.next() : Promise.resolve(last), { ended: true });
      await expect(send({ op: "check", name }), { error: "CLOSED" });
    },
  },
  {
    rule: "a watch or an observer that is stopped ends in the program and on the node",
    nodes: 1,
    run: async (context) => {
      const { name, watch, observe, other } = context;
      await other.acquire(name);
      const each = 5;
      const readers = Array.from({ length: each }, () => [watch(), observe()]).flat();
      for (const reader of readers) await expect(reader.next());
      const waiting = readers.map((reader) => reader.next());
      await until("the node counts the watches", async () => (await watchCount(context)) >= readers.length);
      for (const reader of readers) await expect(reader.stop());
      for (const next of waiting) await expect(next, { ended: true });
      // The client may have a watch for its own locks.
      await until("the watches have ended", async () => (await watchCount(context)) < each);
    },
  },
  {
    rule: "a watch that is not read holds up no other call, and loses no event",
    run: async (context) => {
      const { name, hold, other } = context;
      const { events } = await beginWatch(context);
      const kept = await hold({ names: [`kept/${name}`] });
      // More events than a client buffers, and more bytes than the windows of HTTP/2 let through.
      const [names, rounds, metadata] = [manyNames(name), 90, "x".repeat(200)];
      const tokens: number[] = [];
      for (let round = 0; round < rounds; round++) {
        await using lock = await other.acquire(names, { metadata });
        tokens.push(lock.token);
      }
      // This response is behind the events on the stream, as that of a renewal would be.
      await expect(kept.unlock());
      for (const token of tokens) {
        for (const kind of ["granted", "released"]) {
          const locks = new Set<string>();
          for (const _ of names) {
            const event = await events.event();
            assert.deepEqual([event.kind, event.token], [kind, token]);
            locks.add(event.lock);
          }
          assert.equal(locks.size, names.length);
        }
      }
    },
  },
  {
    rule: "a watch whose events the node no longer has ends with REVISION_GONE",
    nodes: 1,
    run: async (context) => {
      const { name, watch, other, proxy } = context;
      const { events, resumeAfter } = await beginWatch(context);
      proxy.cut(true);
      await displaceEvents(other, name);
      proxy.cut(false);
      await expect(events.next(), { error: "REVISION_GONE" });
      await expect(watch({ prefix: name, afterRevision: resumeAfter }).next(), { error: "REVISION_GONE" });
      await expectEvents(watch(), [["present", name]]);
    },
  },
  {
    rule: "an observer whose events the node no longer has goes on with the current leader, and repeats none",
    nodes: 1,
    run: async ({ name, observe, other, proxy }) => {
      const [kept, replaced, left, vacant] = [`${name}/kept`, `${name}/replaced`, `${name}/left`, `${name}/vacant`];
      const elect = (election: string, value = "first") => other.elect(election, { value });
      const [staying, ...leaving] = [await elect(kept), await elect(replaced), await elect(left)];
      const observers = [kept, replaced, left, vacant].map((election) => observe(election));
      const next = (readers: readonly Reader[]) =>
        Promise.all(readers.map(async (each) => (await each.leader())?.value));
      assert.deepEqual(await next(observers), ["first", "first", "first", undefined]);
      proxy.cut(true);
      await staying.proclaim("missed");
      await staying.proclaim("first");
      await (await elect(vacant, "missed")).resign();
      for (const leader of leaving) await leader.resign();
      await elect(replaced, "second");
      await displaceEvents(other, name);
      proxy.cut(false);

      // The observers without a change get time to repeat their last item.
      const changes = next(observers.slice(1, 3));
      const unchanged = next([at(observers, 0), at(observers, 3)]);
      await Promise.race([changes, unchanged]);
      assert.deepEqual(await changes, ["second", undefined]);
      await staying.proclaim("later");
      await elect(vacant, "later");
      assert.deepEqual(await unchanged, ["later", "later"]);
    },
  },
  {
    rule: "the watches, revisions and tokens of one cluster do not count in another",
    nodes: 1,
    needsFirstTokens: true,
    run: async (context) => {
      const { name, cluster, send, hold, watch, observe, other, proxy } = context;
      const token = await (await hold()).token();
      const [events, observer] = [watch(), observe()];
      const { resumeAfter } = await events.event();
      await observer.leader();
      await other.close();
      proxy.cut(true);
      await replaceNode(cluster);
      await using successor = await connect(at(cluster.sites, 0).grpc, { ...patient, owner: name });
      // The new cluster reaches the same token and the same revision.
      const lock = await successor.acquire(name);
      assert.equal(lock.token, token);
      for (let revision = 0; revision <= resumeAfter; revision++) await lock.proclaim(`${revision}`);
      proxy.cut(false);

      for (const reader of [events, observer]) await expect(reader.next(), { error: "REVISION_GONE" });
      await expect(watch({ prefix: name, afterRevision: resumeAfter }).next(), { error: "REVISION_GONE" });
      await expect(send({ op: "verify", name, token }), { current: false });
      await expectEvents(watch(), [["present", name]]);
    },
  },
];
