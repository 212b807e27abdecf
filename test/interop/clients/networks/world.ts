// The servers that all rules share inside the namespaces. They end with this process.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { newAuthority, writeCertificates } from "../../../support/certificates.ts";
import { at, leaderOf, others, startCluster } from "../../../support/nodes/cluster.ts";
import { startLinked } from "../../../support/nodes/links.ts";
import { isReady, temporaryDirectory } from "../../../support/nodes/node-process.ts";
import { freePort } from "../../../support/nodes/ports.ts";
import { until } from "../../../support/patience.ts";
import { protect } from "../../../support/protection.ts";
import { startServer } from "../../../support/servers.ts";
import { type NameServer, startNameServer } from "./name-server.ts";
import type { Plan } from "./namespace.ts";

/** The numbers are ports on loopback. */
export interface World {
  readonly names: NameServer;
  /** Two nodes of one cluster, without TLS. */
  readonly healthy: number;
  readonly cutOff: number;
  /** A node that needs `token`. The system trusts its certificate, which is for *.locks.test and `certifiedIp`. */
  readonly secure: number;
  /** An authority that has not signed that certificate. */
  readonly otherCaFile: string;
  /** tinyproxy, which needs `login`. */
  readonly proxy: number;
}

export const token = "lockmgr_network";
export const login = { user: "app", password: "open-sesame" } as const;
export const certifiedIp = "192.0.2.10";
const hiddenNames = Array.from({ length: 50 }, (_, number) => `hidden-${number}.locks.test`);
let hiddenNamesUsed = 0;
/** Only the proxy can resolve such a name, to `certifiedIp`. No other rule uses it. */
export const newHiddenName = (): string => hiddenNames[hiddenNamesUsed++] ?? assert.fail("too few hidden names");

export async function startWorld(plan: Plan): Promise<World> {
  const [names, nodes, secure, proxy] = await Promise.all([
    startNameServer(),
    startSplitCluster(),
    startSecureNode(plan.authoritiesFile),
    startTinyproxy(plan.tinyproxy),
  ]);
  return { names, ...nodes, ...secure, proxy };
}

async function startSplitCluster(): Promise<Pick<World, "healthy" | "cutOff">> {
  // The node that is cut off says so before the client's attempt ends.
  const { cluster, network } = await startLinked({ size: 3, env: { QUORUM_TIMEOUT_MS: "1000" } });
  const leader = await leaderOf(cluster);
  const follower = at(others(cluster, leader), 0);
  network.cut(follower, others(cluster, follower));
  const { grpcPort, httpPort } = at(cluster.sites, follower);
  await until("the node misses its quorum", async () => !(await isReady(httpPort, false)));
  return { healthy: at(cluster.sites, leader).grpcPort, cutOff: grpcPort };
}

async function startSecureNode(authoritiesFile: string): Promise<Pick<World, "secure" | "otherCaFile">> {
  const { node } = protect(temporaryDirectory(), token);
  const authority = newAuthority("private");
  writeFileSync(authoritiesFile, authority.cert);
  const certificate = authority.issue({ dns: ["*.locks.test"], ips: [certifiedIp] });
  const { cert, key, ca } = writeCertificates(temporaryDirectory(), certificate, authority);
  const { sites } = await startCluster({ size: 1, env: { ...node, TLS_CERT: cert, TLS_KEY: key, TLS_CA: String(ca) } });
  return { secure: at(sites, 0).grpcPort, otherCaFile: String(node.TLS_CA) };
}

async function startTinyproxy(program: string): Promise<number> {
  const [directory, port] = [temporaryDirectory(), await freePort()];
  const settings = [`Port ${port}`, "Listen 127.0.0.1", "MaxClients 500", `BasicAuth ${login.user} ${login.password}`];
  writeFileSync(join(directory, "settings"), `${settings.join("\n")}\n`);
  writeFileSync(join(directory, "hosts"), hiddenNames.map((name) => `${certifiedIp} ${name}\n`).join(""));
  const script = 'mount --bind hosts /etc/hosts && exec setpriv --pdeathsig KILL "$0" -d -c settings';
  await startServer(directory, { program: "unshare", args: ["--mount", "sh", "-c", script, program], port, env: {} });
  return port;
}
