// A small group of nodes for tests of the rules of the Raft thesis. Each node runs the real raft and lock actors. The
// test decides when a message arrives and, with `flushesOnDemand`, when a disk flushes. The nodes may be in several
// regions.

import type { Config } from "../../../src/actors/core/config.ts";
import type { Channels, Command, RaftMessage, RaftToGateway } from "../../../src/actors/core/messages.ts";
import { nodeId, regionId, requestId, term } from "../../../src/actors/core/scalars.ts";
import type { Result } from "../../../src/actors/formats/operations.ts";
import { lock } from "../../../src/actors/lock/receive.ts";
import type { LockState } from "../../../src/actors/lock/state.ts";
import { raft } from "../../../src/actors/raft/receive.ts";
import type { RaftEffect, RaftState } from "../../../src/actors/raft/state.ts";
import { config, entries, type Message } from "../../server/actors/raft/build.ts";
import type { DiskContents } from "../sim/machines/disk-contents.ts";
import * as manual from "../sim/machines/manual-cluster.ts";
import { hosting, post, type SimNode } from "../sim/machines/node.ts";
import { createRandom } from "../sim/plans/random.ts";

type RaftInput = Parameters<typeof raft.receive>[1];
type Timer = Extract<RaftEffect, { type: "setTimer" }>;

/** The state of a node since its last start. */
interface Member {
  readonly id: string;
  readonly host: SimNode;
  readonly raft: RaftState;
  readonly lock: LockState;
  /** Survives a crash. */
  readonly disk: DiskContents;
  /** The effects of the raft actor since the last step began. */
  effects: RaftEffect[];
  /** The last `setTimer` effect for each timer. */
  readonly timers: Map<Timer["timer"], Timer>;
  /** The results that this node has returned to clients, by request id. */
  readonly results: Map<string, Result>;
  /** The tickets that a confirmation round has confirmed. */
  readonly confirmed: number[];
  clusterStatus: RaftToGateway | null;
}

export interface Sent {
  readonly from: string;
  readonly to: string;
  readonly message: RaftMessage;
}

export interface Group {
  readonly voters: readonly string[];
  readonly members: Map<string, Member>;
  readonly options: Options;
  readonly host: manual.ManualCluster;
  /** The messages in flight, oldest first. */
  wire: Sent[];
  /** The time on the clocks of all nodes. Changing it does not expire timers. */
  now: number;
}

export interface Options {
  readonly voters?: readonly string[];
  /** The members of each region, instead of `voters`: "a b | c" are two regions. */
  readonly regions?: string;
  /** Whether a node learns the members of other regions only when the test calls `connect`. */
  readonly connectsOnDemand?: boolean;
  readonly leaderRegions?: readonly string[];
  /** The terms of the entries on a node's disk, from index 1 on. */
  readonly logs?: Readonly<Record<string, readonly number[]>>;
  /** The term on a node's disk. The default is the term of its last entry. */
  readonly terms?: Readonly<Record<string, number>>;
  /** Whether disks flush only when the test calls `flush`. */
  readonly flushesOnDemand?: boolean;
  readonly appendEntriesMax?: number;
  /** Determines when timers expire, in tests that let time pass. */
  readonly seed?: number;
}

/** The members of each region; regions are named r0, r1 and so on. */
const regionsOf = ({ voters = ["a", "b", "c"], regions }: Options): string[][] =>
  regions === undefined ? [[...voters]] : regions.split(" | ").map((members) => members.split(" "));

function configFor(options: Options, id: string): Config {
  const regions = regionsOf(options);
  const own = regions.findIndex((members) => members.includes(id));
  const { cluster, node } = config(regions[own]);
  return {
    cluster: { ...cluster, regionId: regionId(`r${own}`), regions: regions.map((_, at) => regionId(`r${at}`)) },
    node: {
      ...node,
      nodeId: nodeId(id),
      incarnation: id,
      appendEntriesMax: options.appendEntriesMax ?? 4,
      // Tests compare whole logs.
      snapshotEntries: 1000,
      leaderRegions: (options.leaderRegions ?? []).map(regionId),
    },
  };
}

/** Creates a group and starts all members from their disks. */
export function group(options: Options = {}): Group {
  const regions = regionsOf(options);
  const voters = regions.flat();
  const electorate = new Map(regions.map((members, at) => [regionId(`r${at}`), members.map(nodeId)]));
  const host = manual.createManualCluster(electorate, {
    witness: {
      transmitted: (from, to, cargo) => {
        if (cargo.type === "raft") started.wire.push({ from, to, message: cargo.message });
      },
    },
    randomOf: (id) => createRandom(options.seed ?? 0, id),
    flushesOnDemand: options.flushesOnDemand === true,
  });
  const started: Group = {
    voters,
    members: new Map(),
    options,
    host,
    wire: [],
    get now() {
      return host.clock.reading;
    },
    set now(moment) {
      host.clock.reading = moment;
    },
  };
  for (const id of voters) {
    const terms = options.logs?.[id] ?? [];
    const hardState = { term: term(options.terms?.[id] ?? terms.at(-1) ?? 0), votedFor: null };
    Object.assign(host.disks.get(nodeId(id)) as DiskContents, { hardState, entries: entries(terms) });
    restart(started, id);
  }
  return started;
}

export function member(group: Group, id: string): Member {
  const found = group.members.get(id);
  if (found === undefined) throw new Error(`no node ${id}`);
  return found;
}

/** Restarts a node's process from its disk. */
export function restart({ host, options, members }: Group, id: string): void {
  const config = configFor(options, id);
  const node: Member = {
    id,
    host: host.nodes.get(nodeId(id)) as SimNode,
    raft: raft.start(config),
    lock: lock.start(config),
    disk: host.disks.get(nodeId(id)) as DiskContents,
    effects: [],
    timers: new Map(),
    results: new Map(),
    confirmed: [],
    clusterStatus: null,
  };
  members.set(id, node);
  const recorder = { receive: (message: Reported) => record(node, message) };
  manual.start(host, nodeId(id), {
    config,
    behaviours: {
      raft: manual.watched(raft, node.raft, (effects) => {
        node.effects.push(...effects);
        for (const effect of effects) if (effect.type === "setTimer") node.timers.set(effect.timer, effect);
      }),
      lock: hosting({ ...lock, start: () => node.lock }),
    },
    ioActors: [
      ["gateway", recorder],
      ["lease", recorder],
    ],
  });
  if (options.connectsOnDemand !== true) manual.connect(host, nodeId(id));
}

type Reported = Channels["raft" | "lock"]["gateway" | "lease"];

function record(node: Member, message: Reported): void {
  if (message.type === "clusterStatus") node.clusterStatus = message;
  else if (message.type === "confirmed") node.confirmed.push(message.ticket);
  else if (message.type === "results" || message.type === "addRemainingTime") {
    for (const { requestId: id, result } of message.results) node.results.set(id, result);
  }
}

/** Connects a node to all others. It learns the members of all other regions, and they learn those of its region. */
export const connect = (group: Group, id: string): void => manual.connect(group.host, nodeId(id));

/** Kills a node's process. Unflushed writes are lost, and the messages that wait for them are never sent. */
export const crash = ({ host }: Group, id: string): void => manual.crash(host, nodeId(id));

/**
 * Sends a message to a node's raft actor, lets the node process it completely, and returns the effects of that actor.
 */
export function step(group: Group, id: string, message: RaftInput): RaftEffect[] {
  const node = member(group, id);
  node.effects = [];
  post(node.host, "peers", "raft", message as never);
  manual.run(group.host);
  return node.effects;
}

/** Makes all writes of a node durable, and sends the messages that waited for this. */
export function flush({ host }: Group, id: string): void {
  manual.flush(host, nodeId(id));
  manual.run(host);
}

export const timeOut = (group: Group, id: string, timer: Timer["timer"] = "election"): RaftEffect[] =>
  step(group, id, { type: "timeout", timer });

/** Delivers a message to `at`. `from` need not have sent it. */
export const receive = (group: Group, at: string, from: string, message: RaftMessage): RaftEffect[] =>
  step(group, at, { type: "received", from: nodeId(from), message });

/** Removes the messages in flight that match, and returns them. */
export function take(group: Group, matches: (sent: Sent) => boolean): Sent[] {
  const taken = group.wire.filter(matches);
  group.wire = group.wire.filter((sent) => !taken.includes(sent));
  return taken;
}

/** Delivers the messages in flight that match, but not the messages that result from them. */
export function deliver(group: Group, matches: (sent: Sent) => boolean): void {
  for (const { from, to, message } of take(group, matches)) receive(group, to, from, message);
}

/** Delivers all messages that match, including those that result from them. The others stay in flight. */
export function deliverAll(group: Group, matches: (sent: Sent) => boolean): void {
  while (group.wire.some(matches)) deliver(group, matches);
}

/** Delivers all messages between these nodes until none are left. Messages from or to other nodes are lost. */
export function stabilize(group: Group, among: readonly string[] = group.voters): void {
  while (group.wire.length > 0) {
    const [next] = group.wire.splice(0, 1) as [Sent];
    if (among.includes(next.from) && among.includes(next.to)) receive(group, next.to, next.from, next.message);
  }
}

/** Lets the shortest election timeout pass, then `id` starts an election. Only the nodes `among` can communicate. */
export function campaign(group: Group, id: string, among: readonly string[] = group.voters): void {
  group.now += 500;
  timeOut(group, id);
  stabilize(group, among);
}

/** A group with the leader `id`, and without messages in flight. */
export function groupLedBy(id: string, options: Options = {}): Group {
  const led = group(options);
  campaign(led, id);
  return led;
}

/** Sends a leader's heartbeats, and delivers them and all resulting messages. */
export function heartbeat(group: Group, id: string, among: readonly string[] = group.voters): void {
  timeOut(group, id, "heartbeat");
  stabilize(group, among);
}

// Requests of clients.

export const propose = (group: Group, id: string, ...commands: readonly Command[]): RaftEffect[] =>
  step(group, id, { type: "propose", commands });

export const check = (group: Group, id: string, name: string): RaftEffect[] =>
  step(group, id, {
    type: "read",
    queries: [{ type: "check", requestId: requestId(`check ${name}`), lock: name }],
  });

// State and messages that tests compare.

export const role = (group: Group, id: string): string => member(group, id).raft.role.type;
export const termOf = (group: Group, id: string): number => member(group, id).raft.term;
export const votedFor = (group: Group, id: string): string | null => member(group, id).raft.votedFor;
/** The terms of a node's log. */
export const logOf = (group: Group, id: string): number[] =>
  member(group, id).raft.log.entries.map((entry) => entry.term);
export const diskOf = (group: Group, id: string): number[] => member(group, id).disk.entries.map((entry) => entry.term);
export const committed = (group: Group, id: string): number => member(group, id).raft.commitIndex;
/** The index of the last entry that a node's lock table contains. */
export const applied = (group: Group, id: string): number => member(group, id).lock.table.index;
export const tokens = (group: Group, id: string): [string, number][] =>
  member(group, id)
    .lock.table.locks.values()
    .sort((a, b) => a.token - b.token)
    .map(({ lock: name, token }) => [name, token]);

/** The messages of this type in flight from `from`. */
export const sent = <Type extends RaftMessage["type"]>(
  group: Group,
  from: string,
  type: Type,
): { to: string; message: Message<Type> }[] =>
  group.wire
    .filter((each) => each.from === from && each.message.type === type)
    .map(({ to, message }) => ({ to, message: message as Message<Type> }));

/** The message of this type in flight from `from`. Throws unless there is exactly one. */
export function only<Type extends RaftMessage["type"]>(group: Group, from: string, type: Type): Message<Type> {
  const all = sent(group, from, type);
  if (all.length !== 1 || all[0] === undefined) {
    throw new Error(`expected one ${type} from ${from}, found ${all.length}`);
  }
  return all[0].message;
}
