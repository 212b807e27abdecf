// The life of a client in an application: a start without the service, a job that hangs, and a shutdown under running
// work. keeper.test.ts has the timers of these rules.

import { execFile } from "node:child_process";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import * as assert from "uvu/assert";
import { type Client, createClient, type Held, type WithLockOptions } from "../../src/client/index.ts";
import { patienceMs } from "../support/patience.ts";
import { suite } from "../support/suite.ts";
import { aborted, type FakeService, rejection, withFake } from "./fake-service.ts";
import { withProgram } from "./program.ts";
import { patient } from "./time.ts";
import { codeOf, withClient } from "./with-client.ts";

const test = suite("the life cycle of a client");

const waiting = { ...patient, renewMs: 100, closeTimeoutMs: 10 * patienceMs };
const heldAt = (fake: FakeService) => [...fake.holders.keys()];

/** Enters a block. `leave` runs its last step, and returns the code of the error of `withLock`. */
function enter(client: Client, name: string, options: WithLockOptions = {}) {
  return new Promise<Held & { leave: (lastStep?: () => unknown) => Promise<unknown> }>((entered) => {
    const block = async (held: Held): Promise<void> => {
      const step = await new Promise<(() => unknown) | undefined>((resume) => {
        const leave = (lastStep?: () => unknown) => {
          resume(lastStep);
          return result;
        };
        entered({ ...held, leave });
      });
      await step?.();
    };
    const result = client.withLock(name, options, block).catch(codeOf);
  });
}

/** Shows that the client still renews, and that its earlier messages have arrived. */
async function renewals(fake: FakeService): Promise<void> {
  const count = fake.requestsOf("renew").length + 4;
  await fake.until(() => fake.requestsOf("renew").length >= count);
}

test("closing releases a plain lock at once, and that of each block at its end (E3)", () =>
  withClient(async (client, fake) => {
    const [first, second] = [await enter(client, "a"), await enter(client, "b", { ttlMs: 90_000 })];
    await client.acquire("plain");
    const watching = client.watch({ prefix: "" })[Symbol.asyncIterator]().next();
    const closing = client.close();
    assert.equal([first.lock.lossReason, second.signal.aborted, (await watching).done], ["closed", true, true]);
    assert.is(codeOf(await rejection(client.check("a"))), "CLOSED");
    await renewals(fake);
    assert.equal(heldAt(fake), ["a", "b"]);
    assert.is(await first.leave(), "LOST");
    fake.breakStreams();
    await renewals(fake);
    assert.equal([heldAt(fake), fake.requestsOf("revokeLease")], [["b"], []]);
    assert.is(await second.lock.release(), "closed");
    await closing;
    await fake.until(() => fake.holders.size === 0);
  }, waiting));

test("closing cancels the grant of a block that it overtakes, and does not wait for it (E3)", async () => {
  let close: (() => unknown) | undefined;
  const logger = { debug: () => queueMicrotask(() => close?.()) };
  await withClient(
    async (client, fake) => {
      close = client.close;
      assert.is(codeOf(await rejection(client.withLock("a", () => assert.unreachable()))), "LOST");
      assert.equal([fake.requestsOf("cancel").length, fake.requestsOf("release")], [1, []]);
    },
    { ...waiting, logger },
  );
});

test("after closeTimeoutMs, one warning names the locks that are left to expire (E4)", async () => {
  const warnings: string[] = [];
  await withClient(
    async (client, fake) => {
      const [block] = [await enter(client, "a"), await enter(client, "b")];
      await client.close();
      assert.equal([await block.leave(), heldAt(fake), fake.requestsOf("revokeLease")], ["LOST", ["a", "b"], []]);
    },
    { ...patient, closeTimeoutMs: 0, logger: { warn: (message) => warnings.push(message) } },
  );
  assert.is(warnings.filter((each) => /"a", "b" still runs after closeTimeoutMs \(0\)/.test(each)).length, 1);
});

test("closeAtOnce releases the lock of a running block", () =>
  withClient(
    async (client, fake) => {
      const block = await enter(client, "a");
      await client.close();
      await fake.until(() => fake.holders.size === 0);
      assert.is(await block.leave(), "LOST");
    },
    { ...waiting, closeAtOnce: true },
  ));

test("a close inside nested blocks waits only for the other blocks, and keeps the enclosing locks (E5)", () =>
  withClient(async (client, fake) => {
    const [outer, other] = [await enter(client, "outer"), await enter(client, "other")];
    const seen: unknown[] = [];
    const result = outer.leave(() =>
      client.withLock("inner", { context: "named" }, async () => {
        await client.close();
        seen.push("closed");
        await renewals(fake);
        seen.push(heldAt(fake));
      }),
    );
    await aborted(other.signal);
    await renewals(fake);
    await other.leave(() => seen.push("other"));
    assert.equal([await result, seen], ["LOST", ["other", "closed", ["outer", "inner"]]]);
  }, waiting));

test("two blocks that both close do not wait for each other (E5)", () =>
  withClient(async (client) => {
    const blocks = [await enter(client, "a"), await enter(client, "b")];
    assert.equal(await Promise.all(blocks.map(({ leave }) => leave(client.close))), ["LOST", "LOST"]);
  }, waiting));

test("a lock is lost and released after holdAtMostMs, also while the event loop is blocked (G5)", () =>
  withFake((fake) => {
    const body = `
      const other = await client.acquire("other", { holdAtMostMs: 3_600_000 });
      const lock = await client.acquire("a", { holdAtMostMs: 50 });
      print(lock.remainingMs <= 50);
      blockUntilResumed();
      print(lock.state, other.state, await lock.release(), lock.signal.reason.message);`;
    return withProgram({ endpoints: fake.endpoint, options: patient, body }, async ({ next, resume }) => {
      assert.is(await next(), "true");
      await fake.until(({ $case }) => $case === "release");
      assert.equal(heldAt(fake), ["other"]);
      resume();
      assert.is(await next(), 'lost held expired "a" was lost: it was held for longer than holdAtMostMs (50)');
    });
  }));

test("wrong arguments fail before a created client connects (C11, G5)", () =>
  withFake(async (fake) => {
    assert.throws(() => createClient("no-port"), /must be host:port/);
    assert.throws(() => createClient(fake.endpoint, { closeTimeoutMs: -1 }), /closeTimeoutMs must be/);
    assert.throws(() => createClient(fake.endpoint, { tokenFile: "missing" }), /cannot read tokenFile/);
    assert.throws(() => createClient(fake.endpoint, { tls: { ca: "text" } }), /tls.ca must contain/);
    await using client = createClient(fake.endpoint);
    const limited = { ttlMs: 5_000, holdAtMostMs: 1 };
    assert.match((await rejection(client.acquire("a", { holdAtMostMs: 0 }))).message, "from 1 to 86400000");
    assert.match((await rejection(client.elect("a", { ...limited, holdAtLeastMs: 2 }))).message, "holdAtLeastMs (2)");
    assert.match((await rejection(client.acquireDetached("a", limited))).message, "has no holdAtMostMs");
    await client.close();
    assert.equal([codeOf(await rejection(client.check("a"))), fake.authorizations], ["CLOSED", []]);
  }));

test("an unused client does not keep its process alive (C11)", () =>
  withFake(async (fake) => {
    const sdk = fileURLToPath(new URL("../../src/client/index.cjs", import.meta.url));
    const source = `require(${JSON.stringify(sdk)}).createClient("${fake.endpoint}").leaseId === 0 && "unused"`;
    const { stdout } = await promisify(execFile)(process.execPath, ["-p", source], { timeout: patienceMs });
    assert.equal([stdout, fake.authorizations], ["unused\n", []]);
  }));

test("a created client reports rejected credentials, and a later call tries again (C11)", () =>
  withFake(async (fake) => {
    await using client = createClient(fake.endpoint, patient);
    const events: string[] = [];
    client.on("disconnected", () => events.push("disconnected"));
    const reconnected = new Promise((resolve) => client.on("reconnected", resolve));
    fake.accepts = () => false;
    assert.is(codeOf(await rejection(client.acquire("a"))), "UNAUTHENTICATED");
    fake.accepts = () => true;
    await reconnected;
    assert.equal([await client.withLock("a", ({ token }) => token), events], [1, ["disconnected"]]);
  }));

test.run();
