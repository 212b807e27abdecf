// `npm run sim`: runs seeds of the simulator on all cores, or replays one.

import { availableParallelism } from "node:os";
import { Option } from "commander";
import { Piscina } from "piscina";
import { writeRecording } from "../../../cluster/recording/recording.ts";
import type { Report } from "../simulation.ts";
import { atLeast, command } from "./command-line.ts";
import { conclusion, explain, progress } from "./report.ts";
import {
  addReport,
  addSum,
  type Job,
  type Mode,
  modes,
  noSum,
  planFor,
  runRecorded,
  runSeed,
  type Sum,
  type TraceOptions,
} from "./seed-job.ts";

const progressMs = 5000;
/** Stops after this many failures. */
const failuresMax = 10;
/**
 * A job that takes longer is treated as an endless loop. Processor time is measured, because a job may take many times
 * as long on a busy machine.
 */
const hangMs = { job: 60_000, seed: 15_000 } as const;
const lookMs = 1000;
/** The limit for the elapsed time, as a multiple of `hangMs`. */
const busyMax = 20;

interface Options {
  readonly mode: Mode;
  readonly seeds: number;
  readonly from: number;
  readonly workers: number;
  readonly lines: number;
  readonly seed?: number;
  readonly trace?: true;
  readonly plan?: true;
  readonly history?: string;
}

function readOptions(): Options {
  const program = command("sim", "Simulates clusters under faults, and exits with code 1 if a rule is broken.")
    .addOption(new Option("--mode <name>", "the kind of plans").choices(modes).default("all"))
    .option("--seeds <count>", "how many seeds run", atLeast(1), 100)
    .option("--from <seed>", "the first of them", atLeast(0), 1)
    .option("--workers <count>", "how many threads run them", atLeast(1), availableParallelism())
    .option("--lines <count>", "how many events a failure shows", atLeast(0), 40)
    .option("--seed <seed>", "run only this seed", atLeast(0))
    .option("--trace", "with --seed: print every message")
    .option("--plan", "with --seed: print what was drawn from the seed")
    .option("--history <file>", "with --seed, in the mode all: write requests and responses as JSON lines")
    .parse();
  const options = program.opts<Options>();
  for (const name of ["trace", "plan", "history"] as const) {
    if (options[name] !== undefined && options.seed === undefined) program.error(`error: --${name} needs --seed`);
  }
  if (options.history !== undefined && options.mode !== "all") program.error("error: --history needs the mode all");
  return options;
}

const secondsSince = (begun: bigint): number => Number(process.hrtime.bigint() - begun) / 1e9;

/** Writes the requests and responses of the clients of a seed to a file, as JSON lines. */
function runAndWrite(seed: number, traceOptions: TraceOptions, file: string): Report {
  const { report, recording } = runRecorded(seed, traceOptions);
  writeRecording(recording, file);
  return report;
}

function runOne({ mode, lines, trace, plan: showsPlan, history: file }: Options, seed: number): Sum {
  if (showsPlan) console.log(JSON.stringify(planFor(mode, seed), null, 1));
  const traceOptions = { traceLines: lines, ...(trace ? { print: console.log } : {}) };
  const report = file === undefined ? runSeed(mode, seed, traceOptions) : runAndWrite(seed, traceOptions, file);
  const sum = noSum();
  addReport(sum, report);
  for (const failure of sum.failures) console.log(explain(trace ? { ...failure, trace: [] } : failure, mode));
  console.log(Object.fromEntries(report.results));
  return sum;
}

/** The processor time of this process for each thread of the pool. */
const workedMs = (pool: Piscina): number => {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000 / pool.options.maxThreads;
};

/** Runs a job. Rejects if it takes too long or ends its worker. */
async function finished(pool: Piscina, task: Job, msMax: number): Promise<Sum> {
  const limit = new AbortController();
  const begun = { at: performance.now(), worked: workedMs(pool) };
  const timer = setInterval(() => {
    const isOver = workedMs(pool) - begun.worked > msMax || performance.now() - begun.at > busyMax * msMax;
    if (isOver) limit.abort();
  }, lookMs);
  try {
    return await pool.run(task, { signal: limit.signal });
  } catch (error) {
    throw limit.signal.aborted
      ? new Error(`not done after ${msMax / 1000} s of processor time: probably an endless loop`)
      : error;
  } finally {
    clearInterval(timer);
  }
}

/** The result of a job that failed as a whole. */
function failedJob({ from, count }: { from: number; count: number }, why: string): Sum {
  const kind = `or a later one, up to ${from + count - 1}`;
  const sum = noSum();
  sum.seeds = count;
  sum.failures.push({ seed: from, kind, trace: [], virtualMs: 0, message: why, cause: "" });
  return sum;
}

async function runMany({ mode, seeds, from, lines, workers }: Options): Promise<Sum> {
  const filename = new URL("./seed-job.js", import.meta.url).href;
  // Most objects of a run are short-lived. With a larger young generation fewer of them are copied.
  const resourceLimits = { maxYoungGenerationSizeMb: 64 };
  const pool = new Piscina({ filename, name: "runSeeds", minThreads: workers, maxThreads: workers, resourceLimits });
  const sum = noSum();
  const begun = process.hrtime.bigint();
  const count = Math.max(1, Math.min(5, Math.ceil(seeds / workers / 4)));
  const timer = setInterval(() => {
    if (sum.seeds > 0) console.log(progress(sum, seeds, secondsSince(begun)));
  }, progressMs);
  let next = from;
  const work = async (): Promise<void> => {
    while (next < from + seeds && sum.failures.length < failuresMax) {
      const job = { mode, from: next, count: Math.min(count, from + seeds - next), lines };
      next += job.count;
      const part: Sum = await finished(pool, job, hangMs.job + hangMs.seed * job.count).catch(
        (error: Error): Sum => failedJob(job, error.message),
      );
      for (const failure of part.failures) console.log(explain(failure, mode));
      addSum(sum, part);
    }
  };
  try {
    await Promise.all(Array.from({ length: workers }, work));
  } finally {
    clearInterval(timer);
    await pool.destroy();
  }
  return sum;
}

const options = readOptions();
const begun = process.hrtime.bigint();
const used = process.cpuUsage();
const sum = options.seed === undefined ? await runMany(options) : runOne(options, options.seed);
const { user, system } = process.cpuUsage(used);
const workers = options.seed === undefined ? options.workers : 1;
console.log(conclusion(sum, { seconds: secondsSince(begun), busy: (user + system) / 1e6, workers }));
process.exitCode = sum.failures.length > 0 ? 1 : 0;
