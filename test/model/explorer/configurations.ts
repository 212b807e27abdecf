// The small clusters to explore: their regions, the calls of clients, the initial state, and which faults may occur.

import { type NodeId, nodeId, regionId } from "../../../src/actors/core/scalars.ts";
import type { MemberChange } from "../../../src/actors/formats/operations.ts";
import { campaignAtOnce, shipped } from "./actors.ts";
import type { Script } from "./clients.ts";
import type { Configuration, Prelude } from "./preparation.ts";
import { type Bounds, nothingSpent } from "./world.ts";

const [n1, n2, n3, n4, n5] = ["n1", "n2", "n3", "n4", "n5"].map(nodeId) as [NodeId, NodeId, NodeId, NodeId, NodeId];
const all = [n1, n2, n3];

const nothing: Bounds = { ...nothingSpent, terms: 9 };
const raftAtOnce = { raft: campaignAtOnce(shipped.raft) };
const whole = { ...shipped, raft: campaignAtOnce(shipped.raft) };

const elect = (leader: NodeId, among: readonly NodeId[] = all): readonly Prelude[] => [
  { do: "time out", node: leader, timer: "raft/election" },
  { do: "settle", among },
  { do: "time out", node: leader, timer: "raft/heartbeat" },
  { do: "settle", among },
];

/** The same, but the leader's first entry is not delivered yet. */
const electWithoutEntries = (leader: NodeId, among: readonly NodeId[] = all): readonly Prelude[] => [
  { do: "time out", node: leader, timer: "raft/election" },
  { do: "settle", among, without: ["appendRequest"] },
];

const electFirst = elect(n1);

/** Raft, Figure 8 (b): only n1 has an entry of term 1, only n2 one of term 2, and n1 knows that it no longer leads. */
const figure8: readonly Prelude[] = [
  ...electFirst,
  { do: "call", client: 0 },
  { do: "settle", among: [n1] },
  { do: "drop" },
  ...electWithoutEntries(n2, [n2, n3]),
  { do: "drop" },
  { do: "time out", node: n1, timer: "raft/heartbeat" },
  { do: "time out", node: n1, timer: "raft/election" },
  { do: "settle", among: [n1, n3] },
  { do: "drop" },
];

const proposer = (steps: number, at = all): Script => ({
  name: "p",
  at,
  steps: Array.from({ length: steps }, () => ({ type: "propose" }) as const),
});

const acquire = { type: "acquire", lock: "l", request: "1" } as const;

const remove = (node: NodeId): MemberChange => ({ type: "removeMember", node });
const add = (node: NodeId, region = "r1"): MemberChange => ({
  type: "addMember",
  node,
  region: regionId(region),
  address: `${node}:1`,
  directory: "disk",
});

/** Raft-dev, 2015: only n1 has the entry that removes n4, and n2 leads the next term without an entry of its own. */
const rivalChanges: readonly Prelude[] = [
  ...elect(n1, [n1, n2, n3, n4]),
  { do: "change", leader: n1, change: remove(n4) },
  { do: "settle", among: [n1] },
  { do: "drop" },
  ...electWithoutEntries(n2, [n2, n3, n4]),
  { do: "time out", node: n1, timer: "raft/heartbeat" },
  { do: "time out", node: n1, timer: "raft/election" },
  { do: "settle", among: [n1, n3] },
];

type Parts = Omit<Configuration, "name" | "scripts" | "prelude"> & Partial<Configuration>;

const byName: Readonly<Record<string, Parts>> = {
  elections: {
    about: "raft alone, without PreVote, from the first start",
    actors: raftAtOnce,
    bounds: { ...nothing, timeouts: 2, terms: 2 },
    alike: all,
  },
  restarts: {
    about: "the same with crashes: votes, terms and entries survive, or no message depended on them",
    actors: raftAtOnce,
    bounds: { ...nothing, crashes: 1, timeouts: 2, terms: 1 },
    alike: all,
  },
  prevote: {
    about: "raft alone, as it ships, from the first start",
    actors: { raft: shipped.raft },
    bounds: { ...nothing, timeouts: 2, terms: 1 },
  },
  replication: {
    about: "raft alone, from a leader on: an entry and another election",
    actors: raftAtOnce,
    scripts: [proposer(1)],
    prelude: electFirst,
    bounds: { ...nothing, timeouts: 1, terms: 2 },
    alike: [n2, n3],
  },
  reads: {
    about: "raft alone, from a leader on: a read and another election",
    actors: raftAtOnce,
    scripts: [{ name: "r", at: all, steps: [{ type: "read" }] }],
    prelude: electFirst,
    bounds: { ...nothing, timeouts: 1, terms: 2 },
    alike: [n2, n3],
  },
  "figure-8": {
    about: "raft alone, from figure 8 (b) of the paper on",
    actors: raftAtOnce,
    scripts: [proposer(1)],
    prelude: figure8,
    bounds: { ...nothing, timeouts: 2 },
    appendEntriesMax: 1,
  },
  locks: {
    about: "two clients want one lock; one releases it and repeats its request",
    actors: whole,
    scripts: [
      { name: "a", at: [n1], steps: [acquire, { type: "release", lock: "l" }, acquire] },
      { name: "b", at: [n1], steps: [acquire] },
    ],
    prelude: electFirst,
    bounds: nothing,
  },
  forwarding: {
    about: "a client of a follower and one of the leader want one lock, and another leader is elected",
    actors: whole,
    scripts: [
      { name: "a", at: [n1], steps: [acquire] },
      { name: "b", at: [n2], steps: [acquire] },
    ],
    prelude: electFirst,
    bounds: { ...nothing, timeouts: 1, terms: 2 },
  },
  waiting: {
    about: "a client of a follower waits for a lock, a client of the leader releases it, and another leader is elected",
    actors: whole,
    scripts: [
      { name: "a", at: [n1], steps: [acquire, { type: "release", lock: "l" }] },
      { name: "b", at: [n2], steps: [{ type: "open" }, { type: "wait", lock: "l", request: "1" }] },
    ],
    prelude: [
      ...electFirst,
      { do: "call", client: 0 },
      { do: "settle", among: all },
      { do: "call", client: 1 },
      { do: "settle", among: all },
    ],
    bounds: { ...nothing, timeouts: 1, terms: 2 },
  },
  leases: {
    about: "a lease is renewed and expires, under one leader and the next",
    actors: whole,
    scripts: [{ name: "a", at: [n1], steps: [{ type: "open" }, { type: "renew" }] }],
    prelude: [...electFirst, { do: "call", client: 0 }, { do: "settle", among: all }],
    bounds: { ...nothing, timeouts: 2, terms: 2 },
    alike: [n2, n3],
  },
  "fail-over": {
    about: "a leader has just been elected, and a lease continues that was opened under its predecessor",
    actors: whole,
    scripts: [{ name: "a", at: [n1], steps: [{ type: "open" }, { type: "renew" }] }],
    prelude: [
      ...electFirst,
      { do: "call", client: 0 },
      { do: "settle", among: all },
      ...electWithoutEntries(n2, [n2, n3]),
    ],
    bounds: { ...nothing, timeouts: 1, terms: 2 },
  },
  repeats: {
    about: "an acquire is retried while its lease expires, and another client waits for the lock",
    actors: whole,
    scripts: [
      { name: "a", at: [n1], steps: [acquire, acquire] },
      { name: "b", at: [n1], steps: [acquire] },
    ],
    prelude: [...electFirst, { do: "call", client: 0 }, { do: "settle", among: all }, { do: "wait", ms: 40 }],
    bounds: { ...nothing, timeouts: 1, terms: 1 },
  },
  "slow-channels": {
    about:
      "messages between raft, lock and lease of a node arrive in any order across channels, while a lease is renewed and expires",
    actors: whole,
    scripts: [{ name: "a", at: [n1], steps: [{ type: "open" }, { type: "renew" }] }],
    prelude: [...electFirst, { do: "call", client: 0 }, { do: "settle", among: all }, { do: "wait", ms: 40 }],
    bounds: { ...nothing, timeouts: 1, terms: 1 },
    slowChannels: ["raft>lease", "lock>lease", "lease>raft"],
  },
  "members-join": {
    about:
      "raft alone, from a leader and a learner that has its log on: the learner becomes a voter, and a member goes",
    actors: raftAtOnce,
    joining: new Map([[regionId("r1"), [n4]]]),
    prelude: [...electFirst, { do: "change", leader: n1, change: add(n4) }, { do: "settle", among: [...all, n4] }],
    changes: [remove(n1), remove(n2)],
    bounds: { ...nothing, timeouts: 1, beats: 1, terms: 2, changes: 1 },
  },
  "members-leave": {
    about: "raft alone, from a leader of three nodes on: two members are removed, and another leader is elected",
    actors: raftAtOnce,
    prelude: electFirst,
    changes: [remove(n2), remove(n3)],
    bounds: { ...nothing, timeouts: 1, terms: 2, changes: 2 },
  },
  "members-rivals": {
    about: "raft alone, four nodes: a deposed leader has changed the members, and its successor changes them as well",
    regions: [4],
    actors: raftAtOnce,
    prelude: rivalChanges,
    changes: [remove(n1)],
    bounds: { ...nothing, timeouts: 1, terms: 3, changes: 1 },
  },
  upgrades: {
    about: "raft alone: two of three nodes have been upgraded, and the others restart with the new version as well",
    upgrades: true,
    actors: raftAtOnce,
    prelude: [...electFirst, { do: "restart", node: n2 }, { do: "restart", node: n3 }],
    bounds: { ...nothing, crashes: 1, timeouts: 1, beats: 2, terms: 2 },
  },
  "region-members": {
    about: "raft alone, regions of one node: one region is removed after the other, and another leader is elected",
    regions: [1, 1, 1],
    actors: raftAtOnce,
    prelude: electFirst,
    changes: [remove(n2), remove(n3)],
    bounds: { ...nothing, timeouts: 1, terms: 2, changes: 2 },
  },
  "region-joins": {
    about: "raft alone, regions of one node: a third region begins with a learner that has the log, and nodes restart",
    regions: [1, 1],
    actors: raftAtOnce,
    joining: new Map([[regionId("r3"), [n3]]]),
    prelude: [
      ...elect(n1, [n1, n2]),
      { do: "change", leader: n1, change: add(n3, "r3") },
      { do: "settle", among: all },
    ],
    changes: [remove(n2)],
    bounds: { ...nothing, crashes: 1, timeouts: 1, beats: 1, terms: 2, changes: 1 },
  },
  "region-elections": {
    about: "raft alone, without PreVote, from the first start of regions of two, one and one nodes",
    regions: [2, 1, 1],
    actors: raftAtOnce,
    bounds: { ...nothing, timeouts: 2, terms: 2 },
    alike: [n1, n2],
  },
  "region-commits": {
    about: "raft alone, regions of one and two nodes: a leader has just been elected in the first, and nodes restart",
    regions: [1, 2],
    actors: raftAtOnce,
    prelude: electWithoutEntries(n1),
    bounds: { ...nothing, crashes: 1, timeouts: 1, terms: 2 },
    alike: [n2, n3],
  },
  "region-transfers": {
    about: "raft alone, regions of one node: leadership moves while an entry is proposed and a read waits",
    regions: [1, 1],
    actors: raftAtOnce,
    scripts: [proposer(1, [n1, n2]), { name: "r", at: [n1, n2], steps: [{ type: "read" }] }],
    prelude: elect(n1, [n1, n2]),
    bounds: { ...nothing, transfers: 2 },
  },
  "region-figure-8": {
    about: "the same as figure-8 with a region for each node",
    regions: [1, 1, 1],
    actors: raftAtOnce,
    scripts: [proposer(1)],
    prelude: figure8,
    bounds: { ...nothing, timeouts: 2 },
    appendEntriesMax: 1,
  },
  "region-quorums": {
    about:
      "raft alone, regions of three, one and one nodes: the last two have committed an entry, and the first three campaign",
    regions: [3, 1, 1],
    actors: raftAtOnce,
    scripts: [proposer(1, [n4])],
    prelude: [
      ...electWithoutEntries(n4, [n1, n2, n3, n4, n5]),
      { do: "settle", among: [n4, n5] },
      { do: "call", client: 0 },
      { do: "settle", among: [n4, n5] },
      { do: "drop" },
    ],
    bounds: { ...nothing, timeouts: 1, terms: 2 },
    alike: [n1, n2, n3],
  },
  "region-reads": {
    about: "a client near a follower is granted a lock, and one near the leader requests its holder",
    regions: [1, 1],
    actors: whole,
    scripts: [
      { name: "a", at: [n2], steps: [acquire] },
      { name: "b", at: [n1], steps: [{ type: "check", lock: "l" }] },
    ],
    prelude: elect(n1, [n1, n2]),
    bounds: { ...nothing, transfers: 1 },
  },
};

export const configurations: readonly Configuration[] = Object.entries(byName).map(([name, configuration]) => ({
  name,
  scripts: [],
  prelude: [],
  ...configuration,
}));

export function configurationNamed(name: string): Configuration {
  const found = configurations.find((configuration) => configuration.name === name);
  if (found === undefined) throw new Error(`no configuration ${name}`);
  return found;
}
