// Acquires and releases locks through a TypeScript library. `program.ts` describes arguments, input and output. One more
// argument comes first: the folder of the package lockmgr.

import { createRequire } from "node:module";
import { join } from "node:path";
import { createInterface } from "node:readline";
import type * as Sdk from "../../src/client/index.ts";
import { lockOf } from "../system.ts";

interface Packages {
  lockmgr: typeof Sdk;
  etcd3: {
    Etcd3: new (options: {
      hosts: string;
    }) => { lock(name: string): { do(use: () => void): Promise<void> }; close(): void };
  };
  ioredis: new (address: string) => { quit(): Promise<unknown> };
  "redis-semaphore": {
    Mutex: new (client: unknown, name: string) => Record<"acquire" | "release", () => Promise<void>>;
  };
}

const [folder = "", library, address = ""] = process.argv.slice(2);
const load: <Name extends keyof Packages>(name: Name) => Packages[Name] = createRequire(join(folder, "package.json"));

if (library === "lockmgr" || library === "observer") {
  const counts = { request: 0, hold: 0 };
  const observer: Sdk.Observer = ({ kind }) => void counts[kind]++;
  const client = await load("lockmgr").connect(address, library === "observer" ? { observer } : {});
  await serve((name) => client.withLock(name, () => undefined));
  await client.close();
} else if (library === "etcd") {
  const client = new (load("etcd3").Etcd3)({ hosts: address });
  await serve((name) => client.lock(name).do(() => undefined));
  client.close();
} else {
  const client = new (load("ioredis"))(`redis://${address}`);
  const { Mutex } = load("redis-semaphore");
  await serve(async (name) => {
    const mutex = new Mutex(client, name);
    await mutex.acquire();
    await mutex.release();
  });
  await client.quit();
}

async function serve(pair: (name: string) => Promise<void>): Promise<void> {
  for await (const line of createInterface(process.stdin)) {
    const [ms, tasks, locks] = line.split(" ");
    const deadline = performance.now() + Number(ms);
    let pairs = 0;
    const repeat = async (name: string) => {
      do {
        await pair(name);
        pairs += 1;
      } while (performance.now() < deadline);
    };
    await Promise.all(Array.from({ length: Number(tasks) }, (_, task) => repeat(lockOf(task % Number(locks)))));
    console.log(`${pairs}`);
  }
}
