// Real nodes in three regions: any of them names the busy client of another, and a member that is gone.

import * as assert from "uvu/assert";
import { command } from "../../cli/commands.ts";
import { at, type Cluster, startCluster } from "../../support/nodes/cluster.ts";
import { until } from "../../support/patience.ts";
import { suite } from "../../support/suite.ts";

interface Listed {
  readonly node_id: string;
  readonly clients: readonly { readonly owner: string }[];
  readonly cluster_clients: {
    readonly clients: readonly { readonly node_id: string; readonly owner: string }[];
    readonly missing: readonly { readonly node_id: string; readonly reason: string }[];
  };
}

const test = suite<{ cluster: Cluster }>("cluster/busiest-clients");
test.before(async (context) => {
  context.cluster = await startCluster({ size: 1, regions: 3 });
});
test.after(({ cluster }) => cluster?.stop());

async function listedAt({ sites }: Cluster, node: number): Promise<Listed> {
  return JSON.parse((await command(["top", "--clients", "--json", "--endpoints", at(sites, node).grpc])).stdout);
}

test("one endpoint names the busy client of another member, and then that member as missing", async ({ cluster }) => {
  const { node_id: other } = await listedAt(cluster, 1);
  const body = JSON.stringify({ owner_id: "busy", ttl_seconds: 60 });
  const call = async (): Promise<string> =>
    (await fetch(`${at(cluster.sites, 1).http}/v1/lease`, { method: "POST", body })).text();
  await until("the busy client is the first", async () => {
    await Promise.all(Array.from({ length: 20 }, call));
    const { clients, missing } = (await listedAt(cluster, 0)).cluster_clients;
    return missing.length === 0 && clients[0]?.owner === "busy" && clients[0].node_id === other;
  });
  assert.not.ok((await listedAt(cluster, 0)).clients.some(({ owner }) => owner === "busy"));
  await cluster.kill(1);
  await until("a member is missing", async () => (await listedAt(cluster, 0)).cluster_clients.missing.length > 0);
  const { clients, missing } = (await listedAt(cluster, 0)).cluster_clients;
  assert.equal(missing, [{ node_id: other, reason: "no-report" }]);
  assert.not.ok(clients.some(({ node_id }) => node_id === other));
});

test.run();
