// Finds the servers and tools that tests need, or installs them from Debian packages. It installs only as root,
// which is usual in a container. Otherwise it returns the command to run.

import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { aptOptions, fetchStep } from "./fetching.ts";
import { isInstalled } from "./run.ts";

/** The folder with a program, or the reason why it was not found. */
export type Found =
  | { readonly folder: string; readonly reason: "" }
  | { readonly folder: null; readonly reason: string };

interface Wanted {
  readonly program: string;
  readonly package: string;
  /** Folders that are not on the PATH. */
  readonly folders: () => readonly string[];
}

const postgresRoot = "/usr/lib/postgresql";

export const postgres: Wanted = {
  program: "initdb",
  package: "postgresql",
  // Debian installs several versions next to each other, outside the PATH.
  folders: () => {
    if (!existsSync(postgresRoot)) return [];
    const versions = readdirSync(postgresRoot).sort((one, other) => Number(other) - Number(one));
    return versions.map((version) => join(postgresRoot, version, "bin"));
  },
};

export const pgbouncer: Wanted = { program: "pgbouncer", package: "pgbouncer", folders: () => ["/usr/sbin"] };

export const redis: Wanted = { program: "redis-server", package: "redis-server", folders: () => [] };

export const chromium: Wanted = { program: "chromium", package: "chromium", folders: () => [] };

export const nginx: Wanted = { program: "nginx", package: "nginx", folders: () => ["/usr/sbin"] };

export const haproxy: Wanted = { program: "haproxy", package: "haproxy", folders: () => ["/usr/sbin"] };

export const tinyproxy: Wanted = { program: "tinyproxy", package: "tinyproxy-bin", folders: () => [] };

export const iproute: Wanted = { program: "ip", package: "iproute2", folders: () => ["/usr/sbin", "/sbin"] };

/** Finds a program, or installs its package as root. */
export async function findOrInstall(wanted: Wanted): Promise<Found> {
  const found = find(wanted);
  if (found !== null) return found;
  const install = ["install", "--no-install-recommends", wanted.package];
  if (process.getuid?.() !== 0 || !isInstalled("apt-get")) {
    return { folder: null, reason: `${wanted.program} is not installed: apt-get ${install.join(" ")}` };
  }
  for (const args of [["update"], [...install, "--yes"]]) {
    const problem = await fetchStep("apt-get", [...aptOptions, ...args], {
      env: { DEBIAN_FRONTEND: "noninteractive" },
    });
    if (problem !== null) return { folder: null, reason: problem };
  }
  return find(wanted) ?? { folder: null, reason: `${wanted.package} is installed, but has no ${wanted.program}` };
}

function find({ program, folders }: Wanted): Found | null {
  const path = (process.env.PATH ?? "").split(":").filter((folder) => folder !== "");
  const folder = [...folders(), ...path].find((candidate) => existsSync(join(candidate, program)));
  return folder === undefined ? null : { folder, reason: "" };
}
