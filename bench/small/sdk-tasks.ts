// A program with 256 tasks that share one client of the SDK, each with its own lock. It prints its figures as JSON.
// Arguments: the address and the pid of the node, and the milliseconds of the warm-up and of the measurement.

import type * as Sdk from "../../src/client/index.ts";
import { runLoad } from "../load.ts";
import { rowOf } from "../rounds.ts";
import { type Client, lockOf } from "../system.ts";
import { loadSdk } from "../systems/sdk.ts";

const { connect } = await loadSdk();
const [address = "", pid, warmUpMs, measureMs] = process.argv.slice(2);
const client = await connect(address);
const tasks = Array.from({ length: 256 }, (_, number): Client => {
  let lock: Sdk.Lock | undefined;
  return {
    acquire: async () => {
      lock = await client.acquire(lockOf(number));
    },
    release: async () => {
      const ended = await lock?.release();
      if (ended !== "released") throw new Error(`not released: ${ended}`);
    },
  };
});
const measured = await runLoad(tasks, {
  warmUpMs: Number(warmUpMs),
  measureMs: Number(measureMs),
  pids: [Number(pid)],
});
await client.close();
console.log(JSON.stringify(rowOf(measured)));
