// Which nodes a handshake accepts while the log defines the members.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { logIndex, nodeId, regionId, term } from "../../../../src/actors/core/scalars.ts";
import { levelMin, type Member, type Membership } from "../../../../src/actors/formats/members.ts";
import {
  helloTo,
  isTooOld,
  newVetting,
  type PeerIdentity,
  peerVersionMin,
} from "../../../../src/transport/peers/handshake.ts";
import { decodeHello, encodeHello, type Hello } from "../../../../src/transport/peers/protocol.ts";
import { protocolName } from "../../../../src/transport/peers/stream.ts";
import { settingsOf } from "../actor-context.ts";

const test = suite("transport/peers handshake");

const region = regionId("default");

/** Members with their data directories, as `node/directory`. */
const membership = (members: readonly string[], changes: Partial<Membership> = {}): Membership => ({
  uid: "1",
  level: levelMin,
  members: members.map((text): Member => {
    const [node = "", directory = null] = text.split("/");
    return { node: nodeId(node), region, isVoter: true, address: null, directory };
  }),
  awaited: [],
  ...changes,
});

const identity = (
  known: Membership | null,
  [index, at]: readonly [number, number],
  directory: string,
): PeerIdentity => ({
  membership: known,
  since: { index: logIndex(index), term: term(at) },
  directory,
});

/** What `a` has against `b`, and `b` against `a`. `changes` are those of the handshake of `b`. */
function problems(a: PeerIdentity, b: PeerIdentity, changes: Partial<Hello> = {}): readonly (string | null)[] {
  const ofA = settingsOf({ node: "a", voters: ["a", "b", "c"] });
  const ofB = settingsOf({ node: "b", voters: ["a", "b", "c"] });
  const fromA = helloTo({ regionId: region, nodeId: nodeId("b") }, ofA, a);
  const sent = encodeHello({ ...helloTo({ regionId: region, nodeId: nodeId("a") }, ofB, b), ...changes });
  const fromB = decodeHello(sent.subarray(protocolName.length + 4));
  const check = (settings: typeof ofA, own: PeerIdentity) =>
    newVetting(settings, () => own, { onFounders: () => undefined, onReturned: () => undefined }).check;
  return [check(ofA, a)(fromB, fromA), check(ofB, b)(fromA, fromB)];
}

const both = membership(["a/of a", "b/of b", "c"]);
const meetings: Readonly<Record<string, readonly [a: PeerIdentity, b: PeerIdentity]>> = {
  "as a member": [identity(both, [5, 3], "of a"), identity(both, [5, 3], "of b")],
  "with newer members": [identity(both, [5, 3], "of a"), identity(both, [9, 4], "of b")],
  "while founding": [identity(null, [0, 0], "of a"), identity(null, [0, 0], "of b")],
  "by an empty node": [identity(null, [0, 0], "of a"), identity(both, [5, 3], "of b")],
};
for (const [meeting, [a, b]] of Object.entries(meetings)) {
  test(`a peer before the last release is rejected ${meeting}, with the way to upgrade`, () => {
    const [problem] = problems(a, b, { software: "0.12.0" });
    assert.match(
      String(problem),
      /^b has version 0\.12\.0, .*: stop all nodes, then start the new version on the same/,
    );
  });

  test(`a peer of the last release is accepted ${meeting}`, () => {
    assert.equal(problems(a, b, { software: peerVersionMin }), [null, null]);
  });
}

test("versions compare by their numbers, with or without a commit", () => {
  const older = ["0.1.0", "0.9.0", "0.12.0", "0.12.12+70d25347"];
  const others = [`${peerVersionMin}+63f6fafe`, "0.100.0", "1.0.0", "10.2.0+1a2b3c4d"];
  assert.equal(
    [...older, ...others].filter((software) => isTooOld({ software })),
    older,
  );
});

test("the node with the newer members decides: a node that was away accepts a leader that it does not know", () => {
  const away = identity(membership(["a", "c"]), [9, 2], "of a");
  const leader = identity(membership(["a", "b"]), [5, 3], "of b");
  assert.equal(problems(away, leader), [null, null]);
  const removed = identity(membership(["a", "b", "c"]), [4, 3], "of a");
  const [accepted, rejected] = problems(removed, identity(membership(["b", "c"]), [5, 3], "of b"));
  assert.is(accepted, null);
  assert.match(String(rejected), /a is not a member/);
});

test("founders that have committed nothing accept each other and the cluster, whatever ids their logs contain", () => {
  const founder = identity(membership(["a/of a", "b", "c"], { uid: "2" }), [0, 0], "of a");
  assert.equal(problems(founder, identity(membership(["a", "b/of b", "c"], { uid: "3" }), [0, 0], "of b")), [
    null,
    null,
  ]);
  assert.equal(problems(founder, identity(membership(["a/of a", "b/of b", "c"]), [1, 2], "of b")), [null, null]);
  assert.equal(problems(founder, identity(null, [0, 0], "of b")), [null, null]);
});

test("a founder that has committed nothing rejects a node that has lost its data", () => {
  const founder = identity(membership(["a/of a", "b/of b", "c"]), [0, 0], "of a");
  assert.match(String(problems(founder, identity(null, [0, 0], "new"))[0]), /b has another data directory/);
});

test("a member that calls from another region than its own is rejected", () => {
  const known = membership(["a/of a", "b/of b"]);
  const members = known.members.map((each) => (each.node === "b" ? { ...each, region: regionId("there") } : each));
  const [problem] = problems(identity({ ...known, members }, [5, 3], "of a"), identity(known, [4, 3], "of b"));
  assert.match(String(problem), "b is a member of region there, not of default");
});

test("nodes of two clusters reject each other", () => {
  const other = identity(membership(["a/of a", "b", "c"], { uid: "2" }), [1, 1], "of a");
  const [ofA, ofB] = problems(other, identity(membership(["a/of a", "b/of b"]), [1, 2], "of b"));
  assert.match(String(ofA), /b belongs to cluster 1, and a to 2/);
  assert.match(String(ofB), /a belongs to cluster 2, and b to 1/);
});

test("a node that has joined accepts the first nodes of an awaited region", () => {
  const there = regionId("there");
  const joined = settingsOf({ node: "d", voters: [] });
  const founder = settingsOf({ node: "e", region: "there", voters: ["e"], regions: ["default", "there"] });
  const own = identity(membership(["d/of d"], { awaited: [there] }), [5, 3], "of d");
  const blank = identity(null, [0, 0], "of e");
  const theirs = helloTo({ regionId: region, nodeId: nodeId("d") }, founder, blank);
  const ours = helloTo({ regionId: there, nodeId: nodeId("e") }, joined, own);
  const founders: string[] = [];
  const { check } = newVetting(joined, () => own, {
    onFounders: (_, members) => founders.push(...members),
    onReturned: () => undefined,
  });
  assert.is(check(theirs, ours), null);
  assert.equal(founders, ["e"]);
});

test.run();
