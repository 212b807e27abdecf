// The options, the limits, the table and the chart of `npm run bench -- networks`. Nothing is measured here.

import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { readOptions } from "../../../bench/networks/options.ts";
import { limitOf, type Result } from "../../../bench/networks/results.ts";
import { addressesFrom } from "../../../bench/networks/rounds.ts";
import { temporaryDirectory } from "../../support/nodes/node-process.ts";
import { run } from "../../support/run.ts";
import { suite } from "../../support/suite.ts";

const test = suite("bench networks");
const programAt = (path: string) => fileURLToPath(new URL(`../../../bench/${path}`, import.meta.url));

function optionsOf(...args: string[]) {
  const options = readOptions(args);
  assert.ok(options !== "help");
  return options;
}

test("the default is ten rows in three places, and one lock in all three regions", () => {
  const { cases } = optionsOf("networks");
  const spread = cases.filter(({ place }) => place.nodes.length === 3).map(({ row }) => row.title);
  assert.deepEqual([cases.length, spread], [32, ["Go, 16 tasks on one lock", "Java, 16 threads on one lock"]]);
});

test("only the servers of the chosen rows are needed", () => {
  const { against } = optionsOf("--rows=go-1,python-1", "--against=zookeeper=/z,etcd=/e");
  assert.deepEqual(against, [{ name: "etcd", program: "/e" }]);
});

test("an invalid option is refused with the valid ones", () => {
  assert.throws(() => optionsOf("--places=moon"), /unknown name moon; use zones, leader, follower, everywhere/);
  assert.throws(() => optionsOf("--against=redis"), /unknown name redis; use etcd, zookeeper/);
  assert.throws(() => optionsOf("--places=everywhere", "--rows=go-1"), /needs the row go-one-lock or java-one-lock/);
});

test("a pair takes two writes, but one on a busy lock or without waiting for the release", () => {
  const { cases } = optionsOf("--places=leader", "--rows=go-1,go-64,go-one-lock,go-unawaited");
  assert.deepEqual(
    cases.map(({ row }) => limitOf(row, 25)),
    [20, 1_280, 40, 40],
  );
});

test("saved results give the table, and a chart with a bar for each ratio", async () => {
  const common = { place: "zones", library: "etcd", writeMs: 25 };
  const results: Result[] = [
    { ...common, row: "few", limit: 20, ours: [10, 18, 19], theirs: [20, 36, 19] },
    { ...common, row: "many", limit: 1_280, ours: [1_024], theirs: [512] },
  ];
  const folder = temporaryDirectory();
  const [saved, chart] = [join(folder, "results.json"), join(folder, "chart.svg")];
  writeFileSync(saved, JSON.stringify(results));
  const { output } = await run(process.execPath, [programAt("networks/main.js"), "--from", saved, "--chart", chart]);
  assert.deepEqual(output.trimEnd().split("\n").slice(-3), [
    "|---|---|---|--:|--:|--:|--:|--:|",
    "| zones | few | etcd | 18.0 | 20.0 | 0.50 (0.50 – 1.00) | 20.0 | 90 % |",
    "| zones | many | etcd | 1,024 | 512 | 2.00 (2.00 – 2.00) | 1,280 | 80 % |",
  ]);
  assert.deepEqual(readFileSync(chart, "utf8").match(/(?<=<rect .* width=")[\d.]+/g), ["75.0", "300.0"]);
});

test("a client that is given all nodes reaches each with the delay of its place", () => {
  const { cases } = optionsOf("--rows=go-64-clients");
  assert.deepEqual(
    cases.map(({ place }) => addressesFrom(place, ["127.0.0.1:1", "127.0.0.1:2", "127.0.0.1:3"])),
    [
      ["198.18.0.1:1", "198.18.0.1:2", "198.18.0.1:3"],
      ["127.0.0.1:1", "198.18.0.30:2", "198.18.0.30:3"],
      ["198.18.0.30:1", "127.0.0.1:2", "198.18.0.30:3"],
    ],
  );
});

test("several saved files are merged in the order of the rows, and a later result replaces an earlier one", async () => {
  const folder = temporaryDirectory();
  const common = { place: "zones", library: "etcd", writeMs: 2, limit: 1_000, theirs: [100] };
  const save = (speed: number, ...rows: string[]) => {
    const file = join(folder, `${speed}.json`);
    writeFileSync(file, JSON.stringify(rows.map((row) => ({ ...common, row, ours: [speed] }))));
    return file;
  };
  const files = [save(100, "Go, one task", "Java, one thread"), save(200, "Go, 64 clients", "Go, one task")];
  const { output } = await run(process.execPath, [programAt("networks/main.js"), "--from", files.join()]);
  assert.deepEqual(output.match(/(?<=zones \| ).* etcd \| \d+/g), [
    "Go, one task | etcd | 200",
    "Go, 64 clients | etcd | 200",
    "Java, one thread | etcd | 100",
  ]);
});

test("without a namespace, --latency says what it needs", async () => {
  const { code, output } = await run(process.execPath, [programAt("main.js"), "--latency=30"], { env: { PATH: "" } });
  assert.match(output, /^A network with delays needs Linux with unshare and ip, /);
  assert.equal(code, 69);
});

test.run();
