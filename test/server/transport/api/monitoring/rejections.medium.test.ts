// Calls that are denied access count once in `lockmgr_requests_total`, whatever their interface.

import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type ClientDuplexStream, Metadata, type ServiceError, status } from "@grpc/grpc-js";
import * as assert from "uvu/assert";
import { leaseId } from "../../../../../src/actors/core/scalars.ts";
import { WatchRequest } from "../../../../../src/transport/generated/lockmgr/v1/lock.ts";
import { HeartbeatRequest } from "../../../../../src/transport/generated/lowkey/v1/lock.ts";
import { accessFileOf, authorizationOf, stubOf } from "../../../../cluster/access/access-clients.ts";
import { suite } from "../../../../support/suite.ts";
import { freshDirectory } from "../../actor-context.ts";
import { holder, http, sendBytes, startServer, type TestServer } from "../scripted-gateway.ts";
import { type ClientPayload, openSession, type SessionClient } from "../v1/session-client.ts";

const test = suite("transport/api/monitoring: rejections");

const rights = { anna: { hold: ["a/"] }, powerless: {}, reader: { see: [""] } };
const native = "lockmgr.v1.LockService";
const leased = "lowkey.v1.LockService";
const stateless = "com.geastalt.lock.grpc.LockService";

interface Scene {
  readonly server: TestServer;
  readonly setRights: (principals: Readonly<Record<string, object>>) => void;
  readonly sessionOf: (name: string, hello?: object) => { readonly session: SessionClient; readonly helloId: bigint };
}

/** Returns the counters of requests and streams after `play`, as the name, the values of the labels, and the count. */
async function countersAfter(play: (scene: Scene) => Promise<unknown>): Promise<string[]> {
  const directory = freshDirectory();
  mkdirSync(directory, { recursive: true });
  const accessFile = join(directory, "access.json");
  writeFileSync(accessFile, accessFileOf(rights));
  const server = await startServer({ accessFile });
  const stubs: { close(): void }[] = [];
  const setRights: Scene["setRights"] = (principals) => {
    writeFileSync(accessFile, accessFileOf(principals));
    server.checkAccess();
  };
  const sessionOf: Scene["sessionOf"] = (name, hello = { withoutLease: true }) => {
    const stub = stubOf(server.grpcAddress, name);
    stubs.push(stub);
    const session = openSession(stub);
    const open = { owner: name, ttlMs: 600_000n, metadata: "", requestId: "" };
    const [helloId = 0n] = session.say({ $case: "hello", value: { leaseId: 0n, open, afterRevision: 0n, ...hello } });
    return { session, helloId };
  };
  try {
    await play({ server, setRights, sessionOf });
    const { text } = await http(server, "GET", "/metrics", undefined, authorizationOf("reader"));
    return [...text.matchAll(/^lockmgr_(requests|streams)_total\{(.*)\} (\d+)$/gm)].map(
      ([, name, labels = "", count]) => [name, ...(labels.match(/(?<==")[^"]+/g) ?? []), count].join(" "),
    );
  } finally {
    for (const stub of stubs) stub.close();
    await server.stop();
  }
}

const unknown = (method: string, over: string, count = 1): string =>
  `requests ${method} ${over} UNAUTHENTICATED ACCESS_DENIED ${count}`;
const forbidden = (method: string, over: string): string =>
  `requests ${method} ${over} PERMISSION_DENIED ACCESS_DENIED 1`;
const metadataOf = (name: string): Metadata => Metadata.fromHttp2Headers(authorizationOf(name));
const watchOfB: WatchRequest = { ...WatchRequest.decode(Buffer.of()), what: { $case: "prefix", value: "b/" } };

async function welcomed({ sessionOf }: Scene): Promise<SessionClient> {
  const { session, helloId } = sessionOf("anna");
  await session.hear(helloId, "welcome");
  return session;
}

for (const method of [
  `${native}/Session`,
  `${native}/Acquire`,
  `${native}/Watch`,
  `${native}/BackUp`,
  "lockmgr.v1.ElectionService/Observe",
  `${leased}/CreateLease`,
  `${leased}/Heartbeat`,
  `${stateless}/AcquireLock`,
]) {
  test(`${method} counts with an unknown token and without one`, async () => {
    const counters = await countersAfter(async ({ server }) => {
      for (const name of ["stranger", ""]) await sendBytes(server.native, `/${method}`, Buffer.of(), metadataOf(name));
    });
    assert.equal(counters, [unknown(method, "grpc", 2)]);
  });
}

for (const [verb, path, method] of [
  ["POST", "/v1/locks/a%2F1:acquire", `${native}/Acquire`],
  ["POST", "/v1/locks/a%2F1:release?x=y", `${native}/Release`],
  ["POST", "/v1/lease", `${leased}/CreateLease`],
  ["GET", "/metrics?x=y", "/metrics"],
  ["GET", "/no/such/path", null],
  ["PUT", "/v1/locks/a", null],
] as const) {
  test(`${verb} ${path} counts ${method === null ? "nowhere" : `as ${method}`} without a valid token`, async () => {
    const counters = await countersAfter(async ({ server }) => {
      for (const name of ["stranger", ""])
        assert.is((await http(server, verb, path, undefined, authorizationOf(name))).status, 401);
    });
    assert.equal(counters, method === null ? [] : [unknown(method, "http", 2)]);
  });
}

test("the console counts only when it has sent a token", async () => {
  const counters = await countersAfter(async ({ server }) => {
    for (const name of ["", "", "stranger"]) {
      const headers = { "lockmgr-console": "signed-out", ...authorizationOf(name) };
      assert.is((await http(server, "GET", "/v1/activity", undefined, headers)).status, 401);
    }
  });
  assert.equal(counters, [unknown("/v1/activity", "http")]);
});

test("a forbidden call and a forbidden stream count as requests", async () => {
  const counters = await countersAfter(async ({ server }) => {
    await http(server, "POST", "/v1/locks/b:acquire", '{"owner":"me","lease_id":7}', authorizationOf("anna"));
    const watch = Buffer.from(WatchRequest.encode(watchOfB).finish());
    await sendBytes(server.native, `/${native}/Watch`, watch, metadataOf("anna"));
  });
  assert.equal(counters, [forbidden(`${native}/Watch`, "grpc"), forbidden(`${native}/Acquire`, "http")]);
});

test("a forbidden watch in a session counts", async () => {
  const watch: ClientPayload = { $case: "watch", value: watchOfB };
  const counters = await countersAfter(async (scene) => (await welcomed(scene)).ask(watch, "error"));
  assert.equal(counters, [forbidden(`${native}/Watch`, "grpc")]);
});

test("a session whose hello is forbidden counts once", async () => {
  const counters = await countersAfter(({ sessionOf }) => sessionOf("powerless", {}).session.ended);
  assert.equal(counters, [forbidden(`${native}/Session`, "grpc")]);
});

test("the release of a lock that another lease holds is no denial of access", async () => {
  const counters = await countersAfter(async ({ server }) => {
    server.respondWith(() => ({ type: "heldByAnotherLease", holder: { ...holder, lease: leaseId(8) } }));
    await http(server, "POST", "/v1/lock/release", '{"lock_name":"a/1","lease_id":7}', authorizationOf("anna"));
  });
  assert.equal(counters, [`requests ${leased}/ReleaseLock http PERMISSION_DENIED 1`]);
});

for (const [change, anna, expected] of [
  ["its token is revoked", {}, unknown(`${native}/Session`, "grpc")],
  ["its rights change", { anna: { hold: ["c/"] } }, `streams ${native}/Session grpc UNAVAILABLE 1`],
] as const) {
  test(`a session that ends because ${change} counts as: ${expected}`, async () => {
    const counters = await countersAfter(async (scene) => {
      const session = await welcomed(scene);
      scene.setRights({ reader: rights.reader, ...anna });
      assert.is((await session.ended)?.code, status.UNAVAILABLE);
    });
    assert.equal(counters, [expected]);
  });
}

test("a stream of heartbeats counts when its token is revoked", async () => {
  const counters = await countersAfter(async ({ server, setRights }) => {
    server.respondWith(() => null);
    const stream: ClientDuplexStream<HeartbeatRequest, unknown> = server.leased.heartbeat(metadataOf("anna"));
    const ended = new Promise<ServiceError>((resolve) => stream.on("error", resolve));
    stream.write({ ...HeartbeatRequest.decode(Buffer.of()), leaseId: 7n });
    await server.until((messages) => messages.some(({ type }) => type === "request"));
    setRights({ reader: rights.reader });
    await ended;
  });
  assert.equal(counters, [unknown(`${leased}/Heartbeat`, "grpc")]);
});

test.run();
