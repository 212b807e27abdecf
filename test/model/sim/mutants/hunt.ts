// Runs in a process with a mutant: simulates or explores until a rule is broken, and prints the report. The argument is
// the hunt as JSON. Another broken rule than the expected one does not count as finding the mutant.

import type { Exploration, Report, Simulation } from "./mutant.ts";

/** The explorer must find a mutant within so many states. */
const statesMax = 30_000;

async function simulated({ by, at = 1, seeds, says }: Simulation): Promise<Report> {
  const { hunterNamed } = await import("./hunters.ts");
  const run = hunterNamed(by);
  const known = run(at);
  if (known !== null && says.test(known)) return { isFound: true, message: known, seed: at };
  let other: Report | null = null;
  for (let seed = 1; seed <= seeds; seed += 1) {
    const message = seed === at ? known : run(seed);
    if (message === null) continue;
    if (says.test(message)) return { isFound: true, message, seed };
    other ??= { isFound: false, message, seed };
  }
  return other ?? { isFound: false, message: `every rule holds in ${seeds} seeds` };
}

async function explored({ explore: name, bounds = {}, says }: Exploration): Promise<Report> {
  const { configurationNamed } = await import("../../explorer/configurations.ts");
  const { prepare } = await import("../../explorer/preparation.ts");
  const { explore, retrace } = await import("../../explorer/search.ts");
  const { system, first } = prepare(configurationNamed(name), bounds);
  const { counterexample, states } = explore(system, first, { depth: 1000, states: statesMax });
  if (counterexample === null) return { isFound: false, message: `every rule holds in ${states} states` };
  const { rule, path } = counterexample;
  // A new system, built from scratch, must follow the same trace to the same result.
  const again = prepare(configurationNamed(name), bounds);
  const trace = retrace(again.system, again.first, path);
  if (trace.at(-1) !== `     broken: ${rule}`) return { isFound: false, message: `the replay differs: ${rule}`, trace };
  return { isFound: says.test(rule), message: rule, trace };
}

const hunt = JSON.parse(process.argv[2] as string, (key, value) => (key === "says" ? new RegExp(value) : value)) as
  | Simulation
  | Exploration;
console.log(`report ${JSON.stringify("explore" in hunt ? await explored(hunt) : await simulated(hunt))}`);
