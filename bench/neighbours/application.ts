// The busy application in TypeScript. Its input and output are those of `../libraries/go/neighbours/main.go`.

import { once } from "node:events";
import { createRequire } from "node:module";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import type * as Sdk from "../../src/client/index.ts";

const errorPauseMs = 100;
/** `folder` has the package lockmgr. */
const [folder = "", endpoints = "", ...numbers] = process.argv.slice(2);
const [durationMs = 0, clients = 0, tasks = 0] = numbers.map(Number);
const { connect }: typeof Sdk = createRequire(join(folder, "package.json"))("lockmgr");

const started = once(process.stdin, "data");
process.stdin.once("end", () => process.exit(0));
const all: Sdk.Client[] = [];
for (let number = 0; number < clients; number += 1) {
  const client = await connect(endpoints);
  await client.withLock(`first/busy/${number}`, () => undefined);
  all.push(client);
}
console.log("{}");
await started;

const endAt = performance.now() + durationMs;
const figures = { calls: 0, failed: 0, lost: 0 };
const count = (result: keyof typeof figures): void => {
  if (performance.now() < endAt) figures[result] += 1;
};
setTimeout(() => console.log(JSON.stringify(figures)), durationMs);
for (const [number, client] of all.entries()) {
  for (let task = 0; task < tasks; task += 1) void loop(client, `busy/${number * tasks + task}`);
}

async function loop(client: Sdk.Client, prefix: string): Promise<void> {
  for (let turn = 0; performance.now() < endAt; turn += 1) {
    try {
      const lock = await client.acquire(`${prefix}/${turn}`);
      count("calls");
      await lock.release();
      count(lock.lossReason === null ? "calls" : "lost");
    } catch {
      count("failed");
      await pause(errorPauseMs);
    }
  }
}
