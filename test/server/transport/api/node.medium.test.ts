// Reflection, health, readiness and metrics of a node, and how it starts and stops.

import { readFileSync } from "node:fs";
import { type AddressInfo, connect, createServer } from "node:net";
import { setTimeout as pause } from "node:timers/promises";
import { fromBinary } from "@bufbuild/protobuf";
import { FileDescriptorProtoSchema, FileDescriptorSetSchema } from "@bufbuild/protobuf/wkt";
import {
  type ClientDuplexStream,
  credentials,
  type GrpcObject,
  loadPackageDefinition,
  type ServiceClientConstructor,
  status,
} from "@grpc/grpc-js";
import { loadSync } from "@grpc/proto-loader";
import { protoPath as healthProtoPath } from "grpc-health-check";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { fencingToken, leaseId, millis, regionId } from "../../../../src/actors/core/scalars.ts";
import { StartError } from "../../../../src/host/io-actor.ts";
import { graceMs } from "../../../../src/transport/api/clients.ts";
import { freePort } from "../../../support/nodes/ports.ts";
import { callUnary, clusterStatus, http, settings, startServer, type TestServer } from "./scripted-gateway.ts";

const test = suite<{ server: TestServer }>("transport/api/node");
test.before.each(async (context) => {
  context.server = await startServer();
});
test.after.each(({ server }) => server.stop());

const loading = { keepCase: true, longs: String, enums: String, defaults: true, oneofs: true };
const clientOf = (packages: GrpcObject, path: string, server: TestServer) => {
  const found = path.split(".").reduce<unknown>((at, name) => (at as GrpcObject)[name], packages);
  return new (found as ServiceClientConstructor)(server.grpcAddress, credentials.createInsecure());
};

const services = [
  "com.geastalt.lock.grpc.LockService",
  "lowkey.v1.LockService",
  "lockmgr.v1.LockService",
  "lockmgr.v1.ClusterService",
  "lockmgr.v1.ElectionService",
  "lockmgr.v1.HistoryService",
  "lockmgr.v1.LeaseService",
  "lockmgr.v1.TicketService",
  "grpc.health.v1.Health",
];

interface ReflectionResponse {
  readonly list_services_response?: { readonly service: readonly { readonly name: string }[] };
  readonly file_descriptor_response?: { readonly file_descriptor_proto: readonly Buffer[] };
}

const compiled = fromBinary(FileDescriptorSetSchema, readFileSync("proto/services.binpb")).file;

for (const version of ["v1", "v1alpha"]) {
  test(`reflection ${version} lists every service, with the compiler's descriptors`, async ({ server }) => {
    const proto = loadSync(
      `node_modules/@grpc/reflection/build/proto/grpc/reflection/${version}/reflection.proto`,
      loading,
    );
    const client = clientOf(loadPackageDefinition(proto), `grpc.reflection.${version}.ServerReflection`, server);
    const open = (client as unknown as { ServerReflectionInfo: () => ClientDuplexStream<object, ReflectionResponse> })
      .ServerReflectionInfo;
    const stream = open.call(client);
    stream.on("error", () => undefined);
    const ask = (request: object): Promise<ReflectionResponse> =>
      new Promise((resolve) => {
        stream.once("data", resolve);
        stream.write(request);
      });
    const listed = await ask({ list_services: "*" });
    assert.equal(listed.list_services_response?.service.map(({ name }) => name).sort(), [...services].sort());
    for (const service of services) {
      const { file_descriptor_response } = await ask({ file_containing_symbol: service });
      const file = (file_descriptor_response?.file_descriptor_proto ?? []).map((bytes) =>
        fromBinary(FileDescriptorProtoSchema, bytes),
      );
      assert.ok(
        file[0]?.service.some(({ name }) => service === `${file[0]?.package}.${name}`),
        service,
      );
      // Nothing is added or lost: strict clients reject, for instance, an empty type name of a scalar.
      for (const one of file) {
        assert.ok(
          one.dependency.every((imported) => file.some(({ name }) => name === imported)),
          "with its imports",
        );
        assert.equal(
          one,
          compiled.find(({ name }) => name === one.name),
        );
      }
    }
    stream.end();
    client.close();
  });
}

test("the node and its services are healthy while a leader is reachable", async ({ server }) => {
  const packages = loadPackageDefinition(loadSync(healthProtoPath, loading));
  const client = clientOf(packages, "grpc.health.v1.Health", server);
  type Check = (request: object, done: (error: null, response?: { status: string }) => void) => void;
  const check = async (service: string) => {
    const bound = (client as unknown as { check: Check }).check.bind(client);
    return (await callUnary<{ status: string }>((done) => bound({ service }, done as never))).response?.status;
  };
  const names = ["", "com.geastalt.lock.grpc.LockService", "lowkey.v1.LockService"];
  const assertHealth = (expected: string) =>
    Promise.all(names.map(async (name) => assert.is(await check(name), expected, `${name} ${expected}`)));
  await assertHealth("NOT_SERVING");
  server.setClusterStatus(clusterStatus());
  await assertHealth("SERVING");
  server.setClusterStatus(clusterStatus({ leaderReachable: false }));
  await assertHealth("NOT_SERVING");
  client.close();
});

test("the service liveness is always healthy", async ({ server }) => {
  const packages = loadPackageDefinition(loadSync(healthProtoPath, loading));
  const client = clientOf(packages, "grpc.health.v1.Health", server);
  type Check = (request: object, done: (error: null, response?: { status: string }) => void) => void;
  const bound = (client as unknown as { check: Check }).check.bind(client);
  const alive = async () =>
    (await callUnary<{ status: string }>((done) => bound({ service: "liveness" }, done as never))).response?.status;
  assert.is(await alive(), "SERVING");
  server.setClusterStatus(clusterStatus());
  assert.is(await alive(), "SERVING");
  server.setClusterStatus(clusterStatus({ leader: null, leaderReachable: false }));
  assert.is(await alive(), "SERVING");
  client.close();
});

test("a node is alive at once, and ready when it reaches a leader", async ({ server }) => {
  assert.is((await http(server, "GET", "/healthz")).status, 200);
  const ready = async () => {
    const { status, text } = await http(server, "GET", "/readyz");
    return [status, JSON.parse(text).message];
  };
  assert.equal(await ready(), [503, "the node is starting"]);
  server.setClusterStatus(clusterStatus({ leader: null, leaderReachable: false }));
  assert.equal(await ready(), [503, "no leader is known"]);
  server.setClusterStatus(clusterStatus({ role: "leader", leader: null, leaderReachable: false }));
  assert.equal(await ready(), [503, "this node is taking over or transferring the leadership"]);
  server.setClusterStatus(clusterStatus({ leaderReachable: false }));
  assert.equal(await ready(), [503, "the leader b cannot be reached"]);
  server.setClusterStatus(clusterStatus());
  assert.equal(await ready(), [200, undefined]);
});

test("with several regions a node stays ready without a leader, until it stops", async () => {
  const { config } = settings();
  const cluster = { ...config.cluster, regions: ["default", "eu"].map(regionId) };
  const openWith = (leaderWaitMs: number) =>
    startServer({ config: { cluster, node: { ...config.node, leaderWaitMs: millis(leaderWaitMs) } } });
  const isReady = async (server: TestServer) => (await http(server, "GET", "/readyz")).status === 200;
  const server = await openWith(2 ** 31 - 1);
  server.setClusterStatus(clusterStatus({ leader: null, leaderReachable: false }));
  assert.is(await isReady(server), false, "a node that has just started waits for a leader");
  server.setClusterStatus(clusterStatus());
  assert.is(await isReady(server), true);
  server.setClusterStatus(clusterStatus({ leader: null, leaderReachable: false }));
  assert.is(await isReady(server), true, "its clients must receive QUORUM_FAILED");
  const stopped = server.stop();
  assert.is(server.actor.inspect().ready, 0);
  await stopped;
  const alone = await openWith(1);
  alone.setClusterStatus(clusterStatus({ leader: null, leaderReachable: false }));
  await pause(20);
  assert.is(await isReady(alone), false, "it may still load its data");
  alone.setClusterStatus(clusterStatus({ role: "candidate", leader: null, leaderReachable: false }));
  while (!(await isReady(alone))) await new Promise(setImmediate);
  await alone.stop();
});

test("metrics count calls by method and code, and never name a lock", async ({ server }) => {
  server.respondWith((operation) =>
    operation.type === "acquire"
      ? { type: "granted", lease: leaseId(1), token: fencingToken(1), ttl: millis(1_000) }
      : { type: "notHeld" },
  );
  const request = { lockId: "secret-lock", clientId: "secret-client", timeoutMs: 0n };
  for (let count = 0; count < 3; count++) await callUnary((done) => server.stateless.acquireLock(request, done));
  await http(server, "POST", "/v1/lock/release", '{"lock_name":"secret-lock","lease_id":1}');
  const { status: code, text } = await http(server, "GET", "/metrics");
  assert.is(code, 200);
  const labels = 'method="com.geastalt.lock.grpc.LockService/AcquireLock",interface="grpc"';
  for (const line of [
    `lockmgr_requests_total{${labels},code="OK",status="LOCK_STATUS_OK"} 3`,
    `lockmgr_request_seconds_count{${labels}} 3`,
    `lockmgr_request_seconds_bucket{${labels},le="+Inf"} 3`,
    'lockmgr_requests_total{method="lowkey.v1.LockService/ReleaseLock",interface="http",code="NOT_FOUND",status=""} 1',
    "lockmgr_raft_commit_index 12",
    'lockmgr_info{version="1.2.3"} 1',
  ]) {
    assert.ok(text.split("\n").includes(line), line);
  }
  assert.ok(text.includes("process_cpu_seconds_total"));
  assert.not.ok(text.includes("secret"));
});

/** An address that no other process uses when this process has stopped to listen. */
const freeAddress = async () => ({ host: "127.0.0.1", port: await freePort() });

/** Why a connection cannot be opened; null if it can. */
const refusal = (port: number): Promise<string | null> =>
  new Promise((resolve) => {
    const socket = connect(port, "127.0.0.1", () => resolve(null));
    socket.on("error", ({ code }: NodeJS.ErrnoException) => resolve(code ?? ""));
  });

test("the error for a port in use names its setting, and no socket stays open", async () => {
  const other = createServer();
  await new Promise<void>((resolve) => other.listen(0, "127.0.0.1", resolve));
  const { port } = other.address() as AddressInfo;
  const taken = { host: "127.0.0.1", port };
  const grpcAddress = await freeAddress();
  for (const [changes, variable] of [
    [{ grpcAddress: taken }, "GRPC_PORT"],
    [{ grpcAddress, httpAddress: taken }, "HTTP_PORT"],
  ] as const) {
    const remedy = `stop the other process, or set ${variable} to a free port`;
    const message = `cannot listen on ${variable} ${port}: the port is already in use; ${remedy}`;
    const error = await startServer(changes).then(
      () => null,
      (problem: unknown) => problem,
    );
    assert.instance(error, StartError);
    assert.equal([(error as StartError).message, (error as StartError).exitCode], [message, 69]);
  }
  await new Promise((resolve) => other.close(resolve));
  // The gRPC port that was open while the HTTP port was refused is free again.
  const again = await startServer({ grpcAddress });
  await again.stop();
});

/** Suspends this process. */
const suspend = (ms: number): void => void Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);

test("a stop ends streams and calls with UNAVAILABLE, even if the process was suspended", async () => {
  const server = await startServer({ grpcAddress: await freeAddress(), httpAddress: await freeAddress() });
  server.respondWith(() => null);
  const stream = server.leased.heartbeat();
  stream.on("error", () => undefined).resume();
  const ended = new Promise<{ code: status; details: string }>((resolve) => stream.on("status", resolve));
  stream.write({ leaseId: 1n });
  const pending = callUnary((done) => server.leased.renewLease({ leaseId: 1n }, done));
  const pendingHttp = http(server, "POST", "/v1/lease/renew", '{"lease_id":1}');
  const idle = connect(server.httpPort, "127.0.0.1");
  await server.until((messages) => messages.length === 3);
  const stopped = server.actor.stop();
  suspend(2 * graceMs + 100);
  await stopped;
  assert.is((await ended).code, status.UNAVAILABLE);
  const { error } = await pending;
  assert.is(error?.code, status.UNAVAILABLE);
  assert.match(error?.details ?? "", /outcome is unknown/);
  assert.is((await pendingHttp).status, 503);
  for (const port of [server.grpcPort, server.httpPort]) {
    assert.is(await refusal(port), "ECONNREFUSED");
  }
  assert.is(server.actor.inspect().callsUnderWay, 0);
  idle.destroy();
  server.stateless.close();
  server.leased.close();
});

test("connections over the limit are closed", async () => {
  const server = await startServer({ connectionsMax: 2 });
  for (const port of [server.grpcPort, server.httpPort]) {
    const sockets = await Promise.all(
      [1, 2, 3].map(
        () =>
          new Promise<{ socket: ReturnType<typeof connect>; closed: Promise<unknown> }>((resolve) => {
            const socket = connect(port, "127.0.0.1", () => resolve({ socket, closed }));
            const closed = new Promise((done) => socket.on("close", done));
            socket.on("error", () => undefined).resume();
          }),
      ),
    );
    await Promise.race(sockets.map(({ closed }) => closed));
    for (const { socket } of sockets) socket.destroy();
  }
  await server.stop();
});

test.run();
