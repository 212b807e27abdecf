// Elections and transfers between regions that are far apart, in virtual time and with the default timeouts.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { nodeId } from "../../../src/actors/core/scalars.ts";
import { slowDown } from "../sim/machines/network.ts";
import { runUntil } from "../sim/machines/schedule.ts";
import { crash, type Group, group, member, role, step, termOf } from "./group.ts";
import { acquire } from "./messages.ts";

const test = suite("paper/distance");

/** Nodes whose messages take `latencyMs` to another region and 1 ms within their own. */
function distantGroup(regions: string, latencyMs: number, seed: number): Group {
  const cluster = group({ regions, seed });
  const { network, nodes } = cluster.host;
  network.weather.lossChance = 0;
  for (const from of nodes.keys()) {
    for (const to of nodes.keys()) {
      if (regionOf(cluster, from) !== regionOf(cluster, to)) slowDown(network, from, to, latencyMs - 1);
    }
  }
  return cluster;
}

/** Lets time pass until `isDone`, but at most ten seconds. Returns the time that has passed. */
function run({ host: { timetable } }: Group, isDone: () => boolean): number {
  const began = timetable.now;
  runUntil(timetable, began + 10_000, isDone);
  return timetable.now - began;
}

const regionOf = (cluster: Group, id: string): string => member(cluster, id).raft.config.cluster.regionId;

/** The leader that all running nodes report, or null if they differ. */
function commonLeader(cluster: Group): string | null {
  const leaders = new Set(
    [...cluster.members.values()]
      .filter(({ host }) => host.isRunning)
      .map(({ clusterStatus }) => clusterStatus?.leader ?? null),
  );
  return leaders.size === 1 ? ([...leaders][0] ?? null) : null;
}

test("regions up to 150 ms apart elect a leader, and replace a lost one, before requests time out", () => {
  for (const regions of ["a | b | c", "a b c | d e f | g h i"]) {
    for (const latencyMs of [1, 40, 150]) {
      for (let seed = 1; seed <= 20; seed += 1) {
        const cluster = distantGroup(regions, latencyMs, seed);
        const first = run(cluster, () => commonLeader(cluster) !== null);
        const lost = commonLeader(cluster) as string;
        const region = regionOf(cluster, lost);
        for (const { id } of cluster.members.values()) if (regionOf(cluster, id) === region) crash(cluster, id);
        const second = run(cluster, () => (commonLeader(cluster) ?? lost) !== lost);
        assert.ok(Math.max(first, second) < 3000, `${regions}, ${latencyMs} ms, seed ${seed}: ${first}, ${second} ms`);
      }
    }
  }
});

test("a busy leader transfers its leadership over 150 ms in one election (§3.10)", () => {
  const cluster = distantGroup("a | b | c", 150, 1);
  run(cluster, () => commonLeader(cluster) !== null);
  const from = commonLeader(cluster) as string;
  const to = ["a", "b", "c"].filter((id) => id !== from);
  const term = termOf(cluster, from);
  step(cluster, from, { type: "propose", commands: [acquire("x")] });
  step(cluster, from, { type: "transfer", to: to.map(nodeId) });
  const wasAborted = (): boolean => {
    const { role } = member(cluster, from).raft;
    return role.type === "leader" && role.transfer === null;
  };
  run(cluster, () => wasAborted() || (commonLeader(cluster) ?? from) !== from);
  assert.equal([role(cluster, from), termOf(cluster, from)], ["follower", term + 1]);
});

test.run();
