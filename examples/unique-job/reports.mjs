// One running and one waiting job for each report, in a queue of BullMQ. Every job runs at least once.
// With a name and seconds it enqueues a job; without, it is a worker.

import { realpathSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { DelayedError, Queue, Worker } from "bullmq";
import { acquireTicket, createClient, releaseTicket } from "lockmgr";

const connection = { url: process.env.REDIS_URL ?? "redis://localhost:6379" };
const client = createClient(process.env.LOCKMGR_ENDPOINTS ?? "localhost:9090");
export const queue = new Queue("reports", { connection });

const noRoom = ["OVERLOADED", "QUOTA_EXCEEDED"];
const unavailable = ["UNREACHABLE", "NO_QUORUM", "UNKNOWN_OUTCOME", "LOST", ...noRoom];

export async function enqueue(name, seconds, detachedMs = 300_000) {
  let ticket = null;
  try {
    ticket = await acquireTicket(client, `reports/queued/${name}`, detachedMs, { waitMs: 0 });
  } catch (error) {
    if (error.code === "LOCKED") return "already queued";
    if (!unavailable.includes(error.code)) throw error;
  }
  try {
    const added = queue.add("build", { name, seconds, ticket }, { attempts: 3, backoff: 1000 });
    // Without a limit, `add` waits for as long as Redis is away.
    const limit = sleep(10_000, undefined, { ref: false }).then(() => Promise.reject(new Error("Redis is away")));
    await Promise.race([added, limit]);
  } catch (error) {
    await release(ticket);
    throw error;
  }
  return ticket === null ? "queued without a ticket" : "queued";
}

/** Lets the next job be queued. The ticket of a retry or of a late job is already spent. */
async function release(ticket) {
  try {
    if (ticket !== null) await releaseTicket(client, ticket);
  } catch (error) {
    if (error.code !== "NOT_HELD" && error.code !== "NOT_FOUND") throw error;
  }
}

async function run(job, work) {
  const { name, ticket } = job.data;
  let hasBegun = false;
  try {
    // Its producer may have left a lock behind. Requests rely on this job for as long as that is held.
    if (ticket === null) await client.withLock(`reports/queued/${name}`, { waitMs: 0 }, () => {});
    await client.withLock(`reports/running/${name}`, { waitMs: 0, recordResult: true }, async (lock) => {
      // After the lock, so that only one job waits. Before the work, which would miss a later request.
      await release(ticket);
      hasBegun = true;
      await work(job.data, lock);
    });
  } catch (error) {
    if (hasBegun || !["LOCKED", ...unavailable].includes(error.code)) throw error;
    // Tickets may be what fills the lock table. If this fails too, the next delivery repeats it.
    if (noRoom.includes(error.code)) await release(ticket).catch(console.error);
    // The job waits in the queue, where it needs no worker and uses up no attempt.
    console.log(`postpones ${name}: ${error.code}`);
    await job.moveToDelayed(Date.now() + 2000, job.token);
    throw new DelayedError();
  }
}

export function startWorker(work) {
  const options = { connection, concurrency: 2, lockDuration: 10_000, stalledInterval: 5000 };
  return new Worker("reports", (job) => run(job, work), options).on("failed", (_, error) => console.error(error));
}

async function build({ name, seconds }, { token, signal }) {
  console.log(`process ${process.pid} builds ${name} with token ${token}`);
  await sleep(seconds * 1000, undefined, { signal });
}

if (realpathSync(process.argv[1]) === import.meta.filename) {
  const [name, seconds = "1"] = process.argv.slice(2);
  if (name === undefined) startWorker(build);
  else {
    console.log(await enqueue(name, Number(seconds)));
    await Promise.all([queue.close(), client.close()]);
  }
}
