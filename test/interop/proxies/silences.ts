// A proxy accepts a client's connections even while no response comes through it. The client cannot tell whether its
// nodes are paused, or whether its hellos arrive and renew its lease (L11).

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { findOrInstall, haproxy } from "../../support/debian.ts";
import { at, withCluster } from "../../support/nodes/cluster.ts";
import { temporaryDirectory } from "../../support/nodes/node-process.ts";
import { freePort } from "../../support/nodes/ports.ts";
import { passes } from "../../support/nodes/tcp-proxy.ts";
import type { Report } from "../../support/report.ts";
import { startServer } from "../../support/servers.ts";
import { runThroughProxy } from "../clients/languages.ts";
import { assertNewer, expect, type Scenario } from "../clients/scenario.ts";
import { keepOrder } from "../clients/scenarios/outages.ts";

const ttlMs = 6_000;

export const pausedNodes: Scenario = {
  rule: "a queue keeps its order while all nodes are paused for more than three times the ttl",
  connect: { ttlMs },
  run: (context) =>
    keepOrder(context, async () => {
      for (const node of context.cluster.nodes) node.signal("SIGSTOP");
      await pause(3.25 * ttlMs);
      for (const node of context.cluster.nodes) node.signal("SIGCONT");
    }),
};

/** With a shared connection to the node, the proxy sends each hello without waiting for any response. */
const sharingSettings = (port: number, nodePort: number): string => `global
  nbthread 1
  maxconn 100
listen lockmgr
  mode http
  http-reuse always
  timeout connect 5s
  timeout client 1h
  timeout server 1h
  bind 127.0.0.1:${port} proto h2
  server node 127.0.0.1:${nodePort} proto h2
`;

const unansweredWaiter = (program: string): Scenario => ({
  rule: "a grant that never reaches its waiter expires, although its hellos arrive",
  connect: null,
  run: async ({ name, other, connect, enqueue, proxy }) => {
    const [directory, port] = [temporaryDirectory(), await freePort()];
    const file = join(directory, "settings");
    writeFileSync(file, sharingSettings(port, proxy.port));
    const server = await startServer(directory, { program, args: ["-db", "-f", file], port, env: {} });
    try {
      await expect(connect({ endpoints: `127.0.0.1:${port}`, ttlMs: 3_000 }));
      const holder = await other.acquire(name);
      const waiting = await enqueue();
      proxy.treat("back", { type: "hold" });
      await holder.release();
      assert.equal(at((await other.check(name)).holders, 0).owner, name);
      const token = await other.withLock(name, { waitMs: 30_000 }, (held) => held.token);
      proxy.treat("back", passes);
      assertNewer(await waiting.token(), token);
      await expect(waiting.unlock());
    } finally {
      await server.stop();
    }
  },
});

/** `word` selects the client libraries whose name contains it. */
export async function runUnansweredWaiter(report: Report, word: string): Promise<void> {
  const { folder, reason } = await findOrInstall(haproxy);
  if (folder === null) return report.skip("the clients through HAProxy with shared connections", reason);
  const scenario = unansweredWaiter(join(folder, haproxy.program));
  await withCluster({ size: 1 }, (cluster) => runThroughProxy(report, "haproxy", { cluster }, word, [scenario]));
}
