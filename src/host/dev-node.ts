// What `--dev` adds to a real node: defaults for tests, a temporary directory, one line with its addresses, and an end
// together with the process that has started it.

import { randomUUID } from "node:crypto";
import { rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Settings } from "../config/settings.ts";
import { writeAll } from "../system/descriptors.ts";
import { clientAddresses } from "./banner.ts";

const stdout = 1;
const parentCheckMs = 200;
const parent = process.ppid;

/** Replaces the environment of the process. Flags still take precedence. One thread starts fastest. */
export const devEnvironment = {
  GRPC_PORT: "0",
  HTTP_PORT: "0",
  REGION_PORT: "0",
  DATA_DIR: join(tmpdir(), `lockmgr-dev-${randomUUID()}`),
  LOG_LEVEL: "warn",
  AUDIT: "off",
  THREADS: "shared",
} as const;

/** Windows has no signal that a process could send to itself and then handle. */
const stop = (): void => void process.emit("SIGTERM", "SIGTERM");

/** Must be called before the node starts. */
export function beginDevNode(): void {
  // Never a directory from `--data-dir`.
  process.on("exit", () => rmSync(devEnvironment.DATA_DIR, { recursive: true, force: true }));
  const watch = setInterval(() => {
    if (isParentAlive()) return;
    clearInterval(watch);
    stop();
  }, parentCheckMs).unref();
}

function isParentAlive(): boolean {
  // Other systems give an orphan a new parent.
  if (process.platform !== "win32") return process.ppid === parent;
  try {
    return process.kill(parent, 0);
  } catch (error) {
    return (error as NodeJS.ErrnoException).code !== "ESRCH";
  }
}

/** If the line has no reader, the parent may have ended before this process knew its id. */
export function announce(settings: Settings): void {
  if (writeAll(stdout, `${JSON.stringify(clientAddresses(settings))}\n`) !== null) stop();
}
