// The servers that the examples of a page need: `npm start`, `npm run cluster` or `npm run regions`, as the page starts
// them, but on other ports and with data of their own. All ports of the pages are moved by one distance.

import { spawn } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { isReady } from "../support/nodes/node-process.ts";
import { isFree, listenOn } from "../support/nodes/ports.ts";
import { patienceMs } from "../support/patience.ts";
import { root } from "../support/run.ts";

/** Starts a server and leaves it running, as a reader does in a terminal of its own. */
export const serverCommand = /^(?:\w+=\S* )*npm (start|run cluster|run regions)\b(.*)$/m;

/** The ports of the pages that are served: of three nodes, or of three regions of one. */
const ports = [8080, 8180, 8280, 9090, 9091, 9190, 9191, 9290, 9291];
const portIn = /\b(localhost|127\.0\.0\.1):(\d{4,5})\b/g;

export interface Server {
  readonly output: () => string;
  readonly stop: () => Promise<void>;
}

/**
 * The distances by which all ports can be moved: to between 6700 and 10000, because `fetch` refuses some lower ports,
 * and other tests use higher ones. No two distances share a port, or the port that reserves them.
 */
const distances = [-1_380, 600].flatMap((first) =>
  [0, 20, 40, 60, 80].flatMap((tens) => [0, 2, 4, 6, 8].map((ones) => first + tens + ones)),
);
const reservingPort = 8081;

/** Pages run in parallel and restart their servers, so each keeps its ports until it calls `release`. */
export async function reservePorts(): Promise<{ distance: number; release: () => void }> {
  for (const distance of distances) {
    const reservation = await listenOn(reservingPort + distance);
    if (reservation === null) continue;
    const release = () => void reservation.close();
    reservation.unref();
    const free = await Promise.all(ports.map((port) => isFree(port + distance)));
    if (free.every(Boolean)) return { distance, release };
    release();
  }
  throw new Error(`no free ports for a page: all ${distances.length} sets are in use`);
}

export const movePorts = (text: string, distance: number): string =>
  text.replace(portIn, (_, host, port) => `${host}:${Number(port) + distance}`);

export async function startServer(
  command: string,
  { folder, distance }: { folder: string; distance: number },
): Promise<Server> {
  const [, script = "", args = ""] = serverCommand.exec(command) as RegExpExecArray;
  const name = script.replace("run ", "");
  const { scripts } = JSON.parse(readFileSync(join(root, "package.json"), "utf8"));
  const options = args.replace(/#.*/, "").replace(/^\s*--\s/, "");
  const places = name === "start" ? "" : `--base-port ${9090 + distance} --data-dir ${join(folder, "data", name)}`;
  const child = spawn("bash", ["-c", `${scripts[name]} ${options} ${places}`], {
    cwd: folder,
    env: {
      PATH: process.env.PATH,
      GRPC_PORT: String(9090 + distance),
      REGION_PORT: String(9091 + distance),
      HTTP_PORT: String(8080 + distance),
      DATA_DIR: join(folder, "data", "node"),
      // Takes less processor time to start.
      THREADS: "shared",
    },
    stdio: ["ignore", "pipe", "pipe"],
  });
  let output = "";
  for (const stream of [child.stdout, child.stderr]) stream.setEncoding("utf8").on("data", (text) => (output += text));
  const kill = () => void child.kill("SIGTERM");
  process.on("exit", kill);
  const ended = new Promise<void>((resolve) => child.once("close", () => resolve()));
  const giveUpAt = performance.now() + patienceMs;
  const addresses = ports.filter((port) => port < 9000).slice(0, name === "start" ? 1 : 3);
  for (const port of addresses) {
    while (!(await isReady(port + distance, command.includes("--tls-cert")))) {
      if (child.exitCode !== null || performance.now() > giveUpAt) throw new Error(`${command}\n${output}`);
      await pause(50);
    }
  }
  const stop = async () => {
    process.off("exit", kill);
    // A second signal ends it at once.
    kill();
    await ended;
  };
  return { output: () => movePorts(output, -distance), stop };
}
