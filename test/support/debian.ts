// Finds the servers and tools that tests need, or installs them from Debian packages. It installs only as root,
// which is usual in a container. Otherwise it names what is missing. A failed installation throws.

import { fail } from "node:assert/strict";
import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { aptOptions, fetchStep, throwIfFailed } from "./fetching.ts";
import type { Need } from "./needs.ts";
import { isInstalled } from "./run.ts";

/** The folder with a program, or what this machine lacks. */
export type Found = { readonly folder: string; readonly reason: "" } | { readonly folder: null; readonly reason: Need };

interface Wanted {
  readonly program: string;
  readonly need: Need;
  /** By default, the name of the need. */
  readonly package?: string;
  /** Folders that are not on the PATH. */
  readonly folders: () => readonly string[];
}

const postgresRoot = "/usr/lib/postgresql";

export const postgres: Wanted = {
  program: "initdb",
  need: "postgresql",
  // Debian installs several versions next to each other, outside the PATH.
  folders: () => {
    if (!existsSync(postgresRoot)) return [];
    const versions = readdirSync(postgresRoot).sort((one, other) => Number(other) - Number(one));
    return versions.map((version) => join(postgresRoot, version, "bin"));
  },
};

export const pgbouncer: Wanted = { program: "pgbouncer", need: "pgbouncer", folders: () => ["/usr/sbin"] };

export const redis: Wanted = { program: "redis-server", need: "redis-server", folders: () => [] };

export const chromium: Wanted = { program: "chromium", need: "chromium", folders: () => [] };

export const nginx: Wanted = { program: "nginx", need: "nginx", folders: () => ["/usr/sbin"] };

export const haproxy: Wanted = { program: "haproxy", need: "haproxy", folders: () => ["/usr/sbin"] };

export const tinyproxy: Wanted = {
  program: "tinyproxy",
  need: "tinyproxy",
  package: "tinyproxy-bin",
  folders: () => [],
};

export const iproute: Wanted = { program: "ip", need: "iproute2", folders: () => ["/usr/sbin", "/sbin"] };

export const zsh: Wanted = { program: "zsh", need: "zsh", folders: () => [] };

export const fish: Wanted = { program: "fish", need: "fish", folders: () => [] };

export const zookeeper: Wanted = {
  program: "zkServer.sh",
  need: "zookeeper",
  folders: () => ["/usr/share/zookeeper/bin"],
};

/** Finds a program, or installs its package as root. */
export async function findOrInstall(wanted: Wanted): Promise<Found> {
  const found = find(wanted);
  if (found !== null) return found;
  if (process.getuid?.() !== 0 || !isInstalled("apt-get")) return { folder: null, reason: wanted.need };
  const name = wanted.package ?? wanted.need;
  for (const args of [["update"], ["install", "--no-install-recommends", "--yes", name]]) {
    throwIfFailed(await fetchStep("apt-get", [...aptOptions, ...args], { env: { DEBIAN_FRONTEND: "noninteractive" } }));
  }
  return find(wanted) ?? fail(`${name} is installed, but has no ${wanted.program}`);
}

function find({ program, folders }: Wanted): Found | null {
  const path = (process.env.PATH ?? "").split(":").filter((folder) => folder !== "");
  const folder = [...folders(), ...path].find((candidate) => existsSync(join(candidate, program)));
  return folder === undefined ? null : { folder, reason: "" };
}
