// A lock and the argument of `withLock` behave like plain objects, although their getters are shared and their signal is
// created late.

import * as assert from "uvu/assert";
import { aborted } from "../support/promises.ts";
import { suite } from "../support/suite.ts";
import { codeOf, withClient } from "./with-client.ts";

const test = suite("the object of a lock");

/** Wraps nested objects, too, as reactive state does. */
const deepProxy = <Target extends object>(target: Target): Target =>
  new Proxy(target, {
    get: (inner, key, receiver) => {
      const value: unknown = Reflect.get(inner, key, receiver);
      return typeof value === "object" && value !== null && !(value instanceof AbortSignal) ? deepProxy(value) : value;
    },
  });

test("copies, proxies and derived objects show the state and the signal of their own lock", () =>
  withClient(async (client) => {
    const [held, released] = [await client.acquire("a"), await client.acquire("b")];
    const { release } = released;
    await release();
    assert.is.not(held.signal, released.signal);
    for (const [lock, state] of [
      [held, "held"],
      [released, "released"],
    ] as const) {
      for (const view of [{ ...lock }, deepProxy(lock), Object.create(lock)]) {
        assert.equal([view.state, view.lossReason, view.remainingMs > 0], [state, null, state === "held"]);
        assert.is(view.signal, lock.signal);
      }
    }
  }));

test("a signal that is first read after the loss is aborted, also for Node.js itself", () =>
  withClient(async (client) => {
    const [early, late] = [await client.acquire("a"), await client.acquire("b")];
    const abortEvent = aborted(early.signal);
    await client.close();
    await abortEvent;
    for (const { signal } of [early, late]) {
      assert.equal([signal.aborted, codeOf(signal.reason)], [true, "LOST"]);
      assert.is(Reflect.get(AbortSignal.prototype, "reason", signal), signal.reason);
    }
  }));

test("the function of withLock gets the signal of its lock, and may replace it in its argument", () =>
  withClient((client) =>
    client.withLock("a", (held) => {
      assert.equal(Object.keys(held).sort(), ["lock", "signal", "token"]);
      assert.is({ ...held }.signal, held.lock.signal);
      const { signal } = new AbortController();
      assert.is(Object.assign(held, { signal }).signal, signal);
      assert.is.not(held.lock.signal, signal);
    }),
  ));

test.run();
