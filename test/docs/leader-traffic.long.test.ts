// The recipe of LEADER-TRAFFIC.md: two replicas behind a real HAProxy, with their printed timeouts, while the leader
// steps down, is killed or is frozen. Only the addresses and the stand-in for the work are replaced.

import { deepEqual, equal, match, ok } from "node:assert/strict";
import { once } from "node:events";
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { createServer, get, type IncomingMessage } from "node:http";
import { join } from "node:path";
import { text as textOf } from "node:stream/consumers";
import { type Client, connect } from "../../src/client/index.ts";
import { startNameServer } from "../interop/clients/networks/name-server.ts";
import { start } from "../interop/guards/recipes.ts";
import { newGroup, patient } from "../sdk/time.ts";
import { findOrInstall, haproxy } from "../support/debian.ts";
import { skippedWithout } from "../support/needs.ts";
import { at, withCluster } from "../support/nodes/cluster.ts";
import { temporaryDirectory } from "../support/nodes/node-process.ts";
import { freePort } from "../support/nodes/ports.ts";
import { until } from "../support/patience.ts";
import { root } from "../support/run.ts";
import { startServer } from "../support/servers.ts";
import { suite } from "../support/suite.ts";
import { blocksOf } from "./page.ts";

const test = suite("docs/leader-traffic");

const read = (path: string): string => readFileSync(join(root, path), "utf8");
const program = read("examples/leader-traffic/service.mjs");
const settings = read("examples/leader-traffic/haproxy.cfg");

const { folder: haproxyFolder, reason } = await findOrInstall(haproxy);
const withHaproxy = skippedWithout(reason, test);
/** The scenes mostly wait for leases to expire. */
const concurrent = newGroup();

type Replica = ReturnType<typeof start> & { readonly port: number };

interface Reply {
  readonly status: number | undefined;
  readonly body: string;
}

interface Scene {
  readonly client: Client;
  readonly proxyPort: number;
  readonly leader: Replica;
  readonly standby: Replica;
  /** The leader's token. */
  readonly token: number;
  /** The reply to a request whose work runs in the leader until its standard input ends. */
  readonly running: Promise<Reply>;
}

/** Each request has its own connection. */
async function send(port: number, path: string): Promise<Reply> {
  const [response] = (await once(get({ host: "127.0.0.1", port, path, agent: false }), "response")) as [
    IncomingMessage,
  ];
  return { status: response.statusCode, body: await textOf(response) };
}

const served = ({ port }: Replica, path: string, token: number): Reply => ({
  status: 200,
  body: `127.0.0.1:${port} has served ${path} with token ${token}\n`,
});

const tokenOfLeader = async (client: Client): Promise<number> => at((await client.check("orders")).holders, 0).token;

const untilStandby = (client: Client): Promise<void> =>
  until("a replica waits", async () => (await client.check("orders")).queueLength === 1);

/** Returns once the proxy itself rejects a request. A frozen replica can leave earlier ones unanswered. */
async function untilNoServer(proxyPort: number): Promise<readonly Promise<Reply>[]> {
  const replies: Promise<Reply>[] = [];
  let isRejected = false;
  await until("the proxy has no server", () => {
    const reply = send(proxyPort, "/early");
    reply.then(({ body }) => (isRejected ||= body.includes("No server is available"))).catch(() => undefined);
    replies.push(reply);
    return isRejected;
  });
  return replies;
}

/** Retries after 503, as the page tells callers to, and then expects the standby with a new token. */
async function assertTakesOver({ client, proxyPort, standby, token }: Scene): Promise<void> {
  let reply: Reply | undefined;
  await until("a replica serves", async () => {
    reply = await send(proxyPort, "/cart");
    return reply.status !== 503;
  });
  const next = await tokenOfLeader(client);
  ok(next > token);
  deepEqual(reply, served(standby, "/cart", next));
}

function writeProgram(folder: string): string {
  mkdirSync(join(folder, "node_modules"));
  symlinkSync(root, join(folder, "node_modules", "lockmgr"));
  const slowWork = 'if (request.url === "/slow") { console.log("works"); await once(process.stdin.resume(), "end"); }';
  const file = join(folder, "service.mjs");
  const slowUpload = 'if (request.url === "/late") { console.log("reads"); await once(process, "SIGUSR2"); }';
  writeFileSync(file, program.replace("await sleep(20);", slowWork).replace("let hasBegun", `${slowUpload} $&`));
  return file;
}

const withScene = (use: (scene: Scene) => Promise<void>): Promise<void> =>
  withCluster({ size: 1 }, async ({ sites }) => {
    const endpoint = at(sites, 0).grpc;
    await using client = await connect(endpoint, patient);
    const folder = temporaryDirectory();
    const file = writeProgram(folder);
    const [proxyPort, firstPort, secondPort] = [await freePort(), await freePort(), await freePort()];
    const ports = [proxyPort, firstPort, secondPort];
    writeFileSync(
      join(folder, "haproxy.cfg"),
      settings.replace(/:800(\d)\b/g, (_, digit) => `:${at(ports, Number(digit))}`),
    );
    const proxy = await startServer(folder, {
      program: join(haproxyFolder ?? "", "haproxy"),
      args: ["-db", "-f", "haproxy.cfg"],
      port: proxyPort,
      env: {},
    });
    const replicas: Replica[] = [];
    const add = (port: number): Replica => {
      const started = start([process.execPath, file, "127.0.0.1", String(port)], { LOCKMGR_ENDPOINTS: endpoint });
      return at(replicas, replicas.push({ ...started, port }) - 1);
    };
    try {
      const leader = add(firstPort);
      await leader.prints("leads");
      const standby = add(secondPort);
      await untilStandby(client);
      let running: Promise<Reply> | undefined;
      await until("the leader has begun a request", async () => {
        let isRejected = false;
        running = send(proxyPort, "/slow");
        running.then(({ status }) => (isRejected = status === 503)).catch(() => undefined);
        await until("the request begins or is rejected", () => isRejected || leader.output().includes("works"));
        return !isRejected;
      });
      ok(running);
      await use({ client, proxyPort, leader, standby, token: await tokenOfLeader(client), running });
    } finally {
      for (const replica of replicas) replica.kill();
      await proxy.stop();
    }
  });

/** After the leader was told to step down: it rejects new requests, and keeps the lock for the running one. */
async function assertDrains(scene: Scene): Promise<void> {
  const { client, proxyPort, leader, standby, token, running } = scene;
  for (const reply of await Promise.all(await untilNoServer(proxyPort))) {
    if (reply.status !== 503) deepEqual(reply, served(leader, "/early", token));
  }
  equal(await tokenOfLeader(client), token);
  equal(standby.output(), "");
  leader.child.stdin.end();
  deepEqual(await running, served(leader, "/slow", token));
  await assertTakesOver(scene);
}

test("the page prints the handler and the configuration of the example", () => {
  const blocks = blocksOf(read("docs/use/LEADER-TRAFFIC.md"));
  // The page has shorter lines.
  const unwrapped = (text: string) => text.replace(/\s/g, "").replaceAll(",)", ")");
  for (const [language, source] of Object.entries({ "js fragment": program, text: settings })) {
    const printed = blocks.filter((each) => each.language === language);
    ok(printed.length > 0 && printed.every(({ text }) => unwrapped(source).includes(unwrapped(text))), language);
  }
});

withHaproxy(
  "a leader that is asked to yield finishes its request before the standby serves, and becomes the standby",
  concurrent(() =>
    withScene(async (scene) => {
      const { client, leader, standby } = scene;
      const statuses = ({ port }: Replica) =>
        Promise.all(["/alive", "/leader", "/cart"].map(async (path) => (await send(port, path)).status));
      deepEqual(await statuses(leader), [200, 200, 200]);
      deepEqual(await statuses(standby), [200, 503, 503]);
      await client.askYield("orders", { reason: "a test" });
      await assertDrains(scene);
      await untilStandby(client);
      deepEqual(await statuses(leader), [200, 503, 503]);

      const token = await tokenOfLeader(client);
      leader.child.kill("SIGTERM");
      await leader.succeeds();
      deepEqual(
        await send(standby.port, "/cart"),
        served(standby, "/cart", token),
        "the end of a standby moves nothing",
      );
    }),
  ),
);

withHaproxy(
  "a request whose leadership ends after its check gets 503, and never joins the queue",
  concurrent(() =>
    withScene(async (scene) => {
      const { client, leader } = scene;
      const late = send(leader.port, "/late");
      await leader.prints("reads");
      await client.askYield("orders", { reason: "a test" });
      await assertDrains(scene);
      await untilStandby(client);
      leader.child.kill("SIGUSR2");
      deepEqual(await late, { status: 503, body: "not the leader\n" });
      equal((await client.check("orders")).queueLength, 1);
    }),
  ),
);

withHaproxy("with the printed resolver, the proxy follows a name to a new address", async () => {
  const printed = blocksOf(read("examples/leader-traffic/README.md")).find(({ text }) => text.includes("resolvers"));
  const [folder, proxyPort, port, dnsPort] = [
    temporaryDirectory(),
    await freePort(),
    await freePort(),
    await freePort(),
  ];
  using names = await startNameServer(dnsPort);
  const resolving = `${settings.replace(/^ +server replica.*\n/gm, "")}${printed?.text}\n`
    .replace(":8000", `:${proxyPort}`)
    .replace(":8001", `:${port}`)
    .replace("parse-resolv-conf", `nameserver test 127.0.0.1:${dnsPort}`);
  writeFileSync(join(folder, "haproxy.cfg"), resolving);
  const args = ["-db", "-f", "haproxy.cfg"];
  const proxy = await startServer(folder, {
    program: join(haproxyFolder ?? "", "haproxy"),
    args,
    port: proxyPort,
    env: {},
  });
  try {
    for (const ip of ["127.0.0.2", "127.0.0.3"]) {
      await using pod = createServer((_, response) => response.end(ip)).listen(port, ip);
      await once(pod, "listening");
      names.answers.set("orders.shop.svc.cluster.local", { ips: [ip] });
      await until(`the proxy reaches ${ip}`, async () => (await send(proxyPort, "/")).body === ip);
    }
  } finally {
    await proxy.stop();
  }
});

withHaproxy(
  "at SIGTERM, the leader finishes its request before the standby serves",
  concurrent(() =>
    withScene(async (scene) => {
      scene.leader.child.kill("SIGTERM");
      await assertDrains(scene);
      await scene.leader.succeeds();
    }),
  ),
);

withHaproxy(
  "after a kill, the running request gets 502, and new ones get 503 until the standby serves",
  concurrent(() =>
    withScene(async (scene) => {
      scene.leader.kill();
      await until("the leader has ended", () => scene.leader.child.signalCode !== null);
      equal((await scene.running).status, 502);
      await assertTakesOver(scene);
    }),
  ),
);

withHaproxy(
  "a frozen leader loses its traffic, and serves none of its requests when it resumes",
  concurrent(() =>
    withScene(async (scene) => {
      const { client, proxyPort, leader, token, running } = scene;
      leader.child.kill("SIGSTOP");
      const early = await untilNoServer(proxyPort);
      const direct = send(leader.port, "/cart");
      await assertTakesOver(scene);
      leader.child.stdin.end();
      leader.child.kill("SIGCONT");
      deepEqual(await direct, { status: 503, body: "not the leader\n" });
      // On a slow machine, the proxy's timeout comes first.
      match(String((await running).status), /^50[04]$/);
      for (const { status } of await Promise.all(early)) match(String(status), /^50[34]$/);
      await untilStandby(client);
      equal(leader.output(), `leads with token ${token}\nworks\n`);
      await assertTakesOver(scene);
    }),
  ),
);

test.run();
