// Unexpected exceptions inside the SDK, in both of its threads.

import { once } from "node:events";
import { MessageChannel, Worker } from "node:worker_threads";
import * as assert from "uvu/assert";
import { settingOf } from "../../src/client/arguments/setting.ts";
import { threadSource } from "../../src/client/host/thread.bundle.cjs";
import type { FromKeeper } from "../../src/client/threads/messages.ts";
import { withNode } from "../support/scripted-node/node.ts";
import { suite } from "../support/suite.ts";
import { withProgram } from "./program.ts";

const test = suite("exceptions");

/** Once the flag is set, the next renewal fails in the keeper, its repetition in the host, and then a stray timer. */
const sabotage = `{
  const { flag } = require("node:worker_threads").workerData;
  const { min, random } = Math;
  const failIn = (name, stage) => {
    if (flag[0] !== stage || !new Error().stack.includes(name)) return;
    flag[0] += 1;
    setTimeout(() => { throw new Error("stray"); });
    throw new RangeError("sabotage");
  };
  Math.min = (...values) => (failIn("onRenewalTimeout", 1), min(...values));
  Math.random = () => (failIn("expire", 2), random());
}`;

test("the worker thread continues to renew after exceptions, and reports the first", () =>
  withNode(async (node) => {
    const { port1, port2: port } = new MessageChannel();
    const flag = new Int32Array(new SharedArrayBuffer(4));
    const setting = settingOf(node.endpoint, { ttlMs: 600_000, renewMs: 100 });
    const worker = new Worker(sabotage + threadSource, {
      eval: true,
      workerData: { setting, port, flag },
      transferList: [port],
    });
    const faults: string[] = [];
    port1.on("message", (messages: FromKeeper[]) => {
      for (const each of messages) if (each.type === "faulted") faults.push(each.message);
    });
    try {
      await node.next("renew");
      flag[0] = 1;
      const exited = once(worker, "exit").then(() => "exited");
      for (let renewals = 0; renewals <= 3; renewals += flag[0] === 3 ? 1 : 0) {
        assert.is.not(await Promise.race([exited, node.next("renew")]), "exited");
      }
      assert.equal([flag[0], faults.map((text) => text.split("\n")[0])], [3, ["RangeError: sabotage"]]);
    } finally {
      await worker.terminate();
      port1.close();
    }
  }));

test("the program gets a warning about an exception in the worker thread", () =>
  withNode((node) => {
    const body = `
      const { default: threads } = await import("node:worker_threads");
      threads.Worker = class extends threads.Worker {
        constructor(source, options) {
          super('setInterval(() => { if (process.env.STRAY) throw new Error("stray"); }, 10);' + source, options);
        }
      };
      (await import("node:module")).syncBuiltinESMExports();
      await connect(${JSON.stringify(node.endpoint)}, { ttlMs: 600_000, logger: { warn: print } });
      process.env.STRAY = "now";`;
    const keepAlive = "await new Promise(() => setInterval(() => undefined, 60_000));";
    return withProgram({ endpoints: node.endpoint, options: {}, body: body + keepAlive }, async ({ next }) =>
      assert.match(await next(), "the worker thread of the client continues after an unexpected error: Error: stray"),
    );
  }));

test("the timer of a deadline continues after an exception", () =>
  withNode((node) => {
    const body = `
      const { uptime } = process;
      const lock = await client.acquire("a");
      // Only the timers of the lock read the clock.
      process.uptime = () => { throw new RangeError("sabotage"); };
      await new Promise((resolve) => process.once("uncaughtException", resolve));
      process.uptime = () => uptime() + 3600;
      await new Promise((resolve) => lock.signal.addEventListener("abort", resolve));
      print(lock.state);`;
    return withProgram({ endpoints: node.endpoint, options: { ttlMs: 600_000 }, body }, async ({ next }) =>
      assert.is(await next(), "lost"),
    );
  }));

test.run();
