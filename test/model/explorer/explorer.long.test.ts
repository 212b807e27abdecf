// Explores the beginning of more configurations than `explorer.medium.test.ts` does.

import { suite } from "uvu";
import { checkSample, type Sample, titleOf } from "./sample.ts";

const test = suite("explorer/long");

const samples: readonly Sample[] = [
  { name: "prevote", bounds: { timeouts: 1 }, states: 20_000, isComplete: true },
  { name: "repeats", states: 5000, isComplete: false },
  { name: "forwarding", states: 5000, isComplete: false },
  { name: "waiting", states: 5000, isComplete: false },
  { name: "slow-channels", states: 5000, isComplete: false },
  { name: "members-join", states: 5000, isComplete: false },
  { name: "members-leave", states: 5000, isComplete: false },
  { name: "members-rivals", states: 5000, isComplete: false },
  { name: "upgrades", states: 5000, isComplete: false },
  { name: "region-members", states: 5000, isComplete: false },
  { name: "region-joins", states: 5000, isComplete: false },
  { name: "region-elections", states: 5000, isComplete: false },
  { name: "region-quorums", states: 5000, isComplete: false },
  { name: "region-figure-8", states: 5000, isComplete: false },
  { name: "region-transfers", states: 20_000, isComplete: true },
  { name: "region-reads", states: 5000, isComplete: false },
];

for (const sample of samples) test(titleOf(sample), () => checkSample(sample));

test.run();
