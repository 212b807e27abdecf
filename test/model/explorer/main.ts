// `npm run explore`: searches configurations for a broken rule, or follows one trace.

import { InvalidArgumentError, Option } from "commander";
import { atLeast, command } from "../sim/command/command-line.ts";
import { configurations } from "./configurations.ts";
import { type Configuration, prepare } from "./preparation.ts";
import { explore, type Found, retrace } from "./search.ts";
import type { Bounds } from "./world.ts";

const boundTexts: Readonly<Record<keyof Bounds, string>> = {
  crashes: "crashes",
  losses: "lost messages",
  repeats: "repeated messages",
  timeouts: "timers of elections and leases",
  beats: "heartbeats, rounds and retries",
  terms: "terms",
  transfers: "leadership transfers",
  changes: "changes of the members",
};

interface Options extends Partial<Bounds> {
  readonly config?: string;
  readonly replay?: readonly number[];
  readonly depth: number;
  readonly maxStates: number;
  readonly json?: true;
  readonly quiet?: true;
  readonly list?: true;
}

function pathOf(text: string): number[] {
  if (!/^\d+(\.\d+)*$/.test(text)) throw new InvalidArgumentError("Expected numbers with dots, such as 0.2.1.");
  return text.split(".").map(Number);
}

const names = configurations.map(({ name }) => name);
const program = command("explore", "Tries every order of events, and exits with code 1 if a rule is broken.")
  .option("--list", "list the configurations and their bounds")
  .addOption(new Option("--config <name>", "search only this configuration").choices(names))
  .option("--replay <path>", "with --config: follow the trace that a search has printed", pathOf)
  .option("--depth <count>", "end a search after so many events", atLeast(1), 1000)
  .option("--max-states <count>", "end a search after so many states", atLeast(1), 500_000)
  .option("--json", "print one line of JSON for each configuration")
  .option("--quiet", "print no progress");
for (const [name, text] of Object.entries(boundTexts)) {
  program.option(`--${name} <count>`, `the bound for ${text}`, atLeast(0));
}
const { config, replay, depth, maxStates, json, quiet, list, ...given } = program.parse().opts<Options>();
if (replay !== undefined && config === undefined) program.error("error: --replay needs --config");

/** Returns whether every rule holds. */
function search(configuration: Configuration): boolean {
  const { system, first } = prepare(configuration, given);
  const progress = (found: Found): void => {
    if (!quiet) process.stderr.write(`  depth ${found.depth}: ${found.states} states, ${rate(found)} transitions/s\n`);
  };
  const found = explore(system, first, { depth, states: maxStates }, progress);
  const { counterexample } = found;
  if (json) console.log(JSON.stringify({ config: configuration.name, bounds: system.bounds, ...found }));
  else console.log(`${configuration.name} ${JSON.stringify(system.bounds)}: ${summary(found)}`);
  if (counterexample !== null && !json) {
    for (const line of retrace(system, first, counterexample.path)) console.log(line);
    console.log(`replay: ${replayCommand(configuration, counterexample.path)}`);
  }
  return counterexample === null;
}

const rate = ({ transitions, seconds }: Found): number => Math.round(transitions / Math.max(seconds, 0.001));

const summary = (found: Found): string =>
  `${found.transitions} transitions, ${found.states} states, ${found.nodeStates} node states; depth ${found.depth}` +
  `${found.complete ? ", complete" : ", incomplete"}; ${found.seconds.toFixed(1)} s, ${rate(found)} transitions/s; ` +
  (found.counterexample === null ? "every rule holds" : `broken: ${found.counterexample.rule}`);

function replayCommand({ name }: Configuration, path: readonly number[]): string {
  const options = Object.entries(given).map(([bound, value]) => ` --${bound} ${value}`);
  return `npm run explore -- --config ${name}${options.join("")} --replay ${path.join(".")}`;
}

const wanted = configurations.filter(({ name }) => config === undefined || name === config);
if (list) {
  for (const { name, about, bounds } of wanted) console.log(`${name}: ${about} ${JSON.stringify(bounds)}`);
} else if (replay !== undefined) {
  const { system, first } = prepare(wanted[0] as Configuration, given);
  for (const line of retrace(system, first, replay)) console.log(line);
} else {
  const failed = wanted.filter((configuration) => !search(configuration)).length;
  if (!json) console.log(`${wanted.length - failed} passed, ${failed} failed`);
  process.exitCode = failed > 0 ? 1 : 0;
}
