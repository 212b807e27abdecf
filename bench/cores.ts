// Pins nodes and clients to different cores, so that they do not compete for CPU time.

import { execFileSync } from "node:child_process";
import { isInstalled } from "../test/support/run.ts";

type Cores = Readonly<Record<"nodes" | "clients", number>>;

/** The first two cores that this process may use. Prints them, or a warning if pinning is not possible. */
export function chooseCores(): Cores | null {
  const cores = twoCores();
  console.log(
    cores === null
      ? "WARNING: Nodes and clients share all cores, because pinning needs taskset and two cores."
      : `The nodes are pinned to core ${cores.nodes}, and all clients to core ${cores.clients}.`,
  );
  return cores;
}

function twoCores(): Cores | null {
  if (!isInstalled("taskset")) return null;
  const mask = execFileSync("taskset", ["-p", `${process.pid}`], { encoding: "utf8" }).replace(/.* |[,\n]/g, "");
  const bits = [...BigInt(`0x${mask}`).toString(2)].reverse();
  const [nodes, clients] = bits.flatMap((bit, core) => (bit === "1" ? [core] : []));
  return nodes === undefined || clients === undefined ? null : { nodes, clients };
}

/** Pins this process. New children inherit the core, and so size their thread pools for one core. */
export function pin(core: number | undefined): void {
  if (core !== undefined) execFileSync("taskset", ["-acp", `${core}`, `${process.pid}`]);
}
