// What a browser gets through nginx and HAProxy when the nodes change.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { text } from "node:stream/consumers";
import { Operator } from "../../deploy/runbook/operator.ts";
import { Missing } from "../../support/needs.ts";
import { freePort } from "../../support/nodes/ports.ts";
import type { Report } from "../../support/report.ts";
import { type Deployment, type ReverseProxy, sendHttp, withDeployment, withProxies } from "./deployment.ts";

const browser = { "user-agent": "Mozilla/5.0 (X11; Linux x86_64)", "sec-fetch-site": "same-origin" };

/** The nodes that respond to six requests, each on a new connection. */
async function nodesFor(proxy: ReverseProxy, access: Pick<Deployment, "proof">, headers = {}): Promise<string[]> {
  const nodes = new Set<string>();
  for (let count = 0; count < 6; count += 1) {
    const response = await sendHttp(proxy, access, { path: "/v1/status", headers });
    const body = await text(response);
    assert.equal(response.statusCode, 200, body);
    nodes.add(JSON.parse(body).nodeId ?? assert.fail(body));
  }
  return [...nodes];
}

export async function runBrowsers(report: Report): Promise<void> {
  for (const name of ["nginx", "haproxy"]) {
    const need = await withDeployment(async (deployment) => {
      const { cluster, proxies } = deployment;
      const proxy = proxies.find((each) => each.name === name) ?? assert.fail(name);
      // HAProxy needs no such rule, because it checks the health of the nodes.
      if (name === "nginx") {
        await report.rule("nginx: a client that is no browser uses all nodes", async () => {
          assert.equal((await nodesFor(proxy, deployment, { "user-agent": "curl/8.0" })).length, 3);
        });
      }
      await report.rule(`${name}: a browser stays on one node, and on one other when that node dies`, async () => {
        const before = await nodesFor(proxy, deployment, browser);
        assert.equal(before.length, 1, before.join());
        await cluster.kill(Number(before[0]?.at(-1)) - 1);
        const after = await nodesFor(proxy, deployment, browser);
        assert.equal(after.length, 1, after.join());
        assert.notDeepEqual(after, before);
      });
    });
    if (need !== null) throw new Missing(need);
  }
  await runNewNodes(report);
}

async function runNewNodes(report: Report): Promise<void> {
  await using operator = new Operator();
  const { path, httpPort } = operator.cluster;
  await operator.found();
  // `type` moves each NAME.example to loopback, but this name is only ever sent in a header.
  await operator.type("lockmgr add-proxy cluster 127.0.0.1 'locks'.example");
  const proof = { caFile: path("operator/ca.pem"), token: readFileSync(path("operator/token"), "utf8").trim() };
  const assertAccepts = async (node: string) => {
    const site = { grpcPort: await freePort(), httpPort: httpPort(node) ?? assert.fail(node) };
    const need = await withProxies([site, site, site], path("ca/proxy"), async (proxies) => {
      for (const proxy of proxies) {
        const at = (host: string) => nodesFor(proxy, { proof }, { ...browser, host, origin: `https://${host}` });
        assert.deepEqual(await at("locks.example:8080"), [node]);
        await assert.rejects(at("foreign.example:8080"), /HTTP_ORIGINS/);
      }
    });
    if (need !== null) throw new Missing(need);
  };
  for (const [task, node] of [
    ["Add a node", "n4"],
    ["Restore the cluster", "n5"],
  ] as const) {
    await report.rule(
      `after "${task}", the new node accepts the console at the proxy's name, and at no other`,
      async () => {
        await operator.follow(task, "none");
        await assertAccepts(node);
      },
    );
  }
}
