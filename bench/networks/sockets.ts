// Reads from /proc which TCP sockets a process has. All programs of the simulated network share one address, so only
// the owner of a socket tells which machine has sent a packet.

import { existsSync, readdirSync, readFileSync, readlinkSync } from "node:fs";

export interface Socket {
  readonly pid: number;
  readonly localPort: number;
  /** 0 for a socket that listens. */
  readonly remotePort: number;
}

export function socketsOf(pids: readonly number[]): Socket[] {
  const owners = new Map(pids.flatMap((pid) => openFilesOf(pid).map((file) => [file, pid] as const)));
  const portOf = (address = "") => Number.parseInt(address.slice(-4), 16);
  return ["/proc/net/tcp", "/proc/net/tcp6"]
    .filter((table) => existsSync(table))
    .flatMap((table) => readFileSync(table, "utf8").split("\n"))
    .flatMap((line) => {
      const [, local, remote, , , , , , , inode] = line.trim().split(/ +/);
      const pid = owners.get(`socket:[${inode}]`);
      return pid === undefined ? [] : [{ pid, localPort: portOf(local), remotePort: portOf(remote) }];
    });
}

export const openFilesOf = (pid: number): string[] =>
  unlessGone(() => readdirSync(`/proc/${pid}/fd`)).flatMap((file) =>
    unlessGone(() => [readlinkSync(`/proc/${pid}/fd/${file}`)]),
  );

/** A file can be closed, and a process can end, while they are read. */
function unlessGone(read: () => string[]): string[] {
  try {
    return read();
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return [];
    throw error;
  }
}
