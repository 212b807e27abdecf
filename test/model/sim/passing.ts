// The assertion of the tests that run seeds.

import * as assert from "uvu/assert";
import { explain } from "./command/report.ts";
import { addReport, type Mode, noSum, runSeed } from "./command/seed-job.ts";
import type { Report } from "./simulation.ts";

/** Runs a seed. If a rule is broken, fails with the last events and the command that replays them. */
export function passing(mode: Mode, seed: number): Report {
  const report = runSeed(mode, seed, { traceLines: 40 });
  const sum = noSum();
  addReport(sum, report);
  for (const failure of sum.failures) assert.unreachable(explain(failure, mode));
  return report;
}
