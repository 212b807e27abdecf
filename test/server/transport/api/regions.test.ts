// The other regions in the status and the metrics of a node.

import { pino } from "pino";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import type { ClusterConfig } from "../../../../src/actors/core/config.ts";
import type { RegionView } from "../../../../src/actors/core/messages.ts";
import { instant, millis, nodeId, regionId } from "../../../../src/actors/core/scalars.ts";
import { newRegions } from "../../../../src/transport/api/regions.ts";
import type { GetStatusResponse, RegionStatus } from "../../../../src/transport/generated/lowkey/v1/lock.ts";
import { callUnary, clusterStatus, http, settings, startServer, type TestServer } from "./scripted-gateway.ts";

const test = suite<{ server: TestServer }>("transport/api/regions");

const regions = ["default", "eu", "us"].map(regionId);
const { config } = settings();
const cluster: ClusterConfig = { ...config.cluster, regions };

test.before.each(async (context) => {
  context.server = await startServer({ config: { ...config, cluster } });
});
test.after.each(({ server }) => server.stop());

const viewOf = (region: string, changes: Partial<RegionView> = {}): RegionView => ({
  region: regionId(region),
  nodes: [nodeId(`${region}/n1`), nodeId(`${region}/n2`)],
  isReachable: true,
  roundTrip: millis(40.12345),
  sinceLastContact: millis(0),
  ...changes,
});
const unreachable = { isReachable: false, roundTrip: null, sinceLastContact: null };

const statuses = async (server: TestServer): Promise<readonly RegionStatus[]> => {
  const { response } = await callUnary<GetStatusResponse>((done) => server.leased.getStatus({}, done));
  return response?.regions ?? [];
};

test("regions without any contact are shown as unreachable", async ({ server }) => {
  const nothing = { reachable: false, leader: "", roundTripMs: undefined, silenceMs: undefined };
  assert.equal(await statuses(server), [
    { regionId: "eu", ...nothing },
    { regionId: "us", ...nothing },
  ]);
  const { text } = await http(server, "GET", "/v1/status");
  assert.equal(JSON.parse(text).regions, [
    { regionId: "eu", reachable: false, leader: "" },
    { regionId: "us", reachable: false, leader: "" },
  ]);
});

test("the status shows the latest state of each region, in the order of their names", async ({ server }) => {
  server.actor.receive({ type: "regions", regions: [viewOf("eu", unreachable), viewOf("us", unreachable)], voters: 9 });
  server.actor.receive({ type: "regions", regions: [viewOf("us"), viewOf("eu", unreachable)], voters: 9 });
  server.actor.receive({ type: "clusterStatus", clusterStatus: clusterStatus({ leader: nodeId("us/n2") }) });
  const [eu, us] = await statuses(server);
  assert.equal([eu?.regionId, eu?.reachable, eu?.leader, eu?.roundTripMs], ["eu", false, "", undefined]);
  assert.equal([us?.regionId, us?.reachable, us?.leader, us?.roundTripMs], ["us", true, "n2", 40.123]);
  const { text } = await http(server, "GET", "/v1/status");
  const [inJson] = JSON.parse(text).regions.slice(1);
  assert.equal(Object.keys(inJson), ["regionId", "reachable", "leader", "roundTripMs", "silenceMs"]);
  assert.is(inJson.roundTripMs, 40.123);
});

test("the time since the last contact keeps growing, and every change of a region is logged", () => {
  let now = 1_000;
  const logged: Record<string, unknown>[] = [];
  const log = pino({}, { write: (line: string) => void logged.push(JSON.parse(line)) });
  const latest = newRegions(cluster, log, () => instant(now));
  latest.update({
    type: "regions",
    regions: [viewOf("eu", { sinceLastContact: millis(30) }), viewOf("us", unreachable)],
    voters: 9,
  });
  now = 1_250;
  assert.equal(
    latest.views().map(({ sinceLastContact }) => sinceLastContact),
    [280, null],
  );
  latest.update({ type: "regions", regions: [viewOf("eu"), viewOf("us", unreachable)], voters: 9 });
  latest.update({ type: "regions", regions: [viewOf("eu", unreachable), viewOf("us", unreachable)], voters: 9 });
  assert.equal(
    logged.map(({ otherRegion, msg }) => [otherRegion, msg]),
    [
      ["eu", "region reachable: a majority of its nodes responds"],
      ["eu", "region unreachable: no majority of its nodes responds"],
    ],
  );
});

test("metrics show each region under its name, and no metric is declared twice", async ({ server }) => {
  server.actor.receive({ type: "regions", regions: [viewOf("eu", unreachable), viewOf("us")], voters: 9 });
  const { text } = await http(server, "GET", "/metrics");
  const lines = text.split("\n");
  for (const line of [
    'lockmgr_region_reachable{region="eu"} 0',
    'lockmgr_region_reachable{region="us"} 1',
    'lockmgr_region_round_trip_seconds{region="us"} 0.04012345',
  ]) {
    assert.ok(lines.includes(line), line);
  }
  assert.not.ok(text.includes('round_trip_seconds{region="eu"}'));
  const declared = lines.filter((line) => line.startsWith("# TYPE ")).map((line) => line.split(" ")[2]);
  assert.equal(
    declared.filter((name, place) => declared.indexOf(name) !== place),
    [],
  );
});

test("with a single region, status and metrics contain no regions", async () => {
  const server = await startServer();
  assert.equal(await statuses(server), []);
  const { text } = await http(server, "GET", "/v1/status");
  assert.not.ok("regions" in JSON.parse(text));
  assert.not.match((await http(server, "GET", "/metrics")).text, /^lockmgr_region_/m);
  await server.stop();
});

test.run();
