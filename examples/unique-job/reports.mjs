// Keeps one job for each report in a queue of BullMQ. With a name and seconds it enqueues a job; without, it is a worker.

import { setTimeout as work } from "node:timers/promises";
import { Queue, Worker } from "bullmq";
import { acquireTicket, connect, releaseTicket } from "lockmgr";

const connection = { url: process.env.REDIS_URL ?? "redis://localhost:6379" };
const client = await connect(process.env.LOCKMGR_ENDPOINTS ?? "localhost:9090");

async function enqueue(queue, name, seconds) {
  let ticket;
  try {
    ticket = await acquireTicket(client, `reports/${name}`, 3_600_000, { waitMs: 0 });
  } catch (error) {
    if (error.code !== "LOCKED") throw error;
    return "already queued or running";
  }
  try {
    await queue.add("build", { name, seconds, ticket });
  } catch (error) {
    await releaseTicket(client, ticket);
    throw error;
  }
  return "queued";
}

async function build({ data: { name, seconds, ticket } }) {
  try {
    await client.withLock(`reports/${name}`, { ticket }, async ({ token, signal }) => {
      console.log(`process ${process.pid} builds ${name} with token ${token}`);
      await work(seconds * 1000, undefined, { signal });
    });
  } catch (error) {
    if (error.code !== "NOT_HELD") throw error;
    console.log(`skips ${name}: its ticket is spent`);
  }
}

const [name, seconds = "1"] = process.argv.slice(2);
if (name === undefined) {
  const worker = new Worker("reports", build, { connection, lockDuration: 5000, stalledInterval: 5000 });
  worker.on("failed", (_, error) => console.error(error));
} else {
  const queue = new Queue("reports", { connection });
  console.log(await enqueue(queue, name, Number(seconds)));
  await Promise.all([queue.close(), client.close()]);
}
