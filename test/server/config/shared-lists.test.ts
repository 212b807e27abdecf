// Lists of peers that contain the node itself and its region.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { type Environment, problemsOf, settingsOf } from "./builders.ts";

const test = suite("config/shared-lists");

const node = { OPEN_ACCESS: "true", NODE_ID: "a", REGION_ID: "eu" };
const RAFT_PEERS = "a:a:9091,b:b:9091,c:c:9091";
const otherRegions = "us:u:9091,ap:p:9091";
const REGION_PEERS = `eu:a:9091,eu:b:9091,eu:c:9091,${otherRegions}`;

test("shared lists mean the same as lists of the others", () => {
  assert.equal(
    settingsOf([], { ...node, RAFT_PEERS, REGION_PEERS }),
    settingsOf([], { ...node, RAFT_PEERS: "b:b:9091,c:c:9091", REGION_PEERS: otherRegions }),
  );
  assert.equal(settingsOf([], { ...node, REGION_ID: "us", REGION_PEERS }).config.cluster.regions, ["ap", "eu", "us"]);
  const seven = Array.from("abcdefg", (name) => `${name}:${name}:9091`).join();
  assert.is(settingsOf([], { ...node, RAFT_PEERS: seven }).config.cluster.voters.length, 7);
});

const rejected: readonly (readonly [Environment, string])[] = [
  [{ RAFT_PEERS: "a:a:9091" }, "RAFT_PEERS: contains only this node, a"],
  [{ RAFT_PEERS: `${RAFT_PEERS},a:d:9091` }, "RAFT_PEERS: contains a more than once"],
  [{ RAFT_PEERS: "a:a:9091,b:a:9091" }, "RAFT_PEERS: two nodes have the same address"],
  [{ NODE_ID: "", RAFT_PEERS: "node-1:a:9091,b:b:9091" }, "RAFT_PEERS: contains node-1, the default of NODE_ID"],
  [{ REGION_PEERS: "eu:a:9091" }, "REGION_PEERS: contains only this region, eu"],
  [{ REGION_PEERS }, "REGION_PEERS: contains 3 nodes of this region, eu, but NODE_ID and RAFT_PEERS define 1"],
  [{ REGION_PEERS, RAFT_PEERS: "a:a:9091,b:b:9091" }, "REGION_PEERS: contains 3 nodes of this region"],
  [{ REGION_PEERS, RAFT_PEERS, REGION_ID: "us" }, "REGION_PEERS: contains a:9091, which is the address of a node"],
  [{ REGION_PEERS, RAFT_PEERS, REGION_ID: "" }, "REGION_PEERS: contains a:9091, which is the address of a node"],
  [{ REGION_ID: "", REGION_PEERS: "default:a:1,us:u:1" }, "REGION_PEERS: contains default, the default of REGION_ID"],
];

test("a list is rejected if a slip could make the node a cluster or a region of its own, or another node", () => {
  for (const [env, start] of rejected) {
    const problems = problemsOf([], { ...node, ...env });
    assert.equal(
      problems.map((problem) => problem.slice(0, start.length)),
      [start],
    );
  }
});

test("a node warns if its address contradicts its entry", () => {
  const warningsOf = (env: Environment) => settingsOf([], { ...node, ...env }).warnings;
  assert.equal(warningsOf({ RAFT_PEERS: "a:h:1,b:h:2" }), [
    "RAFT_PEERS: NODE_ID is a, which is listed at h:1, but this node listens on port 9091",
  ]);
  assert.is(warningsOf({ RAFT_PEERS: "a:h:1,b:h:2", REGION_ADDRESS: "h:1" }), undefined);
  assert.equal(warningsOf({ RAFT_PEERS: "A:this-host:9091,b:h:9091" }), [
    "RAFT_PEERS: A has the address of this node, this-host:9091, but NODE_ID is a",
  ]);
  assert.equal(warningsOf({ REGION_PEERS: "eu:127.0.0.1:1,us:127.0.0.1:9091" }), [
    "REGION_PEERS: us has the address of this node, 127.0.0.1:9091, but REGION_ID is eu",
  ]);
});

test("a node that is in its own JOIN asks the others first, and never creates a cluster", () => {
  const { join } = settingsOf([], { ...node, REGION_PEERS, JOIN: "this-host:9090,b:9090,this-host:1" });
  assert.equal(
    join.map(({ host, port }) => `${host}:${port}`),
    ["b:9090", "this-host:1", "this-host:9090"],
  );
  assert.is(settingsOf([], { JOIN: "127.0.0.1:9090" }).config.node.founding, "join");
});

test.run();
