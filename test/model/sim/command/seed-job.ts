// One job of the pool: runs some seeds in sequence, and returns counts.

import type { Recording } from "../../../cluster/recording/recording.ts";
import { violations } from "../../../cluster/recording/recording-rules.ts";
import { Violation } from "../checkers/observer.ts";
import { type Recorder, recordRun } from "../clients/recording.ts";
import type { Schedule } from "../machines/schedule.ts";
import {
  holdPlan,
  livenessPlan,
  memberPlan,
  type Plan,
  peacefulPlan,
  planOf,
  queuePlan,
  recordedPlan,
  regionalPlan,
  restorePlan,
  stormyPlan,
  ticketPlan,
  wildClockPlan,
  wipePlan,
} from "../plans/plan.ts";
import { sdkPlan } from "../sdk/plan.ts";
import { type Report, simulate } from "../simulation.ts";

/** Which plans are used. */
export const modes = [
  "all",
  "storm",
  "clocks",
  "liveness",
  "queues",
  "holds",
  "tickets",
  "regions",
  "members",
  "restores",
  "wipes",
  "sdk",
  "calm",
] as const;
export type Mode = (typeof modes)[number];

/** In 2 of 16 seeds, one even and one odd, the run is recorded and checked in the end. */
const recordEvery = 16;
const recorded: readonly number[] = [8, 13];

const isRecorded = (mode: Mode, seed: number): boolean => mode === "all" && recorded.includes(seed % recordEvery);

const planners: Readonly<Record<Mode, (seed: number) => Plan>> = {
  all: (seed) => (isRecorded("all", seed) ? recordedPlan(seed) : planOf(seed)),
  storm: stormyPlan,
  clocks: wildClockPlan,
  liveness: livenessPlan,
  queues: queuePlan,
  holds: holdPlan,
  tickets: ticketPlan,
  regions: regionalPlan,
  members: memberPlan,
  restores: restorePlan,
  wipes: wipePlan,
  sdk: sdkPlan,
  calm: peacefulPlan,
};

/** The plan of a seed in this mode. */
export const planFor = (mode: Mode, seed: number): Plan => planners[mode](seed);

export interface TraceOptions {
  /** How many of the last events are kept. */
  readonly traceLines: number;
  readonly print?: (line: string) => void;
}

export function runSeed(mode: Mode, seed: number, traceOptions: TraceOptions): Report {
  if (isRecorded(mode, seed)) return runRecorded(seed, traceOptions).report;
  return simulate(seed, { plan: planFor(mode, seed), ...traceOptions });
}

/** Runs a seed, records it, and checks that it is linearizable. */
export function runRecorded(
  seed: number,
  traceOptions: TraceOptions,
): { readonly report: Report; readonly recording: Recording } {
  const recorders: Recorder[] = [];
  const recorder = (timetable: Schedule, plan: Plan): Recorder => {
    const made = recordRun(timetable, plan);
    recorders.push(made);
    return made;
  };
  const report = simulate(seed, { plan: recordedPlan(seed), recorder, ...traceOptions });
  const { recording } = recorders[0] as Recorder;
  const [found] = report.violation === null ? violations(recording) : [];
  if (found === undefined) return { report, recording };
  return { report: { ...report, violation: new Violation(`every lock is linearizable: ${found}`) }, recording };
}

export interface Job {
  readonly mode: Mode;
  readonly from: number;
  readonly count: number;
  /** How many events a failed run returns. */
  readonly lines: number;
}

export interface Failure extends Pick<Report, "seed" | "kind" | "trace" | "virtualMs"> {
  readonly message: string;
  readonly cause: string;
}

/** The totals of some seeds. */
export interface Sum {
  seeds: number;
  virtualMs: number;
  events: number;
  leaders: number;
  committed: number;
  readonly failures: Failure[];
  readonly kinds: Map<string, number>;
  readonly struck: Map<string, number>;
  readonly coverage: Map<string, number>;
  readonly results: Map<string, number>;
}

export const noSum = (): Sum => ({
  seeds: 0,
  virtualMs: 0,
  events: 0,
  leaders: 0,
  committed: 0,
  failures: [],
  kinds: new Map(),
  struck: new Map(),
  coverage: new Map(),
  results: new Map(),
});

function addCounts(total: Map<string, number>, counts: ReadonlyMap<string, number>): void {
  for (const [name, count] of counts) total.set(name, (total.get(name) ?? 0) + count);
}

export function addSum(total: Sum, one: Sum): void {
  total.seeds += one.seeds;
  total.virtualMs += one.virtualMs;
  total.events += one.events;
  total.leaders += one.leaders;
  total.committed += one.committed;
  total.failures.push(...one.failures);
  addCounts(total.kinds, one.kinds);
  addCounts(total.struck, one.struck);
  addCounts(total.coverage, one.coverage);
  addCounts(total.results, one.results);
}

export function addReport(total: Sum, report: Report): void {
  const { seed, kind, violation, trace, virtualMs } = report;
  total.seeds += 1;
  total.virtualMs += virtualMs;
  total.events += report.events;
  total.leaders += report.leaders;
  total.committed += report.committed;
  addCounts(total.kinds, new Map([[kind, 1]]));
  addCounts(total.struck, report.struck);
  addCounts(total.coverage, report.coverage);
  addCounts(total.results, report.results);
  if (violation === null) return;
  const cause = typeof violation.cause === "string" ? violation.cause : "";
  total.failures.push({ seed, kind, trace, virtualMs, message: violation.message, cause });
}

/** Called by the pool. */
export function runSeeds({ mode, from, count, lines }: Job): Sum {
  const total = noSum();
  for (let seed = from; seed < from + count; seed += 1) {
    addReport(total, runSeed(mode, seed, { traceLines: lines }));
  }
  return total;
}
