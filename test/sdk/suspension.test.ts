// A suspension of the machine, in which only the time since the boot continues.

import { syncBuiltinESMExports } from "node:module";
import os from "node:os";
import * as assert from "uvu/assert";
import { nowMs } from "../../src/client/threads/monotonic.ts";
import { needing } from "../support/needs.ts";
import { aborted } from "../support/promises.ts";
import { suite } from "../support/suite.ts";
import { patient } from "./time.ts";
import { withClient } from "./with-client.ts";

const test = suite("a suspended machine");
const onLinux = needing("Linux", test);

const hourMs = 3_600_000;
/** No timer of this client expires by itself during a test. */
const options = { ...patient, ttlMs: 10 * hourMs };

function suspend(spanMs: number): void {
  const { uptime } = os;
  os.uptime = () => uptime() + spanMs / 1_000;
  syncBuiltinESMExports();
  // The clock reads the uptime once per millisecond.
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2);
}

onLinux("a lock whose deadline has passed is lost as soon as the program reads it", () =>
  withClient(async (client) => {
    const lock = await client.acquire("a");
    suspend(10 * hourMs);
    assert.is(lock.state, "lost");
  }, options),
);

onLinux("the signal is aborted without being read", () =>
  withClient(async (client) => {
    const lost = aborted((await client.acquire("a")).signal);
    suspend(10 * hourMs);
    await lost;
  }, options),
);

onLinux("a renewal that became due is sent after the resume", () =>
  withClient(async (client, node) => {
    const lock = await client.acquire("a");
    suspend(5 * hourMs);
    await node.next("renew");
    assert.is(lock.state, "held");
  }, options),
);

test("a step of the time of day does not move the clock", () => {
  const { now } = Date;
  const before = nowMs();
  for (const stepMs of [-hourMs, hourMs]) {
    Date.now = () => now() + stepMs;
    const passedMs = nowMs() - before;
    Date.now = now;
    assert.ok(passedMs >= 0 && passedMs < hourMs);
  }
});

test("the fake timers of a test framework do not move the clock", () => {
  const { bigint } = process.hrtime;
  const before = nowMs();
  for (const stepMs of [-hourMs, hourMs]) {
    process.hrtime.bigint = () => bigint() + BigInt(2 * stepMs * 1e6);
    const during = nowMs();
    process.hrtime.bigint = bigint;
    for (const time of [during, nowMs()]) assert.ok(time >= before && time < before + hourMs);
  }
});

test.run();
