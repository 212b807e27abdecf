// One job for each mailing, in a queue of BullMQ. A job runs at most once, and fails unless its work was done.
// With a name and seconds it enqueues a job; without, it is a worker.

import { realpathSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { DelayedError, Queue, Worker } from "bullmq";
import { Redis } from "ioredis";
import { acquireTicket, createClient, releaseTicket } from "lockmgr";

const connection = { url: process.env.REDIS_URL ?? "redis://localhost:6379" };
const client = createClient(process.env.LOCKMGR_ENDPOINTS ?? "localhost:9090");
const store = new Redis(connection.url, { lazyConnect: true });
export const queue = new Queue("mails", { connection });

const unavailable = ["UNREACHABLE", "NO_QUORUM", "OVERLOADED", "QUOTA_EXCEEDED"];
const weekSeconds = 7 * 24 * 3600;

export async function enqueue(name, seconds, detachedMs = 3_600_000) {
  let ticket;
  try {
    ticket = await acquireTicket(client, `mails/${name}`, detachedMs, { waitMs: 0 });
  } catch (error) {
    if (error.code !== "LOCKED") throw error;
    return "already queued or running";
  }
  try {
    // Without a limit, `add` waits for as long as Redis is away.
    const limit = sleep(10_000, undefined, { ref: false }).then(() => Promise.reject(new Error("Redis is away")));
    await Promise.race([queue.add("send", { name, seconds, ticket }), limit]);
  } catch (error) {
    await releaseTicket(client, ticket);
    throw error;
  }
  return "queued";
}

async function run(job, work) {
  const { name, ticket } = job.data;
  let hasBegun = false;
  try {
    // The metadata tell a second delivery that this one is running.
    await client.withLock(`mails/${name}`, { ticket, metadata: ticket, recordResult: true }, async (lock) => {
      hasBegun = true;
      await work(job.data, lock);
      await store.set(`done:${ticket}`, 1, "EX", weekSeconds);
    });
  } catch (error) {
    if (hasBegun) throw error;
    await (error.code === "NOT_HELD" ? skipIfDone(job) : postponeIfUnavailable(job, error));
  }
}

/** A spent ticket does not say whether the work was done. The record does, once the lock is released. */
async function skipIfDone(job) {
  const { name, ticket } = job.data;
  const { holders } = await client.check(`mails/${name}`).catch((error) => postponeIfUnavailable(job, error));
  if (holders.some(({ metadata }) => metadata === ticket)) await postpone(job, "another delivery has its lock");
  if (!(await store.exists(`done:${ticket}`))) throw new Error(`${name} is not done, and its ticket is spent`);
  console.log(`skips ${name}: it is done`);
}

async function postponeIfUnavailable(job, error) {
  if (!unavailable.includes(error.code)) throw error;
  await postpone(job, error.code);
}

async function postpone(job, reason) {
  console.log(`postpones ${job.data.name}: ${reason}`);
  await job.moveToDelayed(Date.now() + 2000, job.token);
  throw new DelayedError();
}

export function startWorker(work) {
  const options = { connection, concurrency: 2, lockDuration: 10_000, stalledInterval: 5000 };
  return new Worker("mails", (job) => run(job, work), options).on("failed", (_, error) => console.error(error));
}

async function send({ name, seconds }, { token, signal }) {
  console.log(`process ${process.pid} sends ${name} with token ${token}`);
  await sleep(seconds * 1000, undefined, { signal });
}

if (realpathSync(process.argv[1]) === import.meta.filename) {
  const [name, seconds = "1"] = process.argv.slice(2);
  if (name === undefined) startWorker(send);
  else {
    console.log(await enqueue(name, Number(seconds)));
    await Promise.all([queue.close(), client.close()]);
  }
}
