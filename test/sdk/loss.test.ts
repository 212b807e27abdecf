// How locks are lost when the service ends them: for good, and visible at once.

import * as assert from "uvu/assert";
import type { Lock, LockError } from "../../src/client/index.ts";
import { Ending, EventKind } from "../../src/transport/generated/lockmgr/v1/types.ts";
import { suite } from "../support/suite.ts";
import { aborted, type ClientPayload, rejection, type ServerPayload } from "./fake-service.ts";
import { patient } from "./time.ts";
import { withClient } from "./with-client.ts";

const test = suite("losing locks");

/** A rule that rejects the first two requests of a kind as overloaded. */
function overloadedFor(
  kind: ClientPayload["$case"],
): (request: ClientPayload, reply: (message: ServerPayload) => void) => boolean {
  let times = 0;
  return ({ $case }, reply) => {
    if ($case !== kind || ++times > 2) return false;
    reply({ $case: "error", value: { code: 8, message: "later", reason: "overloaded" } });
    return true;
  };
}

test("releases and cancellations are retried while the service is overloaded", () =>
  withClient(async (client, fake) => {
    const lock = await client.acquire("a");
    fake.rule = overloadedFor("cancel");
    const controller = new AbortController();
    await rejection(client.acquire("a", { signal: controller.signal, onQueued: () => controller.abort() }));
    await fake.until(() => fake.requestsOf("cancel").length === 3);
    fake.rule = overloadedFor("release");
    assert.is(await lock.release(), "released");
    assert.is(fake.requestsOf("release").length, 3);
    assert.is(new Set(fake.requestsOf("release").map(({ requestId }) => requestId)).size, 1);
    assert.is(fake.holders.size, 0, "the cancelled wait did not get the lock");
  }));

test("a loss that an unawaited release reveals aborts the signal, and causes a warning", async () => {
  const warnings: string[] = [];
  await withClient(
    async (client, fake) => {
      fake.rule = ({ $case }, reply) => {
        if ($case === "release") reply({ $case: "released", value: { how: Ending.ENDING_EXPIRED } });
        return $case === "release";
      };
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
  withClient(async (client, fake) => {
    const force = (lock: Lock) => {
      const event = { kind: EventKind.EVENT_KIND_FORCED, lock: lock.name, token: BigInt(lock.token) };
      fake.sendLeaseEvents(lock.leaseId, [event]);
      return aborted(lock.signal);
    };
    const error = (await rejection(client.withLock("a", ({ lock }) => force(lock)))) as LockError;
    assert.equal([error.code, error.details.reason], ["LOST", "forced"]);
    const own = new Error("own");
    const failing = client.withLock("b", async ({ lock }) => {
      await force(lock);
      throw own;
    });
    assert.is(await rejection(failing), own);
  }));

test("a force-released lock is lost, and other locks are kept", () =>
  withClient(async (client, fake) => {
    const [taken, kept] = [await client.acquire("a"), await client.acquire("b")];
    const { EVENT_KIND_FORCED: kind } = EventKind;
    fake.sendLeaseEvents(client.leaseId, [
      { kind, lock: "a", token: BigInt(taken.token), text: "a hotfix must go out" },
    ]);
    await aborted(taken.signal);
    assert.equal([taken.lossReason, kept.state], ["forced", "held"]);
    const error = taken.signal.reason as LockError;
    assert.is(error.details.why, "a hotfix must go out");
    assert.match(error.message, "force-released (a hotfix must go out)");
  }));

test("a loss whose event arrives before the grant is not missed", () =>
  withClient(async (client, fake) => {
    fake.rule = (request, _reply, proceed) => {
      if (request.$case !== "acquire") return false;
      fake.sendLeaseEvents(client.leaseId, [{ kind: EventKind.EVENT_KIND_FORCED, lock: "a", token: 1n }]);
      proceed();
      return true;
    };
    const lock = await client.acquire("a");
    await aborted(lock.signal);
    assert.is(lock.lossReason, "forced");
  }));

test("all locks of a revoked lease are lost, and a new lease is opened", () =>
  withClient(async (client, fake) => {
    const locks = [await client.acquire("a"), await client.acquire("b")];
    const before = client.leaseId;
    const event = { kind: EventKind.EVENT_KIND_REVOKED, lock: "a", token: BigInt(locks[0]?.token ?? 0) };
    fake.sendLeaseEvents(before, [event]);
    await Promise.all(locks.map(({ signal }) => aborted(signal)));
    assert.equal(
      locks.map(({ lossReason }) => lossReason),
      ["revoked", "revoked"],
    );
    await using next = await client.acquire("c");
    assert.is.not(next.leaseId, before);
  }));

test("the abort listeners of lost locks do not run inside each other, which could overflow the stack", () =>
  withClient(async (client, fake) => {
    const locks = await Promise.all(["a", "b", "c", "d"].map((name) => client.acquire(name)));
    const steps: string[] = [];
    for (const { signal } of locks) {
      signal.addEventListener("abort", () => {
        steps.push("begins");
        steps.push(`${locks.at(-1)?.state}`);
      });
    }
    fake.sendLeaseEvents(client.leaseId, [{ kind: EventKind.EVENT_KIND_REVOKED, lock: "a", token: 1n }]);
    await Promise.all(locks.map(({ signal }) => aborted(signal)));
    assert.equal(
      steps,
      locks.flatMap(() => ["begins", "lost"]),
    );
  }));

test("a waiting request moves to a new lease when its lease is lost", () =>
  withClient(async (client, fake) => {
    const first = await client.acquire("a");
    const second = client.acquire("a");
    await fake.until((request) => request.$case === "acquire" && fake.waiting("a") === 1);
    const event = { kind: EventKind.EVENT_KIND_REVOKED, lock: "a", token: BigInt(first.token) };
    fake.sendLeaseEvents(first.leaseId, [event]);
    await aborted(first.signal);
    await first.release();
    await using lock = await second;
    assert.is(lock.leaseId, client.leaseId);
    assert.is.not(lock.leaseId, first.leaseId);
  }));

test("a holder gets an event when the release of its lock is requested", () =>
  withClient(async (client, fake) => {
    const lock = await client.acquire("a");
    const yieldRequest = new Promise((resolve) => lock.on("yield", resolve));
    const kind = EventKind.EVENT_KIND_YIELD_ASKED;
    fake.sendLeaseEvents(client.leaseId, [
      { kind, lock: "a", token: BigInt(lock.token), text: "please", spanMs: 5_000n },
    ]);
    assert.equal(await yieldRequest, { lock: "a", reason: "please", graceMs: 5_000 });
  }));

test("after a gap in the events the locks are verified, even if the service is overloaded at first", () =>
  withClient(async (client, fake) => {
    const lock = await client.acquire("a");
    fake.holders.set("a", lock.token + 1);
    const rejectOverloaded = overloadedFor("verify");
    let refusals = 0;
    fake.rule = (request, reply) => {
      if (rejectOverloaded(request, reply)) return true;
      if (request.$case !== "hello" || refusals > 0) return false;
      refusals += 1;
      // The service no longer has the events after the revision in the hello.
      fake.breakStreams(11);
      return true;
    };
    fake.breakStreams();
    await aborted(lock.signal);
    assert.is(lock.lossReason, "forced");
  }));

test("a listener that is added late learns of a request to yield", () =>
  withClient(async (client, fake) => {
    const lock = await client.acquire("a");
    const asked = () => new Promise((resolve) => lock.on("yield", resolve));
    const early = asked();
    const event = { kind: EventKind.EVENT_KIND_YIELD_ASKED, lock: "a", token: BigInt(lock.token), text: "move" };
    fake.sendLeaseEvents(client.leaseId, [event]);
    assert.equal([await early, await asked()], Array(2).fill({ lock: "a", reason: "move", graceMs: 0 }));
  }));

test.run();
