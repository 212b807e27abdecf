// The access file changes while clients are connected.

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { Metadata, type ServiceError, status } from "@grpc/grpc-js";
import * as assert from "uvu/assert";
import { leaseId, millis } from "../../../../src/actors/core/scalars.ts";
import { LockServiceService as LeasedService } from "../../../../src/transport/generated/lowkey/v1/lock.ts";
import {
  accessFileOf,
  authorizationOf,
  hashOf,
  openSessionOf,
  stubOf,
} from "../../../cluster/access/access-clients.ts";
import { acquire, acquireRequest, check, under } from "../../../cluster/clients/native-calls.ts";
import { removeDirectory, temporaryDirectory } from "../../../support/nodes/node-process.ts";
import { until } from "../../../support/patience.ts";
import { suite } from "../../../support/suite.ts";
import { keySet, type SigningKey, signingKeys, tokenOf } from "../security/tokens.ts";
import { startServer, type TestServer } from "./scripted-gateway.ts";

interface Context {
  directory: string;
  server: TestServer;
  /** Writes the access file, and lets the server read it. */
  change: (content: string) => void;
  stop: () => void;
}

const principals = { anna: { hold: ["a"] }, bert: { hold: ["a"] } };

const test = suite<Context>("transport/api/access-changes");
test.before.each(async (context) => {
  context.directory = temporaryDirectory();
  const accessFile = join(context.directory, "access.json");
  writeFileSync(accessFile, accessFileOf(principals));
  const server = await startServer({ accessFile });
  context.server = server;
  context.change = (content) => {
    writeFileSync(accessFile, content);
    server.checkAccess();
  };
  server.respondWith(({ type }) => {
    if (type === "acquireAll") return null;
    const lease = { lease: leaseId(1), ttl: millis(10_000) };
    if (type === "openLease") return { type: "leaseOpened", ...lease };
    if (type === "renewLease") return { type: "leaseRenewed", ...lease };
    return { type: "lockView", lock: { lock: "a", grants: [], delays: [], queue: 0 } };
  });
  // Every watch begins with a page without events.
  let handled = 0;
  const timer = setInterval(() => {
    for (const message of server.messages.slice(handled))
      if (message.type === "watch") server.watched(message.call, 1, []);
    handled = server.messages.length;
  }, 2);
  context.stop = () => clearInterval(timer);
});
test.after.each(async ({ server, directory, stop }) => {
  stop();
  await server.stop();
  removeDirectory(directory);
});

const changed = "access-changed";

/** Opens all kinds of streams. Returns the reasons with which they end, and what is still open. */
async function openAll({ grpcAddress, httpPort }: TestServer, name: string) {
  const stub = stubOf(grpcAddress, name);
  const session = await openSessionOf({ name, stub });
  const watch = stub.watch({ what: { $case: "lock", value: "a" }, afterRevision: 0n });
  const { path, requestSerialize, responseDeserialize } = LeasedService.heartbeat;
  const heartbeat = stub.makeBidiStreamRequest(path, requestSerialize, responseDeserialize);
  heartbeat.write({ leaseId: 1n });
  const failed = [watch, heartbeat].map(
    (stream) => new Promise<ServiceError>((resolve) => stream.on("error", resolve)),
  );
  await Promise.all([watch, heartbeat].map((stream) => new Promise((resolve) => stream.once("data", resolve))));

  const request = (path: string, options = {}) =>
    fetch(`http://127.0.0.1:${httpPort}${path}`, { headers: authorizationOf(name), ...options });
  const events = await request("/v1/events?lock=a");
  const body = JSON.stringify({ lease_id: 1, wait_ms: 60_000 });
  const waiting = request("/v1/locks/a:acquire", { method: "POST", body });

  const ended: Record<string, string> = {};
  const note = async (kind: string, ending: Promise<ServiceError | string | null | undefined>) => {
    const end = await ending;
    ended[kind] =
      typeof end === "string"
        ? (/"reason":"([^"]*)"/.exec(end)?.[1] ?? end)
        : String(end?.metadata.get("lockmgr-reason")[0] ?? status[end?.code ?? status.OK]);
  };
  const grpcCall = acquire(stub, acquireRequest(["a"], { under: under(1n), waitMs: 60_000n }));
  void note("session", session.ended);
  void note("watch", failed[0] as Promise<ServiceError>);
  void note("heartbeat", failed[1] as Promise<ServiceError>);
  void note("events", events.text());
  void note(
    "waiting",
    waiting.then((response) => response.text()),
  );
  void note(
    "waiting in gRPC",
    grpcCall.then(String, (error) => error),
  );
  const allEnded = () => until(`all streams of ${name} have ended`, () => Object.keys(ended).length === 6);
  return { stub, session, ended, allEnded };
}

test("the streams of a client end when its rights change, and those of others do not", async ({ server, change }) => {
  const [anna, bert] = [await openAll(server, "anna"), await openAll(server, "bert")];
  await server.until(
    (messages) => messages.filter((each) => "operation" in each && each.operation.type === "acquireAll").length === 4,
  );
  change(accessFileOf({ ...principals, anna: { see: ["a"] } }));
  await anna.allEnded();
  assert.equal(anna.ended, {
    session: changed,
    watch: changed,
    heartbeat: "UNAVAILABLE",
    events: changed,
    waiting: changed,
    "waiting in gRPC": changed,
  });
  await bert.session.ask({ $case: "ping", value: {} }, "pong");
  assert.equal(bert.ended, {});
  await openSessionOf({ name: "anna", stub: anna.stub });
  change(accessFileOf({ bert: principals.bert }));
  assert.is(
    (await openSessionOf({ name: "anna", stub: anna.stub }).catch((error) => error)).code,
    status.UNAUTHENTICATED,
  );
  for (const { stub } of [anna, bert]) stub.close();
});

test("an invalid file changes nothing", async ({ server, change }) => {
  const anna = await openAll(server, "anna");
  for (const content of ["", accessFileOf({}).slice(0, -5), '{"principals":{"anna":{"hodl":["a"]}}}']) {
    change(content);
    await check(anna.stub, "a");
  }
  await anna.session.ask({ $case: "ping", value: {} }, "pong");
  assert.equal(anna.ended, {});
  anna.stub.close();
});

test("a token is replaced without an interruption", async ({ server, change }) => {
  const fileWith = (...names: readonly string[]) =>
    accessFileOf({ anna: { ...principals.anna, tokens: names.map(hashOf) } });
  const former = await openAll(server, "anna");
  change(fileWith("anna", "next"));
  const next = await openAll(server, "next");
  await former.session.ask({ $case: "ping", value: {} }, "pong");
  assert.equal(former.ended, {});
  change(fileWith("next"));
  await former.allEnded();
  assert.is(former.ended.session, changed);
  await next.session.ask({ $case: "ping", value: {} }, "pong");
  assert.equal(next.ended, {});
  for (const { stub } of [former, next]) stub.close();
});

test("a stream ends when the JSON Web Token of its client expires, or its key is withdrawn", async ({
  server,
  change,
  directory,
}) => {
  const [first, second] = signingKeys as [SigningKey, SigningKey];
  const keys = join(directory, "keys.json");
  writeFileSync(keys, keySet([first, second]));
  const jwt = { issuer: "i", audience: "lockmgr", keys };
  const file = JSON.stringify({ principals: { anna: { subjects: ["web"], see: ["a"] } }, jwt });
  change(file);
  const watch = async (key: SigningKey, exp: number): Promise<string> => {
    const metadata = new Metadata();
    metadata.set("authorization", `Bearer ${tokenOf(key, { iss: "i", aud: "lockmgr", sub: "web", exp })}`);
    const stream = server.native.watch({ what: { $case: "lock", value: "a" }, afterRevision: 0n }, metadata);
    const failed = new Promise<ServiceError>((resolve) => stream.on("error", resolve));
    return String((await failed).metadata.get("lockmgr-reason")[0]);
  };
  const now = Math.floor(Date.now() / 1000);
  const isWatched = (count: number) => () => server.messages.filter(({ type }) => type === "watch").length === count;
  const [expiring, withdrawn] = [watch(first, now + 3), watch(second, now + 600)];
  await server.until(isWatched(2));
  writeFileSync(keys, keySet([first]));
  server.checkAccess();
  assert.is(await withdrawn, changed);
  assert.is(await watch(second, now + 600), "unauthenticated");
  assert.is(await expiring, changed);
  assert.ok(Date.now() >= (now + 3) * 1000);
});

test.run();
