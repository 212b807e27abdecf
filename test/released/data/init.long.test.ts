// The folders that `init` of a release has written stay usable. They contain keys, so the release writes them here.

import { deepEqual, equal, match, ok } from "node:assert/strict";
import { cpSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { connect as tlsConnect } from "node:tls";
import { connect } from "../../../src/client/index.ts";
import { buildRelease, isSince, lastRelease, testedReleases } from "../../../tools/releases.ts";
import { quickReload } from "../../deploy/runbook/operator.ts";
import { type SecureCluster, secureCluster } from "../../deploy/secure-cluster.ts";
import { patienceMs, slowly, until } from "../../support/patience.ts";
import { run } from "../../support/run.ts";
import { suite } from "../../support/suite.ts";

const test = suite("released/data/init");

function connectAs(cluster: SecureCluster, name: string) {
  const times = { ttlMs: 600_000, connectTimeoutMs: patienceMs, requestTimeoutMs: patienceMs };
  return connect([], { ...times, profile: cluster.path(name) });
}

for (const release of testedReleases.filter((name) => isSince("05462bb5", name))) {
  test(`a cluster of ${release} keeps its lock in today's node, and today's commands change it`, async () => {
    const old = join(await buildRelease(release), "dist/src/cli/main.js");
    await using cluster = secureCluster();
    await cluster.type("lockmgr init cluster --nodes n1=n1.example", old);
    await cluster.type("lockmgr add-principal cluster billing --hold billing/", old);
    // The release begins these changes, and today's commands finish them.
    const canReplace = isSince("c571f2e0", release);
    if (canReplace) {
      await cluster.type("lockmgr replace-token cluster billing", old);
      await cluster.type("lockmgr replace-ca cluster --step 1", old);
    }
    await cluster.type("lockmgr serve --dir cluster/n1", old);
    await cluster.untilServing("n1");
    await using billing = await connectAs(cluster, "billing");
    const { token } = await billing.acquire("billing/kept");

    await cluster.kill("n1");
    if (canReplace) {
      await cluster.type("lockmgr replace-token cluster billing --finish");
      for (const step of [2, 3]) await cluster.type(`lockmgr replace-ca cluster --step ${step}`);
    }
    await cluster.type("lockmgr add-principal cluster mail --hold mail/");
    await cluster.type("lockmgr renew-certificates cluster");
    await cluster.type("lockmgr serve --dir cluster/n1");
    await cluster.untilServing("n1");
    await cluster.type("lockmgr add-node cluster n2=n2.example");
    await cluster.type("lockmgr serve --dir cluster/n2");
    await until(
      "both nodes vote",
      async () => {
        const members = await cluster.type("lockmgr --profile cluster/operator member list");
        return members.match(/ (leader|follower) /g)?.length === 2;
      },
      slowly,
    );

    equal((await billing.verify("billing/kept", token)).current, true);
    await using mail = await connectAs(cluster, "mail");
    ok((await mail.acquire("mail/new")).token > token);
  });
}

/** The gRPC port of a node, which `init` has chosen with its peer port. */
const portOf = (cluster: SecureCluster, node: string): number =>
  Number(/^GRPC_PORT=(\d+)/m.exec(readFileSync(cluster.path(node, "lockmgr.env"), "utf8"))?.[1]);

/** The ports of a node that accept the key in a folder. The peer port counts if it responds at all. */
async function portsAccepting(cluster: SecureCluster, node: string, folder: string): Promise<string[]> {
  const [ca = "", cert = "", key = ""] = ["ca.pem", "node.pem", "node.key"].map((file) => cluster.path(folder, file));
  const port = portOf(cluster, node);
  const grpc = await cluster
    .type(`lockmgr ls --endpoints localhost:${port} --ca ${ca} --cert ${cert} --key ${key}`)
    .catch((error: Error) => void match(error.message, /the certificate of \S+ is revoked/));
  const flags = ["-s", "--noproxy", "*", "-o", "/dev/null", "-w", "%{http_code}", "--cacert", ca, "--cert", cert];
  const http = await run("curl", [...flags, "--key", key, `https://localhost:${cluster.httpPort(node)}/v1/backup`]);
  match(http.stdout, /^(200|401)$/);
  const responds = await new Promise((resolve) => {
    const files = { ca: readFileSync(ca), cert: readFileSync(cert), key: readFileSync(key) };
    const socket = tlsConnect({ host: "127.0.0.1", port: port + 1, ...files });
    socket.on("error", () => undefined).once("close", () => resolve(socket.bytesRead > 0));
    socket.once("data", () => socket.destroy()).write("not a handshake");
  });
  return [grpc !== undefined && "gRPC", http.stdout === "200" && "HTTP", responds && "peer"].filter(
    (name) => typeof name === "string",
  );
}

test("no port accepts a removed node's keys once the confirmation succeeds, and other keys keep working", async () => {
  const old = join(await buildRelease(lastRelease), "dist/src/cli/main.js");
  await using cluster = secureCluster();
  writeFileSync(cluster.path("../reload.cjs"), quickReload);
  const serve = async (node: string, commandLine?: string) => {
    await cluster.kill(node, "SIGTERM");
    await cluster.type(
      `THREADS=shared NODE_OPTIONS="-r ./reload.cjs" lockmgr serve --dir cluster/${node}`,
      commandLine,
    );
  };
  const operate = (line: string) => cluster.type(`lockmgr --profile cluster/operator ${line}`);
  const confirm = () => operate("health --expect cluster --timeout 1m");
  const keepKey = (copy: string) => {
    for (const file of ["ca.pem", "node.pem", "node.key"]) cpSync(cluster.path("n3", file), cluster.path(copy, file));
  };
  const remove = async () => {
    await operate("member remove n3");
    await cluster.type("lockmgr remove-node cluster n3");
    await cluster.kill("n3");
    rmSync(cluster.path("n3"), { recursive: true });
  };
  const all = ["gRPC", "HTTP", "peer"];

  await cluster.type("lockmgr init cluster --nodes n1=n1.example,n2=n2.example,n3=n3.example", old);
  const port = portOf(cluster, "n3");
  keepKey("../first");
  await cluster.type("lockmgr renew-certificates cluster", old);
  keepKey("../renewed");
  for (const node of ["n1", "n2", "n3"]) await serve(node, old);
  await confirm();
  await using client = await connectAs(cluster, "operator");
  const { token } = await client.acquire("kept");
  deepEqual(await portsAccepting(cluster, "n1", "../renewed"), all);

  // A node of each version loads the revocation: n1 when it starts, and n2 while it runs.
  await remove();
  await serve("n1");
  await cluster.untilServing("n1");
  await confirm();
  deepEqual(await portsAccepting(cluster, "n1", "../first"), []);
  deepEqual(await portsAccepting(cluster, "n2", "../renewed"), []);
  deepEqual(await portsAccepting(cluster, "n1", "n2"), all);
  await serve("n2");
  await cluster.untilServing("n2");

  // The same id, host and port. The other nodes get no file.
  await cluster.type(`lockmgr add-node cluster n3=localhost:${port} --update-profiles`);
  await serve("n3");
  await confirm();
  deepEqual(await portsAccepting(cluster, "n3", "../first"), []);
  keepKey("../again");
  await cluster.type("lockmgr renew-certificates cluster");
  await confirm();
  deepEqual(await portsAccepting(cluster, "n1", "../again"), all);

  // This time, today's nodes load the revocation while they run.
  await remove();
  await confirm();
  deepEqual(await portsAccepting(cluster, "n1", "../again"), []);

  for (const node of ["n1", "n2"]) {
    await serve(node, old);
    await cluster.untilServing(node);
  }
  equal((await client.verify("kept", token)).current, true);
});

test.run();
