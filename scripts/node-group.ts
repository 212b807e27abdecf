// Shared by `npm run cluster` and `npm run regions`: starts several nodes on this machine, prints their logs, and stops
// them on Ctrl-C. A node that ends is not restarted, to show how the others continue.

import type { ChildProcess } from "node:child_process";
import { join } from "node:path";
import { createInterface } from "node:readline";
import type { Readable } from "node:stream";
import { type ParseArgsOptionsConfig, parseArgs } from "node:util";
import { hasGroups, spawnGroup } from "./processes.ts";
import { root } from "./setup.ts";

/** Under npm, Ctrl-C arrives twice: from the terminal, and shortly afterwards from npm. */
const sameSignalMs = 2_000;

export const host = "127.0.0.1";

/** Reads the arguments. Ends the process if there is `--help` or an unknown option. */
export function readArguments<const Options extends ParseArgsOptionsConfig>(options: Options, usage: string) {
  if (process.argv.includes("--help")) {
    console.log(usage);
    process.exit(0);
  }
  try {
    return parseArgs({ options }).values;
  } catch (error) {
    stopWith((error as Error).message, usage);
  }
}

export function stopWith(problem: string, usage: string): never {
  console.error(`${problem}\n\n${usage}`);
  process.exit(64);
}

/** The ports of a node, derived from its gRPC port. */
export const portsFrom = (grpcPort: number) => ({ grpcPort, httpPort: grpcPort - 1010, regionPort: grpcPort + 1 });

export const portVariables = ({ grpcPort, httpPort, regionPort }: ReturnType<typeof portsFrom>) => ({
  GRPC_PORT: String(grpcPort),
  HTTP_PORT: String(httpPort),
  REGION_PORT: String(regionPort),
});

type Row = readonly string[];

/** A text table; the first row is the heading. */
export function tableOf(rows: readonly [Row, ...Row[]]): string {
  const widths = rows[0].map((_, column) => Math.max(...rows.map((row) => row[column]?.length ?? 0)));
  const lineOf = (row: Row) => row.map((cell, column) => cell.padEnd(widths[column] ?? 0)).join("  ");
  return rows.map((row) => lineOf(row).trimEnd()).join("\n");
}

interface LocalNode {
  readonly name: string;
  readonly env: Readonly<Record<string, string>>;
}

/** Runs the nodes. This process ends when all nodes have ended. */
export function runNodes(nodes: readonly LocalNode[], { atEnd = () => {} } = {}): void {
  const children = new Map<string, ChildProcess>();
  let stoppingSince = 0;

  function start({ name, env }: LocalNode): void {
    const child = spawnGroup(process.execPath, ["--enable-source-maps", join(root, "scripts", "launch.ts"), "start"], {
      stdio: ["ignore", "pipe", "pipe"],
      // As with `npm start`, a node ends with its parent process.
      env: { ...process.env, ...env, npm_lifecycle_event: "start" },
    });
    children.set(name, child);
    const say = (line: string) => console.log(`${name}  ${line}`);
    say(`process ${child.pid}`);
    createInterface({ input: child.stdout as Readable }).on("line", (line) => say(condensed(line)));
    createInterface({ input: child.stderr as Readable }).on("line", say);
    child.on("close", (code, signal) => {
      children.delete(name);
      say(stoppingSince > 0 && code === 0 ? "stopped" : `ended with ${code ?? signal}`);
      if (children.size === 0) process.exit(stoppingSince > 0 ? 0 : 1);
    });
  }

  /** Stops all nodes. The second call kills them. */
  function stopAll(signal: NodeJS.Signals): void {
    const now = Date.now();
    const again = stoppingSince > 0;
    if (again && now - stoppingSince < sameSignalMs) return;
    if (!again) {
      console.log("\nstopping all nodes");
      stoppingSince = now;
    }
    // Without process groups, Ctrl-C has reached the nodes as well, and every signal would kill them at once.
    if (!hasGroups && !again && signal === "SIGINT") return;
    for (const child of children.values()) child.kill(again ? "SIGKILL" : "SIGTERM");
  }

  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, stopAll);
  process.on("exit", atEnd);
  for (const node of nodes) start(node);
}

interface LogEntry {
  readonly level: number;
  readonly time: number | string;
  readonly err?: { readonly message: string };
  readonly [key: string]: unknown;
}

/** A log line as text, without node and region. */
function condensed(line: string): string {
  let entry: LogEntry;
  try {
    entry = JSON.parse(line);
  } catch {
    return line;
  }
  const { level, time, node: _, region: __, actor, msg, err, ...rest } = entry;
  const levels: Record<number, string> = { 10: "trace", 20: "debug", 30: "info", 40: "warn", 50: "error", 60: "fatal" };
  const details = Object.entries(rest).map(
    ([key, value]) => `${key}=${typeof value === "object" ? JSON.stringify(value) : value}`,
  );
  const clock = new Date(time).toISOString().slice(11, 23);
  return [clock, (levels[level] ?? "").padEnd(5), actor, msg, err?.message, ...details]
    .filter((part) => part)
    .join(" ");
}
