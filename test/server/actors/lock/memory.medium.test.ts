// The memory of the lock table, and the messages to the gateway at its limit.

import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import type { Effect } from "../../../../src/actors/core/actor.ts";
import type { Write } from "../../../../src/actors/formats/operations.ts";
import { alarmsOf } from "../../../../src/actors/lock/rules/commands.ts";
import type { LockState } from "../../../../src/actors/lock/state.ts";
import { noWatching } from "../../../../src/actors/lock/watch/watches.ts";
import { isHoldAlarm } from "../../../../src/actors/rules/alarms.ts";
import { fc } from "../../../support/fast-check.ts";
import {
  applyNext,
  applyWrite,
  keepForSeconds,
  openLease,
  passSeconds,
  release,
  replica,
  writeCommand,
} from "./build.ts";
import {
  acquireAll,
  alarmEntry,
  applyEntry,
  countdown,
  endLease,
  enqueue,
  exclusive,
  grantAtOnce,
  proclaim,
  releaseAll,
  replicaWithLeases,
  restoredFrom,
  shared,
} from "./queue-build.ts";
import { entryOf, steps } from "./random-build.ts";

const test = suite("actors/lock: memory");

const options = { ...keepForSeconds(3), sliceRecords: 4 };

function afterHistory(history: Parameters<typeof entryOf>[1][]): LockState {
  const state = replicaWithLeases(4, options);
  for (const step of history) applyEntry(state, entryOf(state, step));
  return state;
}

test("the counted memory is zero when all leases, delays and outcomes have expired", async () => {
  await fc.assert(
    fc.property(steps(), (history) => {
      const state = afterHistory(history);
      const { table } = state;
      assert.ok(table.digest.bytes > 0);
      for (const lease of [...table.leases.keys()]) applyEntry(state, endLease(lease), `end ${lease}`);
      for (const change of [...alarmsOf(table)])
        if (change.type === "alarmSet")
          applyEntry(state, isHoldAlarm(change.alarm) ? countdown(change.alarm, 0) : alarmEntry(change.alarm));
      passSeconds(state, 5);
      assert.equal([table.digest, table.digestOfRetries], [nothing, nothing]);
    }),
    { numRuns: 150 },
  );
});

const nothing = { first: 0, second: 0, bytes: 0 };

test("a restored table counts as many bytes as the original", async () => {
  await fc.assert(
    fc.property(steps(), (history) => {
      const state = afterHistory(history);
      const { table } = restoredFrom(state, options);
      assert.equal([table.digest, table.digestOfRetries], [state.table.digest, state.table.digestOfRetries]);
    }),
    { numRuns: 150 },
  );
});

const limits = (effects: readonly Effect<"lock">[]) =>
  effects.flatMap((effect) =>
    effect.type === "send" && effect.message.type === "limit" ? [[effect.message.limit, effect.message.isReached]] : [],
  );

test("the gateway gets a message when the table is full, and another when it is a little below its limit", () => {
  const state = replica({ lockTableBytesMax: 20_000 });
  const apply = (write: Write) => limits(applyNext(state, writeCommand(state, write)));
  const open = { ...openLease("anna"), metadata: "m".repeat(1_000) };
  assert.equal(apply(open), []);
  const leases = Math.ceil(20_000 / state.table.digest.bytes);
  for (let number = 2; number < leases; number += 1) assert.equal(apply(open), []);
  assert.equal(apply(open), [["lock-table-full", true]]);
  assert.equal(apply(release("nothing", { token: 1 })), [], "further entries do not change the result");
  assert.equal(apply(endLease(1)), [["lock-table-full", false]]);
});

/** The memory in use after a full garbage collection. */
function heapUsed(): number {
  setFlagsFromString("--expose-gc");
  const collect = runInNewContext("gc") as () => void;
  collect();
  collect();
  return process.memoryUsage().heapUsed;
}

test("the counted memory is close to what V8 uses", () => {
  const count = 20_000;
  const state = replica(keepForSeconds(0));
  const before = heapUsed();
  for (let number = 1; number <= count; number += 1) {
    applyWrite(state, openLease(`owner ${number}`));
    grantAtOnce(
      state,
      acquireAll(number, `jobs/${number}`, {
        owner: `owner ${number}`,
        context: `task ${number}`,
        metadata: `says ${number}`,
      }),
    );
  }
  const [used, counted] = [heapUsed() - before, state.table.digest.bytes];
  assert.ok(counted > 0.7 * used && counted < 1.7 * used, `${counted} bytes counted, ${used} used`);
});

test("a remembered rejection does not keep all of the holder's metadata in memory", () => {
  const state = { ...replicaWithLeases(), watching: noWatching({ eventsMax: 1 }) };
  const token = grantAtOnce(state, acquireAll(1, "x"));
  const before = heapUsed();
  for (let round = 0; round < 3_000; round += 1) {
    applyWrite(state, proclaim("x", 1, token, `${round}€`.padEnd(4_000, "m")));
    applyWrite(state, acquireAll(2, "x", { wait: 0 }));
  }
  const [used, counted] = [heapUsed() - before, state.table.digestOfRetries.bytes];
  assert.ok(used < 3 * counted, `${counted} bytes counted, ${used} used`);
});

/** Requests for 64 locks each, with the longest possible metadata. */
const largeWish = (lease: number, mode: typeof shared) =>
  acquireAll(
    lease,
    Array.from({ length: 64 }, (_, number) => mode(`${number}`)),
    {
      metadata: `${lease}`.padStart(4_000, "m"),
      context: `${lease}`.padStart(500, "c"),
    },
  );

test("a waiter includes the memory that its locks will need when they are granted", () => {
  const before = heapUsed();
  const state = replicaWithLeases(200, keepForSeconds(0));
  const token = grantAtOnce(state, acquireAll(1, exclusive("0")));
  for (let lease = 2; lease <= 200; lease += 1) enqueue(state, largeWish(lease, shared), `request ${lease}`);
  const counted = state.table.digest.bytes;
  applyEntry(state, releaseAll(1, token));
  assert.is(state.table.locks.size, 64);
  const used = heapUsed() - before;
  assert.ok(used < 1.1 * counted, `${counted} bytes counted, ${used} used`);
});

test("a restored table uses no more memory than the original", () => {
  const heapBefore = heapUsed();
  const state = replicaWithLeases(100, keepForSeconds(0));
  for (let lease = 1; lease <= 100; lease += 1) grantAtOnce(state, largeWish(lease, shared));
  const original = heapUsed() - heapBefore;
  const copy = restoredFrom(state, keepForSeconds(0));
  const restored = heapUsed() - heapBefore - original;
  assert.is(copy.table.digest.bytes, state.table.digest.bytes);
  assert.ok(restored < 1.3 * original, `${restored} bytes, ${original} in the original`);
});

test.run();
