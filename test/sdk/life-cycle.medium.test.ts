// The life of a client in an application: a start without the service, a job that hangs, and a shutdown under running
// work. keeper.test.ts has the timers of these rules.

import { execFile } from "node:child_process";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import * as assert from "uvu/assert";
import { type Client, createClient, type Held, type WithLockOptions } from "../../src/client/index.ts";
import { patienceMs } from "../support/patience.ts";
import { aborted, rejection } from "../support/promises.ts";
import { type ScriptedNode, withNode } from "../support/scripted-node/node.ts";
import { unauthenticated } from "../support/scripted-node/table.ts";
import { suite } from "../support/suite.ts";
import { withProgram } from "./program.ts";
import { patient } from "./time.ts";
import { codeOf, withClient } from "./with-client.ts";

const test = suite("the life cycle of a client");

const waiting = { ...patient, renewMs: 100, closeTimeoutMs: 10 * patienceMs };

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
async function renewals(node: ScriptedNode): Promise<void> {
  const count = node.all("renew").length + 4;
  await node.until("the client renews", () => node.all("renew").length >= count);
}

test("closing keeps the lock of a block under a further lease, until the block releases it (E3)", () =>
  withClient(async (client, node) => {
    const { lock, signal } = await enter(client, "a", { ttlMs: 90_000 });
    const plain = await client.acquire("plain");
    const closing = client.close();
    assert.equal(
      [lock.lossReason, signal.aborted, plain.lossReason, plain.signal.aborted],
      ["closed", true, "closed", true],
    );
    assert.is(codeOf(await rejection(client.check("a"))), "CLOSED");
    await renewals(node);
    node.endStreams();
    await renewals(node);
    assert.equal([node.table.held, node.all("revokeLease").length], [["a"], 0]);
    assert.equal([await plain.release(), await lock.release()], ["closed", "closed"]);
    await closing;
    await node.until("no lock is held", () => node.table.held.length === 0);
  }, waiting));

test("closing cancels the grant of a block that it overtakes, and does not wait for it (E3)", async () => {
  let close: (() => unknown) | undefined;
  const logger = { debug: () => queueMicrotask(() => close?.()) };
  await withClient(
    async (client, node) => {
      close = client.close;
      assert.is(codeOf(await rejection(client.withLock("a", () => assert.unreachable()))), "LOST");
      assert.equal([node.all("cancel").length, node.values("release")], [1, []]);
    },
    { ...waiting, logger },
  );
});

test("after closeTimeoutMs, one warning names the locks that are left to expire (E4)", async () => {
  const warnings: string[] = [];
  await withClient(
    async (client, node) => {
      const [block] = [await enter(client, "a"), await enter(client, "b")];
      await client.close();
      assert.equal([await block.leave(), node.table.held, node.values("revokeLease")], ["LOST", ["a", "b"], []]);
    },
    { ...patient, closeTimeoutMs: 0, logger: { warn: (message) => warnings.push(message) } },
  );
  assert.is(warnings.filter((each) => /"a", "b" still runs after closeTimeoutMs \(0\)/.test(each)).length, 1);
});

test("a close inside nested blocks waits only for the other blocks, and keeps the enclosing locks (E5)", () =>
  withClient(async (client, node) => {
    const [outer, other] = [await enter(client, "outer"), await enter(client, "other")];
    const seen: unknown[] = [];
    const result = outer.leave(() =>
      client.withLock("inner", { context: "named" }, async () => {
        await client.close();
        seen.push("closed");
        await renewals(node);
        seen.push(node.table.held);
      }),
    );
    await aborted(other.signal);
    await renewals(node);
    await other.leave(() => seen.push("other"));
    assert.equal([await result, seen], ["LOST", ["other", "closed", ["outer", "inner"]]]);
  }, waiting));

test("a lock is lost and released after holdAtMostMs, also while the event loop is blocked (G5)", () =>
  withNode((node) => {
    const body = `
      const other = await client.acquire("other", { holdAtMostMs: 3_600_000 });
      const lock = await client.acquire("a", { holdAtMostMs: 50 });
      print(lock.remainingMs <= 50);
      blockUntilResumed();
      print(lock.state, other.state, await lock.release(), lock.signal.reason.message);`;
    return withProgram({ endpoints: node.endpoint, options: patient, body }, async ({ next, resume }) => {
      assert.is(await next(), "true");
      await node.next("release");
      assert.equal(node.table.held, ["other"]);
      resume();
      assert.is(await next(), 'lost held expired "a" was lost: it was held for longer than holdAtMostMs (50)');
    });
  }));

test("wrong arguments fail before a created client connects (C11, G5)", () =>
  withNode(async (node) => {
    assert.throws(() => createClient("no-port"), /must be host:port/);
    assert.throws(() => createClient(node.endpoint, { closeTimeoutMs: -1 }), /closeTimeoutMs must be/);
    assert.throws(() => createClient(node.endpoint, { tokenFile: "missing" }), /cannot read tokenFile/);
    assert.throws(() => createClient(node.endpoint, { tls: { ca: "text" } }), /tls.ca must contain/);
    await using client = createClient(node.endpoint);
    const limited = { ttlMs: 5_000, holdAtMostMs: 1 };
    assert.match((await rejection(client.acquire("a", { holdAtMostMs: 0 }))).message, "from 1 to 86400000");
    assert.match((await rejection(client.elect("a", { ...limited, holdAtLeastMs: 2 }))).message, "holdAtLeastMs (2)");
    assert.match((await rejection(client.acquireDetached("a", limited))).message, "has no holdAtMostMs");
    await client.close();
    assert.equal([codeOf(await rejection(client.check("a"))), node.dials.length], ["CLOSED", 0]);
  }));

test("an unused client does not keep its process alive (C11)", () =>
  withNode(async (node) => {
    const sdk = fileURLToPath(new URL("../../src/client/index.cjs", import.meta.url));
    const source = `require(${JSON.stringify(sdk)}).createClient("${node.endpoint}").leaseId === 0 && "unused"`;
    const { stdout } = await promisify(execFile)(process.execPath, ["-p", source], { timeout: patienceMs });
    assert.equal([stdout, node.dials.length], ["unused\n", 0]);
  }));

test("a created client reports rejected credentials, and a later call tries again (C11)", () =>
  withNode(async (node) => {
    await using client = createClient(node.endpoint, patient);
    const events: string[] = [];
    client.on("disconnected", () => events.push("disconnected"));
    const reconnected = new Promise((resolve) => client.on("reconnected", resolve));
    node.on("hello", ({ respond }) => respond(unauthenticated));
    assert.is(codeOf(await rejection(client.acquire("a"))), "UNAUTHENTICATED");
    node.resume("hello");
    await reconnected;
    assert.equal([await client.withLock("a", ({ token }) => token), events], [1, ["disconnected"]]);
  }));

test("a block stays around its calls after another client has closed", () =>
  withClient(async (client, node) => {
    const other = createClient(node.endpoint, patient);
    await client.withLock("a", async () => {
      await other.withLock("b", () => undefined);
      await other.close();
      await client.withLock("c", () => undefined);
    });
    const [outer, , inner] = node.values("acquire");
    assert.equal(
      inner?.within?.parties.map(({ context }) => context),
      [outer?.context],
    );
  }, patient));

test.run();
