// `npm run bench -- libraries`: pairs per second through the client libraries, against those of etcd and Redis. Each row
// has new servers and programs, which take turns. It knows no targets.

import { setTimeout as pause } from "node:timers/promises";
import { at } from "../../test/support/nodes/cluster.ts";
import { isInstalled } from "../../test/support/run.ts";
import { compatibleReleases } from "../../tools/releases.ts";
import { machine } from "../machine.ts";
import { parsed } from "../options.ts";
import type { System } from "../system.ts";
import { defaultNodes, lockmgr } from "../systems/lockmgr.ts";
import { findPeers } from "../systems/peers.ts";
import { grouped, textOf } from "../table.ts";
import type { Language } from "./languages.ts";
import { help, type Row, readOptions } from "./options.ts";
import { type Figures, type Program, startPairs } from "./program.ts";
import { type Result, resultTable } from "./results.ts";

/** A library and its server. */
interface Side {
  readonly name: string;
  readonly system: System;
  readonly command: readonly string[];
}

const options = parsed(readOptions, help);
const languages = [...new Set(options.rows.map(({ language }) => language))];
const peersOf = ({ peer }: Language) => options.against.filter(({ name }) => [peer.server, "release"].includes(name));

const missing = languages.flatMap((language) => [
  ...language.tools
    .filter((tool) => !isInstalled(tool))
    .map((tool) => `${tool} is not in PATH. Install it, or choose other --rows.`),
  ...findPeers(peersOf(language), []).missing,
]);
if (missing.length > 0) {
  console.error([...new Set(missing)].join("\n"));
  process.exit(69);
}

const { cores, cpu, node, load } = machine();
console.log(`${cores} cores (${cpu}), Node.js ${node}, load average ${load.toFixed(1)}`);
const results = new Map<string, Result[]>();
for (const language of languages) {
  const sides = await buildSides(language);
  for (const row of options.rows) if (row.language === language) results.set(row.name, await measureRow(row, sides));
}
console.log("\nMedians of the rounds, and in parentheses the lowest and the highest ratio. CPU times are per pair.");
console.log(textOf(resultTable(results)));

async function buildSides(language: Language): Promise<Side[]> {
  const command = await language.build();
  const sides = [{ name: "lockmgr", system: lockmgr(defaultNodes).session, command: [...command, "lockmgr"] }];
  for (const wanted of peersOf(language)) {
    const system = at(findPeers([wanted], []).found, 0);
    sides.push(
      wanted.name === "release"
        ? { name: system.name, system, command: [...(await language.build(compatibleReleases.at(-1))), "lockmgr"] }
        : { name: language.peer.library, system, command: [...command, "peer"] },
    );
  }
  return sides;
}

/** If this fails, servers and programs end with this process. */
async function measureRow({ name: row, language, tasks }: Row, sides: readonly Side[]): Promise<Result[]> {
  const subjects = await Promise.all(
    sides.map(async ({ name, system, command }) => {
      const server = await system.start(1);
      const { address, pid } = at(server.nodes, 0);
      const start = (count: number) => startPairs(`${row}, ${name}`, [...command, address, `${count}`], pid);
      const program = await start(tasks);
      return { name, server, program, start, rounds: [] as Figures[] };
    }),
  );
  const warmUpSeconds = options.warmUpSeconds ?? language.warmUpSeconds;
  // V8 optimizes a function after many calls, for which a single task needs minutes.
  if (tasks === 1) {
    const crowds = await Promise.all(subjects.map(({ start }) => start(64)));
    await warmUp(crowds, warmUpSeconds);
    await Promise.all(crowds.map(({ stop }) => stop()));
  }
  const programs = subjects.map(({ program }) => program);
  await warmUp(programs, warmUpSeconds);
  for (let round = 0; round < options.rounds; round += 1) {
    for (const { program, rounds } of subjects) {
      // The previous server finishes its work.
      await pause(100);
      rounds.push(await program.measure(options.seconds));
    }
    const speeds = subjects.map(({ name, rounds }) => `${name} ${grouped(at(rounds, round).pairsPerSecond)}`);
    console.log(`${row}, round ${round + 1}, pairs/s: ${speeds.join(", ")}`);
  }
  await Promise.all(subjects.map(({ program, server }) => program.stop().then(server.stop)));
  return subjects;
}

/** In short turns: a server that waited for the whole warm-up of the others would shrink its heaps, and be cold again. */
async function warmUp(programs: readonly Program[], seconds: number): Promise<void> {
  for (let left = seconds; left > 0; left -= 1) {
    for (const { measure } of programs) await measure(Math.min(left, 1));
  }
}
