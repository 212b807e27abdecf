// The main thread of a toy node, which runs as a separate process. Its argument is the placement.

import { writeSync } from "node:fs";
import { mock } from "node:test";
import { instant, millis } from "../../../src/actors/core/scalars.ts";
import { openLog } from "../../../src/host/logger.ts";
import { runNode, type Timing } from "../../../src/host/supervisor.ts";
import { patienceMs } from "../../support/patience.ts";
import { toySettings } from "./toy-settings.ts";

const toy = process.env.TOY ?? "";

/** A clock that stands still, and advances by a minute for each input on standard input. */
function manualClock(): Timing["now"] {
  let minutes = 0;
  process.stdin.on("data", () => {
    minutes++;
    writeSync(1, "a minute later\n");
  });
  return () => instant(minutes * 60_000);
}

// Like a node that others have joined, it has no peers in its settings.
const patient = toySettings({ threads: process.argv[2] === "shared" ? "shared" : "separate", peers: [] });
const config = { ...patient.config, node: { ...patient.config.node, electionMsMax: millis(10) } };
const settings = toy === "transfer never ends" ? { ...patient, config } : patient;
const log = openLog(settings);
const timing: Timing = {
  // The other toys do not read standard input, because a child process of the node may need it.
  now: toy === "clients never stops" ? manualClock() : () => instant(0),
  // Short timeouts only where the test needs a thread to be terminated or the process to be killed.
  exitMsMax: toy.startsWith("broken while others") ? 500 : patienceMs,
  endMsMax: toy === "broken while others hang" ? 1_000 : patienceMs,
};
if (toy === "checks are missed") mock.timers.enable({ apis: ["setInterval"] });
await runNode({ settings, entry: () => new URL("./toy-worker.js", import.meta.url), log, timing });
log.info("serving");
// No response of a thread is read between these health checks.
if (toy === "checks are missed") {
  mock.timers.tick(60_000);
  log.info("119 checks were missed");
  mock.timers.tick(1_000);
}
