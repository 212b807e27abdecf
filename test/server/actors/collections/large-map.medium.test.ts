// `LargeMap` behaves like a `Map`, and stays fast.

import v8 from "node:v8";
import { runInNewContext } from "node:vm";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { LargeMap } from "../../../../src/actors/collections/large-map.ts";
import { fc } from "../../../support/fast-check.ts";
import { worksOf } from "../../../support/work.ts";

const test = suite("actors/large-map");

v8.setFlagsFromString("--expose-gc");
const collect = runInNewContext("gc") as (options?: { type: "minor" }) => void;

function usedBytes(): number {
  // The second collection waits until the first has freed its buffers.
  collect();
  collect();
  const { heapUsed, arrayBuffers } = process.memoryUsage();
  return heapUsed + arrayBuffers;
}

test("it has the same entries as a Map after any changes", async () => {
  // Few keys, so that most are replaced or removed again, and many changes, so that parts are added.
  const key = fc.nat(1500);
  const kind = fc.constantFrom("set", "add", "delete", "look up");
  const change = fc.record({ key, kind, isText: fc.boolean() });
  await fc.assert(
    fc.property(fc.array(change, { minLength: 3000, maxLength: 4000 }), (changes) => {
      const known = new Map<string | number, number>();
      const large = new LargeMap<string | number, number>(7, (former, latter) => former + latter);
      for (const [place, { key, kind, isText }] of changes.entries()) {
        const name = isText ? `lock ${key}` : key;
        if (kind === "set") {
          large.set(name, place);
          known.set(name, place);
        } else if (kind === "add") {
          large.add(name, place);
          known.set(name, (known.get(name) ?? 0) + place);
        } else if (kind === "delete") {
          assert.is(large.delete(name), known.delete(name));
        } else {
          assert.is(large.get(name), known.get(name));
          assert.is(large.has(name), known.has(name));
          assert.is(large.size, known.size);
        }
      }
      assert.equal(new Map(large), known);
      large.clear();
      assert.equal([large.size, ...large], [0]);
    }),
    { numRuns: 20 },
  );
});

test("every key is found quickly, whatever the keys are and how often they were removed", () => {
  const names: ((place: number) => string | number)[] = [
    (place) => place,
    (place) => 4096 * place,
    (place) => `orders/${place}`,
    (place) => `users/${place}/profile`,
    (place) => `4f1c.${place.toString(36)}`,
  ];
  for (const nameOf of names) {
    const large = new LargeMap<string | number, number>(7);
    const [, work = 0] = worksOf([
      () => {
        for (let place = 0; place < 100_000; place += 1) large.set(nameOf(place), place);
      },
      () => {
        for (let time = 0; time < 10_000; time += 1) {
          const name = nameOf(time % 10);
          large.delete(name);
          large.set(name, time);
          large.has(nameOf(9 * time));
        }
      },
    ]);
    assert.ok(work / 10_000 < 120, `${nameOf(7)}: ${work / 10_000} steps`);
  }
});

test("a look-up takes no longer after many entries were added", () => {
  const large = new LargeMap<number, number>(7);
  const [, work = 0] = worksOf([
    () => {
      for (let number = 0; number < 100_000; number += 1) large.add(number, number);
    },
    () => assert.is(large.get(7), 7),
  ]);
  assert.ok(work < 5000, `${work} steps`);
});

test("removed entries are garbage that a minor collection frees", () => {
  const large = new LargeMap<number, number[]>(7);
  large.set(0, []);
  // Moves the map to the heap for old objects.
  collect();
  const before = process.memoryUsage().heapUsed;
  for (let place = 1; place <= 20_000; place += 1) {
    large.set(place, new Array(250).fill(place));
    if (place > 100) large.delete(place - 100);
    if (place % 500 === 0) collect({ type: "minor" });
  }
  const grown = process.memoryUsage().heapUsed - before;
  assert.ok(grown < 4_000_000, `${grown} bytes`);
});

test("a map that was large for a moment keeps little memory, because each session has one", () => {
  const maps = Array.from({ length: 2_000 }, () => new LargeMap<number, number>(7));
  const before = usedBytes();
  for (const large of maps) {
    for (let key = 0; key < 600; key += 1) large.set(key, key);
    for (let key = 1; key < 600; key += 1) large.delete(key);
  }
  const kept = (usedBytes() - before) / maps.length;
  assert.ok(kept < 2_500, `${kept} bytes`);
});

test.run();
