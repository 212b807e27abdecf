// The voters that a cluster cannot lose.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { nodeId, regionId } from "../../../../src/actors/core/scalars.ts";
import { criticalVoters, toleratedFailures } from "../../../../src/actors/region/critical.ts";
import { isQuorum } from "../../../../src/actors/rules/electorate.ts";

const test = suite("actors/region: critical voters");

/** Each letter is a voter, and capitals cannot be reached. An empty region is awaited. */
const cases: Readonly<Record<string, readonly [regions: readonly string[], critical: string | null]>> = {
  "three nodes tolerate a loss": [["abc"], ""],
  "three regions of one node tolerate a loss": [["a", "b", "c"], ""],
  "two regions of three nodes tolerate a loss": [["abc", "def"], ""],
  "a region of one node beside a single other region is critical": [["abc", "d"], "d"],
  "both nodes of a region beside a single other region are critical": [["abc", "de"], "de"],
  "the two nodes that remain of three are critical": [["abC"], "ab"],
  "the four nodes that remain of five tolerate a loss": [["abcdE"], ""],
  "an awaited region counts as unreachable": [["abc", "d", ""], "d"],
  "without a quorum, there is nothing to lose": [["aBC"], null],
};

for (const [name, [regions, critical]] of Object.entries(cases)) {
  test(name, () => {
    const electorate = new Map(regions.map((voters, index) => [regionId(`r${index}`), [...voters].map(nodeId)]));
    assert.is(criticalVoters(electorate, (voter) => voter === voter.toLowerCase())?.join("") ?? null, critical);
  });
}

test("the tolerated failures are one less than the fewest that end the quorum, whichever voters are down", () => {
  for (const layout of ["a", "ab", "abcde", "abc d", "abc def", "a bc def", "abc de f ", "abc def gh"]) {
    const electorate = new Map(layout.split(" ").map((ids, index) => [regionId(`r${index}`), [...ids].map(nodeId)]));
    const sets = [...electorate.values()].flat().reduce((all, id) => all.flatMap((set) => [set, set + id]), [""]);
    const stopped = sets.filter((up) => !isQuorum(electorate, (id) => up.includes(id)));
    for (const up of sets) {
      const left = stopped.filter((set) => [...set].every((id) => up.includes(id)));
      const fewest = up.length - Math.max(...left.map((set) => set.length));
      assert.is(
        toleratedFailures(electorate, (id) => up.includes(id)),
        fewest === 0 ? null : fewest - 1,
        `${layout}: ${up}`,
      );
    }
  }
});

test.run();
