import { suite } from "uvu";
import * as assert from "uvu/assert";
import { add, type Digest, emptyDigest } from "../../../../src/actors/lock/table/digest.ts";
import { RecordQueue } from "../../../../src/actors/lock/table/record-queue.ts";
import { fc } from "../../../support/fast-check.ts";
import { worksOf } from "../../../support/work.ts";

const test = suite("actors/lock/record-queue");

interface Item {
  readonly key: string;
  readonly value: number;
}

const keyOf = ({ key }: Item): string => key;
const digestOf = ({ value }: Item): Digest => ({ first: Math.imul(value, 0x5bd1e995), second: -value, bytes: value });

test("it has the records of a Map in the same order, and keeps their digest", async () => {
  // Runs of one kind of change make the ring grow, wrap around, get gaps and shrink.
  const kind = fc.constantFrom("add", "add", "delete", "dropOldest");
  const run = fc.record({ kind, from: fc.nat(600), count: fc.nat(300) });
  await fc.assert(
    fc.property(fc.array(run, { minLength: 30, maxLength: 40 }), (runs) => {
      const known = new Map<string, Item>();
      const queue = new RecordQueue(7, keyOf, digestOf);
      const sum = emptyDigest();
      for (const { kind, from, count } of runs) {
        for (let value = from; value < from + count; value += 1) {
          const key = kind === "dropOldest" ? (known.keys().next().value ?? "") : `request ${value}`;
          assert.is(queue.get(key), known.get(key));
          if (kind !== "dropOldest") queue.delete(key, sum);
          else if (known.size > 0) queue.dropOldest(sum);
          known.delete(key);
          if (kind !== "add") continue;
          const item = { key, value };
          known.set(key, item);
          queue.add(item, sum);
        }
        const items = [...known.values()];
        const expected = emptyDigest();
        for (const item of items) add(expected, digestOf(item));
        assert.equal([queue.values(), queue.size, queue.oldest, sum], [items, items.length, items[0], expected]);
      }
    }),
    { numRuns: 20 },
  );
});

test("dropping a record reads neither its key nor its fields", () => {
  const queue = new RecordQueue(7, keyOf, digestOf);
  const sum = emptyDigest();
  const { proxy, revoke } = Proxy.revocable({ key: "a", value: 1 }, {});
  queue.add(proxy, sum);
  revoke();
  queue.dropOldest(sum);
  assert.equal([queue.size, sum], [0, emptyDigest()]);
});

test("records that are removed behind an old one cost a constant time each", () => {
  const queue = new RecordQueue(7, keyOf, digestOf);
  const sum = emptyDigest();
  const [, work = 0] = worksOf([
    () => {
      for (let value = 0; value < 8_191; value += 1) queue.add({ key: `old ${value}`, value }, sum);
    },
    () => {
      for (let value = 0; value < 50_000; value += 1) {
        queue.add({ key: "new", value }, sum);
        queue.delete("new", sum);
      }
    },
  ]);
  assert.ok(work / 50_000 < 100, `${work / 50_000} steps`);
});

test.run();
