// The commands of an operator while the service refuses new locks, or has no leader.

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { connect, type LockError } from "../../src/client/index.ts";
import { accessFileOf } from "../cluster/access/access-clients.ts";
import { at, type Cluster, startCluster, withCluster } from "../support/nodes/cluster.ts";
import { temporaryDirectory } from "../support/nodes/node-process.ts";
import { patienceMs, until } from "../support/patience.ts";
import { suite } from "../support/suite.ts";
import { command, endCommands, startCommand } from "./commands.ts";

const test = suite("cli/repair");

const patient = { ttlMs: 300_000, connectTimeoutMs: patienceMs, requestTimeoutMs: patienceMs };
let cluster: Cluster;
let endpoint = "";

const envOf = (principal: string) => ({ LOCKMGR_ENDPOINTS: endpoint, LOCKMGR_TOKEN: `token-of-${principal}` });

/** The output of a command that must succeed. */
async function outputOf(principal: string, words: string): Promise<string> {
  const { code, stdout, stderr } = await command(words.split(" "), envOf(principal));
  assert.is(code, 0, `${words}: ${stderr}`);
  return stdout;
}

test.before(async () => {
  const file = join(temporaryDirectory(), "access.json");
  const tenant = { manage: ["a/"], limits: { leases: 1, locks: 5 } };
  writeFileSync(file, accessFileOf({ admin: { manage: [""] }, tenant, other: { hold: ["b/"] } }));
  cluster = await startCluster({ size: 1, env: { ACCESS_FILE: file, LOCK_TABLE_BYTES_MAX: "256Ki" } });
  endpoint = at(cluster.sites, 0).grpc;
});
test.after.each(endCommands);
test.after(() => cluster.stop());

test("a principal at its limit of leases sees its lease and its usage, and can revoke the lease", async () => {
  const options = { ...patient, token: "token-of-tenant" };
  await using client = await connect(endpoint, options);
  const { leaseId: lease } = await client.acquire("a/1");
  assert.is(await connect(endpoint, options).catch(({ code }: LockError) => code), "QUOTA_EXCEEDED");
  const [leases, check, usage] = await Promise.all(
    ["lease ls", "check a/1", "usage"].map((w) => outputOf("tenant", w)),
  );
  assert.match(leases ?? "", new RegExp(`^LEASE .* METADATA +PRINCIPAL\\n${lease} .* tenant\\n$`));
  assert.match(check ?? "", /, principal tenant\n$/);
  assert.match(
    usage ?? "",
    /^lock table: .* of 256 KiB \(\d+ %\)\n\nPRINCIPAL .*\ntenant .*B +1\/1 +1\/5 +0 +- +- +[\d.]+ KiB\n$/,
  );
  assert.is(await outputOf("tenant", `lease revoke ${lease}`), `lease ${lease} revoked, 1 lock released\n`);
});

test("an operator finds the leases of a principal, and revokes several although one has ended", async () => {
  await using admin = await connect(endpoint, { ...patient, token: "token-of-admin" });
  await using other = await connect(endpoint, { ...patient, token: "token-of-other" });
  await admin.acquire("semaphore", { permits: 1, limit: 3 });
  await Promise.all([other.acquire("b/1"), other.acquire("b/2")]);
  const [small, large] = [admin.leaseId, other.leaseId];
  const idsOf = async (words: string): Promise<number[]> =>
    JSON.parse(await outputOf("admin", `lease ls --json ${words}`)).map((each: { lease_id: number }) => each.lease_id);
  const lists = await Promise.all(["--limit 1 --most-locks", "--principal other"].map(idsOf));
  assert.equal(lists, [[large], [large]]);
  assert.match(await outputOf("admin", "check semaphore"), /\n {2}limit 3\n$/);
  assert.equal(await command(["lease", "revoke", `${small}`, "999999", `${large}`], envOf("admin")), {
    code: 11,
    stdout: `lease ${small} revoked, 1 lock released\nlease ${large} revoked, 2 locks released\n`,
    stderr: "lockmgr: these leases do not exist: 999999\n",
  });
  assert.match((await command(["lease", "revoke", `${small}`], envOf("admin"))).stderr, /; see lockmgr lease ls\n$/);
});

test("commands read and repair while the lock table refuses new leases", async () => {
  await using client = await connect(endpoint, { ...patient, token: "token-of-admin", lease: false });
  const take = (name: string) => client.acquireDetached(name, { ttlMs: 300_000, metadata: "x".repeat(4_000) });
  const [released, revoked] = [await take("released"), await take("revoked"), await take("forced")];
  let count = 0;
  const fill = () =>
    until("the table is full", () =>
      take(`leak/${++count}`).then(
        () => false,
        ({ code }: LockError) => code === "OVERLOADED" || code === "QUOTA_EXCEEDED",
      ),
    );
  await fill();
  const watch = startCommand(["watch", "forced"], envOf("admin"));
  const reads = [
    "ls",
    "lease ls",
    "top",
    "waiters forced",
    "health --timeout 1h",
    "member list",
    "snapshot save -",
    "cancel none",
  ];
  for (const words of reads) await outputOf("admin", words);
  await until("the watch has begun", () => watch.stdout().includes("present"));
  for (const words of [
    "force-release forced --reason full",
    `release released --lease ${released.leaseId} --token ${released.token}`,
    `lease revoke ${revoked.leaseId}`,
  ]) {
    await fill();
    await outputOf("admin", words);
  }
  await until("the watch shows the change", () => watch.stdout().includes('"full"'));
  assert.is(client.leaseId, 0);
  assert.is(await client.acquire("held").catch(({ code }: LockError) => code), "INVALID");
});

test("without a leader, health fails, status does not, and a client without a lease leaves its node", () =>
  withCluster({ size: 2 }, async (pair) => {
    const env = { LOCKMGR_ENDPOINTS: at(pair.sites, 0).grpc };
    const healthy = await command(["health", "--timeout", "1h"], env);
    assert.equal([healthy.code, healthy.stdout], [0, "healthy: the cluster has a leader\n"]);
    // A short ttl makes it ping often.
    await using client = await connect(env.LOCKMGR_ENDPOINTS, { ...patient, ttlMs: 1_000, lease: false });
    await pair.kill(1);
    const [health] = await Promise.all([
      command(["health", "--timeout", "2s"], env),
      // A pause can use up the time limit of `status`.
      until("status succeeds", async () => (await command(["status"], env)).code === 0),
    ]);
    assert.equal([health.code, health.stdout], [70, ""]);
    await until("the client has noticed it", () => client.connectionError?.code === "NO_QUORUM");
    const both = ["health", "--timeout", "1s", "--endpoints", pair.sites.map(({ grpc }) => grpc).join(",")];
    await until("health names the missing leader, not the node that is down", async () =>
      (await command(both)).stderr.includes(`no leader is known at ${env.LOCKMGR_ENDPOINTS};`),
    );
  }));

test.run();
