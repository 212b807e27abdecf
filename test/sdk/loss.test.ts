// How locks are lost when the service ends them: for good, and visible at once.

import { once } from "node:events";
import { status } from "@grpc/grpc-js";
import * as assert from "uvu/assert";
import type { Lock, LockError } from "../../src/client/index.ts";
import { Ending, EventKind } from "../../src/transport/generated/lockmgr/v1/types.ts";
import { aborted, rejection } from "../support/promises.ts";
import { error, overloaded } from "../support/scripted-node/table.ts";
import { suite } from "../support/suite.ts";
import { patient } from "./time.ts";
import { codeOf, withClient } from "./with-client.ts";

const test = suite("losing locks");

test("a loss that an unawaited release reveals aborts the signal, and causes a warning", async () => {
  const warnings: string[] = [];
  await withClient(
    async (client, node) => {
      node.on("release", ({ respond }) => respond({ $case: "released", value: { how: Ending.ENDING_EXPIRED } }));
      const lock = await client.withLock("a", (held) => held.lock);
      await aborted(lock.signal);
      assert.equal([lock.state, lock.lossReason], ["lost", "expired"]);
      await client.close();
      assert.match(warnings.join(), /"a" was lost: .*; withLock has already returned/);
    },
    { ...patient, waitForRelease: false, logger: { warn: (message) => warnings.push(message) } },
  );
});

test("withLock rejects if the lock was lost while its function ran, unless the function throws", () =>
  withClient(async (client, node) => {
    const force = (lock: Lock) => {
      const event = { kind: EventKind.EVENT_KIND_FORCED, lock: lock.name, token: BigInt(lock.token) };
      node.tell(event);
      return aborted(lock.signal);
    };
    const loss = (await rejection(client.withLock("a", ({ lock }) => force(lock)))) as LockError;
    assert.equal([loss.code, loss.details.reason], ["LOST", "forced"]);
    const own = new Error("own");
    const failing = client.withLock("b", async ({ lock }) => {
      await force(lock);
      throw own;
    });
    assert.is(await rejection(failing), own);
  }));

test("`await using` throws LOST, unless the program has released the lock or `throwIfLost` has thrown", () =>
  withClient(async (client, node) => {
    type Job = (lock: Lock, lose: () => Promise<unknown>) => Promise<unknown>;
    const after =
      (step: (lock: Lock) => unknown): Job =>
      (lock, lose) =>
        lose().then(() => step(lock));
    const cases: readonly (readonly [name: string, job: Job, outcome: string])[] = [
      ["no loss", async () => {}, "success"],
      ["no look", after(() => {}), "LOST"],
      ["a look before the loss", async (lock, lose) => lock.signal.aborted || lose(), "LOST"],
      ["a request within it", after((within) => client.withLock("other", { within }, () => {})), "LOST"],
      ["state", after((lock) => lock.state), "LOST"],
      ["lossReason", after((lock) => lock.lossReason), "LOST"],
      ["remainingMs", after((lock) => lock.remainingMs), "LOST"],
      ["an earlier signal", ({ signal }, lose) => lose().then(() => signal.aborted), "LOST"],
      ["an abort listener", ({ signal }, lose) => Promise.all([once(signal, "abort"), lose()]), "LOST"],
      [
        "a look after an abort event",
        ({ signal }, lose) => Promise.all([once(signal, "abort"), lose()]).then(() => signal.reason),
        "LOST",
      ],
      ["a fetch whose failure is skipped", after(({ signal }) => fetch("data:,", { signal }).catch(() => {})), "LOST"],
      ["a proclaim whose failure is skipped", after((lock) => lock.proclaim("x").catch(() => {})), "LOST"],
      ["throwIfAborted, caught", after(({ signal }) => assert.throws(() => signal.throwIfAborted())), "LOST"],
      ["throwIfLost before the loss", async (lock, lose) => lock.throwIfLost() ?? lose(), "LOST"],
      ["throwIfLost, caught", after((lock) => assert.throws(() => lock.throwIfLost())), "success"],
      [
        "the listener of a finished fetch",
        async ({ signal }, lose) => {
          const request = new Request("data:,done", { signal });
          await (await fetch(request)).text();
          await lose();
          assert.is(request.signal.aborted, true);
        },
        "LOST",
      ],
      ["release", after((lock) => lock.release()), "success"],
      // A second error would make it a SuppressedError, which has no code.
      ["throwIfLost", after((lock) => lock.throwIfLost()), "LOST"],
    ];
    for (const [name, job, outcome] of cases) {
      const run = async () => {
        await using lock = await client.acquire(name);
        await job(lock, () => {
          node.tell({ kind: EventKind.EVENT_KIND_FORCED, lock: name, token: BigInt(lock.token) });
          return new Promise((resolve) => lock.on("state", resolve));
        });
        return "success";
      };
      assert.is(await run().catch(codeOf), outcome, name);
    }
  }));

test("`await using` a leadership throws a loss that only the release reveals, but no late expiry", () =>
  withClient(async (client, node) => {
    const lead = async (name: string, how: Ending) => {
      node.on("release", ({ respond }) => respond({ $case: "released", value: { how } }));
      await using _ = await client.elect(name);
    };
    assert.is(codeOf(await rejection(lead("a", Ending.ENDING_FORCED))), "LOST");
    await lead("b", Ending.ENDING_EXPIRED);
  }));

test("a lost leadership is the `error` of a SuppressedError, unless the program resigns", () =>
  withClient(async (client, node) => {
    const lead = async (name: string, resigns: boolean) => {
      await using leadership = await client.elect(name);
      node.tell({ kind: EventKind.EVENT_KIND_FORCED, lock: name, token: BigInt(leadership.token) });
      await aborted(leadership.signal);
      if (resigns) await leadership.resign();
      throw new RangeError("own");
    };
    const both = (await rejection(lead("a", false))) as SuppressedError;
    assert.equal([both.name, codeOf(both.error), both.suppressed.name], ["SuppressedError", "LOST", "RangeError"]);
    assert.instance(await rejection(lead("b", true)), RangeError);
  }));

test("a force-released lock is lost, and other locks are kept", () =>
  withClient(async (client, node) => {
    const [taken, kept] = [await client.acquire("a"), await client.acquire("b")];
    const { EVENT_KIND_FORCED: kind } = EventKind;
    node.tell({ kind, lock: "a", token: BigInt(taken.token), text: "a hotfix must go out" });
    await aborted(taken.signal);
    assert.equal([taken.lossReason, kept.state], ["forced", "held"]);
    const loss = taken.signal.reason as LockError;
    assert.is(loss.details.why, "a hotfix must go out");
    assert.match(loss.message, "force-released (a hotfix must go out)");
  }));

test("the abort listeners of lost locks do not run inside each other, which could overflow the stack", () =>
  withClient(async (client, node) => {
    const locks = await Promise.all(["a", "b", "c", "d"].map((name) => client.acquire(name)));
    const steps: string[] = [];
    for (const { signal } of locks) {
      signal.addEventListener("abort", () => {
        steps.push("begins");
        steps.push(`${locks.at(-1)?.state}`);
      });
    }
    node.tell({ kind: EventKind.EVENT_KIND_REVOKED, lock: "a", token: 1n });
    await Promise.all(locks.map(({ signal }) => aborted(signal)));
    assert.equal(
      steps,
      locks.flatMap(() => ["begins", "lost"]),
    );
    for (const { lossReason } of locks) assert.is(lossReason, "revoked");
    assert.equal([(await client.acquire("e")).leaseId, client.leaseId], [2, 2]);
  }));

test("after a gap in the events the locks are verified, even if the service is overloaded at first", () =>
  withClient(async (client, node) => {
    const lock = await client.acquire("a");
    node.table.grants = [];
    const errors = { hello: [error(status.OUT_OF_RANGE, "revision-gone")], verify: [overloaded, overloaded] };
    for (const kind of ["hello", "verify"] as const) node.on(kind, ({ respond }) => respond(errors[kind].shift()));
    node.endStreams();
    await aborted(lock.signal);
    assert.is(lock.lossReason, "forced");
  }));

test("a listener learns of a request to yield, also if it is added late", () =>
  withClient(async (client, node) => {
    const lock = await client.acquire("a");
    const asked = () => new Promise((resolve) => lock.on("yield", resolve));
    const early = asked();
    const event = {
      kind: EventKind.EVENT_KIND_YIELD_ASKED,
      lock: "a",
      token: BigInt(lock.token),
      text: "move",
      spanMs: 5_000n,
    };
    node.tell(event);
    assert.equal([await early, await asked()], Array(2).fill({ lock: "a", reason: "move", graceMs: 5_000 }));
  }));

test.run();
