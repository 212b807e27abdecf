// Runs `lockmgr health --strict`, and reads its result.

import { equal } from "node:assert/strict";
import { command } from "./commands.ts";

interface Health {
  readonly healthy: boolean;
  readonly warnings: readonly { readonly kind: string; readonly node_ids: string[]; readonly message: string }[];
}

export async function strictHealth(endpoints: readonly string[], env: Record<string, string> = {}): Promise<Health> {
  const args = ["health", "--strict", "--json", "--timeout=1h", `--endpoints=${endpoints}`];
  const { code, stdout, stderr } = await command(args, env);
  const health: Health = JSON.parse(stdout);
  equal(code, health.healthy ? 0 : 70, stderr);
  return health;
}

/** Without the two warnings that every new cluster has. */
export const kindsOf = ({ warnings }: Health): string[] =>
  warnings
    .filter(({ kind }) => kind !== "may-create-cluster" && kind !== "backup-missing")
    .map(({ kind, node_ids }) => `${kind} ${node_ids}`);
