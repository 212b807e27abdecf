// `npm run bench -- busy`: measures the peak memory of a busy node with a small heap, together with the process that
// writes its history. Tasks first acquire and release locks with new names, and then keep them until the table is full.

import { randomUUID } from "node:crypto";
import { at, startCluster } from "../test/support/nodes/cluster.ts";
import { childrenOf, memoryBytes } from "./machine.ts";
import { executable, prepareRuntime } from "./runtime.ts";
import { acquireMessage, openSession, releaseMessage, tokenOf } from "./session.ts";

const tasks = 128;
const pairs = 200_000;
const sampleMs = 250;

const heapsMiB = process.argv.slice(3).map(Number);
if (heapsMiB.some((size) => !Number.isInteger(size) || size < 64)) {
  console.log("npm run bench -- busy [HEAP…]    sizes of the heap in MiB, at least 64 (default: 128 256)");
  process.exit(64);
}
await prepareRuntime();
for (const heapMiB of heapsMiB.length > 0 ? heapsMiB : [128, 256]) await measure(heapMiB);

async function measure(heapMiB: number): Promise<void> {
  const env = { LOG_LEVEL: "warn", NODE_OPTIONS: `--max-old-space-size=${heapMiB}` };
  const cluster = await startCluster({ size: 1, executable, env });
  try {
    const { pid } = at(cluster.nodes, 0);
    const session = await openSession("worker", at(cluster.sites, 0).grpc);
    const acquire = async (): Promise<bigint> => {
      const value = await session.request(acquireMessage(`jobs/${randomUUID()}`, session, 0, randomUUID()), "acquired");
      return tokenOf({ $case: "acquired", value });
    };
    let [started, held] = [0, 0];
    const busyMiB = await peakMiB(pid, async () => {
      while (started++ < pairs) {
        await session.request(releaseMessage(session.lease, await acquire(), randomUUID()), "released");
      }
    });
    console.log(`Heap ${heapMiB} MiB: ${busyMiB} MiB during ${pairs} pairs`);
    const fullMiB = await peakMiB(pid, async () => {
      try {
        for (; ; held += 1) await acquire();
      } catch (error) {
        if (!String(error).includes("LOCK_TABLE_BYTES_MAX")) throw error;
      }
    });
    console.log(`  ${fullMiB} MiB until ${held} locks have filled the table`);
  } finally {
    await cluster.stop();
  }
}

/** Runs all tasks, and returns the highest memory of the node and its children meanwhile. */
async function peakMiB(pid: number, task: () => Promise<void>): Promise<number> {
  let peak = 0;
  const sample = (): void => {
    const children = childrenOf(pid).reduce((sum, child) => sum + (memoryBytes(child) || 0), 0);
    peak = Math.max(peak, memoryBytes(pid) + children);
  };
  const timer = setInterval(sample, sampleMs);
  await Promise.all(Array.from({ length: tasks }, task)).finally(() => clearInterval(timer));
  sample();
  return Math.round(peak / 2 ** 20);
}
