// The busiest clients of the first node that responds, for `top`.

import {
  type BusiestClients,
  ClusterServiceService,
  type GetClusterResponse,
} from "../../transport/generated/lockmgr/v1/cluster.ts";
import type { Call } from "../command.ts";
import { CommandError, exitCodes } from "../exit.ts";
import { ask } from "../node-client.ts";
import { escaped, truncated } from "../output.ts";
import { tableLines } from "../tables.ts";

export interface NodeClients extends BusiestClients {
  readonly nodeId: string;
  readonly leader: string;
}

export const readClients = async (call: Call): Promise<NodeClients> =>
  clientsIn(await ask(call, ClusterServiceService.getCluster, {}));

export function clientsIn({ node, leader, busiestClients }: GetClusterResponse): NodeClients {
  const nodeId = node?.nodeId ?? "";
  if (busiestClients !== undefined) return { nodeId, leader, ...busiestClients };
  throw new CommandError("FAILED", exitCodes.server, `${nodeId} does not count calls per client; upgrade the node`);
}

export function clientLines({ nodeId, leader, principal, measured, clients }: NodeClients): string[] {
  const whose = principal === undefined ? "" : ` of the principal ${principal}`;
  const elsewhere = leader === "" || leader === nodeId ? "" : ` (most clients use the leader, ${leader})`;
  const title = escaped(`busiest clients${whose} on ${nodeId}${elsewhere}`);
  if (clients.length === 0) return [`${title}: ${measured ? "no calls" : "not measured yet"}`];
  const rows = clients.map(({ callsPerSecond, address, principal, owner }) => [
    callsPerSecond.toFixed(1),
    ...[address, principal, owner].map((text) => escaped(text) || "-"),
  ]);
  return [title, ...tableLines(["CALLS/S", "ADDRESS", "PRINCIPAL", "OWNER"], rows)];
}

/** The lines below the locks. They take at most half of the screen. */
export const clientsOnScreen = (lines: readonly string[], { rows, columns }: { rows: number; columns: number }) =>
  ["", ...lines].slice(0, Math.floor(rows / 2)).map((line) => truncated(line, columns));
