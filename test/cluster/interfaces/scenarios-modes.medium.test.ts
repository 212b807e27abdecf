// The SDK with a real node: the results that only both together can show. The rules of locks and queues are tested in
// test/server/actors/lock and test/model/sim/queues, and those that all clients share in test/interop/clients.

import * as assert from "uvu/assert";
import type { Client, Lock } from "../../../src/client/index.ts";
import { at } from "../../support/nodes/cluster.ts";
import { until } from "../../support/patience.ts";
import { aborted } from "../../support/promises.ts";
import {
  codeOf,
  collectEvents,
  criticalSection,
  enqueue,
  failure,
  ownersOf,
  scenarioSuite,
  type Waiting,
  waitFor,
} from "../clients/scenarios.ts";

const test = scenarioSuite("scenarios: modes", { size: 1 });

test("contending clients exclude each other, lose no update, and get increasing tokens", async ({ join }) => {
  const clients = await Promise.all(["a", "b", "c"].map((owner) => join(owner)));
  const { enter } = criticalSection((inside) => inside.length === 1);
  const tokens: number[] = [];
  let counter = 0;
  const work = clients.flatMap((client, index) =>
    Array.from({ length: 10 }, (_, turn) =>
      client.withLock("contend", async ({ token }) => {
        tokens.push(token);
        const read = counter;
        await enter(`${index}.${turn}`, () => client.check("contend"));
        counter = read + 1;
      }),
    ),
  );
  await Promise.all(work);
  assert.is(counter, 30);
  assert.equal(
    tokens,
    [...new Set(tokens)].sort((one, other) => one - other),
  );
});

/**
 * Each client holds one lock and waits for that of the next. `close` requests the lock that would complete the cycle.
 */
async function waitChain(clients: readonly Client[], names: readonly string[]) {
  const context = "task";
  const held: Lock[] = [];
  for (const [index, client] of clients.entries()) held.push(await client.acquire(at(names, index), { context }));
  const waits: Waiting[] = [];
  for (const [index, client] of clients.slice(0, -1).entries()) {
    waits.push(await enqueue((onQueued) => client.acquire(at(names, index + 1), { context, onQueued })));
  }
  return { held, waits, close: () => at(clients, -1 + clients.length).acquire(at(names, 0), { context }) };
}

test("a request that would close a cycle is rejected with the cycle, and the others can continue", async ({ join }) => {
  const clients = [await join("one"), await join("two"), await join("three")];
  const { held, waits, close } = await waitChain(clients, ["c/1", "c/2", "c/3"]);
  const graph = await at(clients, 0).waitGraph();
  assert.equal(
    graph.waits.map(({ waiter, lock, blocker }) => [waiter.owner, lock, blocker.owner]),
    [
      ["one", "c/2", "two"],
      ["two", "c/3", "three"],
    ],
  );
  const refused = await failure(close());
  assert.equal(
    [refused.code, refused.details.cycle?.map(({ waiter, lock }) => [waiter.owner, lock])],
    [
      "DEADLOCK",
      [
        ["three", "c/1"],
        ["one", "c/2"],
        ["two", "c/3"],
      ],
    ],
  );
  assert.equal(
    held.map(({ state }) => state),
    ["held", "held", "held"],
  );
  await at(held, 2).release();
  await (await at(waits, 1).granted).release();
  await at(held, 1).release();
  assert.is((await at(waits, 0).granted).state, "held");
});

/** Collects the values of the leaders that an observer sees. Null means that there is no leader. */
function observed(client: Client, name: string, afterRevision?: number) {
  const values: (string | null)[] = [];
  const observing = (async () => {
    for await (const leader of client.observe(name, afterRevision === undefined ? {} : { afterRevision })) {
      values.push(leader?.value ?? null);
    }
  })();
  observing.catch((error) => values.push(`failed: ${error}`));
  return values;
}

test("an observer gets the current leader, then every change once, and can resume after a revision", async ({
  join,
}) => {
  const [one, two] = [await join("one"), await join("two")];
  const leader = await one.elect("observe", { value: "a" });
  const events = await collectEvents(two, { lock: "observe" });
  const values = observed(two, "observe");
  await until("the leader is observed", () => values.length === 1);
  await leader.proclaim("b");
  await leader.proclaim("c");
  assert.is(leader.value, "c");
  assert.is((await one.check("observe")).holders[0]?.metadata, "c");
  await leader.resign();
  const again = await one.elect("observe", { value: "d" });
  await until("all leaders are observed", () => values.at(-1) === "d");
  assert.equal(values, ["a", "b", "c", null, "d"]);
  const revision = events.find(({ text }) => text === "b")?.resumeAfter;
  const later = observed(two, "observe", revision);
  await until("the rest is observed", () => later.at(-1) === "d");
  assert.equal(later, ["c", null, "d"]);
  await again.resign();
});

test("a yield request reaches the holder with its reason, and releases the lock only if it is forced", async ({
  join,
}) => {
  const [one, two] = [await join("one"), await join("two")];
  const lock = await one.acquire("yield");
  const yieldRequested = new Promise((resolve) => lock.on("yield", resolve));
  const waiting = await waitFor(two, "yield");
  assert.equal(await two.askYield("yield", { reason: "my turn" }), [lock.token]);
  assert.equal(await yieldRequested, { lock: "yield", reason: "my turn", graceMs: 0 });
  const { holders } = await two.check("yield");
  assert.equal(
    holders.map(({ owner, yielding }) => [owner, yielding]),
    [["one", { reason: "my turn", graceMs: 0, force: false }]],
  );
  assert.equal(await two.askYield("yield", { reason: "now", graceMs: 50, force: true }), [lock.token]);
  await aborted(lock.signal);
  assert.equal([lock.lossReason, (await waiting.granted).state], ["forced", "held"]);
  assert.equal(await two.askYield("free", { reason: "my turn" }), []);
});

test("the limit of a semaphore can change while it is in use", async ({ join }) => {
  const [one, two] = [await join("one"), await join("two")];
  const lock = await one.acquire("limit", { limit: 1 });
  const differs = await failure(two.acquire("limit", { limit: 2, waitMs: 0 }));
  assert.equal([differs.code, differs.details.serviceReason], ["INVALID", "limit-differs"]);
  const waiting = await waitFor(two, "limit", { limit: 2 });
  await lock.release();
  await using _next = await waiting.granted;
  await using _other = await one.acquire("limit", { limit: 3 });
  assert.is((await two.check("limit")).limit, 2);
  assert.is(await codeOf(two.acquire("limit", { limit: 0 })), "INVALID");
  assert.is(await codeOf(two.acquire("limit", { limit: 2, permits: 3 })), "INVALID");
  // @ts-expect-error: programs without types must get an error
  assert.is(await codeOf(two.acquire("limit", { mode: "semaphore" })), "INVALID");
});

test("different names are different locks, even if they look similar", async ({ join }) => {
  const client = await join("names");
  const names = [
    "n",
    "n/",
    "n/b",
    "n/b/c",
    "N",
    "n ",
    " n",
    "n\u0000",
    "é",
    "e\u0301",
    "𝄞",
    "..",
    "n/../n",
    "x".repeat(512),
  ];
  const locks = await Promise.all(names.map((name) => client.acquire(name, { waitMs: 0 })));
  assert.is(new Set(locks.map(({ token }) => token)).size, names.length);
  await Promise.all(locks.slice(1).map((lock) => lock.release()));
  assert.equal(await ownersOf(client, "n"), ["names"]);
  assert.equal(
    (await client.list({ prefix: "n" })).map(({ name }) => name),
    ["n"],
  );
  assert.is(await codeOf(client.acquire("x".repeat(513))), "INVALID");
  assert.is(await codeOf(client.acquire("")), "INVALID");
});

test.run();
