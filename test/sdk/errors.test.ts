// The stack of a `LockError`, and `instanceof` in a process with several copies of the SDK, as a bundler makes them.

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { runInNewContext } from "node:vm";
import { status } from "@grpc/grpc-js";
import * as assert from "uvu/assert";
import { acquireTicket, connect, type Held, LockError } from "../../src/client/index.ts";
import { EventKind } from "../../src/transport/generated/lockmgr/v1/types.ts";
import { aborted, rejection } from "../support/promises.ts";
import { root } from "../support/run.ts";
import { denied, error } from "../support/scripted-node/table.ts";
import { suite } from "../support/suite.ts";
import { patient } from "./time.ts";
import { codeOf, withClient } from "./with-client.ts";

const test = suite("errors");

const source = readFileSync(join(root, "dist/src/client/errors.cjs"), "utf8");
const Copy: typeof LockError = runInNewContext(`${source}\nexports.LockError`, { exports: {} });

test("each copy of the class recognizes the errors of another", () => {
  assert.ok(new Copy("LOCKED", "") instanceof LockError);
  assert.ok(new LockError("LOCKED", "") instanceof Copy);
});

test("a subclass recognizes only its own errors", () => {
  class Busy extends LockError {}
  class Late extends LockError {}
  const classes = [LockError, Copy, Busy, Late];
  const classesOf = (error: unknown): boolean[] => classes.map((each) => error instanceof each);
  assert.equal(classesOf(new Busy("LOCKED", "")), [true, true, true, false]);
  assert.equal(classesOf(new Copy("LOCKED", "")), [true, true, false, false]);
});

test("no other value is a LockError, even with the same fields", () => {
  const lookalike = Object.assign(new Error(), new LockError("LOCKED", ""));
  for (const value of [null, undefined, "LOCKED", Object.create(null), LockError.prototype, lookalike]) {
    assert.not(value instanceof LockError);
  }
});

test("the stack of an error names the function that awaits the call", () =>
  withClient(
    async (client, node) => {
      async function billCustomer(call: () => Promise<unknown>): Promise<void> {
        await call();
      }
      const lose = async ({ lock, signal }: Held) => {
        node.tell({ kind: EventKind.EVENT_KIND_FORCED, lock: lock.name, token: BigInt(lock.token) });
        await aborted(signal);
        return lock;
      };
      node.on("acquire", ({ value, respond }) => {
        const name = value.demands[0]?.lock;
        if (name !== "slow") respond(name === "busy" ? denied : undefined);
      });
      for (const kind of ["check", "watch", "hello"] as const)
        node.on(kind, ({ respond }) => respond(error(status.PERMISSION_DENIED, "forbidden")));
      const cases: readonly (readonly [code: string, call: () => Promise<unknown>])[] = [
        ["LOCKED", () => client.acquire("busy", { waitMs: 0 })],
        ["LOCKED", () => client.withLock("busy", { waitMs: 0 }, () => {})],
        ["LOCKED", () => client.acquireDetached("busy", { ttlMs: 60_000 })],
        ["LOCKED", () => acquireTicket(client, "busy", 60_000, { waitMs: 0 })],
        ["ABORTED", () => client.elect("slow", { signal: AbortSignal.timeout(1) })],
        ["LOST", () => client.withLock("a", lose)],
        ["LOST", () => client.withLock("b", async (held) => (await lose(held)).throwIfLost())],
        ["FORBIDDEN", () => client.check("a")],
        ["FORBIDDEN", () => client.watch({ lock: "a" })[Symbol.asyncIterator]().next()],
        ["FORBIDDEN", () => connect(node.endpoint, patient)],
      ];
      for (const [code, call] of cases) {
        const thrown = await billCustomer(call).then(
          () => new Error("no error"),
          (reason) => reason,
        );
        assert.is(codeOf(thrown), code, String(call));
        assert.match(thrown.stack ?? "", "billCustomer", String(call));
      }
    },
    // An observer waits for the same promises as the caller.
    { ...patient, observer: () => {} },
  ));

test("withLock keeps the stack of an error that its function throws", () =>
  withClient(async (client) => {
    const own = new LockError("LOCKED", "of another call");
    const { stack } = own;
    assert.is((await rejection(client.withLock("a", () => Promise.reject(own)))).stack, stack);
  }));

test.run();
