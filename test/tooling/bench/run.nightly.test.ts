// Runs `npm run bench` with small numbers. This shows that it works, and says nothing about the speed.

import { execFile } from "node:child_process";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import * as assert from "uvu/assert";
import { findPeers } from "../../../bench/systems/peers.ts";
import { isInstalled } from "../../support/run.ts";
import { suite } from "../../support/suite.ts";

const test = suite("bench");
const program = fileURLToPath(new URL("../../../bench/main.js", import.meta.url));

async function runBench(...options: readonly string[]): Promise<string> {
  const load = ["--clients", "2", "--rounds", "1", "--seconds", "0.2"];
  const { stdout } = await promisify(execFile)(process.execPath, [program, ...load, ...options]);
  return stdout;
}

test("a run measures every installed system, and reports the others", async () => {
  const output = await runBench("--nodes", "1", "--against", "etcd,redis,zookeeper,release,grpc-js");
  for (const name of ["lockmgr", "lockmgr, one lock", "lockmgr, unary", "release \\w+", "grpc-js, unary"]) {
    assert.match(output, new RegExp(`${name}, 2 clients: [1-9]`));
  }
  for (const name of ["etcd", "Redis", "ZooKeeper"]) {
    const missing = new RegExp(`${name} is not compared: .*`, "i").exec(output);
    if (missing !== null) console.log(`\nNOT TESTED: ${missing[0]}`);
    else assert.match(output, new RegExp(`${name}, 2 clients: [1-9]`));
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

test("small prints a figure for every row, and a ratio if the peer is installed", async () => {
  const small = fileURLToPath(new URL("../../../bench/small/main.js", import.meta.url));
  const durations = ["--seconds", "--warm-up", "--idle", "--later"].flatMap((option) => [option, "0.2"]);
  const args = [small, "--against", "etcd", "--rounds", "1", ...durations];
  const { stdout } = await promisify(execFile)(process.execPath, args);
  const table = stdout.slice(stdout.indexOf("\nquestion ")).split("\n");
  const count = (pattern: RegExp) => table.filter((line) => !line.includes("resting") && pattern.test(line)).length;
  assert.is(count(/ {2}\d[\d. ]* (ms|ms\/s|µs|MiB|pairs\/s|grants\/s)( {2}|$)/), 18, stdout);
  assert.is(count(/ \(\d.* – \d.*\)$/), stdout.includes("etcd is not compared") ? 5 : 18, stdout);
});

test("libraries compares every row with the last release, and with its peer if that is installed", async () => {
  const libraries = fileURLToPath(new URL("../../../bench/libraries/main.js", import.meta.url));
  const against = ["release"];
  let ratios = 6;
  for (const [name, rows] of Object.entries({ etcd: 4, redis: 2 })) {
    const [missing] = findPeers([{ name, program: null }], []).missing;
    if (missing === undefined) {
      against.push(name);
      ratios += rows;
    } else console.log(`\nNOT TESTED: libraries: ${missing}`);
  }
  const args = [libraries, "--against", against.join(), "--rounds", "1", "--seconds", "0.1", "--warm-up", "0.1"];
  const { stdout } = await promisify(execFile)(process.execPath, args);
  assert.is(stdout.match(/ \(\d.* – \d.*\)$/gm)?.length, ratios, stdout);
});

test("crowd counts the clients that the death of the leader disconnects", async () => {
  if (!isInstalled("go")) return console.log("\nNOT TESTED: crowd: go is not installed");
  const crowd = fileURLToPath(new URL("../../../bench/crowd.js", import.meta.url));
  const { stdout } = await promisify(execFile)(process.execPath, [crowd, "--clients", "60", "--rounds", "1"]);
  assert.match(stdout, /^ +60 +\d+ +\d+ +[1-9]\d* +\d/m);
});

test.run();
