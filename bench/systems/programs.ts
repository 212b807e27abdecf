// Finds, starts and stops the programs of other lock services.

import { once } from "node:events";
import { accessSync, constants } from "node:fs";
import { connect } from "node:net";
import { resolve } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { at } from "../../test/support/nodes/cluster.ts";
import { removeDirectory, spawnChild, temporaryDirectory } from "../../test/support/nodes/node-process.ts";
import { patienceMs, until } from "../../test/support/patience.ts";
import type { Running } from "../system.ts";

const host = "127.0.0.1";

/** The path of a program, which is in PATH unless its name has a directory, or null. */
export function findProgram(name: string): string | null {
  const directories = name.includes("/") ? ["."] : (process.env.PATH ?? "").split(":");
  const isExecutable = (path: string): boolean => {
    try {
      accessSync(path, constants.X_OK);
      return true;
    } catch {
      return false;
    }
  };
  return directories.map((directory) => resolve(directory, name)).find(isExecutable) ?? null;
}

interface ProgramOptions {
  readonly port: number;
  /** The port for `request`, if it is another one. */
  readonly statusPort?: number;
  /** Returns the arguments. May write files into the directory, which is removed at the end. */
  readonly prepare: (directory: string) => readonly string[];
  /** The program is ready when its response to the request contains the expected text. */
  readonly request: string;
  readonly expected: string;
}

/** Starts a server with one node, and waits until it is ready. */
export async function startProgram(
  path: string,
  { port, statusPort = port, prepare, request, expected }: ProgramOptions,
): Promise<Running> {
  const directory = temporaryDirectory();
  // ZooKeeper writes its log to ZOO_LOG_DIR.
  const env = { ...process.env, ZOO_LOG_DIR: directory };
  const child = spawnChild([path, ...prepare(directory)], { cwd: directory, env });
  let output = "";
  for (const stream of [child.stdout, child.stderr]) {
    stream.on("data", (chunk) => {
      output = `${output}${chunk}`.slice(-4_000);
    });
  }
  const kill = () => void child.kill("SIGKILL");
  const ended = once(child, "close");
  const giveUpAt = performance.now() + patienceMs;
  while (!(await ask(statusPort, request)).includes(expected)) {
    if (child.exitCode !== null || performance.now() > giveUpAt) throw new Error(`${path} did not start\n${output}`);
    await pause(50);
  }
  const stop = async () => {
    kill();
    await ended;
    removeDirectory(directory);
  };
  const node = { address: `${host}:${port}`, pid: child.pid ?? -1, kill };
  return { nodes: [node], leader: async () => node, stop };
}

/** The servers of `startProgram` as one cluster. */
export function clusterOf(programs: readonly Running[], isLeader: (place: number) => Promise<boolean>): Running {
  const nodes = programs.flatMap((each) => each.nodes);
  return {
    nodes,
    leader: async () => {
      let leader = -1;
      await until("the cluster has a leader", async () => {
        leader = (await Promise.all(nodes.map((_, place) => isLeader(place)))).indexOf(true);
        return leader >= 0;
      });
      return at(nodes, leader);
    },
    stop: async () => void (await Promise.all(programs.map(({ stop }) => stop()))),
  };
}

/** Sends a text to a port, and resolves with everything that arrives until the server ends the connection. */
export const ask = (port: number, request: string): Promise<string> =>
  new Promise((resolve) => {
    let response = "";
    const socket = connect({ port, host, timeout: 1_000 });
    socket.on("data", (chunk) => {
      response += chunk;
    });
    socket
      .on("error", () => undefined)
      .on("timeout", () => socket.destroy())
      .on("close", () => resolve(response));
    socket.write(request);
  });
