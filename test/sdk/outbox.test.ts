// The batches between the program's thread and the keeper.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { newOutbox } from "../../src/client/threads/outbox.ts";

const test = suite("outbox of the SDK");

const numbers = (count: number) => Array.from({ length: count }, (_, index) => index);

async function batchesOf(count: number, batchMax?: number) {
  const batches: (readonly number[])[] = [];
  const post = newOutbox<number>((batch) => batches.push(batch), batchMax);
  for (const number of numbers(count)) post(number);
  const early = batches.length;
  await Promise.resolve();
  assert.equal(batches.flat(), numbers(count));
  return { early, sizes: batches.map(({ length }) => length) };
}

test("full batches leave during the step, and the last one at its end", async () => {
  assert.equal(await batchesOf(7, 3), { early: 2, sizes: [3, 3, 1] });
  assert.equal(await batchesOf(6, 3), { early: 1, sizes: [3, 3] });
});

test("without a limit, the messages of a step stay together", async () => {
  assert.equal(await batchesOf(1_000), { early: 0, sizes: [1_000] });
});

test.run();
