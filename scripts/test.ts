// Runs the test files. Pure tests share one process per core. The others often wait, so they run beside these: in
// further shared processes if they only open sockets and files, and otherwise alone. Leaves no process behind.
//
//   npm test                 the quick files, `NAME.test.ts`
//   npm test -- --medium     the files `NAME.medium.test.ts`
//   npm run test:long        the files `NAME.long.test.ts`
//   npm test -- --nightly    the files `NAME.nightly.test.ts`
//   npm test -- --release    the files `NAME.release.test.ts`
//   npm test -- PART…        the files whose path contains one of the words, of every tier unless flags name some
//   npm test -- --except PART   leaves out the files whose path contains the word; may be repeated
//
// Prints a line for each file that ends, the whole output of a file that failed, and at the end the slowest files and
// how many tests passed and failed.

import { readFileSync } from "node:fs";
import { availableParallelism } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { filesUnder, root, setUp } from "./setup.ts";
import { type FileResult, newSharedProcess, runAlone } from "./test-processes.ts";

const cores = Math.min(availableParallelism(), 8);
const slowestShown = 5;
const tiers = ["quick", "medium", "long", "nightly", "release"] as const;
const tierOf = (path: string) => /\.(medium|long|nightly|release)\.test\.ts$/.exec(path)?.[1] ?? "quick";
/** Tests without sockets, threads or child processes. */
const isPure = (path: string) =>
  /^test\/(server\/(actors|console|config|host\/codec)|model(?!\/sim\/contracts))\//.test(path);
/** Tests of one module with sockets or files. Those that replace parts of Node.js or end processes are left out. */
const mayShare = (path: string) =>
  isPure(path) ||
  (/^test\/(sdk|model|server\/(storage|transport))\//.test(path) &&
    !/\/(grpc\/call|kit|new-member|other-systems|telemetry|watchdog|write-ahead-log)/.test(path));
/** `test/support/work.ts` turns on the coverage counters of V8, which slow down every later file of a process. */
const countsWork = (path: string) => readFileSync(join(root, path), "utf8").includes('/work.ts"');
const runsAlone = (path: string) =>
  !mayShare(path) || countsWork(path) || ["nightly", "release"].includes(tierOf(path));
/** These start first, because a slow file that starts last runs alone at the end. */
const isSlow = (path: string) => /^test\/(cluster|docs|model|packages|released)\//.test(path);

const { values: flags, positionals: parts } = parseArguments();
await setUp();

const named = tiers.filter((tier) => flags[tier] || flags.all);
const selected: readonly string[] = named.length > 0 ? named : parts.length > 0 ? tiers : ["quick"];
// Lists the sources, because `dist` still contains the compiled form of tests that were deleted.
const files = filesUnder("test")
  .filter((path) => path.endsWith(".test.ts") && selected.includes(tierOf(path)))
  .filter((path) => parts.length === 0 || parts.some((part) => path.includes(part)))
  .filter((path) => !flags.except?.some((part) => path.includes(part)))
  .sort((one, other) => Number(isSlow(other)) - Number(isSlow(one)) || one.localeCompare(other));

const startedAt = performance.now();
const secondsSince = (start: number) => ((performance.now() - start) / 1_000).toFixed(1);
/** When each file that runs now was started. */
const running = new Map<string, number>();
const durations: { file: string; seconds: string }[] = [];
const pureQueue = files.filter(isPure);
const otherQueue = files.filter((path) => !isPure(path));
let passed = 0;
let failed = 0;
let skipped = 0;
let repeats = 0;

if (process.stdout.isTTY) setInterval(showRunning, 1_000);
await Promise.all(
  Array.from({ length: cores }, () => [work(pureQueue, otherQueue), work(otherQueue, pureQueue)]).flat(),
);
if (files.length === 0) console.log(`no test file matches ${parts.join(" ")}`);
summarize();
// Writes to a pipe are asynchronous, and `process.exit` would drop what a slow reader has not taken yet.
process.stdout.write("", () => process.exit(failed > 0 || files.length === 0 ? 1 : 0));

function parseArguments() {
  const flag = { type: "boolean" } as const;
  const options = { quick: flag, medium: flag, long: flag, nightly: flag, release: flag, all: flag };
  try {
    return parseArgs({ options: { ...options, except: { type: "string", multiple: true } }, allowPositionals: true });
  } catch (error) {
    console.error(
      `${(error as Error).message}\nusage: npm test -- [--quick] [--medium] [--long] [--nightly] [--release] [--all] [--except PART] [PART…]`,
    );
    process.exit(64);
  }
}

/** Runs the files of the first queue, and then helps with the second. */
async function work(first: string[], second: string[]): Promise<void> {
  const shared = newSharedProcess();
  const next = () => first.shift() ?? second.shift();
  for (let file = next(); file !== undefined; file = next()) {
    const start = performance.now();
    running.set(file, start);
    const { code, output } = await (runsAlone(file) ? runAlone(file) : shared.run(file));
    running.delete(file);
    const seconds = secondsSince(start);
    durations.push({ file, seconds });
    const failedBefore = failed;
    report({ file, seconds, code, output });
    // What a failed test has left behind must not affect the next file.
    if (failed > failedBefore) await shared.end();
  }
  await shared.end();
}

function report({ file, seconds, code, output }: FileResult & { file: string; seconds: string }): void {
  const sum = (word: string) =>
    [...output.matchAll(new RegExp(`^  ${word}:\\s+(\\d+)`, "gm"))].reduce(
      (total, match) => total + Number(match[1]),
      0,
    );
  const tests = sum("Total");
  const good = sum("Passed");
  // The total of uvu leaves out skipped tests.
  let bad = tests - good;
  let problem = bad > 0 ? `${bad} failed` : null;
  if (bad === 0 && code !== 0) problem = `ended with ${code}`;
  else if (tests + sum("Skipped") === 0) problem = "ran no test";
  if (problem !== null) bad = Math.max(bad, 1);
  passed += good;
  failed += bad;
  skipped += sum("Skipped");
  repeats += output.match(/^again /gm)?.length ?? 0;
  if (problem !== null) print(output.trimEnd());
  // Tests report on such lines what this machine does not allow them to test, and what they repeat after a stall.
  else for (const [line] of output.matchAll(/^(SKIP|again) .*$/gm)) print(line);
  const place = `${durations.length} of ${files.length}`;
  print(`${problem === null ? "ok  " : "FAIL"} ${place}  ${file}  ${problem ?? `${good} passed`}  ${seconds} s`);
}

/** Replaces the line of running files, if there is one. */
function print(text: string): void {
  if (process.stdout.isTTY) process.stdout.write("\r\x1b[K");
  console.log(text);
}

/** Shows on a terminal which files run now. The next line replaces this one. */
function showRunning(): void {
  const names = [...running].map(([file, start]) => `${file} ${Math.floor(Number(secondsSince(start)))} s`);
  process.stdout.write(`\r\x1b[K${`running: ${names.join(", ")}`.slice(0, process.stdout.columns - 1)}`);
}

function summarize(): void {
  if (durations.length > 1) {
    const slowest = durations.sort((one, other) => Number(other.seconds) - Number(one.seconds)).slice(0, slowestShown);
    print(`\nslowest files:\n${slowest.map(({ file, seconds }) => `${seconds.padStart(7)} s  ${file}`).join("\n")}`);
  }
  print(`${files.length} files in ${secondsSince(startedAt)} s`);
  print(`repeats after a stall: ${repeats}`);
  print(`${passed} passed, ${failed} failed${skipped > 0 ? `, ${skipped} skipped` : ""}`);
}
