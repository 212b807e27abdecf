// `npm run bench -- abuse`: measures the effect of an abusive client on well-behaved ones. Two nodes serve well-behaved
// clients at the same time, and one of them also has the abusive client. So the load of the machine affects both
// results.

import { fork } from "node:child_process";
import { once } from "node:events";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { credentials } from "@grpc/grpc-js";
import { LockServiceClient } from "../../src/transport/generated/lockmgr/v1/lock.ts";
import { channelOptions, unary } from "../../test/cluster/clients/clients.ts";
import { acquire, acquireRequest, openLease, under } from "../../test/cluster/clients/native-calls.ts";
import { at, type Cluster, startCluster } from "../../test/support/nodes/cluster.ts";
import { residentBytes } from "../../test/support/nodes/node-process.ts";
import { connectClients, runLoad } from "../load.ts";
import { rowOf } from "../rounds.ts";
import { openUnaryClient } from "../systems/lockmgr.ts";
import { type Case, cases } from "./cases.ts";

const help = `npm run bench -- abuse [OPTIONS]

  --case TEXT        only cases whose names contain this text
  --seconds S        duration of each case (default: 10)`;

/** The number of well-behaved clients per node. Each acquires and releases a lock repeatedly. */
const clients = 4;
const metadataBytes = 4_000;
/** The maximum number of locks in one request. */
const demandsMax = 64;

const { seconds, wanted } = parsed();
const heading = ["case", "RSS before", "peak", "p50", "p99", "failed", "untouched p50", "p99", "p99 ratio"];
console.log(line(heading));
for (const each of cases.filter(({ name }) => name.includes(wanted))) console.log(line(await measure(each)));

function parsed() {
  const { values } = parseArgs({
    args: process.argv.slice(2).filter((arg) => arg !== "abuse"),
    options: { case: { type: "string" }, seconds: { type: "string" }, help: { type: "boolean" } },
  });
  if (values.help) {
    console.log(help);
    process.exit(0);
  }
  const seconds = Number(values.seconds ?? 10);
  if (!(seconds > 0)) throw new Error(`--seconds must be a positive number, not ${values.seconds}`);
  return { seconds, wanted: values.case ?? "" };
}

async function measure(abuse: Case): Promise<readonly string[]> {
  const [attacked, untouched] = await Promise.all([prepared(abuse), prepared(abuse)]);
  const node = at(attacked.nodes, 0);
  const before = residentBytes(node) ?? 0;
  let peak = before;
  const watching = setInterval(() => {
    peak = Math.max(peak, residentBytes(node) ?? 0);
  }, 50);
  const program = fileURLToPath(new URL("./abuser.js", import.meta.url));
  const { grpc, httpPort } = node.site;
  const abuser = fork(program, [abuse.name, grpc, `${httpPort}`]);
  try {
    await once(abuser, "message");
    abuser.send("begin");
    const [one, other] = await Promise.all([measureClients(attacked), measureClients(untouched)]);
    const latencies = [one.p50, one.p99, one.failed, other.p50, other.p99].map((value) => value.toFixed(0));
    return [abuse.name, megabytes(before), megabytes(peak), ...latencies, (one.p99 / other.p99).toFixed(1)];
  } finally {
    abuser.kill("SIGKILL");
    clearInterval(watching);
    await Promise.all([attacked.stop(), untouched.stop()]);
  }
}

/** Starts a node with the leases and locks of the case. */
async function prepared({ leases, locks }: Case): Promise<Cluster> {
  const cluster = await startCluster({ size: 1, env: { LOG_LEVEL: "warn" } });
  const stub = new LockServiceClient(at(cluster.sites, 0).grpc, credentials.createInsecure(), channelOptions);
  const metadata = "x".repeat(metadataBytes);
  const open = stub.openLease.bind(stub);
  for (let made = 0; made < leases; made += 1) {
    await unary(open, { owner: "crowd", ttlMs: 600_000n, metadata, requestId: "" });
  }
  const lease = locks === 0 ? 0n : await openLease(stub);
  for (let made = 0; made < locks; made += demandsMax) {
    const names = Array.from({ length: demandsMax }, (_, place) => `crowd/${made + place}`);
    await acquire(stub, acquireRequest(names, { under: under(lease), metadata: metadata.slice(0, 1_000) }));
  }
  stub.close();
  return cluster;
}

/** Runs well-behaved clients on a node. A latency is that of an acquire and a release together. */
async function measureClients(cluster: Cluster) {
  const opened = await connectClients(openUnaryClient, [at(cluster.sites, 0).grpc], clients);
  const measured = await runLoad(opened, { warmUpMs: 0, measureMs: seconds * 1_000, pids: [] });
  const failed = [...measured.errors.values()].reduce((sum, count) => sum + count, 0);
  return { ...rowOf(measured), failed };
}

function megabytes(bytes: number): string {
  return `${Math.round(bytes / 1e6)} MB`;
}

function line(cells: readonly string[]): string {
  return cells.map((cell, place) => (place === 0 ? cell.padEnd(30) : cell.padStart(14))).join("");
}
