// What every client does when its lock or its whole cluster disappears without its consent.

import assert from "node:assert/strict";
import { connect } from "../../../../src/client/index.ts";
import { patient } from "../../../sdk/time.ts";
import { at } from "../../../support/nodes/cluster.ts";
import { assertSafe } from "../../../support/stalls.ts";
import { type Context, expect, replaceNode, type Scenario } from "../scenario.ts";
import { post } from "./disturbances.ts";

async function releaseByToken(context: Context): Promise<void> {
  const { leaseId, token } = at((await context.other.check(context.name)).holders, 0);
  await post(context, `/v1/locks/${context.name}:release`, { lease_id: leaseId, token });
}

/** Replaces the node by an empty one, where another owner gets the same lease id, lock and token as the client. */
async function wipe(context: Context, { outlastsLease }: { readonly outlastsLease: boolean }): Promise<void> {
  const { name, cluster, proxy, other, hold, enqueue } = context;
  const [lock, waiting] = [await hold(), await enqueue()];
  const { holders } = await other.check(name);
  await other.close();
  proxy.cut(true);
  await expect(lock.state(), { held: true });
  const { leaseId, token } = at(holders, 0);
  await replaceNode(cluster);
  // With the same owner, the service itself sees no difference.
  for (let id = 1; id <= leaseId; id++) await post(context, "/v1/leases", { owner: name, ttl_ms: 300_000 });
  // A client that was paused may have given up a grant.
  for (let used = 1; used < token; used++)
    await post(context, `/v1/locks/${name}-${used}:acquire`, { lease_id: leaseId });
  await post(context, `/v1/locks/${name}:acquire`, { lease_id: leaseId });
  await using observer = await connect(at(cluster.sites, 0).grpc, patient);
  const before = at((await observer.check(name)).holders, 0);
  const since = performance.now();
  assert.deepEqual([before.leaseId, before.token], [leaseId, token]);

  if (!outlastsLease) proxy.cut(false);
  assert.match((await lock.lost()).reason ?? "", outlastsLease ? /^(unreachable|expired)$/ : /^revoked$/);
  await expect(lock.unlock(), { error: "LOST" });
  proxy.cut(false);
  await expect((await hold({ names: [`${name}/later`] })).unlock());

  const passedMs = performance.now() - since;
  const [after] = (await observer.check(name)).holders;
  assertSafe(after?.leaseId === leaseId && after.token === token, "the client has ended the grant of its successor");
  // Each pause of the node extends all leases.
  const metrics = await (await fetch(`${at(cluster.sites, 0).http}/metrics`)).text();
  const pausedMs = 1_000 * Number(/^lockmgr_lease_stalled_seconds\S* (\S+)$/m.exec(metrics)?.[1]);
  assert.ok(
    after.remainingMs <= before.remainingMs - passedMs + pausedMs + 2,
    "the lease of the successor was renewed",
  );
  await observer.releaseGrant(after);
  const { holder } = await observer.verify(name, await waiting.token());
  await expect(waiting.unlock());
  assert.notEqual(holder?.leaseId ?? leaseId, leaseId);
}

export const accidentScenarios: readonly Scenario[] = [
  {
    rule: "accident: a lock that another client releases with its token is lost, and own releases are no loss",
    run: async (context) => {
      const { name, hold } = context;
      const [lock, kept] = [await hold(), await hold({ names: [`${name}/kept`] })];
      for (let round = 0; round < 5; round++) await expect((await hold({ names: [`${name}/own`] })).unlock());
      await releaseByToken(context);
      await expect(lock.lost(), { reason: "forced" });
      await expect(lock.unlock(), { error: "LOST", reason: "forced" });
      await expect(kept.unlock());
    },
  },
  {
    rule: "accident: a release by another client is noticed after a reconnect",
    run: async (context) => {
      const lock = await context.hold();
      context.proxy.cut(true);
      await releaseByToken(context);
      context.proxy.cut(false);
      await expect(lock.lost(), { reason: "forced" });
    },
  },
  {
    rule: "accident: a release by another client is reported by a block that ends before the reconnect",
    run: async (context) => {
      const { hold, request, proxy } = context;
      const lock = await hold();
      proxy.cut(true);
      // Such a request fails only when the client knows of the outage, and has seen all earlier commands.
      const outage = () => expect(request({ waitMs: 300 }).response, { error: "UNREACHABLE" });
      await releaseByToken(context);
      await outage();
      const ended = lock.unlock();
      await outage();
      proxy.cut(false);
      await expect(ended, { error: "LOST", reason: "forced" });
    },
  },
  {
    rule: "accident: a lease is lost at a wiped node, where its id belongs to another client",
    nodes: 1,
    needsFirstTokens: true,
    run: (context) => wipe(context, { outlastsLease: false }),
  },
  {
    rule: "accident: a lease that has run out is not ended at a wiped node",
    nodes: 1,
    needsFirstTokens: true,
    connect: { ttlMs: 6_000 },
    run: (context) => wipe(context, { outlastsLease: true }),
  },
];
