// Runs `npm run bench` with small numbers. This shows that it works, and says nothing about the speed.

import { execFile } from "node:child_process";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import * as assert from "uvu/assert";
import { usePrograms } from "../../deploy/tools.ts";
import { findOrInstall, redis, zookeeper } from "../../support/debian.ts";
import { type Lack, lacking, needing, skippedWithout } from "../../support/needs.ts";
import { suite } from "../../support/suite.ts";

const test = suite("bench");
const program = fileURLToPath(new URL("../../../bench/main.js", import.meta.url));

async function installPeers(): Promise<Lack> {
  const lack = lacking("micromamba", "Java");
  if (lack !== "") return lack;
  await usePrograms("etcd");
  for (const wanted of [redis, zookeeper]) {
    const { folder, reason } = await findOrInstall(wanted);
    if (folder === null) return reason;
    process.env.PATH = `${process.env.PATH}:${folder}`;
  }
  return "";
}
const lackOfPeers = await installPeers();

async function runBench(...options: readonly string[]): Promise<string> {
  const load = ["--clients", "2", "--rounds", "1", "--seconds", "0.2"];
  const { stdout } = await promisify(execFile)(process.execPath, [program, ...load, ...options]);
  return stdout;
}

skippedWithout(lackOfPeers, test)("a run measures every system", async () => {
  const output = await runBench("--nodes", "1", "--against", "etcd,redis,zookeeper,release,grpc-js");
  for (const name of ["lockmgr", "lockmgr, one lock", "lockmgr, unary", "release \\w+", "grpc-js, unary"]) {
    assert.match(output, new RegExp(`${name}, 2 clients: [1-9]`));
  }
  for (const name of ["etcd", "Redis", "ZooKeeper"]) {
    assert.match(output, new RegExp(`${name}, 2 clients: [1-9]`));
  }
});

test("a run with three nodes measures the outage after the leader was killed", async () => {
  const output = await runBench("--nodes", "3");
  const outages = [...output.matchAll(/no grant for ([\d. ]+) ms/g)].map(([, ms = ""]) => Number(ms.replace(" ", "")));
  assert.is(outages.length, 3);
  assert.ok(
    outages.every((ms) => ms > 100 && ms < 60_000),
    output,
  );
});

const withAll = skippedWithout(lackOfPeers || lacking("Go", "Python"), test);

withAll("libraries compares every row with the last release, shared threads, and the peers", async () => {
  const libraries = fileURLToPath(new URL("../../../bench/libraries/main.js", import.meta.url));
  const rows = { "release,shared": 18, etcd: 5, zookeeper: 3, redis: 4 };
  const [against, ratios] = [Object.keys(rows), Object.values(rows).reduce((sum, count) => sum + count)];
  const args = [libraries, "--against", against.join(), "--rounds", "1", "--seconds", "0.1", "--warm-up", "0.1"];
  const { stdout } = await promisify(execFile)(process.execPath, args);
  assert.is(stdout.match(/ \(\d.* – \d.*\)$/gm)?.length, ratios, stdout);
});

needing("Go", test)("crowd counts the clients that the death of the leader disconnects", async () => {
  const crowd = fileURLToPath(new URL("../../../bench/crowd.js", import.meta.url));
  const { stdout } = await promisify(execFile)(process.execPath, [crowd, "--clients", "60", "--rounds", "1"]);
  assert.match(stdout, /^ +60 +\d+ +\d+ +[1-9]\d* +\d/m);
});

test.run();
