// Describes the machine, and measures how busy it is: the measured servers, this program, and everything else.

import { existsSync, readdirSync, readFileSync } from "node:fs";
import { availableParallelism, cpus, loadavg } from "node:os";

export const machine = () => ({
  cores: availableParallelism(),
  cpu: cpus()[0]?.model ?? "unknown",
  /** The load average of the last minute. */
  load: loadavg()[0] ?? 0,
});

/** The unit of CPU times in /proc. */
const jiffyMs = 10;

/** CPU times in milliseconds. Except for the load generator, they are NaN if the system has no /proc. */
export interface Usage {
  readonly generator: number;
  readonly servers: number;
  /** Summed over all cores of the machine. The host of a virtual machine can also make it busy. */
  readonly busy: number;
  readonly total: number;
}

const readUsage = (pids: readonly number[]): Usage => {
  const { user, system } = process.cpuUsage();
  // The line begins with: cpu user nice system idle iowait. Later fields include the time that the host took.
  const times = numbersIn("/proc/stat", /^cpu +(.*)/).slice(0, 8);
  const total = times.reduce((sum, time) => sum + time, 0) * jiffyMs;
  const [, , , idle = Number.NaN, waiting = 0] = times;
  // The name of the program is in parentheses and can contain spaces.
  const processes = pids.map((pid) => numbersIn(`/proc/${pid}/stat`, /\) . (.*)/));
  const servers = processes.reduce((sum, fields) => sum + (fields[10] ?? Number.NaN) + (fields[11] ?? 0), 0);
  const busy = total - (idle + waiting) * jiffyMs;
  return { generator: (user + system) / 1_000, servers: servers * jiffyMs, busy, total };
};

function numbersIn(file: string, line: RegExp): number[] {
  if (!existsSync(file)) return [];
  return (line.exec(readFileSync(file, "utf8"))?.[1] ?? "").split(" ").map(Number);
}

/** Returns a function that returns the CPU times since now. */
export function watchUsage(pids: readonly number[]): () => Usage {
  const before = readUsage(pids);
  return () => {
    const { generator, servers, busy, total } = readUsage(pids);
    return {
      generator: generator - before.generator,
      servers: servers - before.servers,
      busy: busy - before.busy,
      total: total - before.total,
    };
  };
}

export type Limit = "load generator" | "machine" | "other programs";

/** What limited a measurement, other than the measured system. The load generator is one thread, so it has one core. */
export function limitOf({ generator, servers, busy, total }: Usage, spanMs: number): Limit | null {
  if (busy - servers - generator > 0.1 * total) return "other programs";
  if (generator > 0.9 * spanMs) return "load generator";
  return busy > 0.95 * total ? "machine" : null;
}

/** The resident memory of a process, without mapped files. NaN if the system has no /proc. */
export function memoryBytes(pid: number): number {
  const [kibibytes] = numbersIn(`/proc/${pid}/status`, /^RssAnon:\s+(\d+) kB$/m);
  return (kibibytes || Number.NaN) * 1024;
}

/** The child processes of a process. Empty if the system has no /proc. */
export function childrenOf(pid: number): number[] {
  const all = existsSync("/proc") ? readdirSync("/proc").map(Number).filter(Number.isInteger) : [];
  return all.filter((other) => {
    try {
      return numbersIn(`/proc/${other}/stat`, /\) . (\d+)/)[0] === pid;
    } catch {
      // It has just ended, or belongs to another user.
      return false;
    }
  });
}
