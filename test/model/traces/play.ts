// Runs the script of a trace and returns it with the current output. A trace is a text file in the format of Go's
// datadriven package: comments, then commands, each followed by `----` and its output up to the next empty line.

import type { NodeConfig } from "../../../src/actors/core/config.ts";
import { fencingToken, leaseId, type Millis, millis, nodeId, wallTime } from "../../../src/actors/core/scalars.ts";
import type { Operation } from "../../../src/actors/formats/operations.ts";
import type { DiskContents } from "../sim/machines/disk-contents.ts";
import { run as runActors } from "../sim/machines/manual-cluster.ts";
import { partition, unblockAll } from "../sim/machines/network.ts";
import { post } from "../sim/machines/node.ts";
import { runUntil } from "../sim/machines/schedule.ts";
import {
  type Cluster,
  crashNode,
  createCluster,
  deliverNext,
  drop,
  flushNode,
  type Line,
  nodeOf,
  stabilize,
  startNode,
  timerOf,
} from "./cluster.ts";

interface Run {
  cluster: Cluster;
  calls: number;
}

/** Returns the script with the current output of each command. */
export function play(script: string): string {
  const run: Run = { cluster: createCluster([], {}), calls: 0 };
  const output: string[] = [];
  const lines = script.trimEnd().split("\n");
  for (let at = 0; at < lines.length; at += 1) {
    const line = lines[at] as string;
    output.push(line);
    if (line === "" || line.startsWith("#")) continue;
    // The recorded output ends at the next empty line.
    if (lines[at + 1] === "----") {
      while (at + 1 < lines.length && lines[at + 1] !== "") at += 1;
    }
    output.push("----", ...outputOf(run, line));
  }
  return `${output.join("\n")}\n`;
}

function outputOf(run: Run, line: string): string[] {
  run.cluster.lines = [];
  const omitted = execute(run, line);
  const output = run.cluster.lines.map(({ text }) => text);
  if (omitted > 0) output.push(`(heartbeats and ticks omitted: ${omitted})`);
  return output.length === 0 ? ["ok"] : output;
}

type Action = (run: Run, ...args: string[]) => number | undefined;

/** The commands. An action may return the number of routine events that its output omits. */
const commands: readonly (readonly [pattern: RegExp, action: Action])[] = [
  [/^start ([\w |]+?)(?: with (.+))?$/, start],
  [/^elect (\w+)$/, elect],
  [/^timeout (\w+) (\w+) (\w+)$/, timeOut],
  [/^deliver (\w+→\w+)(?: (\d+))?$/, deliver],
  [/^drop (\w+→\w+)$/, ({ cluster }, direction) => void drop(cluster, direction as string)],
  [/^flush (\w+)$/, ({ cluster }, id) => void flushNode(cluster, id as string)],
  [/^stabilize$/, ({ cluster }) => stabilize(cluster) as undefined],
  [/^advance (\d+)(ms|s)$/, advance],
  [/^partition (\w+) from ([\w ]+)$/, isolate],
  [/^heal$/, heal],
  [/^crash (\w+)$/, ({ cluster }, id) => void crashNode(cluster, id as string)],
  [/^restart (\w+)$/, ({ cluster }, id) => void startNode(cluster, id as string)],
  [/^client (\w+): (.+?) at (\w+)$/, request],
  [/^transfer leadership from (\w+)$/, transferLeadership],
  [/^status$/, status],
];

function execute(run: Run, line: string): number {
  for (const [pattern, action] of commands) {
    const match = pattern.exec(line);
    if (match !== null) return action(run, ...(match.slice(1) as string[])) ?? 0;
  }
  throw new Error(`unknown command: ${line}`);
}

function start(run: Run, names = "", settings = ""): undefined {
  const pairs = settings.split(", ").filter((pair) => pair !== "");
  const overrides = Object.fromEntries(
    pairs.map((pair) => pair.split(" ")).map(([name, value]) => [name, Number(value)]),
  );
  const regions = names.split(" | ").map((ids) => ids.split(" "));
  run.cluster = createCluster(regions, overrides as Partial<NodeConfig>);
  for (const id of regions.flat()) startNode(run.cluster, id);
}

/** Makes a node the leader, without the details. */
function elect(run: Run, id = ""): undefined {
  timeOut(run, id, "raft", "election");
  advance(run, "200", "ms");
  run.cluster.lines = [{ text: `${id} is the leader of term 1 (see election.txt)`, isRoutine: false }];
}

function timeOut({ cluster }: Run, id = "", actor = "", timer = ""): undefined {
  const node = nodeOf(cluster, id);
  const pending = timerOf(node, actor, timer);
  if (pending?.isSet !== true) throw new Error(`timer ${timer} of ${id} ${actor} is not set`);
  pending.isSet = false;
  post(node, "peers", actor as "raft", { type: "timeout", timer } as never);
  runActors(cluster.host);
}

function deliver({ cluster }: Run, direction = "", count?: string): undefined {
  const all = cluster.inFlight.get(direction)?.length ?? 0;
  for (let at = 0; at < (count === undefined ? all : Number(count)); at += 1) deliverNext(cluster, direction);
}

function isolate({ cluster }: Run, id = "", others = ""): undefined {
  for (const other of others.split(" ")) {
    for (const direction of [`${id}→${other}`, `${other}→${id}`]) drop(cluster, direction);
  }
  partition(cluster.host.network, [nodeId(id)], others.split(" ").map(nodeId));
  runActors(cluster.host);
}

function heal({ cluster }: Run): undefined {
  unblockAll(cluster.host.network);
  runActors(cluster.host);
}

/** Lets time pass. Timers expire in their order, and the cluster stabilizes after each of them. */
function advance({ cluster }: Run, amount = "", unit = ""): number {
  const { timetable } = cluster.host;
  const until = timetable.now + Number(amount) * (unit === "s" ? 1000 : 1);
  const shown: Line[] = [];
  let omitted = 0;
  do {
    stabilize(cluster);
    if (cluster.lines.every(({ isRoutine }) => isRoutine)) omitted += cluster.lines.length > 0 ? 1 : 0;
    else shown.push(...cluster.lines);
    cluster.lines = [];
    // Continue until the next timer expires.
    runUntil(timetable, until, () => cluster.lines.length > 0);
    const first = cluster.lines[0];
    if (first !== undefined) cluster.lines[0] = { ...first, text: `${Math.round(timetable.now)}ms: ${first.text}` };
  } while (cluster.lines.length > 0);
  cluster.lines = shown;
  return omitted;
}

function request(run: Run, client = "", text = "", id = ""): undefined {
  const { cluster } = run;
  const node = nodeOf(cluster, id);
  run.calls += 1;
  cluster.calls.set(run.calls, { client, node: id });
  post(node, "clients", "gateway", {
    type: "request",
    call: run.calls,
    requestId: null,
    operation: operationOf(text, `client-${client}`),
    bytes: 100,
    budget: millis(5000),
  });
  runActors(cluster.host);
}

const span = (amount: string | undefined, unit: string | undefined): Millis =>
  millis(Number(amount) * (unit === "s" ? 1000 : 1));

/** Parses the operation of a `client` command. */
function operationOf(text: string, owner: string): Operation {
  const [verb, lock = "", option] = text.split(" ");
  const number = Number(text.split(" ").at(-1));
  const [, amount, unit] = /(\d+)(ms|s)$/.exec(text) ?? [];
  const ttl = span(amount, unit);
  switch (verb === "renew" || verb === "check" ? verb : `${verb} ${option}`) {
    case "open ttl":
      return { type: "openLease", owner, ttl };
    case "acquire ttl":
      return {
        type: "acquire",
        lock,
        owner,
        under: { ttl },
        requestedAt: wallTime(0),
      };
    case "acquire under":
      return {
        type: "acquire",
        lock,
        owner,
        under: { lease: leaseId(number) },
        requestedAt: wallTime(0),
      };
    case "release token":
      return { type: "release", lock, grant: { token: fencingToken(number), owner } };
    case "renew":
      return { type: "renewLease", lease: leaseId(number) };
    case "check":
      return { type: "check", lock };
    default:
      throw new Error(`unknown operation: ${text}`);
  }
}

function transferLeadership({ cluster }: Run, id = ""): undefined {
  post(nodeOf(cluster, id), "supervisor", "raft", { type: "transferLeadership" });
  runActors(cluster.host);
}

/** Prints the state of each node. */
function status({ cluster }: Run): undefined {
  cluster.lines = [...cluster.host.nodes.values()].map(({ id, isRunning }) => {
    if (!isRunning) return { text: `${id}: down`, isRoutine: false };
    const inspect = (actor: "raft" | "lock" | "lease") => cluster.inspections.get(`${id} ${actor}`)?.() ?? {};
    const { role, term, lastIndex, commitIndex } = inspect("raft");
    const { locks, leases, fencingToken: token, appliedIndex } = inspect("lock");
    const { snapshot, entries } = cluster.host.disks.get(id) as DiskContents;
    const text = [
      `${id}: ${role} term:${term} lastIndex:${lastIndex} commitIndex:${commitIndex} appliedIndex:${appliedIndex}`,
      ...(snapshot === null ? [] : [`snapshot:${snapshot.position.index}/${snapshot.position.term}`]),
      `log:[${entries.map((entry) => `${entry.index}/${entry.term}`).join(" ")}]`,
      `leases:${leases} locks:${locks} fencingToken:${token} leaseTimers:${inspect("lease").timers}`,
    ].join(" ");
    return { text, isRoutine: false };
  });
}
