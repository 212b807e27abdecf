// The voters that a cluster cannot lose.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { nodeId, regionId } from "../../../../src/actors/core/scalars.ts";
import { criticalVoters } from "../../../../src/actors/region/critical.ts";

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

test.run();
