// Measures several systems in alternating rounds, so that a change of the machine's load affects all of them, and sums
// up the rounds.

import { setTimeout as pause } from "node:timers/promises";
import { connectClients, type Measured, runLoad } from "./load.ts";
import { type Limit, limitOf } from "./machine.ts";
import { median, percentile, type Ratio, ratioOf } from "./statistics.ts";
import { type Client, isComparable, type RunningNode, type System } from "./system.ts";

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
  readonly rounds: number;
  readonly seconds: number;
  readonly warmUpSeconds: number;
  readonly rate: number | null;
  readonly onRow: (row: Row) => void;
}

export interface Load {
  readonly system: System;
  readonly clients: number;
}

/** All systems run the whole time, but only one has load. If this fails, the servers end with this process. */
export async function measureRounds(
  wanted: readonly Load[],
  { nodes, rounds, seconds, warmUpSeconds, rate, onRow }: RoundOptions,
): Promise<Row[]> {
  const subjects = await Promise.all(
    [...new Set(wanted.map(({ system }) => system))].map(async (system) => {
      const running = await system.start(nodes);
      const counts = wanted.filter((load) => load.system === system).map(({ clients }) => clients);
      // The first client uses the leader. Otherwise chance would decide whether a single client's requests are forwarded.
      const connect = (leader: RunningNode): Promise<Client[]> => {
        const others = system.followsLeader ? [] : running.nodes.filter((node) => node !== leader);
        const addresses = [leader, ...others].map(({ address }) => address);
        return connectClients(system.connect, addresses, Math.max(...counts));
      };
      /** The clients, by the leader at the time when they were opened. */
      const opened = new Map<RunningNode, Client[]>();
      return { system, connect, opened, running };
    }),
  );
  const loads = wanted.flatMap(({ system, clients: count }) =>
    subjects.filter((subject) => subject.system === system).map((subject) => ({ ...subject, count })),
  );
  const run = async (load: (typeof loads)[number], warmUpMs: number, measureMs: number) => {
    const { connect, opened, running, count } = load;
    const leader = await running.leader();
    const clients = opened.get(leader) ?? (await connect(leader));
    opened.set(leader, clients);
    const pids = running.nodes.map(({ pid }) => pid);
    const measured = await runLoad(clients.slice(0, count), { warmUpMs, measureMs, rate, pids });
    // The servers finish their work before the next system is measured.
    await pause(100);
    return rowOf(measured);
  };
  // Servers that have just started are slower, and more so if a runtime compiles their code while it runs.
  for (const { system } of subjects) {
    const last = loads.filter((load) => load.system === system).at(-1);
    if (last && system.warmUpSeconds) await run(last, 0, system.warmUpSeconds * 1_000);
  }
  for (const load of loads) await run(load, 0, warmUpSeconds * 1_000);
  const rows: Row[] = [];
  for (let round = 0; round < rounds; round += 1) {
    for (const load of loads) {
      const measured = await run(load, Math.min(1_000, seconds * 500), seconds * 1_000);
      const row = { system: load.system.name, nodes, clients: load.count, ...measured };
      rows.push(row);
      onRow(row);
    }
  }
  await Promise.all(subjects.map(({ running }) => running.stop()));
  return rows;
}

/** The figures of a measurement. */
function rowOf({ latencies, spanMs, usage, errors }: Measured) {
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
    const isAlike = (row: Row) => row.nodes === nodes && row.clients === clients && isComparable(row.system, system);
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
