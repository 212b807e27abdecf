// `npm run bench -- libraries`: pairs per second through the client libraries, against those of other services. Servers
// and programs are started and warmed up once for all rows of a language, and take turns. It knows no targets.

import { setTimeout as pause } from "node:timers/promises";
import { at } from "../../test/support/nodes/cluster.ts";
import { compatibleReleases } from "../../tools/releases.ts";
import { parsed } from "../options.ts";
import { prepareRuntime } from "../runtime.ts";
import type { System } from "../system.ts";
import { defaultNodes, lockmgr } from "../systems/lockmgr.ts";
import { findPeers } from "../systems/peers.ts";
import { grouped, nodesText, textOf } from "../table.ts";
import { exitIfMissing, type Language } from "./languages.ts";
import { help, ownLocks, type Row, readOptions } from "./options.ts";
import { type Figures, type Load, type Program, startPairs } from "./program.ts";
import { type Result, resultTable } from "./results.ts";

/** A library and its server. */
interface Side {
  readonly name: string;
  readonly system: System;
  readonly command: readonly string[];
}

const options = parsed(readOptions, help);
const languages = [...new Set(options.rows.map(({ language }) => language))];
/** The Node.js of a release is downloaded later, unless its path is given. */
const neededBy = ({ peers }: Language) =>
  options.against.filter(({ name, program }) => name in peers || (name === "release" && program !== null));

exitIfMissing(languages, languages.flatMap(neededBy));
await prepareRuntime();
for (const nodes of options.nodes) {
  const results: [string, Result[]][] = [];
  for (const language of languages) results.push(...(await measureLanguage(language, nodes)));
  console.log(`\n${nodesText(nodes)}. Medians, and in parentheses the lowest and the highest ratio. CPU is per pair.`);
  console.log(textOf(resultTable(new Map(results))));
}

async function buildSides(language: Language): Promise<Side[]> {
  const command = await language.build();
  const own = { name: "lockmgr", system: lockmgr(defaultNodes).session, command: [...command, "lockmgr"] };
  const sides = [own];
  for (const wanted of options.against) {
    const library = language.peers[wanted.name];
    if (wanted.name === "shared") {
      sides.push({ ...own, name: "THREADS=shared", system: lockmgr({ ...defaultNodes, threads: "shared" }).session });
    } else if (wanted.name === "observer") {
      sides.push({ ...own, name: "with an observer", command: [...command, "observer"] });
    } else if (wanted.name === "release") {
      const system = at(findPeers([wanted], []).found, 0);
      const released = await language.build(compatibleReleases.at(-1));
      sides.push({ name: system.name, system, command: [...released, "lockmgr"] });
    } else if (library !== undefined) {
      sides.push({ name: library, system: at(findPeers([wanted], []).found, 0), command: [...command, wanted.name] });
    }
  }
  return sides;
}

/** If this fails, servers and programs end with this process. */
async function measureLanguage(language: Language, nodes: number): Promise<Map<string, Result[]>> {
  const sides = (await buildSides(language)).filter(({ system }) => nodes <= system.nodesMax);
  const started = await Promise.all(sides.map(async (side) => ({ ...side, server: await side.system.start(nodes) })));
  const subjects = await Promise.all(
    started.map(async ({ name, server, command }) => {
      // With all addresses, chance would decide for some libraries whether their requests are forwarded.
      const leader = await server.leader();
      const pids = server.nodes.map(({ pid }) => pid);
      return { name, server, leader, program: await startPairs(name, [...command, leader.address], pids) };
    }),
  );
  const programs = subjects.map(({ program }) => program);
  const warmUpSeconds = options.warmUpSeconds ?? language.warmUpSeconds;
  // A runtime optimizes a function after many calls, for which a single task needs minutes.
  await warmUp(programs, ownLocks, warmUpSeconds);
  const results = new Map<string, Result[]>();
  for (const row of options.rows.filter((each) => each.language === language)) {
    if (row.load !== ownLocks) await warmUp(programs, row.load, warmUpSeconds / 3);
    results.set(row.name, await measureRow(row, subjects));
  }
  for (const { name, server, leader } of subjects) {
    if ((await server.leader()) !== leader) console.log(`WARNING: ${name} has used a node that no longer leads.`);
  }
  await Promise.all(subjects.map(({ program, server }) => program.stop().then(server.stop)));
  return results;
}

async function measureRow(row: Row, subjects: readonly { name: string; program: Program }[]): Promise<Result[]> {
  const results = subjects.map((subject) => ({ ...subject, rounds: [] as Figures[] }));
  for (let round = 0; round < options.rounds; round += 1) {
    for (const { program, rounds } of results) {
      // The previous server finishes its work.
      await pause(100);
      rounds.push(await program.measure(row.load, options.seconds));
    }
    const speeds = results.map(({ name, rounds }) => `${name} ${grouped(at(rounds, round).pairsPerSecond)}`);
    console.log(`${row.name}, round ${round + 1}, pairs/s: ${speeds.join(", ")}`);
  }
  return results;
}

/** In short turns: a server that waited for the whole warm-up of the others would shrink its heaps, and be cold again. */
async function warmUp(programs: readonly Program[], load: Load, seconds: number): Promise<void> {
  for (let left = seconds; left > 0; left -= 1) {
    for (const { measure } of programs) await measure(load, Math.min(left, 1));
  }
}
