// The map for open calls behaves like a `Map`.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { TransientMap } from "../../src/client/keeper/transient-map.ts";

const test = suite("transient map");

test("an iteration skips values that are deleted meanwhile, and reaches those that are added", () => {
  const map = new TransientMap<number, { readonly id: number }>();
  for (const id of [3, 1, 2]) map.set(id, { id });
  const seen: number[] = [];
  for (const { id } of map.values()) {
    seen.push(id);
    if (map.delete(1)) map.set(0, { id: 0 });
  }
  assert.equal(seen, [3, 2, 0]);
  assert.equal([map.size, map.has(1), map.get(1), map.has(2), map.get(2)], [3, false, undefined, true, { id: 2 }]);
  assert.equal([...map.entries()][0], [3, { id: 3 }]);
});

test.run();
