// Measures several systems in alternating rounds, so that a change of the machine's load affects all of them, and sums
// up the rounds.

import { setTimeout as pause } from "node:timers/promises";
import { connectClients, type Measured, runLoad } from "./load.ts";
import { type Limit, limitOf } from "./machine.ts";
import { median, percentile, type Ratio, ratioOf } from "./statistics.ts";
import type { System } from "./system.ts";

/** One measurement. Latencies are in milliseconds, CPU times in microseconds per pair of acquire and release. */
export interface Row {
  readonly system: string;
  readonly nodes: number;
  readonly clients: number;
  readonly pairsPerSecond: number;
  readonly p50: number;
  readonly p99: number;
  readonly max: number;
  /** NaN if the system has no /proc. */
  readonly serverCpu: number;
  readonly generatorCpu: number;
  readonly limit: Limit | null;
  readonly errors: readonly string[];
}

export interface RoundOptions {
  readonly nodes: number;
  readonly clients: readonly number[];
  readonly rounds: number;
  readonly seconds: number;
  readonly rate: number | null;
  readonly onRow: (row: Row) => void;
}

/** How many clients use each system before the first measurement. */
const warmUpClients = 64;

/** The numbers of clients with which a system is measured. */
export const clientsOf = ({ clientsMax = Number.POSITIVE_INFINITY }: System, clients: readonly number[]) =>
  clients.filter((count) => count <= clientsMax);

/** All systems run the whole time, but only one has load. If this fails, the servers end with this process. */
export async function measureRounds(
  systems: readonly System[],
  { nodes, clients, rounds, seconds, rate, onRow }: RoundOptions,
): Promise<Row[]> {
  const subjects = await Promise.all(
    systems.map(async (system) => {
      const running = await system.start(nodes);
      const addresses = running.nodes.map(({ address }) => address);
      const counts = clientsOf(system, clients);
      const opened = await connectClients(system.connect, addresses, Math.max(0, ...counts));
      return { name: system.name, counts, opened, running };
    }),
  );
  // Servers that have just started are slower, and more so if a runtime compiles their code while it runs.
  for (const { opened, running } of subjects) {
    const pids = running.nodes.map(({ pid }) => pid);
    await runLoad(opened.slice(0, warmUpClients), { warmUpMs: 0, measureMs: seconds * 1_000, pids });
  }
  const rows: Row[] = [];
  for (let round = 0; round < rounds; round += 1) {
    for (const count of clients) {
      for (const { name, opened, running } of subjects.filter(({ counts }) => counts.includes(count))) {
        const pids = running.nodes.map(({ pid }) => pid);
        const load = { warmUpMs: Math.min(1_000, seconds * 500), measureMs: seconds * 1_000, rate, pids };
        const measured = await runLoad(opened.slice(0, count), load);
        const row = { system: name, nodes, clients: count, ...rowOf(measured) };
        rows.push(row);
        onRow(row);
        // The servers finish their work before the next system is measured.
        await pause(100);
      }
    }
  }
  await Promise.all(subjects.map(({ running }) => running.stop()));
  return rows;
}

/** The figures of a measurement. */
export function rowOf({ latencies, spanMs, usage, errors }: Measured) {
  const sorted = Float64Array.from(latencies).sort();
  const pairs = sorted.length;
  return {
    pairsPerSecond: (pairs / spanMs) * 1_000,
    p50: percentile(sorted, 0.5),
    p99: percentile(sorted, 0.99),
    max: percentile(sorted, 1),
    serverCpu: (usage.servers / pairs) * 1_000,
    generatorCpu: (usage.generator / pairs) * 1_000,
    limit: limitOf(usage, spanMs),
    errors: [...errors].map(([message, count]) => `${message} (${count} times)`),
  };
}

/** One row for each system, cluster size and number of clients, with the medians of all rounds. */
export const mediansOf = (rows: readonly Row[]): Row[] =>
  groupsOf(rows).map((group) => {
    const of = (read: (row: Row) => number) => median(group.map(read));
    const [first] = group as [Row];
    return {
      ...first,
      pairsPerSecond: of((row) => row.pairsPerSecond),
      p50: of((row) => row.p50),
      p99: of((row) => row.p99),
      max: of((row) => row.max),
      serverCpu: of((row) => row.serverCpu),
      generatorCpu: of((row) => row.generatorCpu),
      limit: group.find(({ limit }) => limit !== null)?.limit ?? null,
      errors: group.flatMap(({ errors }) => errors),
    };
  });

/** The ratio of lockmgr to another system. */
export interface Comparison {
  /** The clients of lockmgr. */
  readonly own: string;
  readonly system: string;
  readonly nodes: number;
  readonly clients: number;
  readonly throughput: Ratio;
  readonly p50: Ratio;
  readonly p99: Ratio;
  readonly serverCpu: Ratio;
}

/** Compares each kind of clients of lockmgr with the other systems, at the same numbers of nodes and clients. */
export function comparisonsOf(rows: readonly Row[], others: readonly string[]): Comparison[] {
  const groups = groupsOf(rows);
  const isOther = ([row]: Row[]): boolean => others.includes(row?.system ?? "");
  return groups.filter(isOther).flatMap((theirs) => {
    const [{ system, nodes, clients }] = theirs as [Row];
    // The other systems have a lock for each client.
    const isAlike = (row: Row) => row.nodes === nodes && row.clients === clients && !row.system.endsWith("one lock");
    return groups
      .filter((ours) => !isOther(ours) && ours.every(isAlike))
      .map((ours) => {
        const ratio = (read: (row: Row) => number) => ratioOf(ours.map(read), theirs.map(read));
        const [{ system: own }] = ours as [Row];
        const latencies = { p50: ratio((row) => row.p50), p99: ratio((row) => row.p99) };
        const throughput = ratio((row) => row.pairsPerSecond);
        return { own, system, nodes, clients, throughput, ...latencies, serverCpu: ratio((row) => row.serverCpu) };
      });
  });
}

function groupsOf(rows: readonly Row[]): Row[][] {
  const groups = new Map<string, Row[]>();
  for (const row of rows) {
    const key = `${row.nodes} ${row.system} ${row.clients}`;
    groups.set(key, [...(groups.get(key) ?? []), row]);
  }
  return [...groups.values()];
}
