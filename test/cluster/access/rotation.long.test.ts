// Real nodes change their protection while a client holds a lock: a cluster turns TLS on, and an issuer replaces its key.

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { connect } from "../../../src/client/index.ts";
import { patient } from "../../sdk/time.ts";
import { type SigningKey, signingKeys, startIssuer, tokenOf } from "../../server/transport/security/tokens.ts";
import { newAuthority, writeCertificates } from "../../support/certificates.ts";
import { at, startSites, withCluster, withLogsOnFailure } from "../../support/nodes/cluster.ts";
import { joining } from "../../support/nodes/members.ts";
import {
  kill,
  launch,
  planSites,
  temporaryDirectory,
  untilReady,
  withPeers,
} from "../../support/nodes/node-process.ts";
import { until } from "../../support/patience.ts";
import { suite } from "../../support/suite.ts";

const test = suite("cluster/rotation");

test("three nodes turn TLS on one at a time under a held lock, and a node joins meanwhile", async () => {
  const directory = temporaryDirectory();
  const authority = newAuthority();
  const { cert, key, ca } = writeCertificates(directory, authority.issue({ ips: ["127.0.0.1"] }), authority);
  const required = { PEER_TLS_CERT: cert, PEER_TLS_KEY: key, PEER_TLS_CA: String(ca) };
  const optional = { ...required, PEER_TLS_MODE: "optional" };
  const all = await planSites(4, directory);
  const sites = withPeers(all.slice(0, 3), (_, to) => to.regionPort);
  const cluster = await startSites(sites, { env: { THREADS: "shared" } });
  const client = await connect(
    sites.map(({ grpc }) => grpc),
    patient,
  );
  // Its TLS_CERT is also for JOIN, but the members serve their clients without TLS.
  const forClients = { TLS_CERT: cert, TLS_KEY: key, TLS_CA: String(ca), THREADS: "shared" };
  const newcomer = launch(at(all, 3), { env: { ...joining(at(all, 3), sites).env, ...forClients, ...optional } });
  try {
    await withLogsOnFailure(cluster, async () => {
      const lock = await client.acquire("held");
      await untilReady(newcomer);
      for (const env of [optional, required]) {
        for (const node of sites.keys()) {
          // The others are a quorum only if all three talk to each other.
          await cluster.kill(node);
          await (await client.acquire("other")).release();
          await cluster.restart(node, env);
        }
      }
      assert.is(lock.state, "held");
      let shown = "";
      await until("the first node reaches a leader", async () => {
        const response = await fetch(`${at(sites, 0).http}/v1/locks/held`, { headers: { connection: "close" } });
        shown = await response.text();
        return response.status < 500;
      });
      assert.match(shown, new RegExp(`"token":"?${lock.token}\\b`));
      const protection = '"tls":"off","peerTls":"on","accessRights":"off","msg":"serving"';
      await until("each node says what is on", () => cluster.nodes.every((node) => node.stdout().includes(protection)));
    });
  } finally {
    await client.close();
    await Promise.all([kill(newcomer), cluster.stop()]);
  }
});

test("a node starts without its issuer, and a client keeps its lock when the issuer replaces its key", async () => {
  const [first, second, third] = signingKeys as [SigningKey, SigningKey, SigningKey];
  const issuer = await startIssuer([]);
  issuer.respond = (response) => response.destroy();
  const directory = temporaryDirectory();
  const [ACCESS_FILE, tokenFile] = [join(directory, "access.json"), join(directory, "token")];
  const jwt = { issuer: "i", audience: "lockmgr", keys_url: issuer.url };
  writeFileSync(ACCESS_FILE, JSON.stringify({ principals: { web: { subjects: ["web"], hold: [""] } }, jwt }));
  const tokenBy = (key: SigningKey): string =>
    tokenOf(key, { iss: "i", aud: "lockmgr", sub: "web", exp: Date.now() / 1_000 + 86_400 });
  await withCluster({ size: 1, env: { ACCESS_FILE } }, async ({ sites }) => {
    const { http, grpc } = at(sites, 0);
    const read = (key: SigningKey): Promise<Response> =>
      fetch(`${http}/v1/locks/held`, { headers: { authorization: `Bearer ${tokenBy(key)}`, connection: "close" } });
    const undecided = await read(first);
    assert.is(undecided.status, 503);
    assert.match(await undecided.text(), "cannot fetch the keys of its issuer");
    issuer.publish(first);
    writeFileSync(tokenFile, tokenBy(first));
    const client = await connect(grpc, { ...patient, tokenFile });
    try {
      const lock = await client.acquire("held");
      issuer.publish(second);
      writeFileSync(tokenFile, tokenBy(second));
      // The fetch for this token ends the session of the client, whose key is gone.
      await until("the node has fetched the keys", async () => {
        const { status } = await read(third);
        assert.ok(status === 401 || status === 503, String(status));
        return status === 401;
      });
      await client.acquire("other");
      assert.is(lock.state, "held");
      assert.match(await (await read(second)).text(), new RegExp(`"token":"?${lock.token}\\b`));
    } finally {
      await client.close();
    }
  }).finally(issuer.stop);
});

test.run();
