// The entry point of the workers of a toy node. Its `clients` actor sends one request, which travels clients → gateway
// → lock → gateway → clients, and prints the result. Its `storage` actor sends a message along storage → raft → gateway
// → clients, and `clients` then inspects all actors. The variable TOY selects a failure or a delay.

import { spawnSync } from "node:child_process";
import { existsSync, writeFileSync, writeSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { threadId } from "node:worker_threads";
import { send } from "../../../src/actors/core/actor.ts";
import { InvariantError } from "../../../src/actors/core/invariant.ts";
import type { ActorName } from "../../../src/actors/core/messages.ts";
import { fencingToken, logIndex, nodeId, term } from "../../../src/actors/core/scalars.ts";
import type { ClusterStatus } from "../../../src/actors/formats/operations.ts";
import { exitCodes, type IoActor, StartError } from "../../../src/host/io-actor.ts";
import { ioActor, pureActor } from "../../../src/host/thread.ts";
import { serveThread } from "../../../src/host/worker-thread.ts";

const toy = process.env.TOY;
const discovered = process.env.TOY_DISCOVERED ?? "";

const clusterStatus: ClusterStatus = {
  role: "leader",
  term: term(1),
  leader: null,
  leaderAddress: null,
  leaderReachable: false,
};

const hangs = process.env.TOY_HANGS ?? "";

/** Begins when the lock actor asks for it. A thread that hung earlier could keep the node from starting. */
function hangOnRequest(): void {
  while (existsSync(`${hangs}.due`)) {
    // Standard input is a pipe without input, so `cat` never ends, and waiting for a child cannot be interrupted.
    if (toy === "broken while others hang")
      spawnSync("sh", ["-c", 'touch "$TOY_HANGS" && exec cat'], { stdio: ["inherit", "ignore", "ignore"] });
    else writeFileSync(hangs, "");
  }
}

const print = (line: string): void => void writeSync(1, `${line}\n`);

const idleActor = <Self extends ActorName>(name: string): IoActor<Self> => ({
  receive: () => undefined,
  inspect: () => ({ thread: threadId }),
  stop: async () => {
    print(`${name} stops`);
    if (toy === "drain never ends" && name === "clients") await new Promise(() => undefined);
    while (toy === `${name} never stops`) {
      await sleep(500);
      print(`${name} still stops`);
    }
  },
});

const pause = (ms: number) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);

serveThread({
  clients: async () =>
    ioActor<"clients">(async ({ post, inspectNode }) => {
      if (toy === "port in use") throw new StartError("port 9090 is in use", exitCodes.unavailable);
      post("gateway", { type: "count", call: 1 });
      return {
        ...idleActor<"clients">("clients"),
        receive: (message) => {
          if (message.type === "counted") print(`counted ${message.counts.fencingCounter}`);
          else void inspectNode().then((node) => print(`inspected ${Object.keys(node).sort().join(" ")}`));
        },
      };
    }),
  gateway: async () =>
    pureActor<"gateway", null>({
      start: () => null,
      receive: (_, message) => {
        if (message.type === "drain") {
          print("gateway drains");
          return toy === "drain never ends" ? [] : [send("supervisor", { type: "drained" })];
        }
        if (message.type === "count") return [send("lock", { type: "count", call: message.call })];
        if (message.type === "counted") return [send("clients", message)];
        if (message.type === "clusterStatus") return [send("clients", { type: "clusterStatus", clusterStatus })];
        return [];
      },
      inspect: () => ({}),
    }),
  peers: async () =>
    ioActor<"peers">(async ({ post, inspectNode }) => {
      if (toy === "early discovery" && !existsSync(discovered)) {
        post("founding", { type: "asked", place: "b", hasCluster: true });
        // With the second response, the supervisor has the discovery. Only then does `storage` finish its start.
        void inspectNode()
          .then(() => inspectNode())
          .then(() => writeFileSync(discovered, ""));
      }
      if (toy === "unexpected error") setImmediate(() => Promise.reject(new Error("a socket broke")));
      if (toy === "thread exits") setImmediate(() => process.exit(3));
      return idleActor("peers");
    }),
  raft: async () =>
    pureActor<"raft", null>({
      start: () => null,
      receive: (_, message) => {
        if (message.type === "transferLeadership") {
          print("raft hands over");
          return toy === "transfer never ends" ? [] : [send("supervisor", { type: "transferSettled" })];
        }
        if (message.type === "loaded") {
          return [
            send("gateway", {
              type: "clusterStatus",
              role: "leader",
              term: term(1),
              leader: null,
              committed: logIndex(0),
            }),
          ];
        }
        return [];
      },
      inspect: () => ({}),
    }),
  storage: async () =>
    ioActor<"storage">(async ({ fail, post }) => {
      while (toy === "early discovery" && !existsSync(discovered)) await sleep(10);
      print("storage starts");
      post("raft", {
        type: "loaded",
        directory: "d",
        hardState: { term: term(1), votedFor: null },
        snapshot: null,
        entries: [],
      });
      if (toy === "failed flush") setImmediate(() => fail(new Error("the flush failed")));
      return idleActor("storage");
    }),
  lock: async () =>
    pureActor<"lock", null>({
      start: () => null,
      receive: (_, message) => {
        if (hangs !== "") writeFileSync(`${hangs}.due`, "");
        // Wait until the other thread hangs. Otherwise it would be ended before.
        while (hangs !== "" && !existsSync(hangs)) pause(10);
        if (toy?.startsWith("broken")) throw new InvariantError("entries are applied once, in order");
        if (message.type === "flush") return toy === "flush never ends" ? [] : [send("history", message)];
        if (message.type !== "count") return [];
        const counts = { leases: 0, locks: 0, fencingCounter: fencingToken(42) };
        return [send("gateway", { type: "counted", call: message.call, counts })];
      },
      inspect: () => ({}),
    }),
  lease: async () => {
    if (hangs !== "") setInterval(hangOnRequest, 10);
    return pureActor<"lease", null>({ start: () => null, receive: () => [], inspect: () => ({}) });
  },
  founding: async () =>
    pureActor<"founding", null>({
      start: () => null,
      receive: () => [
        send("supervisor", { type: "otherCluster", stranger: { node: nodeId("b"), address: "b:1", uid: "other" } }),
      ],
      inspect: () => ({}),
    }),
  history: async () =>
    ioActor<"history">(async ({ post }) => ({
      ...idleActor<"history">("history"),
      receive: () => {
        print("history flushes");
        post("supervisor", { type: "flush" });
      },
    })),
  region: async () => pureActor<"region", null>({ start: () => null, receive: () => [], inspect: () => ({}) }),
});
