// The steps of "Behind a proxy" in DEPLOYMENT.md, for a cluster of `init` and each of the two proxies.

import assert from "node:assert/strict";
import { readFileSync, statSync } from "node:fs";
import { connect } from "../../../src/client/index.ts";
import { buildRelease, isTested } from "../../../tools/releases.ts";
import { Operator } from "../../deploy/runbook/operator.ts";
import { Missing } from "../../support/needs.ts";
import type { Report } from "../../support/report.ts";
import { patient } from "../clients/scenario.ts";
import { launchBrowser, untilShown, withTab } from "../console/browser.ts";
import { addressOf, type ReverseProxy, withProxies } from "./deployment.ts";

export async function runInitCluster(report: Report): Promise<void> {
  await using operator = new Operator();
  const { path, profile, httpPort, type } = operator.cluster;
  const behindProxies = async (use: (proxy: ReverseProxy) => Promise<void>) => {
    const grpcPorts = profile("operator")
      .endpoints.split(",")
      .map((endpoint) => Number(new URL(endpoint).port));
    const sites = operator
      .running()
      .map((node, index) => ({ grpcPort: grpcPorts[index] ?? 0, httpPort: httpPort(node) ?? 0 }));
    const need = await withProxies(
      sites,
      path("ca/proxy"),
      async (proxies) => void (await Promise.all(proxies.map(use))),
    );
    if (need !== null) throw new Missing(need);
  };
  const open = (proxy: ReverseProxy, connectTimeoutMs = patient.connectTimeoutMs) =>
    connect(`https://${addressOf(proxy)}`, { ...patient, connectTimeoutMs, profile: path("operator") });
  const takesLock = async (proxy: ReverseProxy) => {
    await using client = await open(proxy);
    assert.ok((await client.withLock(proxy.name, ({ token }) => token)) > 0);
  };
  const change = async (line: string) => {
    const printed = await operator.type(line);
    await operator.deliver();
    await operator.assertConfirmed();
    return printed;
  };

  if (isTested("3bb8e2fe")) {
    await operator.found(`${await buildRelease("3bb8e2fe")}/dist/src/cli/main.js`);
    await report.rule(
      "add-proxy asks for a renewal in a folder of 0.5.0, whose nodes both proxies reject",
      async () => {
        assert.match(await type("lockmgr add-proxy cluster 127.0.0.1 localhost"), /lockmgr renew-certificates cluster/);
        assert.equal(statSync(path("ca/proxy/proxy.pem")).mode & 0o777, 0o600);
        await behindProxies((proxy) => assert.rejects(open(proxy, 2_000)));
      },
    );
  } else {
    await operator.found();
    await report.rule("add-proxy issues a certificate that only its owner can read", async () => {
      await type("lockmgr add-proxy cluster 127.0.0.1 localhost");
      assert.equal(statSync(path("ca/proxy/proxy.pem")).mode & 0o777, 0o600);
    });
  }
  await report.rule("after the renewal, a library and the console work through both proxies", async () => {
    const former = readFileSync(path("ca/proxy/proxy.pem"), "utf8");
    assert.match(await change("lockmgr renew-certificates cluster"), /proxy\.pem to .* the proxy, and reload it/);
    assert.notEqual(readFileSync(path("ca/proxy/proxy.pem"), "utf8"), former);
    const browser = await launchBrowser();
    if (typeof browser === "string") throw new Missing(browser);
    await behindProxies(async (proxy) => {
      await using client = await open(proxy);
      await client.acquire(`through/${proxy.name}`);
      const use: Parameters<typeof withTab>[1] = async ({ page, visit }) => {
        await visit("locks");
        await page.getByLabel("Token").fill(readFileSync(path("operator/token"), "utf8").trim());
        await page.keyboard.press("Enter");
        await untilShown(page, `through/${proxy.name}`);
      };
      await withTab({ browser, http: `https://localhost:${proxy.httpPort}` }, use, { ignoreHTTPSErrors: true });
    }).finally(() => browser.close());
  });
  await report.rule("the certificate of a proxy has no rights in the cluster", async () => {
    const { endpoints, caFile } = profile("operator");
    const tls = { caFile, certFile: path("ca/proxy/proxy.pem"), keyFile: path("ca/proxy/proxy.pem") };
    await assert.rejects(connect(endpoints, { tls, connectTimeoutMs: 2_000 }));
  });
  await report.rule("both proxies work after each step of replace-ca", async () => {
    for (const step of [1, 2, 3]) {
      await change(`lockmgr replace-ca cluster --step ${step}`);
      await behindProxies(takesLock);
    }
  });
}
