// Three nodes with TLS and an access file, behind nginx and HAProxy. The proxies run with the files of
// deploy/proxies. Only addresses, paths and the user are changed.

import { readFileSync, writeFileSync } from "node:fs";
import type { IncomingMessage, OutgoingHttpHeaders } from "node:http";
import { request } from "node:https";
import { join } from "node:path";
import { credentials, Metadata } from "@grpc/grpc-js";
import { findOrInstall, haproxy, nginx } from "../../support/debian.ts";
import type { Need } from "../../support/needs.ts";
import { at, type Cluster, withCluster } from "../../support/nodes/cluster.ts";
import { removeDirectory, temporaryDirectory } from "../../support/nodes/node-process.ts";
import { freePort } from "../../support/nodes/ports.ts";
import { patienceMs } from "../../support/patience.ts";
import { protect } from "../../support/protection.ts";
import { root } from "../../support/run.ts";
import { type Server, startServer } from "../../support/servers.ts";
import type { Proof } from "../clients/scenario.ts";

/** All clients use this token, which is larger than the 8 KiB that many servers allow for headers. */
const token = `lockmgr_${"0123456789".repeat(1_200)}`;

export interface ReverseProxy {
  readonly name: string;
  readonly grpcPort: number;
  readonly httpPort: number;
}

export interface Deployment {
  readonly cluster: Cluster;
  readonly proxies: readonly ReverseProxy[];
  /** What a client needs for the proxies, and for the nodes. */
  readonly proof: Proof;
}

const temporaryPaths = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map((use) => `${use}_temp_path ${use};`);

const programs = [
  {
    wanted: nginx,
    settings: "nginx.conf",
    // Debian's paths need root. A single process leaves no worker behind when it is killed.
    adapt: (text: string) => text.replace("http {", `http { access_log off; ${temporaryPaths.join(" ")}`),
    args: (file: string) => ["-p", ".", "-c", file, "-e", "stderr", "-g", "daemon off; master_process off; pid pid;"],
  },
  {
    wanted: haproxy,
    settings: "haproxy.cfg",
    adapt: (text: string) => text,
    args: (file: string) => ["-db", "-f", file],
  },
];

type Ports = Omit<ReverseProxy, "name">;

/** Returns null, or the proxy that this machine lacks. */
export async function withDeployment(use: (deployment: Deployment) => Promise<void>): Promise<Need | null> {
  const secrets = temporaryDirectory();
  const { node } = protect(secrets, token);
  const read = (setting: string) => readFileSync(String(node[setting]), "utf8");
  writeFileSync(join(secrets, "proxy.pem"), read("TLS_CERT") + read("TLS_KEY"));
  writeFileSync(join(secrets, "ca.crt"), read("TLS_CA"));
  const proof = { caFile: join(secrets, "ca.crt"), token };
  let need: Need | null = null;
  // Requests during an election wait for the next leader instead of failing.
  await withCluster({ size: 3, env: { ...node, QUORUM_TIMEOUT_MS: String(patienceMs) } }, async (cluster) => {
    need = await withProxies(cluster.sites, secrets, (proxies) => use({ cluster, proxies, proof }));
  }).finally(() => removeDirectory(secrets));
  return need;
}

/** `secrets` is the folder with proxy.pem and ca.crt. Returns null, or the proxy that this machine lacks. */
export async function withProxies(
  sites: readonly Ports[],
  secrets: string,
  use: (proxies: readonly ReverseProxy[]) => Promise<void>,
): Promise<Need | null> {
  const servers: Server[] = [];
  const proxies: ReverseProxy[] = [];
  try {
    for (const { wanted, settings, adapt, args } of programs) {
      const { folder, reason } = await findOrInstall(wanted);
      if (folder === null) return reason;
      const proxy = { name: wanted.program, grpcPort: await freePort(), httpPort: await freePort() };
      const directory = temporaryDirectory();
      const file = join(directory, "settings");
      writeFileSync(file, adapt(settingsOf(settings, proxy, sites, secrets)));
      const program = join(folder, wanted.program);
      servers.push(await startServer(directory, { program, args: args(file), port: proxy.httpPort, env: {} }));
      proxies.push(proxy);
    }
    await use(proxies);
    return null;
  } catch (error) {
    for (const server of servers) console.error(`── last log lines of a proxy\n${server.output()}`);
    throw error;
  } finally {
    await Promise.all(servers.map((server) => server.stop()));
  }
}

function settingsOf(name: string, proxy: ReverseProxy, sites: readonly Ports[], secrets: string): string {
  const onLoopback = (port: string, { grpcPort, httpPort }: Ports) =>
    `127.0.0.1:${port === "9090" ? grpcPort : httpPort}`;
  const text = readFileSync(join(root, "deploy", "proxies", name), "utf8")
    .replace(/^ *user .*$/m, "")
    .replaceAll("/etc/lockmgr", secrets)
    .replace(/\b10\.0\.0\.(\d):(9090|8080)\b/g, (_, node, port) => onLoopback(port, at(sites, node - 1)))
    .replace(/\b(listen|bind) :?(9090|8080)\b/g, (_, word, port) => `${word} ${onLoopback(port, proxy)}`);
  const elsewhere = /^ *(listen (?!lockmgr-)|bind |server (?!\{))(?!.*127\.0\.0\.1:).*/m.exec(text);
  if (elsewhere !== null) throw new Error(`cannot move this address to loopback: ${elsewhere[0]}`);
  return text;
}

export const addressOf = ({ grpcPort }: Pick<ReverseProxy, "grpcPort">): string => `127.0.0.1:${grpcPort}`;

/** The arguments for the constructor of a stub. */
export function channelTo(proxy: Pick<ReverseProxy, "grpcPort">, { proof }: Deployment) {
  const metadata = new Metadata();
  metadata.set("authorization", `Bearer ${proof.token}`);
  const bearer = credentials.createFromMetadataGenerator((_, done) => done(null, metadata));
  const encrypted = credentials.createSsl(readFileSync(proof.caFile));
  // A name for TLS must not be an IP address.
  const options = { "grpc.ssl_target_name_override": "locks.example.com" };
  return [addressOf(proxy), credentials.combineChannelCredentials(encrypted, bearer), options] as const;
}

interface HttpRequest {
  readonly path: string;
  /** With a body, the method is POST. */
  readonly body?: object;
  readonly headers?: OutgoingHttpHeaders;
}

/** Resolves when the headers of the response have arrived. */
export const sendHttp = (
  { httpPort }: Pick<ReverseProxy, "httpPort">,
  { proof }: Pick<Deployment, "proof">,
  { path, body, headers }: HttpRequest,
) =>
  new Promise<IncomingMessage>((resolve, reject) => {
    const options = {
      method: body === undefined ? "GET" : "POST",
      ca: readFileSync(proof.caFile),
      headers: { authorization: `Bearer ${proof.token}`, ...headers },
      agent: false,
      // The certificate is checked for the address, whatever the header `host` says.
      servername: "",
      signal: AbortSignal.timeout(2 * patienceMs),
    };
    request(`https://127.0.0.1:${httpPort}${path}`, options, (response) => resolve(response.setEncoding("utf8")))
      .on("error", reject)
      .end(JSON.stringify(body));
  });

/** Reads a stream of server-sent events until `part` has arrived. */
export async function untilEvent(events: IncomingMessage, part: string): Promise<void> {
  let text = "";
  for await (const chunk of events) {
    text += chunk;
    if (text.includes(part)) return;
  }
  throw new Error(`the events have ended without ${part}: ${text}`);
}
