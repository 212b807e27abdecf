// Measures the cases of one network. Each cluster is started once, and each program is warmed up once. If this fails,
// servers and programs end with this process.

import { setTimeout as pause } from "node:timers/promises";
import { at } from "../../test/support/nodes/cluster.ts";
import { measureClients } from "../libraries/clients.ts";
import { type Load, type Program, startPairs } from "../libraries/program.ts";
import type { Running, RunningNode } from "../system.ts";
import { defaultNodes, lockmgr } from "../systems/lockmgr.ts";
import { findPeers } from "../systems/peers.ts";
import { addressAt, measureRoundTrip } from "./delay.ts";
import type { Case, Network, Options, Place } from "./options.ts";
import { limitOf, type Result } from "./results.ts";

export interface Programs {
  /** The command of each language's program, by the name of the language. */
  readonly commands: Readonly<Record<string, readonly string[]>>;
  /** The program for rows with many clients. Empty if no row needs it. */
  readonly clients: string;
}

/** A library with its cluster, and its programs by their nodes. */
interface Side {
  readonly cluster: Running;
  readonly command: readonly string[];
  readonly clients: { readonly program: string; readonly library: string };
  readonly programs: Map<RunningNode, Program>;
}

const attemptsMax = 3;
/** A runtime optimizes a function after many calls, for which few tasks on a slow network need minutes. */
const warmUpLoad: Load = { tasks: 128, locks: 128 };

export async function* measureNetwork(
  network: Network,
  options: Options,
  { commands, clients }: Programs,
): AsyncGenerator<Result> {
  const { nodesMs, clientMs, isOneRegion } = network;
  const [betweenMs, toNodeMs] = [await measureRoundTrip(nodesMs), await measureRoundTrip(clientMs)];
  console.log(`\nA round trip takes ${betweenMs.toFixed(2)} ms between nodes, ${toNodeMs.toFixed(2)} ms to a node.`);
  const writeMs = betweenMs + toNodeMs;
  const own = lockmgr({ ...defaultNodes, latencyMs: nodesMs, isOneRegion, threads: options.threads }).session;
  const peers = options.against.map((wanted) => at(findPeers([wanted], [], nodesMs).found, 0));
  const clusters = await Promise.all([own, ...peers].map((system) => system.start(3)));
  const cases = options.cases.filter(({ place }) => place.network === network);

  for (const language of new Set(cases.map(({ row }) => row.language))) {
    const ofLanguage = cases.filter(({ row }) => row.language === language);
    const { peer } = at(ofLanguage, 0).row;
    const sideOf = (cluster: number, library: string): Side => ({
      cluster: at(clusters, cluster),
      command: [...(commands[language.name] ?? []), library],
      clients: { program: clients, library },
      programs: new Map(),
    });
    const [awaited, unawaited] = [sideOf(0, "lockmgr"), sideOf(0, "lockmgr-unawaited")];
    const other = sideOf(1 + options.against.findIndex(({ name }) => name === peer), peer);
    const nodes = [...new Set(ofLanguage.flatMap(({ place }) => place.nodes))];
    const warmUp = async () => {
      // In short turns, because a server that waits for long shrinks its heaps.
      for (let left = options.warmUpSeconds ?? language.warmUpSeconds; left > 0; left -= 2) {
        for (const side of [awaited, other]) {
          const programs = await programsAt(side, nodes, clientMs);
          for (const { measure } of programs) await measure(warmUpLoad, Math.min(left, 2) / programs.length);
        }
      }
    };
    await warmUp();
    for (const each of ofLanguage) {
      const { place, row } = each;
      const sides = [row.skipsReleaseWait ? unawaited : awaited, other];
      let speeds = await measureCase(each, sides, options);
      for (let attempt = 1; speeds === null; attempt += 1) {
        if (attempt === attemptsMax) throw new Error(`a leader has changed in each of ${attemptsMax} attempts`);
        console.log("WARNING: A leader has changed, so this row is measured again.");
        await warmUp();
        speeds = await measureCase(each, sides, options);
      }
      const library = language.peers[peer] ?? peer;
      const [ours, theirs] = [at(speeds, 0), at(speeds, 1)];
      yield { place: place.title, row: row.title, library, writeMs, limit: limitOf(row, writeMs), ours, theirs };
    }
    const programs = [awaited, unawaited, other].flatMap((side) => [...side.programs.values()]);
    await Promise.all(programs.map(({ stop }) => stop()));
  }
  await Promise.all(clusters.map(({ stop }) => stop()));
}

const leaderFirst = ({ nodes }: Running, leader: RunningNode): RunningNode[] => [
  leader,
  ...nodes.filter((node) => node !== leader),
];

/** The addresses of all nodes for a client in this place. Only its own node is near. The leader is node 0. */
export const addressesFrom = ({ network, nodes }: Place, addresses: readonly string[]): string[] =>
  addresses.map((address, node) => addressAt(nodes.includes(node) ? network.clientMs : network.nodesMs, address));

/** Starts missing programs one by one, because several new JVMs starve each other. Node 0 is the current leader. */
async function programsAt(side: Side, nodes: readonly number[], clientMs: number): Promise<Program[]> {
  const { cluster, command, programs } = side;
  const ordered = leaderFirst(cluster, await cluster.leader());
  const found: Program[] = [];
  for (const node of nodes.map((number) => at(ordered, number))) {
    const address = addressAt(clientMs, node.address);
    const program = programs.get(node) ?? (await startPairs(`${command.at(-1)}`, [...command, address], []));
    programs.set(node, program);
    found.push(program);
  }
  return found;
}

/** The speeds of each side in each round, or null if a leader has changed. */
async function measureCase({ place, row }: Case, sides: readonly Side[], options: Options) {
  const { rounds, seconds, warmUpSeconds } = options;
  const subjects = [];
  for (const side of sides) {
    const leader = await side.cluster.leader();
    const programs = await programsAt(side, place.nodes, place.network.clientMs);
    const addresses = addressesFrom(
      place,
      leaderFirst(side.cluster, leader).map(({ address }) => address),
    );
    const measure = async (seconds: number): Promise<number> => {
      if (!row.hasOwnClients) return speedOf(programs, row.load, seconds);
      const run = {
        ...side.clients,
        addresses,
        serverPids: [],
        clients: row.load.tasks,
        isOneRegion: place.network.isOneRegion,
      };
      return at(await measureClients({ ...run, isCold: false, spans: 1, seconds }), 0).pairsPerSecond;
    };
    // Sessions, threads and parent nodes are made at their first use, and another load runs other code.
    await measure((warmUpSeconds ?? row.language.warmUpSeconds) * place.network.rowWarmUp);
    subjects.push({ cluster: side.cluster, leader, measure, speeds: [] as number[] });
  }
  for (let round = 0; round < rounds; round += 1) {
    for (const { cluster, leader, measure, speeds } of subjects) {
      // The previous server finishes its work.
      await pause(50);
      speeds.push(await measure(seconds));
      if ((await cluster.leader()) !== leader) return null;
    }
  }
  return subjects.map(({ speeds }) => speeds);
}

/** The pairs per second of programs that divide the tasks among them. */
async function speedOf(programs: readonly Program[], { tasks, locks }: Load, seconds: number): Promise<number> {
  const startedAt = performance.now();
  const counts = await Promise.all(
    programs.map(({ count }, number) =>
      count({ tasks: Math.ceil((tasks - number) / programs.length), locks }, Math.ceil(seconds * 1_000)),
    ),
  );
  return (counts.reduce((sum, count) => sum + count) / (performance.now() - startedAt)) * 1_000;
}
