// What every client does when the whole service is unavailable for longer than the ttl, and keeps its data.

import assert from "node:assert/strict";
import { setTimeout as pause } from "node:timers/promises";
import { at } from "../../../support/nodes/cluster.ts";
import { passes } from "../../../support/nodes/tcp-proxy.ts";
import { assertSafe } from "../../../support/stalls.ts";
import { assertNewer, type Context, expect, type Scenario } from "../scenario.ts";

/** A paused node gives a lease only the time that it had left, in which the client must connect again. */
const connect = { ttlMs: 6_000 };

/** The client waits ahead of one whose lease outlasts the outage. */
export async function keepOrder(context: Context, outage: () => Promise<unknown>): Promise<void> {
  const { name, other, enqueue, hold, untilLockHas } = context;
  const holder = await other.acquire(name);
  const [first, second] = [await enqueue(), await enqueue()];
  const last = other.withLock(name, ({ token }) => token);
  // After a failure of the scenario, closing the other client rejects it.
  last.catch(() => undefined);
  await untilLockHas({ holders: 1, waiters: 3 });
  const queue = async () => (await other.waiters(name)).map(({ request }) => request);
  const before = await queue();
  await outage();
  await hold({ names: [`${name}/later`] });
  assert.deepEqual(await queue(), before);
  await holder.release();
  for (const each of [first, second]) {
    await each.token();
    await expect(each.unlock());
  }
  assertNewer(await last, await second.token());
}

export const outageScenarios: readonly Scenario[] = [
  {
    rule: "a queue keeps its order through an outage of more than the ttl, if the node is paused",
    nodes: 1,
    connect,
    run: (context) =>
      keepOrder(context, async () => {
        const node = at(context.cluster.nodes, 0);
        node.signal("SIGSTOP");
        await pause(connect.ttlMs + 1_000);
        node.signal("SIGCONT");
      }),
  },
  {
    rule: "a queue keeps its order through an outage of more than the ttl, if the node restarts",
    nodes: 1,
    connect,
    run: (context) =>
      keepOrder(context, async () => {
        await context.cluster.kill(0);
        await pause(connect.ttlMs);
        await context.cluster.restart(0);
      }),
  },
  {
    rule: "a grant that arrives in an outage of more than the ttl reaches the program only after a renewal",
    nodes: 1,
    connect,
    run: async ({ name, other, enqueue, cluster, driver, proxy }) => {
      const node = at(cluster.nodes, 0);
      const holder = await other.acquire(name);
      const waiting = await enqueue();
      proxy.treat("back", { type: "hold" });
      await holder.release();
      const { token } = at((await other.check(name)).holders, 0);
      node.signal("SIGSTOP");
      // The client finds the grant on its connection when it continues, perhaps before its timers run.
      driver.signal("SIGSTOP");
      await pause(connect.ttlMs);
      proxy.treat("back", passes);
      driver.signal("SIGCONT");
      const early = await Promise.race([waiting.response, pause(1_000)]);
      assertSafe(early?.token === undefined, "a grant has reached the program after the deadline of its lease");
      node.signal("SIGCONT");
      await expect(waiting.response, { token });
      await expect(waiting.unlock());
    },
  },
];
