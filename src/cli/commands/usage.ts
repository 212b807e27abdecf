// `lockmgr usage`: how full the lock table is, and how much of it and of its limits each principal uses.

import type { Command } from "commander";
import { ClusterServiceService, type PrincipalUsage } from "../../transport/generated/lockmgr/v1/cluster.ts";
import { type Call, setAction } from "../command.ts";
import { ask } from "../node-client.ts";
import { writeTable } from "../tables.ts";

export const addUsageCommand = (program: Command): void =>
  void setAction(
    program.command("usage").description("show lock table usage, and each principal's usage and quotas"),
    usage,
  );

async function usage(call: Call): Promise<undefined> {
  const response = await ask(call, ClusterServiceService.getUsage, {});
  const { principals, tableBytes, tableBytesMax, tableFull } = response;
  const { output } = call;
  output.either(response, () => {
    const percent = Math.floor((100 * Number(tableBytes)) / Number(tableBytesMax));
    const state = tableFull ? `, ${output.paint("red", "full")}` : "";
    output.line(`lock table: ${formatBytes(tableBytes)} of ${formatBytes(tableBytesMax)} (${percent} %)${state}`);
    if (principals.length === 0) return;
    output.line("");
    writeTable(
      output,
      ["PRINCIPAL", "MEMORY", "LEASES", "LOCKS", "WAITING", "MAX WATCHES", "MAX PER SECOND", "SHARE"],
      principals.map(rowOf),
    );
  });
}

const rowOf = ({ principal, bytes, leases, locks, waiting, limits, shareBytes, full }: PrincipalUsage): string[] => [
  principal,
  limits?.bytes === undefined ? formatBytes(bytes) : `${formatBytes(bytes)}/${formatBytes(limits.bytes)}`,
  ofLimit(leases, limits?.leases),
  ofLimit(locks, limits?.locks),
  ofLimit(waiting, limits?.waiting),
  String(limits?.watches ?? "-"),
  String(limits?.perSecond ?? "-"),
  [...(shareBytes === undefined ? [] : [formatBytes(shareBytes)]), ...(full ? ["used up"] : [])].join(", "),
];

const ofLimit = (used: bigint, limit: bigint | undefined): string =>
  limit === undefined ? String(used) : `${used}/${limit}`;

function formatBytes(bytes: bigint): string {
  const units = ["B", "KiB", "MiB", "GiB"];
  const power = units.findLastIndex((_, index) => index === 0 || bytes >= 1024 ** index);
  return `${Number((Number(bytes) / 1024 ** power).toFixed(1))} ${units[power]}`;
}
