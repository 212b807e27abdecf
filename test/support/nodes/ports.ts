// Free ports on loopback for servers under test. They are below the range of ephemeral ports, so that no outgoing
// connection takes a port before its server listens on it. Test files run in parallel, so each process takes whole
// blocks of ports. A process owns a block while it listens on the first port of it.

import { readFileSync } from "node:fs";
import { createServer, type Server } from "node:net";

/** Above 10080, the highest port that `fetch` and browsers refuse: https://fetch.spec.whatwg.org/#port-blocking */
export const lowest = 10_100;
const blockSize = 100;
const blocks = Math.floor((endOfBlocks() - lowest) / blockSize);

/** The first ephemeral port of the system. If it is unknown, or too low to leave enough blocks, a usual value. */
function endOfBlocks(): number {
  const usual = 32_000;
  try {
    const begins = Number.parseInt(readFileSync("/proc/sys/net/ipv4/ip_local_port_range", "utf8"), 10);
    return begins >= lowest + 20 * blockSize ? Math.min(begins, usual) : usual;
  } catch {
    return usual;
  }
}

/** The unused ports in the blocks of this process. */
let remaining: number[] = [];

/** A port on which no process listens. This process never returns the same port twice. */
export async function freePort(): Promise<number> {
  for (;;) {
    const port = remaining.shift();
    if (port === undefined) remaining = await takeBlock();
    else if (await isFree(port)) return port;
  }
}

/** Takes a block that no other process owns. Returns its ports except the first. */
async function takeBlock(): Promise<number[]> {
  const start = Math.floor(Math.random() * blocks);
  for (let n = 0; n < blocks; n += 1) {
    const first = lowest + ((start + n) % blocks) * blockSize;
    const owner = await listenOn(first);
    if (owner === null) continue;
    owner.unref();
    return Array.from({ length: blockSize - 1 }, (_, offset) => first + 1 + offset);
  }
  throw new Error("no free block of ports on loopback");
}

/** Whether a server can listen on `port` at all local addresses. */
export async function isFree(port: number): Promise<boolean> {
  const probe = await listenOn(port);
  if (probe === null) return false;
  await new Promise((resolve) => probe.close(resolve));
  return true;
}

/** Null if the port is in use. */
export const listenOn = (port: number): Promise<Server | null> =>
  new Promise((resolve) => {
    const server = createServer();
    server.once("error", () => resolve(null));
    server.listen({ port, host: "0.0.0.0", exclusive: true }, () => resolve(server));
  });
