// What `health --strict` demands of each endpoint, and the warnings about files and room, with real nodes.

import { deepEqual, equal, match } from "node:assert/strict";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";
import { accessFileOf, authorizationOf } from "../cluster/access/access-clients.ts";
import { newAuthority, writeCertificates } from "../support/certificates.ts";
import { at, leaderOf, startSites, withCluster, withLogsOnFailure } from "../support/nodes/cluster.ts";
import { kill, launch, planSites, type Site, temporaryDirectory } from "../support/nodes/node-process.ts";
import { until } from "../support/patience.ts";
import { suite } from "../support/suite.ts";
import { command } from "./commands.ts";
import { kindsOf, strictHealth } from "./health.ts";

const test = suite("cli/health-evidence");

const small = { THREADS: "shared", LOCK_TABLE_BYTES_MAX: "100000" };
const tokenOf = (name: string) => ({ LOCKMGR_TOKEN: `token-of-${name}` });
const preloading = (code: string) => ({ NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(code)}` });

/** Takes locks until one is rejected. */
async function fill({ http }: Site, principal = ""): Promise<void> {
  const request = { method: "POST", headers: authorizationOf(principal), body: '{"owner":"a","ttl_ms":300000}' };
  for (let count = 0; ; count++) {
    const response = await fetch(`${http}/v1/locks/${principal}${count}:acquire`, request);
    await response.text();
    if (!response.ok) return equal(response.status, 429);
  }
}

async function untilCluster({ http }: Site, pattern: RegExp, principal = ""): Promise<void> {
  const read = async () => (await fetch(`${http}/v1/cluster`, { headers: authorizationOf(principal) })).text();
  await until(`the cluster matches ${pattern}`, async () => pattern.test(await read()));
}

test("a follower shows that the leader's table is full, and an endpoint without a leader is named", () =>
  withCluster({ size: 2, env: small }, async (cluster) => {
    const leading = await leaderOf(cluster);
    const [leader, follower] = [at(cluster.sites, leading), at(cluster.sites, 1 - leading)];
    await untilCluster(follower, /"admission":\{"limit":""\},"tolerated_failures":0/);
    await fill(leader);
    await untilCluster(follower, /"limit":"lock-table-full"/);
    const [strict, plain] = await Promise.all([
      strictHealth([follower.grpc]),
      command(["health", "--timeout=1h", `--endpoints=${follower.grpc}`]),
    ]);
    deepEqual(kindsOf(strict), [`locks-rejected ${follower.nodeId}`, `lock-table-full ${leader.nodeId}`]);
    deepEqual([plain.code, plain.stdout], [70, "unhealthy: 3 warnings\n"]);

    await cluster.kill(leading);
    const alone = await command(["health", "--strict", "--timeout=1s", `--endpoints=${leader.grpc},${follower.grpc}`]);
    deepEqual([alone.code, alone.stdout], [70, "unhealthy: no endpoint serves\n"]);
    match(
      alone.stderr,
      new RegExp(`${leader.grpc} does not serve \\(connection refused.*\n.*${follower.grpc} reaches no`),
    );
  }));

test("without --strict, health names the endpoints that have no data", () =>
  withCluster({ size: 1, env: small }, async ({ sites }) => {
    const empty = at(await planSites(1, temporaryDirectory()), 0);
    const node = launch(empty, { env: { ...small, CREATE_CLUSTER: "false" } });
    try {
      await until("the empty node waits", () => node.stdout().includes("waiting for the log of an existing cluster"));
      const args = ["health", "--timeout=1h", `--endpoints=${at(sites, 0).grpc},${empty.grpc}`];
      const [text, json] = await Promise.all([command(args), command([...args, "--json"])]);
      const line = `healthy: the cluster has a leader; not confirmed to serve: ${empty.grpc} (see --strict)\n`;
      deepEqual([text.code, text.stdout], [0, line]);
      deepEqual(JSON.parse(json.stdout).unconfirmed, [empty.grpc]);
    } finally {
      await kill(node);
    }
  }));

test("a tenant at its quota is healthy, a used-up share is not, and each address of a name counts", async () => {
  const file = join(temporaryDirectory(), "access.json");
  const tenant = { hold: ["tenant"], limits: { locks: 1 } };
  writeFileSync(file, accessFileOf({ operator: { manage: [""] }, tenant, greedy: { hold: ["greedy"] } }));
  await withCluster({ size: 1, env: { ...small, ACCESS_FILE: file, LISTEN_HOST: "127.0.0.1" } }, async ({ sites }) => {
    const site = at(sites, 0);
    const get = async (path: string, name: string) =>
      (await fetch(`${site.http}${path}`, { headers: authorizationOf(name) })).text();
    await get("/v1/backup", "operator");
    await fill(site, "tenant");
    match(await get("/v1/cluster", "operator"), /"access_digest":"\w+"/);
    match(await get("/v1/cluster", "tenant"), /"access_digest":""/);

    const twoAddresses = preloading(
      'import dns from "node:dns"; dns.promises.lookup = async () => [1, 2].map((n) => ({ address: "127.0.0." + n }));',
    );
    const byName = () => strictHealth([`localhost:${site.grpcPort}`], { ...tokenOf("tenant"), ...twoAddresses });
    deepEqual(await byName(), { healthy: true, warnings: [] });
    const broken = createServer((socket) => socket.destroy()).listen(site.grpcPort, "127.0.0.2");
    await once(broken, "listening");
    const { warnings } = await byName().finally(() => broken.close());
    match(warnings.map(({ message }) => message).join(), /^the endpoint localhost:\d+ at 127\.0\.0\.2 does not serve/);

    await fill(site, "greedy");
    await untilCluster(site, /no room for new locks of greedy/, "operator");
    const as = (name: string) => strictHealth([site.grpc], tokenOf(name));
    const [own, other] = await Promise.all([as("greedy"), as("tenant")]);
    deepEqual(kindsOf(own), ["locks-rejected node-1", "share-used-up node-1"]);
    deepEqual(kindsOf(other), ["share-used-up node-1"]);
    match(at(other.warnings, 0).message, /of a principal$/);
  });
});

test("wrong files, an old backup and a low disk are named, and so is a certificate that the caller rejects", async () => {
  const [folder, authority, second] = [temporaryDirectory(), newAuthority(), newAuthority("second")];
  const host = { ips: ["127.0.0.1"] };
  const own = writeCertificates(join(folder, "own"), authority.issue(host), authority);
  const other = writeCertificates(join(folder, "other"), second.issue(host), authority, second);
  const peer = writeCertificates(join(folder, "peer"), authority.issue(host), authority);
  const issuer = createServer((socket) => socket.destroy())
    .listen(0, "127.0.0.1")
    .unref();
  await once(issuer, "listening");
  const jwt = {
    issuer: "i",
    audience: "a",
    keys_url: `http://127.0.0.1:${(issuer.address() as { port: number }).port}`,
  };
  const access = join(folder, "access.json");
  writeFileSync(access, JSON.stringify({ ...JSON.parse(accessFileOf({ operator: { manage: [""] } })), jwt }));
  const fullDisk = preloading(
    'import fs from "node:fs"; import module from "node:module"; const { statfs } = fs.promises;' +
      "fs.promises.statfs = async (path) => ({ ...(await statfs(path)), blocks: 1e7, bfree: 1e6, bavail: 1e6 });" +
      "module.syncBuiltinESMExports();",
  );
  const sites = (await planSites(2, folder)).map((site, index) => {
    const { cert, key, ca } = at([own, other], index);
    return { ...site, env: { ...site.env, ...fullDisk, TLS_CERT: cert, TLS_KEY: key, TLS_CA: String(ca) } };
  });
  const peerTls = { PEER_TLS_CERT: peer.cert, PEER_TLS_KEY: peer.key, PEER_TLS_CA: String(peer.ca) };
  const cluster = await startSites(sites, { env: { THREADS: "shared", ACCESS_FILE: access, ...peerTls } });
  await withLogsOnFailure(cluster, async () => {
    await cluster.kill(0);
    writeFileSync(join(at(sites, 0).dataDir, "last-backup"), "1000\n");
    await cluster.restart(0);
    writeFileSync(access, "{");
    writeFileSync(own.key, "no key");
    const expected = [
      "locks-rejected node-1",
      "tls-failed ",
      "ca-differs node-2",
      "reload-failed node-1,node-2",
      "reload-failed node-1,node-2",
      "certificate-expiring node-1,node-2",
      "disk-low node-1,node-2",
      "reload-failed node-1",
      "backup-old node-1,node-2",
    ];
    const env = { ...tokenOf("operator"), LOCKMGR_CA: String(own.ca) };
    await until("the node has read the key", () => at(cluster.nodes, 0).stdout().includes(own.key));
    await until(`the warnings are ${expected.join("; ")}`, async () => {
      const found = kindsOf(
        await strictHealth(
          sites.map(({ grpc }) => grpc),
          env,
        ),
      );
      return found.join() === expected.join();
    });
  }).finally(cluster.stop);
});

test.run();
