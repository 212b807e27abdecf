// `lockmgr/testing` with real nodes. The tests set variables of the process.

import { once } from "node:events";
import { mkdirSync, readdirSync, symlinkSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { type AddressInfo, connect } from "node:net";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import * as assert from "uvu/assert";
import { connect as connectClient, type Lock } from "../../src/client/index.ts";
import { type RunningTestNode, sharedTestNode, startTestNode, type TestNode } from "../../src/client/testing/index.cts";
import { kill, launch, planSites, type Site, temporaryDirectory, untilReady } from "../support/nodes/node-process.ts";
import { patienceMs, until } from "../support/patience.ts";
import { root, run } from "../support/run.ts";
import { suite } from "../support/suite.ts";

const test = suite("sdk/kit");
const patient = { ttlMs: 600_000, requestTimeoutMs: patienceMs };
const lasting = { lockDelayMs: 600_000, holdAtLeastMs: 600_000 };
const failureOf = (work: Promise<unknown>): Promise<string> =>
  work.then(
    () => "none",
    (error: Error) => error.message,
  );

async function lossOf({ signal }: Lock): Promise<string> {
  if (!signal.aborted) await once(signal, "abort");
  return signal.reason.code;
}

let node: RunningTestNode;
test.before(async () => {
  const project = temporaryDirectory();
  for (const folder of ["node_modules", "below"]) mkdirSync(join(project, folder));
  symlinkSync(root, join(project, "node_modules", "lockmgr"));
  process.chdir(join(project, "below"));
  node = await startTestNode(patient).finally(() => process.chdir(root));
});
test.before.each(() => {
  for (const name of ["LOCKMGR_SERVER", "LOCKMGR_TEST_NODE"]) delete process.env[name];
});
test.after(() => node.close());

for (const name of ["a/b c%2F:verify", ".."]) {
  test(`takeAway frees a lock with a lock-delay and a minimum hold: ${name}`, async () => {
    const lock = await node.client.acquire(name, lasting);
    await node.takeAway(name);
    await (await node.client.acquire(name, { waitMs: 0 })).release();
    assert.is(await lossOf(lock), "LOST");
    assert.match(await failureOf(node.takeAway(name)), "it is not held");
  });
}

test("takeAway leaves the lock to the next waiter", async () => {
  await node.client.acquire("passed", lasting);
  let next: Promise<Lock> | undefined;
  await new Promise((onQueued) => (next = node.client.acquire("passed", { onQueued })));
  await node.takeAway("passed");
  assert.is(await (await next)?.release(), "released");
});

test("what a client sends while it is cut off never arrives", async () => {
  const socket = connect(Number(node.endpoint.split(":")[1]), "127.0.0.1").on("error", () => undefined);
  const frame = (type: number, payload: string): Buffer =>
    Buffer.concat([Buffer.from([0, 0, payload.length, type, 0, 0, 0, 0, 0]), Buffer.from(payload)]);
  const ping = (payload: string): Promise<boolean> =>
    new Promise((resolve) => {
      socket.on("data", (chunk) => chunk.includes(payload) && resolve(true)).on("close", () => resolve(false));
      socket.write(frame(6, payload));
    });
  socket.write(Buffer.concat([Buffer.from("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"), frame(4, "")]));
  assert.ok(await ping("in time!"));
  node.cutOff();
  const isAnswered = ping("too late");
  node.reconnect();
  assert.not(await isAnswered.finally(() => socket.destroy()));
});

test("any other force-release keeps the lock-delay, and a reset ends it", async () => {
  await node.client.acquire("delayed", lasting);
  await node.client.forceRelease("delayed", { reason: "by the program" });
  await node.client.acquire("other", lasting);
  await node.takeAway("other");
  assert.not((await node.client.tryAcquire("delayed")).acquired);
  await node.reset();
  assert.ok((await node.client.tryAcquire("delayed")).acquired);
});

test("a reset reconnects, grants no waiter, and clears more than a page of locks", async () => {
  const names = Array.from({ length: 101 }, (_, index) => `many/${index}`);
  const [first] = await Promise.all(names.map((name) => node.client.acquire(name, lasting)));
  await first?.release();
  let wait: Promise<string> | undefined;
  await new Promise((onQueued) => (wait = failureOf(node.client.acquire("many/1", { onQueued }))));
  node.cutOff();
  await node.reset();
  assert.match((await wait) ?? "", /cancel/);
  await Promise.all(names.map((name) => node.client.acquire(name, { waitMs: 0 })));
});

test("a client that is cut off loses its lock, and works again afterwards", async () => {
  process.env.LOCKMGR_SERVER = join(root, "dist/src/cli/main.js");
  const own = await startTestNode({ ...patient, ttlMs: 1_000 });
  try {
    const lock = await own.client.acquire("cut");
    own.cutOff();
    assert.is(await lossOf(lock), "LOST");
    own.reconnect();
    await until("it acquires again", async () => (await failureOf(own.client.acquire("cut"))) === "none");
  } finally {
    await own.close();
  }
});

test("a new node issues higher tokens than an earlier one that has just issued thousands", async () => {
  process.env.LOCKMGR_SERVER = join(root, "dist/src/cli/main.js");
  await using earlier = await startTestNode(patient);
  const locks = await Promise.all(Array.from({ length: 2_000 }, (_, index) => earlier.client.acquire(`${index}`)));
  await using later = await startTestNode(patient);
  const { token } = await later.client.acquire("0");
  assert.ok(Number.isSafeInteger(token) && locks.every((lock) => lock.token < token), `got the token ${token}`);
});

test("a client of the direct endpoint takes over from one that is cut off", async () => {
  await using first = await connectClient(node.endpoint, { ...patient, ttlMs: 1_000, connectTimeoutMs: patienceMs });
  await using second = await connectClient(node.directEndpoint, { ...patient, connectTimeoutMs: patienceMs });
  const lock = await first.acquire("takeover");
  node.cutOff();
  const next = await second.acquire("takeover", { waitMs: patienceMs }).finally(node.reconnect);
  assert.ok(next.token > lock.token);
  assert.is(lock.state, "lost");
});

test("the shared node outlasts a test, whose close reconnects and does not wait for a running block", async () => {
  process.env.LOCKMGR_SERVER = join(root, "dist/src/cli/main.js");
  const [first, second] = await Promise.all([sharedTestNode(patient), sharedTestNode(patient)]);
  try {
    await new Promise((started) => void failureOf(first.client.withLock("left", () => new Promise(started))));
    await first.close();
    assert.is(second.endpoint, first.endpoint);
    await second.client.acquire("left", { waitMs: patienceMs });
    second.cutOff();
  } finally {
    await second.close();
  }
  await using third = await sharedTestNode(patient);
  assert.is(third.endpoint, first.endpoint);
});

test("the shared node lets its process end, and ends with it", async () => {
  const env = { LOCKMGR_SERVER: join(root, "dist/src/cli/main.js"), TMPDIR: temporaryDirectory() };
  const program = `require("./dist/src/client/testing/index.cjs").sharedTestNode()
    .then((node) => node.close()).then(() => console.log(fs.readdirSync(os.tmpdir())))`;
  const { code, output } = await run(process.execPath, ["-e", program], { cwd: root, env });
  assert.is(code, 0, output);
  assert.match(output, "lockmgr-dev-");
  await until("the node has removed its directory", () => !readdirSync(env.TMPDIR).join().includes("lockmgr-dev-"));
});

test("a running node without --dev is used, keeps its lock-delays, and is neither reset nor stopped", async () => {
  const running = await untilReady(launch((await planSites(1, temporaryDirectory()))[0] as Site));
  try {
    for (const query of ["", `?grpc=${running.site.grpc}`]) {
      process.env.LOCKMGR_TEST_NODE = running.site.http + query;
      const named = await startTestNode(patient);
      await named.client.acquire("named", { lockDelayMs: 100 });
      await named.takeAway("named");
      await named.client.acquire("named", { waitMs: 0 });
      await named.client.acquire(`kept${query}`, lasting);
      await named.client.forceRelease(`kept${query}`, { reason: "taken away by a test" });
      assert.match(await failureOf(named.client.acquire(`kept${query}`, { waitMs: 200 })), "timed out");
      assert.match(await failureOf(named.reset()).finally(named.close), "was not started with --dev");
    }
  } finally {
    await kill(running);
  }
});

test("takeAway does not wait for the minimum hold of the next holder", async () => {
  const running = await untilReady(launch((await planSites(1, temporaryDirectory()))[0] as Site));
  let named: TestNode | undefined;
  const proxy = createServer(async (request, response) => {
    const post = request.method === "POST" ? { method: "POST", body: await text(request) } : undefined;
    const body = await (await fetch(running.site.http + request.url, post)).text();
    if (post) await (await named?.client.acquire("job", lasting))?.release();
    response.end(body);
  });
  try {
    await once(proxy.listen(0, "127.0.0.1"), "listening");
    process.env.LOCKMGR_TEST_NODE = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
    named = await startTestNode(patient);
    await named.client.acquire("job");
    await named.takeAway("job");
    assert.not((await named.client.tryAcquire("job")).acquired);
  } finally {
    proxy.close();
    await named?.close();
    await kill(running);
  }
});

test("the error of a start names its cause", async () => {
  process.env.LOCKMGR_SERVER = join(temporaryDirectory(), "broken.js");
  writeFileSync(process.env.LOCKMGR_SERVER, 'console.error("no disk"); process.exit(3)');
  assert.match(await failureOf(startTestNode()), "ended with exit code 3\nno disk");
  process.env.LOCKMGR_TEST_NODE = "localhost:8080";
  assert.match(await failureOf(startTestNode()), "invalid LOCKMGR_TEST_NODE");
});

test("a server that prints no addresses, and a node without a gRPC address, are named", async () => {
  process.env.LOCKMGR_SERVER = join(temporaryDirectory(), "other.js");
  writeFileSync(process.env.LOCKMGR_SERVER, 'console.log("hello"); setInterval(() => undefined, 60_000);');
  assert.match(await failureOf(startTestNode(patient)), "did not print its addresses, but: hello");
  const server = createServer((_, response) => response.end('{"node":{}}'));
  await once(server.listen(0, "127.0.0.1"), "listening");
  process.env.LOCKMGR_TEST_NODE = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const failure = await failureOf(startTestNode(patient));
  server.close();
  assert.match(failure, /^no gRPC address is known .*\?grpc=host:port$/);
});

test.run();
