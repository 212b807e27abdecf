// The options, the sums and the failures of `npm run bench -- libraries`. Nothing is measured here.

import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { costTable, orderIn } from "../../../bench/libraries/observer-cost.ts";
import { readOptions } from "../../../bench/libraries/options.ts";
import { startPairs } from "../../../bench/libraries/program.ts";
import { resultTable } from "../../../bench/libraries/results.ts";
import { releaseNamed } from "../../../bench/systems/peers.ts";
import { compatibleReleases } from "../../../tools/releases.ts";
import { run } from "../../support/run.ts";
import { suite } from "../../support/suite.ts";

const test = suite("bench libraries");

test("the default is eleven rows in five rounds against etcd and Redis", () => {
  const options = readOptions(["libraries"]);
  assert.ok(options !== "help");
  const { rows, rounds, against } = options;
  assert.deepEqual([rows.length, rounds, against.map(({ name }) => name)], [11, 5, ["etcd", "redis"]]);
});

test("--cold measures four spans of 12 s with 1,000 clients, and allows no warm-up", () => {
  const options = readOptions(["--cold"]);
  assert.ok(options !== "help");
  const { rows, coldSpans, seconds } = options;
  assert.deepEqual([rows.map(({ name }) => name), coldSpans, seconds], [["go-1000-clients"], 4, 12]);
  assert.throws(() => readOptions(["--cold", "--warm-up=1"]), /--cold has no warm-up/);
});

test("a release is selected by its short name, and the last one needs none", () => {
  const names = ["release-f0a5b2e2", "release", "etcd"];
  assert.deepEqual(names.map(releaseNamed), ["f0a5b2e2", compatibleReleases.at(-1), undefined]);
});

test("an invalid option is refused with its value and the valid ones", () => {
  const cases = {
    "--rows=go-1,go": /unknown name go; use go-64, /,
    "--against=consul": /unknown name consul; use etcd, zookeeper, redis, release, shared/,
    "--nodes=2": /--nodes must be 1 or 3, not 2/,
    "--against=release-0": /unknown name release-0; use .*release-f0a5b2e2/,
    "--spans=2": /--spans needs --cold/,
    "--rounds=0": /--rounds .* from 1 to 1000, not 0/,
    "--seconds=x": /--seconds .* up to 3600, not x/,
    "--warm-up=-1": /--warm-up .* up to 3600, not -1/,
  };
  for (const [option, message] of Object.entries(cases)) assert.throws(() => readOptions([option]), message);
});

test("the ratio is the median of the ratios of the rounds, and not the ratio of the medians", () => {
  const results = Object.entries({ lockmgr: [100, 200, 900], peer: [50, 400, 300] }).map(([name, rates]) => ({
    name,
    rounds: rates.map((pairsPerSecond) => ({ pairsPerSecond, clientCpu: 1, serverCpu: 2 })),
  }));
  assert.deepEqual(resultTable(new Map([["go-1", results]])).slice(1), [
    ["go-1", "lockmgr", "200", "1 µs", "2 µs", ""],
    ["go-1", "peer", "300", "1 µs", "2 µs", "2.00 (0.50 – 3.00)"],
  ]);
});

test("the cost of an observer is the median of the changes within the rounds, with its quartiles", () => {
  const rounds = {
    plain: [100, 200, 400, 50, 80],
    observer: [110, 204, 420, 100, 40],
    control: [99, 200, 404, 50, 80],
  };
  assert.deepEqual(costTable(new Map([["Go", rounds]])).slice(1), [
    ["Go", "100 µs", "+5 % (+2 to +10)", "0 % (0 to 0)"],
  ]);
});

test("six turns run the observer, the plain client and the control in all six orders", () => {
  const orders = [6, 7, 8, 9, 10, 11].map(orderIn);
  assert.equal(new Set(orders.map(String)).size, 6);
  for (const order of orders) assert.deepEqual(order.sort(), ["control", "observer", "plain"]);
});

test("a program that fails in a round fails the measurement with its error", async () => {
  const script =
    'process.stdin.on("data", (line) => { if (line == "1000 3 2\\n") throw Error("lost"); console.log("1"); })';
  const program = await startPairs("go-1", [process.execPath, "-e", script], [process.pid]);
  await assert.rejects(program.measure({ tasks: 3, locks: 2 }, 1), /the program for go-1 failed\n.*Error: lost/s);
});

test("a run names the missing tools of its rows, and no others", async () => {
  const main = fileURLToPath(new URL("../../../bench/libraries/main.js", import.meta.url));
  const { code, output } = await run(process.execPath, [main, "--rows", "go-1"], { env: { PATH: "" } });
  assert.match(output, /^go is not in PATH.*\netcd .* was not found.*\n$/);
  assert.equal(code, 69);
});

test.run();
