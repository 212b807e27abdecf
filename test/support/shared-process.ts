// Runs test files one after the other in this process, so that they share its start and its compiled modules. It reads
// one path per line from standard input, and ends the output of each file with the line that its argument gives.

import { createInterface } from "node:readline";
import { pathToFileURL } from "node:url";

const endMark = process.argv[2];
/** The protocol of uvu's own command: `run()` only queues a suite, and `exec` runs the queue. */
const queue: unknown[][] = [];
Object.assign(globalThis, { UVU_DEFER: 1, UVU_QUEUE: queue });
const { exec } = (await import("uvu")) as unknown as { exec: () => Promise<void> };

for await (const path of createInterface({ input: process.stdin })) {
  queue[0] = [null];
  await import(pathToFileURL(path).href);
  await exec();
  process.stdout.write(`\n${endMark}\n`);
}
process.exit();
