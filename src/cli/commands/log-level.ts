// `lockmgr log-level`: shows or changes the log level of each endpoint. Calls every node directly, so that it also
// works while there is no leader.

import type { Command } from "commander";
import { ClusterServiceService, LogLevel } from "../../transport/generated/lockmgr/v1/cluster.ts";
import { type Call, setAction } from "../command.ts";
import { endpointsOf } from "../connection.ts";
import { CommandError, exitCodes, usageError } from "../exit.ts";
import { accessError, callNode, callProblem } from "../node-client.ts";
import { escaped } from "../output.ts";
import { writeTable } from "../tables.ts";

const timeoutMs = 10_000;

const levels = new Map<string, LogLevel>(
  Object.entries(LogLevel).flatMap(([name, level]) =>
    level > 0 ? [[name.replace("LOG_LEVEL_", "").toLowerCase(), level] as const] : [],
  ),
);
const levelNames = [...levels.keys()].join(", ");
const nameOf = (level: LogLevel): string => [...levels].find(([, each]) => each === level)?.[0] ?? String(level);

export const addLogLevelCommand = (program: Command): void =>
  void setAction(
    program
      .command("log-level [level]")
      .description(`show each endpoint's log level, or change it until the node restarts: ${levelNames}`),
    logLevel,
  );

type NodeLevel = { readonly endpoint: string } & (
  | { readonly nodeId: string; readonly level: string; readonly previousLevel: string }
  | { readonly error: string }
);

async function logLevel({ shared, output, args: [name] }: Call): Promise<undefined> {
  const level = name === undefined ? LogLevel.LOG_LEVEL_UNSPECIFIED : levels.get(name);
  if (level === undefined) throw usageError(`the level must be one of ${levelNames}, not "${escaped(name ?? "")}"`);
  const rejections: Error[] = [];
  const nodes = await Promise.all(
    endpointsOf(shared).map(async (endpoint): Promise<NodeLevel> => {
      try {
        const options = { request: { level }, timeoutMs };
        const node = await callNode(shared, endpoint, ClusterServiceService.setLogLevel, options);
        return { endpoint, nodeId: node.nodeId, level: nameOf(node.level), previousLevel: nameOf(node.previousLevel) };
      } catch (error) {
        const rejection = accessError(error);
        if (rejection !== null) rejections.push(rejection);
        return { endpoint, error: callProblem(error) };
      }
    }),
  );
  output.either(nodes, () =>
    writeTable(
      output,
      ["ENDPOINT", "NODE", "LEVEL", "BEFORE"],
      nodes.map((node) =>
        "error" in node
          ? [node.endpoint, "", escaped(node.error)]
          : [node.endpoint, escaped(node.nodeId), node.level, node.previousLevel],
      ),
    ),
  );
  const failed = nodes.filter((node) => "error" in node).length;
  if (failed === 0) return;
  throw (
    rejections[0] ?? new CommandError("UNREACHABLE", exitCodes.server, `${failed} of ${nodes.length} endpoints failed`)
  );
}
