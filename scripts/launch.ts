// Runs the compiled program behind an npm script in this process, after it has installed and compiled what is missing.
// Each program describes its arguments at its top.

import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { exitOnSignals } from "./processes.ts";
import { root, setUp } from "./setup.ts";

const [name = "", ...args] = process.argv.slice(2);

const benchmarks = new Map([
  ["busy", "bench/busy.js"],
  ["crowd", "bench/crowd/main.js"],
  ["faults", "bench/faults/main.js"],
  ["libraries", "bench/libraries/main.js"],
  ["neighbours", "bench/neighbours/main.js"],
  ["networks", "bench/networks/main.js"],
  ["observer", "bench/libraries/observer.js"],
  ["startup", "bench/libraries/startup.js"],
  ["waiting", "bench/waiting.js"],
]);

/** `startsOthers`: the program starts child processes, and has no signal handlers that end them. */
const programs = new Map<string, { path: string; startsOthers?: true }>([
  ["start", { path: "src/main.js" }],
  ["bench", { path: benchmarks.get(args[0] ?? "") ?? "bench/main.js" }],
  ["charts", { path: "test/deploy/charts.js", startsOthers: true }],
  ["containers", { path: "test/deploy/containers.js", startsOthers: true }],
  ["explore", { path: "test/model/explorer/main.js" }],
  ["history", { path: "test/cluster/recording/recording-main.js" }],
  ["interop", { path: "test/interop/main.js", startsOthers: true }],
  ["migrate", { path: "tools/migrate/main.js", startsOthers: true }],
  ["mutants", { path: "test/model/sim/mutants/main.js", startsOthers: true }],
  ["screenshots", { path: "test/interop/console/screenshots.js", startsOthers: true }],
  ["sim", { path: "test/model/sim/command/run.js" }],
  ["stubs", { path: "tools/stubs.js", startsOthers: true }],
]);

const entry = programs.get(name);
if (entry === undefined) {
  console.error(`unknown program: ${name} (expected one of ${[...programs.keys()].join(", ")})`);
  process.exit(64);
}
const { path, startsOthers } = entry;
await setUp();
if (startsOthers) exitOnSignals();
// A single node then starts its tokens at 1. See src/serve.ts.
if (name === "start") Reflect.set(globalThis, Symbol.for("lockmgr.npmStart"), true);
const program = join(root, "dist", path);
process.argv = [process.execPath, program, ...args];
await import(pathToFileURL(program).href);
