// Small in-memory file systems for the data of nodes. They are mounted in a separate mount namespace, which a child
// process keeps alive until its standard input is closed. So they are unmounted when the test ends in any way, even
// by kill -9. This process and its nodes access them through /proc.

import { spawn } from "node:child_process";
import { closeSync, mkdirSync, openSync, rmSync, statfsSync, writeSync } from "node:fs";
import { join } from "node:path";
import { planSites, removeDirectory, type Site, temporaryDirectory } from "./node-process.ts";

export interface SmallDisk {
  /** A site with its data on this disk. */
  readonly site: Site;
  /** Writes a file until at most `freeShare` (0 to 1) of the disk is free. */
  readonly fill: (freeShare: number) => void;
  /** Removes that file. */
  readonly empty: () => void;
}

interface SmallDisks {
  readonly disks: readonly SmallDisk[];
  readonly unmount: () => Promise<void>;
}

const diskBytes = 32 * 1024 * 1024;

/** Mounts a disk for each of `count` nodes. It needs namespaces. */
export async function mountSmallDisks(count: number): Promise<SmallDisks> {
  const directory = temporaryDirectory();
  const sites = await planSites(count, directory);
  for (const { dataDir } of sites) mkdirSync(dataDir);
  const mounts = sites.map(({ dataDir }) => `mount -t tmpfs -o size=${diskBytes} lockmgr-test '${dataDir}'`);
  const script = [...mounts, "echo mounted", "exec cat"].join(" && ");
  const asRoot = process.getuid?.() === 0 ? [] : ["--map-root-user"];
  const keeper = spawn("unshare", [...asRoot, "--mount", "--propagation", "private", "sh", "-c", script], {
    stdio: ["pipe", "pipe", "pipe"],
  });
  let errorOutput = "";
  keeper.stderr.setEncoding("utf8").on("data", (text: string) => {
    errorOutput += text;
  });
  const ended = new Promise<string>((resolve) => {
    keeper.once("error", ({ message }) => resolve(message));
    keeper.once("close", () => resolve(errorOutput.trim()));
  });
  const mounted = new Promise<null>((resolve) => keeper.stdout.once("data", () => resolve(null)));
  const problem = await Promise.race([mounted, ended]);
  if (problem !== null) {
    removeDirectory(directory);
    throw new Error(`cannot mount a small disk: ${problem}`);
  }
  const root = `/proc/${keeper.pid}/root`;
  return {
    disks: sites.map((site) => smallDisk(site, join(root, site.dataDir))),
    unmount: async () => {
      keeper.stdin.end();
      await ended;
      removeDirectory(directory);
    },
  };
}

function smallDisk(site: Site, mountPoint: string): SmallDisk {
  const ballast = join(mountPoint, "ballast");
  const dataDir = join(mountPoint, "data");
  return {
    site: { ...site, dataDir, env: { ...site.env, DATA_DIR: dataDir } },
    fill: (freeShare) => {
      const file = openSync(ballast, "a");
      const block = Buffer.alloc(4_096);
      try {
        for (;;) {
          const { blocks, bavail } = statfsSync(mountPoint);
          if (bavail <= blocks * freeShare) return;
          writeSync(file, block);
        }
      } finally {
        closeSync(file);
      }
    },
    empty: () => rmSync(ballast, { force: true }),
  };
}
