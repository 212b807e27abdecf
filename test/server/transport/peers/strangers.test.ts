// The list of the nodes of other clusters.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { nodeId } from "../../../../src/actors/core/scalars.ts";
import { newStrangers } from "../../../../src/transport/peers/strangers.ts";

const test = suite("transport/peers strangers");

test("at most eight strangers are listed and logged, with short texts, until a minute after their last call", () => {
  let [now, lines] = [0, 0];
  const strangers = newStrangers({ error: () => void lines++ }, () => now);
  const meet = (uid: string): void => strangers.add({ node: nodeId("b"), address: "h:1", uid }, nodeId("a"));
  const listed = (): string[] => strangers.inspect().strangers.map(({ uid }) => uid);
  for (const uid of "00123456789") meet(uid);
  assert.equal([listed().join(""), lines], ["01234567", 8]);
  now = 59_999;
  meet("3");
  now = 60_000;
  meet("\n".repeat(1000));
  assert.equal([listed(), lines], [["3", "?".repeat(200)], 9]);
});

test.run();
