// Runs the clients through nginx and HAProxy. Waits that outlast the default timeouts of the proxies are in
// timeouts.nightly.test.ts.

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { text } from "node:stream/consumers";
import { connect } from "../../../src/client/index.ts";
import { LockServiceClient } from "../../../src/transport/generated/lockmgr/v1/lock.ts";
import { check } from "../../cluster/clients/native-calls.ts";
import { openSession } from "../../server/transport/api/v1/session-client.ts";
import { patienceMs } from "../../support/patience.ts";
import type { Report } from "../../support/report.ts";
import { run } from "../../support/run.ts";
import { installGrpcurl } from "../../support/toolchains.ts";
import { runThroughProxy } from "../clients/languages.ts";
import { optionsFor, patient } from "../clients/scenario.ts";
import { runStubPrograms } from "../foreign/stubs.ts";
import { runBrowsers } from "./browsers.ts";
import {
  addressOf,
  channelTo,
  type Deployment,
  type ReverseProxy,
  sendHttp,
  untilEvent,
  withDeployment,
} from "./deployment.ts";
import { runInitCluster } from "./init-cluster.ts";
import { runPages } from "./pages.ts";
import { runRetries } from "./retries.ts";
import { pausedNodes, runUnansweredWaiter } from "./silences.ts";

/** `word` selects the client libraries whose name contains it, or a group: "foreign", "init", "browsers" or "retries". */
export async function runProxies(report: Report, word: string): Promise<void> {
  if (word === "" || word === "init") await runInitCluster(report);
  if (word === "" || word === "browsers") await runBrowsers(report);
  if (word === "" || word === "retries") await runRetries(report);
  if (word === "init" || word === "browsers" || word === "retries") return;
  const reason = await withDeployment(async (deployment) => {
    const { cluster, proxies, proof } = deployment;
    await Promise.all(
      proxies.map(({ name, grpcPort: port }) =>
        runThroughProxy(report, name, { cluster, entrance: { port, proof } }, word),
      ),
    );
    // Both proxies have the same nodes, so these runs take turns.
    for (const { name, grpcPort: port } of proxies)
      await runThroughProxy(report, name, { cluster, entrance: { port, proof } }, word, [pausedNodes]);
    if (word === "" || word === "foreign") await runForeignClients(report, deployment);
  });
  if (reason !== null) report.skip("the clients through nginx and HAProxy", reason);
  if (word !== "foreign") await runUnansweredWaiter(report, word);
}

async function runForeignClients(report: Report, deployment: Deployment): Promise<void> {
  const { proxies, proof } = deployment;
  const env = { LOCKMGR_CA: proof.caFile, LOCKMGR_TOKEN: proof.token };
  await Promise.all([
    // The programs run every rule once for each address.
    runStubPrograms(report, "nginx and haproxy", proxies.map(addressOf), env),
    ...proxies.map(async (proxy) => {
      for (const [rule, holds] of Object.entries(rules)) {
        await report.rule(`${proxy.name}: ${rule}`, () => holds(proxy, deployment));
      }
      await runGrpcurl(report, proxy, deployment);
    }),
  ]);
  await runPages(report, deployment);
  await report.rule("both proxies: locks and calls survive the loss of a node", () => loseNode(deployment));
}

const rules: Readonly<Record<string, (proxy: ReverseProxy, deployment: Deployment) => Promise<void>>> = {
  "a session survives more than 1 MiB of requests": async (proxy, deployment) => {
    const stub = new LockServiceClient(...channelTo(proxy, deployment));
    try {
      const session = openSession(stub);
      const open = { owner: "large", ttlMs: BigInt(patient.ttlMs), requestId: "", metadata: "" };
      await session.ask({ $case: "hello", value: { leaseId: 0n, open, afterRevision: 0n } }, "welcome");
      const checks = Array(100).fill({ $case: "check", value: { lock: "x".repeat(512) } });
      for (let bytes = 0; bytes < 1.1 * 2 ** 20; bytes += 100 * 512) {
        await session.hear(session.say(...checks).at(-1) as bigint, "checked");
      }
      session.stream.end();
      assert.equal(await session.ended, null);
    } finally {
      stub.close();
    }
  },
  "a web page of the same origin takes a lock over HTTP, and its event arrives": async (proxy, deployment) => {
    const name = `${proxy.name}/${randomUUID()}`;
    const lock = encodeURIComponent(name);
    const events = await sendHttp(proxy, deployment, { path: `/v1/events?lock=${lock}` });
    const response = await sendHttp(proxy, deployment, {
      path: `/v1/locks/${lock}:acquire`,
      body: { owner: "page", ttl_ms: patienceMs },
      headers: { origin: `https://127.0.0.1:${proxy.httpPort}` },
    });
    assert.match(await text(response), /^\{"granted"/);
    await untilEvent(events, `"kind":"granted","lock":"${name}"`);
  },
};

async function runGrpcurl(report: Report, proxy: ReverseProxy, { proof }: Deployment): Promise<void> {
  const rule = `${proxy.name}: grpcurl takes a lock by reflection`;
  const { command, reason } = await installGrpcurl();
  if (command === null) return report.skip(rule, reason);
  await report.rule(rule, async () => {
    const { output } = await run(String(command[0]), [
      ...["-cacert", proof.caFile, "-H", `authorization: Bearer ${proof.token}`],
      ...["-connect-timeout", String(patienceMs / 1_000)],
      ...["-d", JSON.stringify({ lock_id: randomUUID(), client_id: "grpcurl" })],
      ...[addressOf(proxy), "com.geastalt.lock.grpc.LockService/AcquireLock"],
    ]);
    assert.match(output, /LOCK_STATUS_OK/);
  });
}

/** The proxies use the nodes in turn, so with as many clients as nodes, one is connected to the node that is lost. */
async function loseNode(deployment: Deployment): Promise<void> {
  const { cluster, proxies, proof } = deployment;
  const turns = proxies.flatMap((proxy) => cluster.sites.map(() => proxy));
  const clients = await Promise.all(
    turns.map((proxy) => connect([addressOf(proxy)], { ...patient, ...optionsFor(proof) })),
  );
  try {
    const locks = await Promise.all(clients.map((client) => client.acquire(randomUUID())));
    await cluster.kill(0);
    for (const [index, client] of clients.entries()) {
      const { name, token } = locks[index] as (typeof locks)[number];
      assert.equal((await client.check(name)).holders[0]?.token, token);
    }
    // A stub does not retry, so the proxy itself must avoid the node.
    for (const proxy of turns) {
      const stub = new LockServiceClient(...channelTo(proxy, deployment));
      await check(stub, "x").finally(() => stub.close());
      assert.equal((await sendHttp(proxy, deployment, { path: "/v1/locks/x" })).resume().statusCode, 200);
    }
  } finally {
    await Promise.all(clients.map((client) => client.close()));
  }
}
