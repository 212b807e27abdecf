// `lockmgr status`: the status of each endpoint. Asks every node directly and without a session, so that it also works
// while there is no leader.

import type { Command } from "commander";
import { formatDuration } from "../../client/durations.ts";
import { type GetStatusResponse, LockServiceService } from "../../transport/generated/lowkey/v1/lock.ts";
import { type Call, setAction } from "../command.ts";
import { endpointsOf } from "../connection.ts";
import { CommandError, exitCodes } from "../exit.ts";
import { accessError, callNode, callProblem } from "../node-client.ts";
import { escaped, type Output } from "../output.ts";
import { writeTable } from "../tables.ts";
import { addHealthCommand } from "./health.ts";

const timeoutMs = 3_000;

export function addStatusCommand(program: Command): void {
  setAction(
    program.command("status").description("show the status of each endpoint, and of the other regions"),
    status,
  );
  addHealthCommand(program);
}

/** The status of a node, or the error that kept it away. */
interface NodeStatus {
  readonly endpoint: string;
  readonly error?: string;
  readonly nodeId?: string;
  readonly state?: string;
  readonly isLeader?: boolean;
  readonly leaderAddress?: string;
  readonly clusterSize?: number;
  readonly leases?: number;
  readonly locks?: number;
  readonly fencingCounter?: number;
  readonly regions?: readonly RegionStatus[];
}

interface RegionStatus {
  readonly region: string;
  readonly reachable: boolean;
  readonly leader: string;
  readonly roundTripMs: number | null;
  readonly silenceMs: number | null;
}

async function status({ shared, output }: Call): Promise<undefined> {
  const rejections: Error[] = [];
  const nodes = await Promise.all(
    endpointsOf(shared).map(async (endpoint): Promise<NodeStatus> => {
      try {
        const options = { request: {}, timeoutMs };
        return statusFrom(endpoint, await callNode(shared, endpoint, LockServiceService.getStatus, options));
      } catch (error) {
        const rejection = accessError(error);
        if (rejection !== null) rejections.push(rejection);
        return { endpoint, error: callProblem(error) };
      }
    }),
  );
  output.either(nodes, () => writeNodes(nodes, output));
  if (nodes.some(({ error }) => error === undefined)) return;
  const message = "no endpoint responds; check --endpoints, and that a node is running there";
  throw rejections[0] ?? new CommandError("UNREACHABLE", exitCodes.server, message);
}

const statusFrom = (endpoint: string, response: GetStatusResponse): NodeStatus => ({
  endpoint,
  nodeId: response.nodeId,
  state: response.state,
  isLeader: response.isLeader,
  leaderAddress: response.leaderAddress,
  clusterSize: response.clusterSize,
  leases: response.stats?.leases ?? 0,
  locks: response.stats?.locks ?? 0,
  fencingCounter: Number(response.stats?.fencingCounter ?? 0),
  regions: response.regions.map(({ regionId: region, reachable, leader, roundTripMs, silenceMs }) => ({
    region,
    reachable,
    leader,
    roundTripMs: roundTripMs ?? null,
    silenceMs: silenceMs ?? null,
  })),
});

function writeNodes(nodes: readonly NodeStatus[], output: Output): void {
  writeTable(
    output,
    ["ENDPOINT", "NODE", "STATE", "LEADER", "NODES", "LEASES", "LOCKS", "LAST TOKEN"],
    nodes.map((node) =>
      node.error === undefined
        ? [
            node.endpoint,
            escaped(node.nodeId ?? ""),
            node.state ?? "",
            escaped(node.leaderAddress ?? "") || "unknown",
            String(node.clusterSize),
            String(node.leases),
            String(node.locks),
            String(node.fencingCounter),
          ]
        : [node.endpoint, "", escaped(node.error)],
    ),
  );
  const regions = nodes.find((node) => (node.regions ?? []).length > 0)?.regions;
  if (regions === undefined) return;
  output.line("");
  writeTable(
    output,
    ["OTHER REGION", "REACHABLE", "LEADER", "ROUND TRIP", "LAST CONTACT"],
    regions.map(({ region, reachable, leader, roundTripMs, silenceMs }) => [
      escaped(region),
      reachable ? "yes" : "no",
      escaped(leader),
      roundTripMs === null ? "" : formatDuration(roundTripMs),
      silenceMs === null ? "never" : `${formatDuration(silenceMs)} ago`,
    ]),
  );
}
