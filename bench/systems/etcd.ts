// etcd: a lock is a key under a lease of the client. A transaction creates the key if it does not exist. This is faster
// than etcd's own Lock service, which also writes a queue, and which the clients of one lock use. Messages are encoded
// by hand, because they never change.

import { BinaryWriter } from "@bufbuild/protobuf/wire";
import { at } from "../../test/support/nodes/cluster.ts";
import { freePort } from "../../test/support/nodes/ports.ts";
import { hostAt } from "../networks/delay.ts";
import { type Client, lockOf, type Running, type System, shareNodes, type Tls } from "../system.ts";
import { type Connection, connectGrpc } from "./grpc.ts";
import { ask, clusterOf, startProgram } from "./programs.ts";
import { shareConnections } from "./socket.ts";

const ttlSeconds = 3_600;
const host = "127.0.0.1";
const created = 1;
const varint = 0;
const delimited = 2;

/** A message with these fields, by number. */
function messageOf(fields: Readonly<Record<number, number | string | Uint8Array>>): Uint8Array {
  const writer = new BinaryWriter();
  for (const [number, value] of Object.entries(fields)) {
    if (typeof value === "number") writer.tag(Number(number), varint).int64(value);
    else writer.tag(Number(number), delimited).bytes(typeof value === "string" ? Buffer.from(value) : value);
  }
  return writer.finish();
}

export function etcd(program: string, latencyMs: number): System[] {
  const start = shareNodes((nodes) => startEtcd(program, nodes, nodes > 1 ? latencyMs : 0));
  return [
    { name: "etcd", nodesMax: 3, start, connect: openKeyClient },
    { name: "etcd, one lock", nodesMax: 3, start, connect: openLockClient },
  ];
}

const connection = shareConnections(connectGrpc);
let leases = 0;

async function openLease(address: string, number: number): Promise<Pick<Connection, "call"> & { lease: number }> {
  const { call } = connection(address, number);
  const lease = ++leases;
  await call("/etcdserverpb.Lease/LeaseGrant", messageOf({ 1: ttlSeconds, 2: lease }));
  return { call, lease };
}

async function openKeyClient(address: string, number: number): Promise<Client> {
  const { call, lease } = await openLease(address, number);
  const key = lockOf(number);
  const isAbsent = messageOf({ 2: created, 3: key });
  const put = messageOf({ 2: messageOf({ 1: key, 2: `client-${number}`, 3: lease }) });
  const acquire = messageOf({ 1: isAbsent, 2: put });
  const release = messageOf({ 1: key });
  return {
    acquire: async () => {
      const response = await call("/etcdserverpb.KV/Txn", acquire);
      // The field `succeeded` follows the header. It is missing if it is false.
      if (response[2 + (response[1] ?? 0)] !== 0x10) throw new Error(`etcd: ${key} exists`);
    },
    release: async () => void (await call("/etcdserverpb.KV/DeleteRange", release)),
  };
}

async function openLockClient(address: string, number: number): Promise<Client> {
  const { call, lease } = await openLease(address, number);
  const acquire = messageOf({ 1: "shared", 2: lease });
  // The name of the key is known in advance, so that a client can also leave the queue after an error.
  const key = `shared/${lease.toString(16)}`;
  const release = messageOf({ 1: key });
  return {
    acquire: async () => {
      const response = await call("/v3lockpb.Lock/Lock", acquire);
      if (!response.includes(key)) throw new Error(`etcd: the key of the lock is not ${key}`);
    },
    release: async () => void (await call("/v3lockpb.Lock/Unlock", release)),
  };
}

export async function startEtcd(program: string, size: number, latencyMs: number, tls?: Tls): Promise<Running> {
  const ports: { client: number; peer: number; status: number }[] = [];
  for (let node = 0; node < size; node += 1)
    ports.push({ client: await freePort(), peer: await freePort(), status: await freePort() });
  const scheme = tls ? "https" : "http";
  const peerHost = hostAt(latencyMs);
  const cluster = ports.map(({ peer }, node) => `n${node}=http://${peerHost}:${peer}`).join(",");
  // The default, unless it is below the ten round trips that etcd's guide to tuning asks for. 50 s is its maximum.
  const electionMs = Math.min(50_000, Math.max(1_000, 10 * latencyMs));
  const programs = await Promise.all(
    ports.map(({ client, peer, status }, node) =>
      startProgram(program, {
        port: client,
        statusPort: status,
        prepare: (directory) => [
          ...["--name", `n${node}`, "--data-dir", directory, "--initial-cluster", cluster, "--log-level", "error"],
          ...["--listen-client-urls", `${scheme}://${host}:${client}`],
          ...["--advertise-client-urls", `${scheme}://${host}:${client}`],
          ...["--listen-metrics-urls", `http://${host}:${status}`],
          ...(tls ? ["--cert-file", tls.cert, "--key-file", tls.key] : []),
          ...["--listen-peer-urls", `http://${host}:${peer}`],
          ...["--initial-advertise-peer-urls", `http://${peerHost}:${peer}`],
          ...["--election-timeout", `${electionMs}`, "--heartbeat-interval", `${electionMs / 10}`],
        ],
        request: "GET /health HTTP/1.0\r\n\r\n",
        expected: '"health":"true"',
      }),
    ),
  );
  return clusterOf(programs, async (place) =>
    (await ask(at(ports, place).status, "GET /metrics HTTP/1.0\r\n\r\n")).includes("etcd_server_is_leader 1"),
  );
}
