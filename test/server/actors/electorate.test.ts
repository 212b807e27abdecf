// Quorums of several regions, as tables, and the property that the safety of Raft is based on.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { type NodeId, nodeId, type RegionId, regionId } from "../../../src/actors/core/scalars.ts";
import {
  type Electorate,
  initialElectorate,
  isMajority,
  isQuorum,
  reachedByMajority,
  reachedByQuorum,
} from "../../../src/actors/rules/electorate.ts";
import { fc } from "../../support/fast-check.ts";

const test = suite("actors/electorate");

/** "a b c | d | e" has three regions; "a |" has a second one whose members are not known yet. */
const electorateOf = (text: string): Electorate =>
  new Map(text.split("|").map((members, at) => [regionId(`r${at}`), namesIn(members)]));

const namesIn = (text: string): NodeId[] => text.split(" ").filter(Boolean).map(nodeId);

test("a quorum is a majority of regions, with a majority of nodes in each", () => {
  const cases: [regions: string, quorums: string[], others: string[]][] = [
    ["a", ["a"], [""]],
    ["a b c", ["a b", "b c", "a b c"], ["a", "c"]],
    ["a b", ["a b"], ["a", "b"]],
    ["a | b | c", ["a b", "b c", "a b c"], ["a", "b"]],
    ["a b | c d | e", ["a b e", "a b c d"], ["a b c", "a c e", "c d", "a b"]],
    ["a b c | d e f | g h i", ["a b d e", "a c h i"], ["a b c", "a b c d g", "a d g"]],
    ["a | b", ["a b"], ["a", "b"]],
    ["a b c | d e f", ["a b e f"], ["a b c", "a b c d"]],
    ["a | b | c | d", ["a b c", "b c d"], ["a b", "c d"]],
    ["a | b | c | d | e", ["a b c", "a c e"], ["a b", "d e"]],
    ["a b | c |", ["a b c"], ["a b", "c"]],
    ["a b c | |", [], ["a b c"]],
  ];
  for (const [regions, quorums, others] of cases) {
    for (const [isExpected, sets] of [[true, quorums] as const, [false, others] as const]) {
      for (const names of sets) {
        const agreeing = namesIn(names);
        const found = isQuorum(electorateOf(regions), (member) => agreeing.includes(member));
        assert.is(found, isExpected, `"${names}" of "${regions}"`);
      }
    }
  }
});

test("a quorum has reached the highest index that majorities in a majority of regions have reached", () => {
  const cases: [regions: string, indexes: Record<string, number>, reached: number][] = [
    ["a b c", { a: 9, b: 5, c: 3 }, 5],
    ["a | b | c", { a: 9, b: 5, c: 3 }, 5],
    ["a b c | d e f | g", { a: 9, b: 8, c: 1, d: 7, e: 6, f: 5, g: 2 }, 6],
    ["a | b", { a: 9, b: 5 }, 5],
    ["a | b | c | d", { a: 9, b: 8, c: 7, d: 6 }, 7],
    ["a | b |", { a: 9, b: 5 }, 5],
    ["a | |", { a: 9 }, 0],
  ];
  for (const [regions, indexes, reached] of cases) {
    assert.is(
      reachedByQuorum(electorateOf(regions), (member) => indexes[member] ?? 0),
      reached,
      regions,
    );
  }
});

test("an empty region has no majority", () => {
  assert.is(reachedByMajority([]), 0);
  assert.is(
    isMajority([], () => true),
    false,
  );
});

test("a node starts with the members of its own region, which comes first", () => {
  const [east, west, north] = [regionId("east"), regionId("west"), regionId("north")];
  const voters = namesIn("a b");
  const electorate = initialElectorate({ regionId: west, regions: [east, north, west], voters });
  assert.equal([...electorate], [
    [west, voters],
    [east, []],
    [north, []],
  ] satisfies [RegionId, NodeId[]][]);
});

test("two quorums always have a node in common, even if one node does not know all regions yet", async () => {
  const region = fc.record({ size: fc.integer({ min: 1, max: 5 }), isKnown: fc.boolean() });
  const votes = fc.array(fc.constantFrom("one", "other"), { minLength: 25, maxLength: 25 });
  const property = fc.property(fc.array(region, { minLength: 1, maxLength: 5 }), votes, (regions, voted) => {
    const all: Electorate = new Map(
      regions.map(({ size }, at) => [
        regionId(`r${at}`),
        Array.from({ length: size }, (_, n) => nodeId(`${at * 5 + n}`)),
      ]),
    );
    const known: Electorate = new Map([...all].map(([id, nodes], at) => [id, regions[at]?.isKnown ? nodes : []]));
    // Each node supports one side only. If both sides had a quorum, these two quorums would have no node in common.
    const isOne = isQuorum(all, (member) => voted[Number(member)] === "one");
    const isOther = isQuorum(known, (member) => voted[Number(member)] === "other");
    assert.not(isOne && isOther);
  });
  await fc.assert(property, { numRuns: 2000 });
});

test.run();
