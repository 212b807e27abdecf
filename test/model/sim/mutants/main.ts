// `npm run mutants`: plants mutants, and checks that each of their hunts finds them for the right reason.

import { availableParallelism } from "node:os";
import { atLeast, command } from "../command/command-line.ts";
import { mutants } from "./all.ts";
import type { Hunt, Mutant, Report } from "./mutant.ts";
import { hunted } from "./planting.ts";

const program = command("mutants", "Plants deliberate bugs, and exits with code 1 unless every one is found.")
  .argument("[name...]", "the mutants to plant (default: all)")
  .option("--list", "list the mutants and what finds them")
  .option("--trace", "print whole messages, and the traces of the explorer")
  .option("--jobs <count>", "how many mutants run at the same time", atLeast(1), availableParallelism())
  .parse();
const { list, trace, jobs } = program.opts<{ list?: true; trace?: true; jobs: number }>();
const names = program.args;
const unknown = names.filter((name) => !mutants.some((mutant) => mutant.name === name));
if (unknown.length > 0) program.error(`error: no such mutant: ${unknown.join(", ")} (--list shows all)`);
const wanted = mutants.filter(({ name }) => names.length === 0 || names.includes(name));

const nameOf = (hunt: Hunt): string =>
  "test" in hunt ? hunt.test : "explore" in hunt ? `explorer ${hunt.explore}` : `simulator ${hunt.by}`;

function print({ name }: Mutant, hunt: Hunt, report: Report): void {
  const { isFound, message, seed } = report;
  const by = seed === undefined ? nameOf(hunt) : `${nameOf(hunt)}, seed ${seed}`;
  const text = isFound && !trace ? message.replace(/\s+/g, " ").slice(0, 90) : message;
  console.log(`${isFound ? "found " : "MISSED"}  ${name.padEnd(31)}  ${by.padEnd(40)}  ${text}`);
  if (isFound && "by" in hunt && seed !== (hunt.at ?? 1))
    console.log(`        to save time, set "at: ${seed}" in this hunt`);
  if (trace) for (const line of report.trace ?? []) console.log(line);
}

async function huntAll(): Promise<void> {
  const queue = [...wanted];
  const missed = new Set<Mutant>();
  const work = async (): Promise<void> => {
    for (let mutant = queue.shift(); mutant !== undefined; mutant = queue.shift()) {
      for (const hunt of mutant.hunts) {
        const report = await hunted(mutant, hunt).catch(({ message }: Error) => ({ isFound: false, message }));
        if (!report.isFound) missed.add(mutant);
        print(mutant, hunt, report);
      }
    }
  };
  await Promise.all(Array.from({ length: Math.min(jobs, wanted.length) }, work));
  console.log(`${wanted.length - missed.size} passed, ${missed.size} failed`);
  process.exitCode = missed.size > 0 ? 1 : 0;
}

if (list) for (const { name, bug, hunts } of wanted) console.log(`${name}: ${bug} (${hunts.map(nameOf).join(", ")})`);
else await huntAll();
