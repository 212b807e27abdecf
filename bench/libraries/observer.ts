// `npm run bench -- observer`: the CPU time that an observer adds to each pair, in the client of each language. It
// measures no throughput, which depends more on the node and on other programs than on the observer.

import { setTimeout as pause } from "node:timers/promises";
import { parseArgs } from "node:util";
import { at } from "../../test/support/nodes/cluster.ts";
import { watchUsage } from "../machine.ts";
import { duration, named, parsed, wholeNumber } from "../options.ts";
import { prepareRuntime } from "../runtime.ts";
import { defaultNodes, lockmgr } from "../systems/lockmgr.ts";
import { markdownOf } from "../table.ts";
import { exitIfMissing, go, java, type Language, python, typescript } from "./languages.ts";
import { costTable, orderIn, type Rounds, type Side, sides } from "./observer-cost.ts";
import { ownLocks } from "./options.ts";
import { type Program, startPairs } from "./program.ts";

// The JVM needs a longer warm-up than for throughput, because its compiler counts as CPU time.
const languages = { typescript, python, go, java: { ...java, warmUpSeconds: 40 } };
const names = Object.keys(languages) as (keyof typeof languages)[];

/** Python's client hands its events over in batches, up to 100 ms after their pairs. */
const deliveryMs = 150;
/** The speed of a shared core changes within a second. With short turns, all sides of a round see the same changes. */
const turnMs = 50;

const help = `npm run bench -- observer [OPTIONS]

  --languages NAMES  comma-separated (default: ${names.join(",")})
  --rounds N         how often each program is measured (default: 12)
  --seconds S        how long each program runs in a round (default: 1.2)
  --warm-up S        for each program (default: ${go.warmUpSeconds}, for Java ${languages.java.warmUpSeconds})`;

const options = parsed((args) => {
  const { values } = parseArgs({
    args: args.slice(args[0] === "observer" ? 1 : 0),
    options: {
      languages: { type: "string", default: names.join(",") },
      rounds: { type: "string", default: "12" },
      seconds: { type: "string", default: "1.2" },
      "warm-up": { type: "string" },
      help: { type: "boolean" },
    },
  });
  if (values.help) return "help";
  return {
    languages: values.languages.split(",").map((name) => languages[named(names, name)]),
    rounds: wholeNumber("--rounds", values.rounds, { min: 1, max: 1_000 }),
    seconds: duration("--seconds", values.seconds),
    warmUpSeconds: values["warm-up"] === undefined ? null : duration("--warm-up", values["warm-up"]),
  };
}, help);

if (process.platform !== "linux") {
  console.error(`this benchmark reads CPU times from /proc, and needs Linux, not ${process.platform}`);
  process.exit(69);
}
exitIfMissing(options.languages, []);
await prepareRuntime();
const server = await lockmgr(defaultNodes).session.start(1);
const results = new Map<string, Rounds>();
for (const language of options.languages) results.set(language.name, await measureLanguage(language));
await server.stop();
console.log("\nCPU time of the client per pair. Medians of the rounds, and in parentheses the quartiles.\n");
console.log(markdownOf(costTable(results), 1));

async function measureLanguage({ name, build, warmUpSeconds }: Language): Promise<Rounds> {
  const command = await build();
  const start = (library: string) => startPairs(name, [...command, library, at(server.nodes, 0).address], []);
  const programs = {
    plain: await start("lockmgr"),
    observer: await start("observer"),
    control: await start("lockmgr"),
  };
  // In the same turns as the rounds: another load would make the runtimes compile again.
  await measureRound(programs, options.warmUpSeconds ?? warmUpSeconds);
  const rounds: Record<Side, number[]> = { plain: [], observer: [], control: [] };
  for (let round = 0; round < options.rounds; round += 1) {
    const cpu = await measureRound(programs, options.seconds);
    for (const side of sides) rounds[side].push(cpu[side]);
    const times = sides.map((side) => `${side} ${cpu[side].toFixed(1)}`);
    console.log(`${name}, round ${round + 1}, µs per pair: ${times.join(", ")}`);
  }
  await Promise.all(Object.values(programs).map(({ stop }) => stop()));
  return rounds;
}

/** Returns the CPU time of each side in microseconds per pair, including what it does between its turns. */
async function measureRound(programs: Readonly<Record<Side, Program>>, seconds: number): Promise<Record<Side, number>> {
  const begin = ({ pids }: Program) => ({ usage: watchUsage(pids), pairs: 0 });
  const sums = { plain: begin(programs.plain), observer: begin(programs.observer), control: begin(programs.control) };
  for (let turn = 0; turn * turnMs < seconds * 1_000; turn += 1) {
    for (const side of orderIn(turn)) sums[side].pairs += await programs[side].count(ownLocks, turnMs);
  }
  await pause(deliveryMs);
  const cpuOf = (side: Side) => (sums[side].usage().servers / sums[side].pairs) * 1_000;
  return { plain: cpuOf("plain"), observer: cpuOf("observer"), control: cpuOf("control") };
}
