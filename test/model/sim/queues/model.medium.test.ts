// Compares the real lock table with the model for thousands of random commands: everything that clients and the lease
// actor can request. There are few locks and few leases, so that the commands interact.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { type Retention, retention } from "../../../../src/actors/core/config.ts";
import type { Command } from "../../../../src/actors/core/messages.ts";
import {
  type LockMessage,
  nextEntry,
  openLease,
  receive,
  replica,
  upgradeEntry,
  writeCommand,
} from "../../../server/actors/lock/build.ts";
import { owners, restoredFrom } from "../../../server/actors/lock/queue-build.ts";
import { entryOf, type Step, steps } from "../../../server/actors/lock/random-build.ts";
import { all, read } from "../../../server/actors/lock/watch-build.ts";
import { fc } from "../../../support/fast-check.ts";
import { remembering } from "../plans/plan-shape.ts";
import { applyToBoth, createTwin, type Twin } from "./twin.ts";

const test = suite("sim/queues/model");

/** After this many entries the replica is replaced by one that was restored from its snapshot. */
function run(history: readonly Step[], retention: Retention, entriesBetween = 1000, isUpgraded = false): Twin {
  let state = replica({ retention });
  const twin = createTwin(retention, (message) => receive(state, message as LockMessage));
  const commands: string[] = [];
  const apply = (command: Command): void => {
    commands.push(JSON.stringify(command));
    try {
      applyToBoth(twin, nextEntry(state, command));
    } catch (error) {
      throw new Error(`${(error as Error).message}\n${commands.join("\n")}`, { cause: error });
    }
  };
  if (isUpgraded) applyToBoth(twin, upgradeEntry(state));
  for (const owner of owners.slice(0, 4)) apply(writeCommand(state, openLease(owner)));
  for (const step of history) {
    apply(entryOf(state, step));
    if (state.table.index % entriesBetween !== 0) continue;
    state = restoredFrom(state, { retention });
    const options = { what: all, after: state.table.index, hasDeadlocks: true };
    read(state, receive(state, { type: "watch", call: 0, options }), { call: 0 });
  }
  return twin;
}

test("the lock table matches the model for all commands", async () => {
  try {
    await fc.assert(
      fc.property(
        steps(120, false, true),
        fc.constantFrom(remembering(8, 3), remembering(1000, 1000)),
        fc.constantFrom(7, 1000),
        fc.boolean(),
        (drawn, remembered, between, isUpgraded) => {
          run(drawn, remembered, between, isUpgraded);
        },
      ),
      { numRuns: 300 },
    );
  } catch (error) {
    // The cause contains the commands, which fast-check cannot print.
    throw (error as Error).cause;
  }
});

test("the lock table matches the model under a quota of bytes", async () => {
  const by = { name: "tenant", holds: [""], manages: [""], quotas: { bytes: 8_000 } };
  let refusals = 0;
  for (const history of await fc.sample(steps(120, false, true), { numRuns: 40 })) {
    const state = replica({ retention: remembering(8, 3) });
    const twin = createTwin(remembering(8, 3), (message) => receive(state, message as LockMessage));
    const apply = (given: Command): void => {
      const command = given.type === "write" ? { ...given, write: { ...given.write, by }, bytesMax: 1e9 } : given;
      const { results } = applyToBoth(twin, nextEntry(state, command)).output;
      refusals += results.filter(({ result }) => result.type === "quota").length;
    };
    applyToBoth(twin, upgradeEntry(state));
    for (const owner of owners.slice(0, 4)) apply(writeCommand(state, openLease(owner)));
    for (const step of history) apply(entryOf(state, step));
  }
  assert.ok(refusals > 10, `${refusals} refusals`);
});

test("the random commands lead to all outcomes", async () => {
  const counts = new Map<string, number>();
  const count = (what: string): void => void counts.set(what, (counts.get(what) ?? 0) + 1);
  for (const drawn of await fc.sample(steps(120), { numRuns: 60 })) {
    const { past, holds, waiting, delays } = run(drawn, retention).model;
    for (const { outcome } of past) count(outcome.type);
    for (const _ of holds) count("granted");
    for (const _ of waiting) count("waiting");
    for (const { delay, hold } of delays) {
      if (delay) count("delay");
      if (hold) count("hold");
    }
  }
  const wanted = [
    "granted",
    "busy",
    "deadlock",
    "limitDiffers",
    "waitTimedOut",
    "requestCancelled",
    "leaseEnded",
    "forced",
  ];
  for (const what of [...wanted, "waiting", "delay", "hold", "grantEnded", "proclaimed", "yieldAsked", "leaseClosed"]) {
    assert.ok((counts.get(what) ?? 0) > 3, `${what}: ${JSON.stringify([...counts])}`);
  }
});

test.run();
