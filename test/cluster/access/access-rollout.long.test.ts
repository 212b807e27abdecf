// The steps of "Enable access control on a running cluster" in SECURITY.md, under load.

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { connect } from "../../../src/client/index.ts";
import { patient } from "../../sdk/time.ts";
import { at, withCluster } from "../../support/nodes/cluster.ts";
import { type Site, temporaryDirectory } from "../../support/nodes/node-process.ts";
import { until } from "../../support/patience.ts";
import { suite } from "../../support/suite.ts";
import { authorizationOf, hashOf } from "./access-clients.ts";

const test = suite("cluster/access-rollout");

/** Sends a write until a node responds with its outcome, and returns the fencing token of the grant. */
async function tokenFrom({ http }: Site, path: string, body: object, headers: object): Promise<string> {
  let text = "";
  await until(`${path} has an outcome`, async () => {
    const init = { method: "POST", headers: { ...headers, connection: "close" }, body: JSON.stringify(body) };
    const response = await fetch(`${http}${path}`, init);
    text = await response.text();
    return response.status !== 503;
  });
  const [, token] = /"token":"?(\d+)/.exec(text) ?? [];
  assert.ok(token !== undefined && text.startsWith('{"granted"'), text);
  return token;
}

test("three nodes get an access file one at a time, and every request takes effect once", async () => {
  const ACCESS_FILE = join(temporaryDirectory(), "access.json");
  const billing = { tokens: [hashOf("billing")], hold: ["billing/"] };
  writeFileSync(ACCESS_FILE, JSON.stringify({ principals: { billing }, anonymous: { hold: ["public/"] } }));
  await withCluster({ size: 3, env: { THREADS: "shared" } }, async (cluster) => {
    const endpoints = cluster.sites.map(({ grpc }) => grpc);
    const open = (token?: string) => connect(endpoints, { ...patient, ...(token && { token }) });
    const clients = await Promise.all([open("token-of-billing"), open("token-of-billing"), open(), open()]);
    const prefixOf = (client: number): string => (client < 2 ? "billing/" : "public/");
    const [holder, waiter] = [at(clients, 0), at(clients, 1)];
    let isOver = false;
    const tokens: Record<string, number[]> = { "billing/": [], "public/": [] };
    const load = Promise.all(
      clients.map(async (client, number) => {
        while (!isOver) {
          const lock = await client.acquire(`${prefixOf(number)}busy`);
          tokens[prefixOf(number)]?.push(lock.token);
          await lock.release();
        }
      }),
    );
    const steps = async (): Promise<void> => {
      const held = await holder.acquire("billing/held");
      const waiting = waiter.acquire("billing/held", { context: "waiter" });
      waiting.catch(() => undefined);
      await until("the request waits", async () => (await holder.waiters("billing/held")).length === 1);
      for (const node of cluster.sites.keys()) {
        await cluster.kill(node);
        await cluster.restart(node, { ACCESS_FILE });
        // Each node gets the first attempt of a request, and all others get a retry.
        for (const [number, name] of ["billing", ""].entries()) {
          for (const first of cluster.sites.keys()) {
            const path = `/v1/locks/${encodeURIComponent(`${prefixOf(2 * number)}${node}-${first}`)}:acquire`;
            const body = { owner: `script ${name}`, ttl_ms: 300_000, request_id: path };
            const through = (site: Site) => tokenFrom(site, path, body, authorizationOf(name));
            const token = await through(at(cluster.sites, first));
            assert.equal(await Promise.all(cluster.sites.map(through)), [token, token, token]);
          }
        }
        const marks = Object.values(tokens).map((granted) => ({ granted, count: granted.length }));
        await until("the load goes on", () => marks.every(({ granted, count }) => granted.length > count + 2));
      }
      isOver = true;
      await load;
      assert.is((await holder.waiters("billing/held")).length, 1);
      assert.is(held.state, "held");
      await held.release();
      await (await waiting).release();
      for (const [number, client] of clients.entries()) {
        assert.equal((await client.check(`${prefixOf(number)}busy`)).holders, []);
      }
      for (const granted of Object.values(tokens)) {
        assert.ok(granted.every((token, place) => place === 0 || token > at(granted, place - 1)));
      }
    };
    try {
      await Promise.all([load, steps()]);
    } finally {
      isOver = true;
      await Promise.all(clients.map((client) => client.close()));
    }
  });
});

test.run();
