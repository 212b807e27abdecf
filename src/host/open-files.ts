// Each client connection takes a file descriptor. If clients took all of them, storage could not open its files, and
// peers could not connect. Node.js limits only the connections of one server, but a node has two ports, and can serve
// them from several threads.
//
// So this file reserves descriptors for storage and peers, and lets all servers share the rest. Each port leaves the
// other a part, so that leaked connections on one do not close both. A getter for `maxConnections` makes Node.js
// consult this budget for each new connection.

import { readFileSync } from "node:fs";
import type { Server } from "node:net";
import { getEnvironmentData, setEnvironmentData } from "node:worker_threads";
import type { Logger } from "pino";
import type { Settings } from "../config/settings.ts";
import { limitLines } from "./logger.ts";

type Limits = Pick<Settings, "connectionsMax" | "ioThreads">;

/** For the event loops, the data files, the members, and 64 unknown callers at REGION_PORT. */
const reserveOf = ({ ioThreads }: Limits, limit: number): number => Math.min(248 + 8 * ioThreads, Math.ceil(limit / 2));
const portShareMax = 15 / 16;
const sharedKey = "lockmgr.files";
const slots = { grpc: 0, http: 1 } as const;

interface Budget {
  readonly total: number;
  /** The connections of each port. */
  readonly used: Int32Array;
}

/** The soft limit, which Node.js has raised to the hard one. Infinite if the system has none. */
function openFilesMax(): number {
  let limit: unknown;
  try {
    limit = /^Max open files +(\d+)/m.exec(readFileSync("/proc/self/limits", "utf8"))?.[1];
  } catch {
    // This is much slower.
    const report = process.report.getReport() as { userLimits?: { open_files?: { soft: unknown } } };
    limit = report.userLimits?.open_files?.soft;
  }
  return Number(limit) || Number.POSITIVE_INFINITY;
}

export function fileLimitWarnings(limits: Limits, limit = openFilesMax()): readonly string[] {
  const [connections, available] = [2 * limits.connectionsMax, limit - reserveOf(limits, limit)];
  if (available >= connections) return [];
  const needed = connections + reserveOf(limits, Number.POSITIVE_INFINITY);
  return [
    `the limit of ${limit} open files allows only ${available} client connections: ` +
      `raise it to ${needed} (ulimit -n), or lower CONNECTIONS_MAX to ${Math.floor(available / 2)}`,
  ];
}

/** The main thread calls this before it creates the workers. */
export function shareFileBudget(limits: Limits): void {
  const limit = openFilesMax();
  const budget: Budget = { total: limit - reserveOf(limits, limit), used: new Int32Array(new SharedArrayBuffer(8)) };
  setEnvironmentData(sharedKey, budget);
}

/** Makes the server close new connections beyond `connectionsMax` or the budget. */
export function limitConnections(server: Server, port: keyof typeof slots, connectionsMax: number, log: Logger): void {
  const unlimited: Budget = { total: Number.POSITIVE_INFINITY, used: new Int32Array(2) };
  const { total, used } = (getEnvironmentData(sharedKey) as Budget | undefined) ?? unlimited;
  const usedBy = (name: keyof typeof slots): number => Atomics.load(used, slots[name]);
  const isSpent = (): boolean => usedBy("grpc") + usedBy("http") >= total || usedBy(port) >= total * portShareMax;
  // Node.js reads this before it accepts a connection.
  Object.defineProperty(server, "maxConnections", { get: () => (isSpent() ? 0 : connectionsMax) });
  const onClose = (): void => void Atomics.sub(used, slots[port], 1);
  const warn = limitLines(log, { linesMax: 1 });
  server.on("drop", () => warn({ port, limit: isSpent() ? "open files" : "CONNECTIONS_MAX" }, "connection rejected"));
  server.on("connection", (socket) => {
    Atomics.add(used, slots[port], 1);
    socket.on("close", onClose);
  });
}
