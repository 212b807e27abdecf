// Runs jobs side by side. Many mostly wait, so further ones start while the cores have time to spare.

import { cpus } from "node:os";
import { setTimeout as pause } from "node:timers/promises";

export interface Lanes {
  /** So many jobs run however busy the machine is. */
  readonly least: number;
  readonly most: number;
  /** Observes the machine for a while. */
  readonly hasSpareTime: () => Promise<boolean>;
}

/** Starts the jobs in their order, and waits for all of them. */
export async function runInLanes(jobs: readonly (() => Promise<void>)[], lanes: Lanes): Promise<void> {
  const running = new Set<Promise<false>>();
  for (const job of jobs) {
    while (running.size >= lanes.least) {
      if (await Promise.race(running.size < lanes.most ? [...running, lanes.hasSpareTime()] : running)) break;
    }
    const ended: Promise<false> = job().then(() => {
      running.delete(ended);
      return false;
    });
    running.add(ended);
  }
  await Promise.all(running);
}

const observedMs = 3_000;
const spareCoresMin = 0.5;

export async function hasSpareTime(): Promise<boolean> {
  const idleMs = (): number => cpus().reduce((all, { times }) => all + times.idle, 0);
  const before = idleMs();
  await pause(observedMs, undefined, { ref: false });
  return idleMs() - before >= spareCoresMin * observedMs;
}
