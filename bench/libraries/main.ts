// `npm run bench -- libraries`: pairs per second through the client libraries, against those of other services. Servers
// and programs are started and warmed up once for all rows of a language, and take turns. With --cold, each
// measurement has a new cluster instead. It knows no targets.

import { setTimeout as pause } from "node:timers/promises";
import { at } from "../../test/support/nodes/cluster.ts";
import type { Release } from "../../tools/releases.ts";
import { chooseCores, pin } from "../cores.ts";
import { parsed } from "../options.ts";
import { prepareRuntime } from "../runtime.ts";
import type { Running, System } from "../system.ts";
import { defaultNodes, lockmgr } from "../systems/lockmgr.ts";
import { findPeers, releaseNamed } from "../systems/peers.ts";
import { grouped, nodesText, textOf } from "../table.ts";
import { buildClients, measureClients } from "./clients.ts";
import { exitIfMissing, type Language } from "./languages.ts";
import { help, ownLocks, type Row, readOptions } from "./options.ts";
import { type Figures, type Load, type Program, startPairs } from "./program.ts";
import { type Result, resultTable } from "./results.ts";

/** A library and its server. */
interface Side {
  readonly name: string;
  readonly system: System;
  readonly command: readonly string[];
  /** The program for rows with many clients. Null if no row needs it, or if this side has none. */
  readonly clients: { readonly program: string; readonly library: string } | null;
}

interface Subject extends Side {
  readonly server: Running;
  readonly program: Program;
}

const options = parsed(readOptions, help);
const languages = [...new Set(options.rows.map(({ language }) => language))];
/** The Node.js of a release is downloaded later, unless its path is given. */
const neededBy = ({ peers }: Language) =>
  options.against.filter(({ name, program }) => name in peers || (releaseNamed(name) && program !== null));

exitIfMissing(languages, languages.flatMap(neededBy));
await prepareRuntime();
const cores = options.pinsCores ? chooseCores() : null;
for (const nodes of options.nodes) {
  const results: [string, Result[]][] = [];
  for (const language of languages) {
    const sides = (await buildSides(language)).filter(({ system }) => nodes <= system.nodesMax);
    const measure = options.coldSpans === null ? measureWarm : measureCold;
    results.push(...(await measure(language, sides, nodes)));
  }
  console.log(`\n${nodesText(nodes)}. Medians, and in parentheses the lowest and the highest ratio. CPU is per pair.`);
  console.log(textOf(resultTable(new Map(results))));
}

function rowsOf(language: Language): Row[] {
  return options.rows.filter((row) => row.language === language);
}

function sidesOf<Each extends Side>(row: Row, sides: readonly Each[]): Each[] {
  return sides.filter(({ clients }) => !row.hasOwnClients || clients !== null);
}

async function buildSides(language: Language): Promise<Side[]> {
  const build = async (release?: Release) => {
    const command = await language.build(release);
    const program = rowsOf(language).some((row) => row.hasOwnClients) ? await buildClients(release) : null;
    return (library: string) => ({
      command: [...command, library],
      clients: program === null ? null : { program, library },
    });
  };
  const programsFor = await build();
  const own = { name: "lockmgr", system: lockmgr(defaultNodes).session, ...programsFor("lockmgr") };
  const sides: Side[] = [own];
  for (const wanted of options.against) {
    const [library, release] = [language.peers[wanted.name], releaseNamed(wanted.name)];
    if (wanted.name === "shared") {
      sides.push({ ...own, name: "THREADS=shared", system: lockmgr({ ...defaultNodes, threads: "shared" }).session });
    } else if (wanted.name === "observer") {
      sides.push({ ...own, name: "with an observer", ...programsFor("observer"), clients: null });
    } else if (release !== undefined) {
      const system = at(findPeers([wanted], []).found, 0);
      sides.push({ name: system.name, system, ...(await build(release))("lockmgr") });
    } else if (library !== undefined) {
      sides.push({ name: library, system: at(findPeers([wanted], []).found, 0), ...programsFor(wanted.name) });
    }
  }
  return sides;
}

/** If this fails, servers and programs end with this process. */
async function measureWarm(language: Language, sides: readonly Side[], nodes: number): Promise<Map<string, Result[]>> {
  pin(cores?.nodes);
  const started = await Promise.all(sides.map(async (side) => ({ ...side, server: await side.system.start(nodes) })));
  pin(cores?.clients);
  const subjects = await Promise.all(
    started.map(async (side) => ({ ...side, ...(await startAtLeader(side, side.server)) })),
  );
  const programs = subjects.map(({ program }) => program);
  const warmUpSeconds = options.warmUpSeconds ?? language.warmUpSeconds;
  // A runtime optimizes a function after many calls, for which a single task needs minutes.
  await warmUp(programs, ownLocks, warmUpSeconds);
  const results = new Map<string, Result[]>();
  for (const row of rowsOf(language)) {
    const ofRow = sidesOf(row, subjects);
    if (row.hasOwnClients) for (const each of ofRow) await measureOwnClients(row, each, each.server, warmUpSeconds / 3);
    else if (row.load !== ownLocks) await warmUp(programs, row.load, warmUpSeconds / 3);
    results.set(row.name, await measureRow(row, ofRow));
  }
  for (const { name, server, leader } of subjects) {
    if ((await server.leader()) !== leader) console.log(`WARNING: ${name} has used a node that no longer leads.`);
  }
  await Promise.all(subjects.map(({ program, server }) => program.stop().then(server.stop)));
  return results;
}

async function measureRow(row: Row, subjects: readonly Subject[]): Promise<Result[]> {
  const results = subjects.map((subject) => ({ ...subject, rounds: [] as Figures[] }));
  for (let round = 0; round < options.rounds; round += 1) {
    for (const each of results) {
      // The previous server finishes its work.
      await pause(100);
      if (row.hasOwnClients) each.rounds.push(...(await measureOwnClients(row, each, each.server, options.seconds)));
      else each.rounds.push(await each.program.measure(row.load, options.seconds));
    }
    const speeds = results.map(({ name, rounds }) => `${name} ${grouped(at(rounds, round).pairsPerSecond)}`);
    console.log(`${row.name}, round ${round + 1}, pairs/s: ${speeds.join(", ")}`);
  }
  return results;
}

/** Each span of a row becomes a row of the table. Only one cluster runs at a time. */
async function measureCold(language: Language, sides: readonly Side[], nodes: number): Promise<Map<string, Result[]>> {
  const results = new Map<string, Result[]>();
  for (const row of rowsOf(language)) {
    const measured = sidesOf(row, sides).map((side) => ({ side, rounds: [] as Figures[][] }));
    for (let round = 0; round < options.rounds; round += 1) {
      for (const { side, rounds } of measured) {
        const spans = await measureNewCluster(row, side, nodes);
        rounds.push(spans);
        const speeds = spans.map(({ pairsPerSecond }) => grouped(pairsPerSecond));
        console.log(`${row.name}, round ${round + 1}, ${side.name}, pairs/s in each span: ${speeds.join(", ")}`);
      }
    }
    for (let span = 0; span < (options.coldSpans ?? 0); span += 1) {
      const [from, to] = [span, span + 1].map((spans) => Number((spans * options.seconds).toFixed(3)));
      const ofSpan = measured.map(({ side, rounds }) => ({
        name: side.name,
        rounds: rounds.map((spans) => at(spans, span)),
      }));
      results.set(`${row.name}, ${from} to ${to} s`, ofSpan);
    }
  }
  return results;
}

async function measureNewCluster(row: Row, side: Side, nodes: number): Promise<Figures[]> {
  pin(cores?.nodes);
  const server = await side.system.start(nodes);
  pin(cores?.clients);
  try {
    await server.leader();
    if (row.hasOwnClients) return await measureOwnClients(row, side, server, options.seconds);
    const { program } = await startAtLeader(side, server);
    const spans: Figures[] = [];
    while (spans.length < (options.coldSpans ?? 0)) spans.push(await program.measure(row.load, options.seconds));
    await program.stop();
    return spans;
  } finally {
    await server.stop();
  }
}

/** With all addresses, chance would decide for some libraries whether the requests of their one client are forwarded. */
async function startAtLeader({ name, command }: Side, server: Running) {
  const leader = await server.leader();
  const pids = server.nodes.map(({ pid }) => pid);
  return { leader, program: await startPairs(name, [...command, leader.address], pids) };
}

function measureOwnClients(
  { load }: Row,
  { name, clients }: Side,
  { nodes }: Running,
  seconds: number,
): Promise<Figures[]> {
  if (clients === null) throw new Error(`${name} has no program for many clients`);
  return measureClients({
    ...clients,
    addresses: nodes.map(({ address }) => address),
    serverPids: nodes.map(({ pid }) => pid),
    clients: load.tasks,
    isOneRegion: true,
    isCold: options.coldSpans !== null,
    spans: options.coldSpans ?? 1,
    seconds,
  });
}

/** In short turns: a server that waited for the whole warm-up of the others would shrink its heaps, and be cold again. */
async function warmUp(programs: readonly Program[], load: Load, seconds: number): Promise<void> {
  for (let left = seconds; left > 0; left -= 1) {
    for (const { measure } of programs) await measure(load, Math.min(left, 1));
  }
}
