// The SDK and the command line between proxies, name servers and the authorities of the system. `health` uses the SDK,
// and `status` calls a node without a session. The second node joins the first by a slow name, beside a proxy.

import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { type AddressInfo, connect } from "node:net";
import { dirname, join } from "node:path";
import * as assert from "uvu/assert";
import { command } from "../cli/commands.ts";
import { newAuthority } from "../support/certificates.ts";
import {
  kill,
  launch,
  type NodeProcess,
  planSites,
  type Site,
  temporaryDirectory,
  untilReady,
} from "../support/nodes/node-process.ts";
import { freePort } from "../support/nodes/ports.ts";
import { patienceMs } from "../support/patience.ts";
import { despiteStalls } from "../support/stalls.ts";
import { suite } from "../support/suite.ts";

const test = suite("networks");

function fileWith(text: string, encoding: BufferEncoding = "utf8"): string {
  const path = join(temporaryDirectory(), "file");
  writeFileSync(path, text, encoding);
  return path;
}
const asPowerShell = (text: string): string => fileWith(`\uFEFF${text}`, "utf16le");

/** Every name has two addresses. Nothing listens at the first. */
const resolver = (delayMs: number): Record<string, string> => ({
  NODE_OPTIONS: `--require ${JSON.stringify(
    fileWith(`require("dns").promises.lookup = () => new Promise((resolve) =>
      setTimeout(resolve, ${delayMs}, [{ address: "::1" }, { address: "127.0.0.1" }]));`),
  )}`,
});

const authority = newAuthority();
const { cert, key } = authority.issue({ ips: ["127.0.0.1"], dns: ["locks.test"] });
const caFile = asPowerShell(authority.cert);
const withTls = { TLS_CERT: asPowerShell(cert), TLS_KEY: asPowerShell(key), TLS_CA: caFile };
const trusting = { SSL_CERT_FILE: caFile };

const tunnels: string[] = [];
const proxy = createServer().on("connect", ({ url = "", headers }, near) => {
  tunnels.push(url);
  near.on("error", () => undefined);
  if (headers["proxy-authorization"] !== `Basic ${btoa("me:secret")}`) return void near.end("HTTP/1.1 407 No\r\n\r\n");
  const far = connect(Number(url.split(":")[1]), "127.0.0.1").on("error", () => near.destroy());
  near.on("close", () => far.destroy()).write("HTTP/1.1 200 OK\r\n\r\n");
  near.pipe(far).pipe(near);
});
const proxyAddress = (): string => `127.0.0.1:${(proxy.address() as AddressInfo).port}`;
const throughProxy = (password = "secret"): Record<string, string> => ({
  https_proxy: `me:${password}@${proxyAddress()}`,
});

const nodes: NodeProcess[] = [];
let secure: Site;
let plain: Site;

function started(site: Site, env: Record<string, string>): Promise<NodeProcess> {
  const node = launch(site, { env });
  nodes.push(node);
  return untilReady(node);
}
const newSite = async (): Promise<Site> => (await planSites(1, temporaryDirectory()))[0] as Site;

test.before(async () => {
  await once(proxy.listen(0, "127.0.0.1"), "listening");
  [secure, plain] = [await newSite(), await newSite()];
  await Promise.all([started(secure, withTls), started(plain, {})]);
});
test.after(async () => {
  proxy.close();
  await Promise.all(nodes.map(kill));
});

/** With --json, the warnings about the cluster stay out of standard error. */
const health = ["health", "--json", "--timeout", `${patienceMs}ms`];

/** Both kinds of command succeed, without a warning. */
async function reaches(endpoint: string, env: Record<string, string>): Promise<void> {
  const options = { ...env, LOCKMGR_ENDPOINTS: endpoint };
  const [session, call] = await Promise.all([command(health, options), statusWith(options)]);
  assert.equal([session.code, session.stderr, call.code, call.stderr], [0, "", 0, ""]);
}

/** Runs a command that must end before its own time limit. */
const inTime = (name: string, env: Record<string, string>): ReturnType<typeof command> =>
  despiteStalls(`lockmgr ${name}`, async () => {
    const ended = await command([name], env);
    if (ended.code !== 0) assert.not.match(ended.stdout + ended.stderr, /no response in time|gave up after/);
    return ended;
  });
const statusWith = (env: Record<string, string>): ReturnType<typeof command> => inTime("status", env);

test("TLS to an IP address trusts the authorities of the system, and loopback uses no proxy", async () => {
  await reaches(`https://${secure.grpc}`, { ...trusting, ...throughProxy() });
  assert.equal(tunnels.splice(0), []);
  for (const env of [
    { SSL_CERT_DIR: dirname(caFile) },
    { NODE_EXTRA_CA_CERTS: fileWith(authority.cert) },
    { GRPC_DEFAULT_SSL_ROOTS_FILE_PATH: caFile },
  ])
    assert.is((await statusWith({ ...env, LOCKMGR_ENDPOINTS: `https://${secure.grpc}` })).code, 0);
  assert.match((await statusWith({ LOCKMGR_ENDPOINTS: `https://${secure.grpc}` })).stdout, "not signed by a trusted");
});

test("other hosts are reached through the proxy, which resolves their names", async () => {
  const [first, second] = [`locks.test:${secure.grpcPort}`, `locks.test:${plain.grpcPort}`];
  await reaches(`https://${first}`, { ...trusting, ...throughProxy() });
  await reaches(second, throughProxy());
  assert.equal(new Set(tunnels.splice(0)), new Set([first, second]));
});

test("errors name the proxy and its variable, but not its password", async () => {
  const env = { ...resolver(0), LOCKMGR_ENDPOINTS: `locks.test:${await freePort()}` };
  const refused = await statusWith({ ...throughProxy("wrong"), ...env });
  const cause = `through the proxy ${proxyAddress()} (https_proxy): the proxy responds with status 407`;
  assert.match(refused.stdout, `${cause}; nor directly: connection refused`);
  const down = await command(["health"], { http_proxy: `me:secret@127.0.0.1:${await freePort()}`, ...env });
  assert.match(down.stderr, /through the proxy \S+ \(http_proxy\): connection refused/);
  assert.not.match(refused.stdout + down.stderr, /wrong|secret/);
  tunnels.length = 0;
});

test("both kinds of command connect directly if the proxy is invalid, refuses or is silent, and warn once", async () => {
  const silent = createServer().on("connect", (_, near) =>
    near
      .on("error", () => undefined)
      .on("end", () => near.end())
      .resume(),
  );
  await once(silent.listen(0, "127.0.0.1"), "listening");
  const silentAddress = `127.0.0.1:${(silent.address() as AddressInfo).port}`;
  const values = [`socks5://me:wrong@${proxyAddress()}`, `me:wrong@${proxyAddress()}`, `me:wrong@${silentAddress}`];
  const runs = values.flatMap((HTTPS_PROXY) => {
    const env = { ...resolver(0), HTTPS_PROXY, LOCKMGR_ENDPOINTS: `locks.test:${plain.grpcPort}` };
    return [command(health, env), statusWith(env)];
  });
  for (const { code, stderr } of await Promise.all(runs)) {
    assert.equal([code, stderr.match(/HTTPS_PROXY.*directly instead/g)?.length], [0, 1], stderr);
    assert.not.match(stderr, "wrong");
  }
  silent.close();
  tunnels.length = 0;
});

test("a look-up may take longer than an attempt, and TLS checks the name at each address", async () => {
  await reaches(`https://locks.test:${secure.grpcPort}`, { ...trusting, ...resolver(3_200) });
  const other = await statusWith({
    ...trusting,
    ...resolver(0),
    LOCKMGR_ENDPOINTS: `https://other.test:${secure.grpcPort}`,
  });
  assert.match(other.stdout, "the certificate of the server is for another host");
});

test("the HTTP port is refused without further attempts", async () => {
  for (const endpoint of [`127.0.0.1:${plain.httpPort}`, `https://127.0.0.1:${secure.httpPort}`]) {
    const { stderr } = await inTime("health", { ...trusting, LOCKMGR_ENDPOINTS: endpoint });
    assert.match(stderr, /this is not a gRPC port(?!.*gave up)/);
  }
});

test("a node joins by a slow name with several addresses, and uses no proxy", async () => {
  const env = {
    ...withTls,
    ...resolver(2_200),
    ...throughProxy(),
    NODE_ID: "second",
    JOIN: `locks.test:${secure.grpcPort}`,
  };
  const site = await newSite();
  await started(site, { ...env, REGION_ADDRESS: `127.0.0.1:${site.regionPort}` });
  assert.equal(tunnels, []);
});

test.run();
