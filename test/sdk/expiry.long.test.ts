// Locks whose renewals fail: they are at risk, and then lost before another client can get them. These tests wait for
// a real lease, all at the same time.

import * as assert from "uvu/assert";
import type { ConnectOptions, Lock, LockState } from "../../src/client/index.ts";
import { aborted, rejection } from "../support/promises.ts";
import { suite } from "../support/suite.ts";
import { newGroup, patient } from "./time.ts";
import { codeOf, type Use, withClient } from "./with-client.ts";

const test = suite("failing renewals");

/** A client whose lease is lost during the test, but late enough for the preceding steps on a slow machine. */
const losing = { ...patient, ttlMs: 10_000, renewMs: 500, atRiskMs: 4_500 };

/** For tests that wait until a lock is lost or at risk. They run at the same time. */
const concurrent = newGroup();
const whileLosing = (use: Use, options: ConnectOptions = losing, usableMs = (ttlMs: number) => 0.9 * ttlMs) =>
  concurrent(() => withClient(use, options, { usableMs }));

/** Records all changes of state from now on. */
function statesOf(lock: Lock): LockState[] {
  const states: LockState[] = [];
  lock.on("state", (state) => states.push(state));
  return states;
}
const becomes = (lock: Lock, wanted: LockState): Promise<void> =>
  new Promise((resolve) => {
    const stop = lock.on("state", (state) => {
      if (state !== wanted) return;
      stop();
      resolve();
    });
  });

/** Without these requests neither the lease nor the session stays alive. */
const keepalives = ["renew", "hello", "ping"] as const;

test(
  "the signal is aborted before the service can grant the lock to another client",
  whileLosing(async (client, node) => {
    const lock = await client.acquire("a");
    const order: string[] = [];
    // Nothing reaches the service from now on, so it expires the lease one ttl from now at the earliest.
    node.withhold(...keepalives);
    const regranted = new Promise<void>((resolve) => setTimeout(resolve, losing.ttlMs)).then(() =>
      order.push("granted again"),
    );
    await Promise.all([regranted, aborted(lock.signal).then(() => order.push("aborted"))]);
    assert.equal(order, ["aborted", "granted again"]);
    assert.equal([lock.state, lock.lossReason, lock.remainingMs], ["lost", "unreachable", 0]);
    assert.is(codeOf(lock.signal.reason), "LOST");
    assert.is(codeOf(await rejection(Promise.resolve().then(() => lock.signal.throwIfAborted()))), "LOST");
    node.recover();
  }),
);

test(
  "a lock whose renewals fail is at risk before it is lost",
  whileLosing(async (client, node) => {
    const lock = await client.acquire("a");
    const states = statesOf(lock);
    node.withhold(...keepalives);
    await aborted(lock.signal);
    await Promise.resolve();
    assert.equal(states, ["at-risk", "lost"]);
    node.recover();
  }),
);

test(
  "a lock at risk is held again after a successful renewal",
  whileLosing(
    async (client, node) => {
      const lock = await client.acquire("a");
      const states = statesOf(lock);
      node.withhold(...keepalives);
      const heldAgain = becomes(lock, "held");
      await becomes(lock, "at-risk");
      node.recover();
      await heldAgain;
      assert.equal(states, ["at-risk", "held"]);
      assert.is(await lock.release(), "released");
    },
    // The lock is at risk early and for a long time, so a slow machine can still renew it.
    { ...patient, renewMs: 500, atRiskMs: patient.ttlMs / 2 },
    (ttlMs) => ttlMs / 2 + 4_000,
  ),
);

test(
  "releasing a lost lock returns how it was lost, and does not throw",
  whileLosing(async (client, node) => {
    const lock = await client.acquire("a");
    const other = await client.acquire("b");
    node.withhold(...keepalives, "release");
    const releasing = other.release();
    await aborted(lock.signal);
    assert.is(await lock.release(), "unreachable");
    assert.is(await releasing, "unreachable");
    node.recover();
  }),
);

test(
  "withLock does not reject if only the release of the lock failed",
  whileLosing(async (client, node) => {
    const work = async () => {
      node.withhold(...keepalives, "release");
      return "done";
    };
    assert.is(await client.withLock("a", work), "done");
    node.recover();
  }),
);

test.run();
