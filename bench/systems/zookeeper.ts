// ZooKeeper: a lock is an ephemeral node. The clients of one connection share its session, as they do in a process.

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { at } from "../../test/support/nodes/cluster.ts";
import { freePort } from "../../test/support/nodes/ports.ts";
import { hostAt } from "../networks/delay.ts";
import { jvmWarmUpSeconds, lockOf, type Running, type System } from "../system.ts";
import { ask, clusterOf, startProgram } from "./programs.ts";
import { openSocket, shareConnections, splitPackets } from "./socket.ts";

const sessionMs = 3_600_000;
const lengthBytes = 4;
const headBytes = 16;
const operations = { create: 1, delete: 2 } as const;
const allPermissions = 31;
const ephemeral = 1;
const anyVersion = -1;

/** Numbers have 4 bytes, and strings and buffers begin with their length. */
const encode = (...values: readonly (number | string | Buffer)[]): Buffer =>
  Buffer.concat(
    values.map((value) => {
      const head = Buffer.alloc(lengthBytes);
      head.writeInt32BE(typeof value === "number" ? value : value.length);
      return typeof value === "number" ? head : Buffer.concat([head, Buffer.from(value)]);
    }),
  );

/** Opens a session. Responses arrive in the order of the requests. */
function connectZookeeper(address: string): (operation: number, content: Buffer) => Promise<void> {
  const waiting: ((error: number) => void)[] = [];
  let isConnected = false;
  let last = 0;
  const sizeAt = (bytes: Buffer, offset: number) => lengthBytes + bytes.readInt32BE(offset);
  const write = openSocket(address, {
    receive: splitPackets({ headBytes: lengthBytes, sizeAt }, (packet) => {
      // The first response describes the session. The others contain a request number, a revision and an error code.
      if (isConnected) waiting.shift()?.(packet.readInt32BE(headBytes));
      isConnected = true;
    }),
    end: () => {
      for (const resolve of waiting.splice(0)) resolve(Number.NaN);
    },
  });
  const noSession = [0, 0];
  write(encode(encode(0, 0, 0, sessionMs, ...noSession, Buffer.alloc(16))));
  return (operation, content) =>
    new Promise((resolve, reject) => {
      waiting.push((error) => (error === 0 ? resolve() : reject(new Error(`ZooKeeper: error ${error}`))));
      last += 1;
      write(encode(Buffer.concat([encode(last, operation), content])));
    });
}

async function startNodes(program: string, size: number, latencyMs: number): Promise<Running> {
  const ports: number[] = [];
  const settings = ["clientPortAddress=127.0.0.1", "tickTime=2000", "initLimit=10", "syncLimit=5"];
  settings.push(`maxSessionTimeout=${sessionMs}`, "maxClientCnxns=0", "admin.enableServer=false");
  // A node cannot listen on the address at which the others reach it.
  if (latencyMs > 0) settings.push("quorumListenOnAllIPs=true");
  for (let id = 1; id <= size; id += 1) {
    ports.push(await freePort());
    if (size > 1) settings.push(`server.${id}=${hostAt(latencyMs)}:${await freePort()}:${await freePort()}`);
  }
  const programs = await Promise.all(
    ports.map((port, place) =>
      startProgram(program, {
        port,
        prepare: (directory) => {
          const file = join(directory, "zoo.cfg");
          writeFileSync(file, [...settings, `clientPort=${port}`, `dataDir=${directory}`, ""].join("\n"));
          writeFileSync(join(directory, "myid"), `${place + 1}`);
          return ["start-foreground", file];
        },
        request: "srvr",
        expected: "Mode: ",
      }),
    ),
  );
  return clusterOf(programs, async (place) => /Mode: (leader|standalone)/.test(await ask(at(ports, place), "srvr")));
}

export const zookeeper = (program: string, latencyMs: number): System => {
  const connection = shareConnections(connectZookeeper);
  return {
    name: "ZooKeeper",
    nodesMax: 3,
    disconnectsAll: true,
    warmUpSeconds: jvmWarmUpSeconds,
    start: (nodes) => startNodes(program, nodes, latencyMs),
    connect: async (address, number) => {
      const run = connection(address, number);
      const path = `/${lockOf(number)}`;
      const anyone = [1, allPermissions, "world", "anyone"];
      const creating = encode(path, `client-${number}`, ...anyone, ephemeral);
      const deleting = encode(path, anyVersion);
      return { acquire: () => run(operations.create, creating), release: () => run(operations.delete, deleting) };
    },
  };
};
