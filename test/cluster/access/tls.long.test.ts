// Three real nodes that speak only TLS form a cluster. Another one joins them with a token.

import { createHash } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { credentials } from "@grpc/grpc-js";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { newAuthority, newRsaKeys, writeCertificates } from "../../support/certificates.ts";
import { at } from "../../support/nodes/cluster.ts";
import { joining } from "../../support/nodes/members.ts";
import {
  kill,
  launch,
  planSites,
  removeDirectory,
  type Site,
  temporaryDirectory,
} from "../../support/nodes/node-process.ts";
import { until } from "../../support/patience.ts";
import { serverName, statelessClient } from "../clients/clients.ts";

const test = suite("cluster/tls");

test("nodes with mutual TLS grant locks, and a node joins them with its token", async () => {
  const directory = temporaryDirectory();
  const authority = newAuthority();
  const token = "a-secret";
  const files = { access: join(directory, "access.json"), token: join(directory, "token") };
  const tokens = [`sha256:${createHash("sha256").update(token).digest("hex")}`];
  const access = { principals: { operator: { tokens, manage: [""] } }, anonymous: { hold: [""] } };
  writeFileSync(files.access, JSON.stringify(access));
  writeFileSync(files.token, `${token}\n`);
  const names = { ips: ["127.0.0.1"], dns: [serverName] };
  const certificate = authority.issue({ ...names, keys: await newRsaKeys() });
  const { cert, key, ca } = writeCertificates(directory, certificate, authority);
  const secure = { THREADS: "shared", TLS_CERT: cert, TLS_KEY: key, TLS_CA: String(ca), ACCESS_FILE: files.access };

  const sites = await planSites(4, directory);
  const [newcomer, ...founders] = [...sites].reverse() as [Site, ...Site[]];
  const peersOf = (site: Site): string =>
    founders
      .filter((other) => other !== site)
      .map(({ nodeId, regionPort }) => `${nodeId}:127.0.0.1:${regionPort}`)
      .join();
  const nodes = founders.map((site) => launch(site, { env: { ...secure, RAFT_PEERS: peersOf(site) } }));
  const { env } = joining(newcomer, founders);
  nodes.push(launch(newcomer, { env: { ...env, ...secure, JOIN_TOKEN_FILE: files.token } }));
  const proof = credentials.createSsl(Buffer.from(authority.cert));
  const clients = [...founders, newcomer].map(({ grpc }) => statelessClient(grpc, proof));
  try {
    for (const [index, client] of clients.entries()) {
      const request = { lock: `lock-${index}`, client: "a", timeoutMs: 300_000 };
      await until("every node serves clients", async () => {
        const result = await client.acquire(request).catch(() => null);
        return result?.status === "OK" || result?.status === "ALREADY_LOCKED";
      });
      const { status } = await at(clients, 0).acquire({ ...request, client: "b" });
      assert.is(status, "ALREADY_LOCKED");
    }
    assert.is(at(nodes, 3).stderr(), "", "JOIN to an IP address causes no warning of Node.js");
  } catch (error) {
    console.error(nodes.map((node) => `${node.stdout()}${node.stderr()}`.split("\n").slice(-10).join("\n")).join("\n"));
    throw error;
  } finally {
    for (const client of clients) client.close();
    await Promise.all(nodes.map(kill));
    removeDirectory(directory);
  }
});

test.run();
