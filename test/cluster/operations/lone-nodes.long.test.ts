// Real nodes that start alone, or join without a region. None of them grants beside a cluster that names it, and none
// adds a region by mistake.

import { createHash } from "node:crypto";
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type ChannelCredentials, credentials, Metadata, status } from "@grpc/grpc-js";
import * as assert from "uvu/assert";
import { ClusterServiceClient, type Member, MemberRole } from "../../../src/transport/generated/lockmgr/v1/cluster.ts";
import { newAuthority, writeCertificates } from "../../support/certificates.ts";
import { membersOf, untilVoters } from "../../support/nodes/members.ts";
import {
  kill,
  launch,
  type NodeProcess,
  planSites,
  type Site,
  temporaryDirectory,
  untilReady,
} from "../../support/nodes/node-process.ts";
import { until } from "../../support/patience.ts";
import { suite } from "../../support/suite.ts";
import { serverName, statelessClient } from "../clients/clients.ts";

const test = suite("cluster/lone nodes");

const started: NodeProcess[] = [];
test.after.each(async () => void (await Promise.all(started.splice(0).map(kill))));

function start(site: Site, env: Readonly<Record<string, string>> = {}): NodeProcess {
  const node = launch(site, { env: { RAFT_PEERS: "", THREADS: "shared", ...env } });
  started.push(node);
  return node;
}

const threeSites = async () => (await planSites(3, temporaryDirectory())) as [Site, Site, Site];
const untilLogged = (node: NodeProcess, line: RegExp) => until(`it logs ${line}`, () => line.test(node.stdout()));
const addressOf = ({ regionPort }: Site): string => `127.0.0.1:${regionPort}`;

/** Returns the status, after retries while there is no leader. */
async function acquire({ grpc }: Site, owner: string, proof?: ChannelCredentials): Promise<string> {
  const client = statelessClient(grpc, proof);
  let result = "";
  try {
    await until("a response", async () => {
      ({ status: result } = await client.acquire({ lock: "job", client: owner, timeoutMs: 300_000 }));
      return /^(OK|ALREADY_LOCKED)$/.test(result);
    });
    return result;
  } finally {
    client.close();
  }
}

test("a founder that has lost its disk stops if it has granted, and otherwise joins again", async () => {
  const sites = await threeSites();
  const [first, second, third] = sites;
  let founder = await untilReady(start(first));
  const others = [second, third].map((site) => start(site, { JOIN: first.grpc }));
  await untilVoters(first, sites);
  assert.is((await membersOf(second))[0]?.address, addressOf(first));
  assert.is(await acquire(second, "alice"), "OK");

  async function foundAgain(meanwhile: () => Promise<void>): Promise<void> {
    await kill(founder);
    rmSync(first.dataDir, { recursive: true });
    for (const other of others) other.signal("SIGSTOP");
    founder = await untilReady(start(first, { THREADS: "separate" }));
    await meanwhile();
    for (const other of others) other.signal("SIGCONT");
  }

  await foundAgain(async () => assert.is(await acquire(first, "bob"), "OK"));
  await until("it has stopped", () => !founder.isRunning());
  for (const node of [founder, start(first)]) {
    assert.is((await node.ended).code, 64);
    assert.match(
      node.stderr(),
      /node-[23] at 127\.0\.0\.1:\d+ \(cluster \S+\) belongs to another cluster that names it/,
    );
  }

  await foundAgain(async () => undefined);
  await untilLogged(founder, /started again/);
  await untilVoters(first, sites);
  assert.is(await acquire(first, "bob"), "ALREADY_LOCKED");
  founder.signal("SIGTERM");
  assert.is((await founder.ended).code, 0);
});

test("an empty node with CREATE_CLUSTER=false says at /readyz what it waits for, until a cluster adds it", async () => {
  const [first, second] = await threeSites();
  const empty = start(second, { CREATE_CLUSTER: "false" });
  await Promise.all([untilReady(start(first)), untilLogged(empty, /"serving"/)]);
  const readiness = async () => (await fetch(`${second.http}/readyz`)).text();
  await until("it has noticed that it is empty", async () => !(await readiness()).includes("the node is starting"));
  assert.match(await readiness(), /has no data, and waits for a call of its cluster.*JOIN.*CREATE_CLUSTER=false/);
  const body = JSON.stringify({ node_id: second.nodeId, raft_address: addressOf(second) });
  assert.is((await fetch(`${first.http}/v1/cluster/peers`, { method: "POST", body })).status, 200);
  await untilReady(empty);
});

test("AddPeer fails for a lone node that has granted, which goes on serving", async () => {
  const [first, second] = await threeSites();
  await Promise.all([start(first), start(second)].map(untilReady));
  await acquire(second, "bob");
  const body = JSON.stringify({ node_id: second.nodeId, raft_address: addressOf(second) });
  const response = await fetch(`${first.http}/v1/cluster/peers`, { method: "POST", body });
  const { code, message } = (await response.json()) as { code: number; message: string };
  assert.is(code, status.FAILED_PRECONDITION);
  assert.match(message, /cannot join as node-2: it has created a cluster of its own, and that has been written to/);
  assert.is((await membersOf(first)).length, 1);
  assert.is(await acquire(second, "carol"), "ALREADY_LOCKED");
});

test("with TLS and a token, an unused lone node is added, and a node without REGION_ID takes the region", async () => {
  const directory = temporaryDirectory();
  const authority = newAuthority();
  const [access, token] = [join(directory, "access.json"), join(directory, "token")];
  const tokens = [`sha256:${createHash("sha256").update("a-secret").digest("hex")}`];
  writeFileSync(access, JSON.stringify({ principals: { nodes: { tokens, manage: [""] } }, anonymous: { hold: [""] } }));
  writeFileSync(token, "a-secret\n");
  const names = { ips: ["127.0.0.1"], dns: [serverName] };
  const { cert, key, ca } = writeCertificates(directory, authority.issue(names), authority);
  const secure = { LISTEN_HOST: "127.0.0.1", TLS_CERT: cert, TLS_KEY: key, TLS_CA: String(ca), ACCESS_FILE: access };
  const proof = credentials.createSsl(Buffer.from(authority.cert));
  const [first, second, third] = await threeSites();

  const joiner = start(third, { ...secure, JOIN: first.grpc, JOIN_TOKEN_FILE: token });
  await untilLogged(joiner, /cannot join the cluster yet/);
  await Promise.all([first, second].map((site) => untilReady(start(site, { ...secure, REGION_ID: "east" }))));
  await acquire(first, "alice", proof);
  const client = new ClusterServiceClient(first.grpc, proof, { "grpc.ssl_target_name_override": serverName });
  const metadata = new Metadata();
  metadata.set("authorization", "Bearer a-secret");
  const request = { nodeId: second.nodeId, regionId: "", address: addressOf(second), directoryId: "" };
  let members: readonly Member[] = [];
  try {
    // The request may be repeated.
    await until("all three vote", async () => {
      members = await new Promise((resolve, reject) => {
        client.addMember(request, metadata, (error, response) => (error ? reject(error) : resolve(response.members)));
      });
      return members.filter(({ role }) => role !== MemberRole.MEMBER_ROLE_LEARNER).length === 3;
    });
  } finally {
    client.close();
  }
  assert.equal(
    members.map(({ nodeId, address }) => `${nodeId} ${address}`).sort(),
    [first, second, third].map((site) => `east/${site.nodeId} ${addressOf(site)}`),
  );
  assert.is(await acquire(second, "bob", proof), "ALREADY_LOCKED");

  await Promise.all(started.map(kill));
  await untilLogged(start(third, { ...secure, JOIN: first.grpc }), /"node":"east\/node-3".*"serving"/);
});

test("a node without REGION_ID is refused by a cluster with several regions, and joins with one", async () => {
  const [first, second, third] = await threeSites();
  await untilReady(start(first, { REGION_ID: "east" }));
  await untilReady(start(second, { REGION_ID: "default", JOIN: first.grpc }));
  const refused = start(third, { JOIN: first.grpc });
  await until("it has stopped", () => !refused.isRunning());
  assert.is((await refused.ended).code, 64);
  assert.match(refused.stderr(), /REGION_ID: not set, but the cluster has the regions default, east/);
  assert.is((await membersOf(first)).length, 2);
  await untilReady(start(third, { REGION_ID: "east", JOIN: first.grpc }));
});

test.run();
