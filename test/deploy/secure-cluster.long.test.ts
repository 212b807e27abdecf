// The secure cluster of DEPLOYMENT.md, with the commands of that page and of RUNBOOK.md.

import { deepEqual, equal, match, notEqual, ok, rejects } from "node:assert/strict";
import { readdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { connect } from "../../src/client/index.ts";
import { patienceMs, slowly, until } from "../support/patience.ts";
import { root, run } from "../support/run.ts";
import { suite } from "../support/suite.ts";
import { commandsOf, type SecureCluster, secureCluster } from "./secure-cluster.ts";

const test = suite("the secure cluster of the manual");
const founders = ["n1", "n2", "n3"];
const list = "lockmgr --profile cluster/operator member list";

function connectAs(cluster: SecureCluster, name: string) {
  const { endpoints, caFile, tokenFile } = cluster.profile(name);
  const times = { ttlMs: 60_000, renewMs: 200, connectTimeoutMs: patienceMs, requestTimeoutMs: patienceMs };
  return connect(endpoints, { ...times, tls: { caFile }, tokenFile });
}

const untilWithoutRisk = (cluster: SecureCluster, voters: number) =>
  until(
    `${voters} members vote without a risk`,
    async () => {
      const table = await cluster.type(list);
      return table.match(/ (leader|follower) /g)?.length === voters && !/RISKS|learner/.test(table);
    },
    slowly,
  );

async function verifiedCertificate(cluster: SecureCluster, node: string): Promise<string> {
  await cluster.untilServing(node);
  const files = ["-CAfile", cluster.profile("operator").caFile, cluster.file(node, "TLS_CERT")];
  for (const purpose of ["sslserver", "sslclient"]) {
    const { code, output } = await run("openssl", ["verify", "-x509_strict", "-purpose", purpose, ...files]);
    equal(code, 0, output);
  }
  return readFileSync(cluster.file(node, "TLS_CERT"), "utf8");
}

async function renewUnderLoad(cluster: SecureCluster, command: string): Promise<void> {
  await using client = await connectAs(cluster, "operator");
  const certificates = () => Promise.all(founders.map((node) => verifiedCertificate(cluster, node)));
  const before = await certificates();
  const tokens: number[] = [];
  let isDone = false;
  const work = async () => {
    while (!isDone) await client.withLock("busy", { waitMs: patienceMs }, async ({ token }) => tokens.push(token));
  };
  const renewal = cluster
    .type(command)
    .then(() => cluster.type("lockmgr --profile cluster/operator health --expect cluster"))
    .then(certificates)
    .finally(() => {
      isDone = true;
    });
  const [after] = await Promise.all([renewal, work(), work()]);
  for (const index of founders.keys()) notEqual(after[index], before[index]);
  deepEqual(
    tokens,
    [...new Set(tokens)].sort((a, b) => a - b),
  );
}

test("starts in six commands, and keeps a lock through a renewal, a lost disk, a new principal and a new node", async () => {
  await using cluster = secureCluster();
  const commands = commandsOf("DEPLOYMENT", "A secure cluster").flat();
  ok(commands.length <= 6);
  let output = "";
  for (const command of commands) {
    if (command === list) await Promise.all(founders.map(cluster.untilServing));
    output = await cluster.type(command);
  }
  match(output, /^my turn$/m);
  await untilWithoutRisk(cluster, 3);

  const [addPrincipal = "", renew = "", addNode = ""] = ["Add a principal", "Renew the certificates", "Add a node"].map(
    (heading) => commandsOf("RUNBOOK", heading).flat()[0],
  );
  await using holder = await connectAs(cluster, "operator");
  await holder.withLock("billing/kept", {}, async ({ token, signal }) => {
    ok(token > 1e12, "tokens come from the clock");
    await cluster.type(addPrincipal);
    await renewUnderLoad(cluster, renew);

    await cluster.kill("n1");
    rmSync(cluster.path("n1", "data"), { recursive: true });
    await cluster.type("lockmgr serve --dir cluster/n1");
    await cluster.untilServing("n1");
    await untilWithoutRisk(cluster, 3);

    for (const command of [addNode, "lockmgr serve --dir cluster/n4"]) await cluster.type(command);
    await verifiedCertificate(cluster, "n4");
    await untilWithoutRisk(cluster, 4);

    await using billing = await connectAs(cluster, "billing");
    const take = (name: string) => billing.withLock(name, { waitMs: 0 }, async (lock) => lock.token);
    ok((await take("billing/free")) > token);
    await rejects(take("billing/kept"), { code: "LOCKED" });
    await rejects(take("other"), { code: "FORBIDDEN" });
    equal(signal.aborted, false);
  });
});

test("a folder of init creates its cluster with the environment of the systemd unit, and gets no data", async () => {
  await using cluster = secureCluster();
  await cluster.type("lockmgr init cluster --nodes n1=n1.example");
  const unit = readFileSync(join(root, "deploy", "systemd", "lockmgr.service"), "utf8");
  const defaults = unit
    .match(/(?<=^Environment=).*/gm)
    ?.join(" ")
    .replace("/var/lib/lockmgr", cluster.path("state"));
  const files = readdirSync(cluster.path("n1"));
  await cluster.type(`set -a; ${defaults}; cd cluster/n1; . ./lockmgr.env; lockmgr serve --dir ../n1`);
  await cluster.untilServing("n1");
  ok(readdirSync(cluster.path("n1")).every((name) => files.includes(name)));
});

test("a cluster that is restored on other hosts has its locks, and serves a client with its old CA and token", async () => {
  await using cluster = secureCluster();
  const serve = async (name: string) => cluster.type(`THREADS=shared lockmgr serve --dir cluster/${name}`);
  await cluster.type("lockmgr init cluster --nodes n1=n1.example");
  await serve("n1");
  await cluster.untilServing("n1");
  const { token } = JSON.parse(await cluster.type("lockmgr --profile cluster/operator acquire kept --ttl 5m --json"));
  await cluster.type("lockmgr --profile cluster/operator snapshot save last.backup");
  await cluster.kill("n1");

  await cluster.type("lockmgr restore-cluster cluster last.backup --nodes n2=n2.example,n3=n3.example");
  await Promise.all(["n2", "n3"].map(serve));
  await Promise.all(["n2", "n3"].map(cluster.untilServing));
  await using client = await connectAs(cluster, "operator");
  equal((await client.verify("kept", token)).current, true);
  ok((await client.acquire("new")).token > token);
  ok(!(await cluster.type(list)).includes("may create a cluster"));
});

test.run();
