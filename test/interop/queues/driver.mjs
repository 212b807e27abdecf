// Runs a program of examples/unique-job for BullMQ, with work that the test controls. stage.ts has the protocol.

import { createInterface } from "node:readline";
import { pathToFileURL } from "node:url";

const [path, role] = process.argv.slice(2);
const { enqueue, queue, startWorker } = await import(pathToFileURL(path).href);

async function work({ name }) {
  const order = await (await fetch(`${process.env.WORK_URL}/${name}/${process.pid}`)).text();
  if (order === "throw") throw new Error("the work has failed");
  if (order === "enqueue") console.log(`successor of ${name}: ${await enqueue(name, 0)}`);
}

async function ended(job) {
  if (job.finishedOn) console.log(`ended ${job.data.name}: ${await job.getState()}`);
}

let last;
const commands = {
  enqueue: (name, seconds) => enqueue(name, 0, 1000 * seconds),
  repeat: () => queue.add(last.name, last.data).then(() => "repeated"),
  remove: () => last.remove().then(() => "removed"),
};

if (role === "worker") startWorker(work).on("completed", ended).on("failed", ended);
else {
  queue.on("waiting", (job) => (last = job));
  for await (const line of createInterface({ input: process.stdin })) {
    const [command, ...args] = line.split(" ");
    console.log(await commands[command](...args).catch((error) => `error ${error.code ?? error.message}`));
  }
}
