// When the peers actor allows an empty node to create a cluster, with real connections.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { logIndex, nodeId, regionId, term } from "../../../src/actors/core/scalars.ts";
import { newFounding } from "../../../src/transport/peers/founding.ts";
import type { Hello } from "../../../src/transport/peers/protocol.ts";
import { membershipOf } from "../../actors/raft/members.ts";
import { freePort } from "../../cluster/nodes/ports.ts";
import { settingsOf } from "../actor-context.ts";
import { host, longTimeouts, start, until } from "../streams.ts";

const test = suite("transport/peers founding");

const peer = (node: string, port: number) => ({ regionId: regionId("default"), nodeId: nodeId(node), host, port });
const startEmpty = (peers: ReturnType<typeof peer>[], timeouts = longTimeouts) =>
  start({ ...settingsOf({ node: "a", voters: ["a", "b", "c"] }), peers }, timeouts);
const since = { index: logIndex(1), term: term(1) };

test("a peer that is still starting is asked again, and its rejection ends the founding", async () => {
  const b = await start(settingsOf({ node: "b", voters: ["b"] }), longTimeouts, { isLoaded: false });
  const a = await startEmpty([peer("b", b.port), peer("c", await freePort())]);
  await until(() => Number(b.peers.inspect().streamsRefused) >= 2);
  b.peers.receive({ type: "members", membership: membershipOf(["b"]), since, directory: "d" });
  assert.equal(await a.room.message("raft", "founding"), { type: "founding", isAllowed: false });
  await Promise.all([a.peers.stop(), b.peers.stop()]);
});

test("peers that are empty or cannot be reached allow it", async () => {
  const b = await start(settingsOf({ node: "b", voters: ["a", "b", "c"] }));
  const a = await startEmpty([peer("b", b.port), peer("c", await freePort())]);
  assert.equal(await a.room.message("raft", "founding"), { type: "founding", isAllowed: true });
  await Promise.all([a.peers.stop(), b.peers.stop()]);
});

test("a node without peers is allowed after it has listened", async () => {
  const a = await startEmpty([], { ...longTimeouts, listenMs: 1 });
  assert.equal(await a.room.message("raft", "founding"), { type: "founding", isAllowed: true });
  await a.peers.stop();
});

for (const [name, restoreId, uid, index, expected] of [
  ["an empty node meets an empty one", null, null, 0, ["allowed"]],
  ["an empty node meets a cluster", null, "x", 1, ["found"]],
  ["an empty node meets a restored one", null, "r", 0, ["found"]],
  ["a restored node meets another one", "r", "r", 0, ["allowed"]],
  ["a restored node meets the cluster that it replaces", "r", "x", 1, ["allowed"]],
  ["a restored node meets the cluster from its backup", "r", "r", 1, ["found"]],
] as const) {
  test(`${name}: ${expected}`, () => {
    const events: string[] = [];
    const founding = newFounding({
      places: ["b"],
      restoreId,
      onAllowed: () => events.push("allowed"),
      onClusterFound: () => events.push("found"),
    });
    founding.onHello({ nodeId: "b", uid, since: { index } } as Hello);
    founding.onAsked("b");
    assert.equal(events, expected);
  });
}

test.run();
