// A `Sorted` collection has the same items, at the same positions, as a sorted array.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import {
  copyItems,
  countUntil,
  find,
  firstOf,
  itemAt,
  itemsFrom,
  put,
  remove,
  sizeOf,
  sliceOf,
  sortedOf,
} from "../../../../src/actors/collections/sorted-list.ts";
import { fc } from "../../../support/fast-check.ts";
import { worksOf } from "../../../support/work.ts";

const test = suite("actors/collections/sorted-list");

const compare = (a: number, b: number): number => a - b;

/** Adds or removes `count` items from `from` on, each `step` after the one before. */
const change = fc.record({
  from: fc.nat(3000),
  step: fc.constantFrom(-1, 0, 1, 7),
  count: fc.nat(400),
  isRemoval: fc.boolean(),
});

test("it has the same items as a sorted array after any changes", async () => {
  await fc.assert(
    fc.property(fc.array(change, { minLength: 5, maxLength: 40 }), (changes) => {
      const known = new Set<number>();
      const collection = sortedOf(compare);
      for (const { from, step, count, isRemoval } of changes) {
        for (let at = 0; at < count; at += 1) {
          const item = from + step * at;
          if (isRemoval) assert.is(remove(collection, item), known.delete(item));
          else {
            put(collection, item);
            known.add(item);
          }
        }
        const items = [...known].sort(compare);
        assert.equal([...itemsFrom(collection)], items);
        assert.is(sizeOf(collection), items.length);
        assert.is(firstOf(collection), items[0]);
        const middle = items.length >> 1;
        assert.equal([...itemsFrom(collection, middle)], items.slice(middle));
        assert.is(itemAt(collection, middle), items[middle]);
        const copies: number[] = [-1];
        copyItems(collection, copies);
        assert.equal(sliceOf(collection, middle, 100), items.slice(middle, middle + 100));
        assert.equal(copies, [-1, ...items]);
        for (const key of [from, from + step * count]) {
          assert.is(find(collection, key), known.has(key) ? key : undefined);
          assert.is(countUntil(collection, key), items.filter((item) => item < key).length);
        }
      }
    }),
    { numRuns: 100 },
  );
});

test("an item that compares equal is replaced", () => {
  const collection = sortedOf<{ key: number; text: string }, { key: number }>((a, b) => a.key - b.key);
  for (let key = 0; key < 1000; key += 1) put(collection, { key, text: "first" });
  for (const key of [0, 500, 999]) put(collection, { key, text: "second" });
  assert.is(sizeOf(collection), 1000);
  for (const key of [0, 500, 999]) assert.is(find(collection, { key })?.text, "second");
});

test("adding items in their order takes a small part of the work of any other order", () => {
  const orders = [(item: number) => item, (item: number) => (item * 7919) % 20_011];
  const [ordered = 0, mixed = 0] = worksOf(
    orders.map((itemOf) => () => {
      const collection = sortedOf(compare);
      for (let item = 0; item < 20_000; item += 1) put(collection, itemOf(item));
    }),
  );
  assert.ok(2 * ordered < mixed, `${ordered} steps in order, ${mixed} otherwise`);
});

test.run();
