// The resident memory and the CPU time of nodes that have nothing to do: new ones, and ones that have served a load.

import { setTimeout as pause } from "node:timers/promises";
import { at } from "../../test/support/nodes/cluster.ts";
import { connectClients, runLoad } from "../load.ts";
import { memoryBytes, threadsCpuMs } from "../machine.ts";
import type { Running, System } from "../system.ts";
import type { Run } from "./options.ts";

const residentMebibytes = ({ nodes }: Running): number => memoryBytes(at(nodes, 0).pid, "VmRSS") / 2 ** 20;
const cpuMs = ({ nodes }: Running): number => nodes.reduce((sum, { pid }) => sum + threadsCpuMs(pid), 0);

interface Side {
  readonly name: string;
  readonly ownLocks: System;
}

/** The sides that keep locks. */
const sidesOf = (run: Run): Side[] => run.sides().flatMap(({ name, ownLocks }) => (ownLocks ? { name, ownLocks } : []));

/** Idle nodes do not compete for the machine, so the sides of a round are measured at the same time. */
export async function measureIdle(run: Run): Promise<void> {
  const { rows, rounds, idleSeconds, record } = run;
  const memory = async ({ name, ownLocks }: Side): Promise<void> => {
    const running = await ownLocks.start(1);
    await pause(idleSeconds * 1_000);
    record({ question: "memory of an idle node", side: name, unit: "MiB", value: residentMebibytes(running) });
    await running.stop();
  };
  const cpu = async ({ name }: Side, running: Running): Promise<void> => {
    await pause(idleSeconds * 1_000);
    const before = cpuMs(running);
    await pause(idleSeconds * 1_000);
    const value = (cpuMs(running) - before) / idleSeconds;
    record({ question: "CPU of three idle nodes", side: name, unit: "ms/s", value });
    await running.stop();
  };
  for (let round = 0; round < rounds; round += 1) {
    const clusters = rows.includes("idle-cpu") ? sidesOf(run) : [];
    const started = await Promise.all(clusters.map(({ ownLocks }) => ownLocks.start(3)));
    await Promise.all([
      ...(rows.includes("idle-memory") ? sidesOf(run).map(memory) : []),
      ...clusters.map((side, place) => cpu(side, at(started, place))),
    ]);
  }
}

/** Resolves when the last load has ended, with the second readings, which are still to come. */
export async function measureMemory(run: Run): Promise<Promise<void>[]> {
  const waiting: Promise<void>[] = [];
  for (let round = 0; round < run.rounds; round += 1) {
    for (const { name, ownLocks } of sidesOf(run)) {
      const running = await ownLocks.start(1);
      const clients = await connectClients(ownLocks.connect, [at(running.nodes, 0).address], 256);
      const { errors } = await runLoad(clients, { warmUpMs: 0, measureMs: 2 * run.warmUpSeconds * 1_000, pids: [] });
      for (const error of errors.keys()) run.warn(`memory after load, ${name}: ${error}`);
      const read = (when: string) =>
        run.record({
          question: `memory ${when} 256 clients`,
          side: name,
          unit: "MiB",
          value: residentMebibytes(running),
        });
      read("right after");
      const later = async (): Promise<void> => {
        await pause(run.laterSeconds * 1_000);
        read(`${run.laterSeconds} s after`);
        await running.stop();
      };
      waiting.push(later());
    }
  }
  return waiting;
}
