// Changes the files of a cluster's directory together. All are written under temporary names before the first one is
// replaced, so a full disk or a missing permission changes nothing, and a running node never reads half a file.

import { randomUUID } from "node:crypto";
import {
  chmodSync,
  chownSync,
  existsSync,
  mkdirSync,
  readdirSync,
  realpathSync,
  renameSync,
  rmdirSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { basename, dirname, join, resolve } from "node:path";
import { CommandError, exitCodes } from "../exit.ts";

/** Texts by their paths within the directory, in the order in which they are replaced. `NAME/` is an empty folder. */
export type Files = Record<string, string>;

const ioError = (message: string): CommandError => new CommandError("IO", exitCodes.io, message);

/** Runs `work` while no other command changes the directory. Creates the directory, and removes it after a failure. */
export async function exclusively<Result>(directory: string, work: () => Promise<Result>): Promise<Result> {
  const marker = join(directory, markerName);
  let created: string | undefined;
  try {
    created = mkdirSync(directory, { recursive: true });
    writeFileSync(marker, "", { flag: "wx" });
  } catch (error) {
    const { code, path, message } = error as NodeJS.ErrnoException;
    const isBusy = code === "EEXIST" && path === marker;
    throw ioError(isBusy ? `another command is changing ${directory}; if none runs, remove ${marker}` : message);
  }
  try {
    return await work();
  } catch (error) {
    if (created !== undefined) removeEmpty(marker, created);
    throw error instanceof Error && "syscall" in error ? ioError(error.message) : error;
  } finally {
    rmSync(marker, { force: true });
  }
}

export const markerName = ".changing";

/** Removes the marker and its parents up to `top`, unless another program has put something there. */
function removeEmpty(marker: string, top: string): void {
  rmSync(marker);
  let path = resolve(dirname(marker));
  for (; path.startsWith(resolve(top)) && readdirSync(path).length === 0; path = dirname(path)) rmdirSync(path);
}

export function writeFiles(directory: string, files: Files): void {
  const created: string[] = [];
  const stage = ([name, text]: [string, string]) => {
    const path = join(directory, name);
    const isFolder = name.endsWith("/");
    const folder = mkdirSync(isFolder ? path : dirname(path), { recursive: true, mode: 0o700 });
    if (folder !== undefined) created.push(folder);
    if (isFolder) return [];
    const former = statSync(path, { throwIfNoEntry: false });
    if (former?.isFile() === false) throw ioError(`${path} is not a file`);
    const target = former === undefined ? path : realpathSync(path);
    const temporary = join(dirname(target), `.${basename(target)}.${randomUUID()}`);
    created.push(temporary);
    writeFileSync(temporary, text, { flag: "wx", mode: name.endsWith(".pem") ? 0o644 : 0o600, flush: true });
    if (former !== undefined) {
      // A node that runs as another user must still be able to read the file.
      chownSync(temporary, former.uid, former.gid);
      chmodSync(temporary, former.mode & (name.endsWith(".key") ? 0o660 : 0o666));
    }
    return { temporary, target };
  };
  const replaced: string[] = [];
  try {
    for (const { temporary, target } of Object.entries(files).flatMap(stage)) {
      renameSync(temporary, target);
      replaced.push(target);
    }
  } catch (error) {
    for (const path of created) rmSync(path, { recursive: true, force: true });
    const changed = replaced.filter((path) => existsSync(path)).join(", ");
    throw ioError(
      `${(error as Error).message}; ${changed ? `only these have changed: ${changed}` : "nothing has changed"}`,
    );
  }
}
