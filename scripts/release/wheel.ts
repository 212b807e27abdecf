// Packs the server of the archive as the wheel `lockmgr-server` (PEP 427). It needs no Python.

import { createHash } from "node:crypto";
import { readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import type { ZippableFile } from "fflate";
import { root } from "../setup.ts";
import { homepageOf } from "./repository.ts";
import { platformTag } from "./wheel-platform.ts";

interface Member {
  readonly bytes: Buffer;
  readonly isExecutable: boolean;
}

const copyOf = (path: string): Member => ({
  bytes: readFileSync(path),
  isExecutable: (statSync(path).mode & 0o100) !== 0,
});
const textOf = (...lines: string[]): Member => ({ bytes: Buffer.from(`${lines.join("\n")}\n`), isExecutable: false });

/** Writes the wheel of `tree`, which has bin/lockmgr, to `folder`, and returns its path. */
export function writeWheel(tree: string, folder: string, address: string | undefined): string {
  // A fresh clone has fflate only after the build.
  const { zipSync }: typeof import("fflate") = createRequire(import.meta.url)("fflate");
  const { version } = JSON.parse(readFileSync(join(root, "package.json"), "utf8"));
  const files: Record<string, Member> = {};
  for (const path of readdirSync(tree, { recursive: true, encoding: "utf8" }).sort()) {
    if (statSync(join(tree, path)).isFile()) files[`lockmgr_server/server/${path}`] = copyOf(join(tree, path));
  }
  for (const path of ["lockmgr_server/__init__.py", "lockmgr_server/py.typed"]) {
    files[path] = copyOf(join(root, "packages/wheel", path));
  }
  const tag = `py3-none-${platformTag(Object.values(files).map(({ bytes }) => bytes))}`;
  const name = `lockmgr_server-${version}`;
  files[`${name}.dist-info/METADATA`] = textOf(
    "Metadata-Version: 2.1",
    "Name: lockmgr-server",
    `Version: ${version}`,
    "Summary: The server and the command line of lockmgr, a distributed lock service.",
    "License: MIT. The licences of Node.js and the libraries are in lockmgr_server/server.",
    "Requires-Python: >=3.15",
    ...(address === undefined ? [] : [`Project-URL: Repository, ${homepageOf(address)}`]),
  );
  files[`${name}.dist-info/WHEEL`] = textOf(
    "Wheel-Version: 1.0",
    "Generator: lockmgr",
    "Root-Is-Purelib: false",
    `Tag: ${tag}`,
  );
  files[`${name}.dist-info/entry_points.txt`] = textOf("[console_scripts]", "lockmgr = lockmgr_server:_main");
  files[`${name}.dist-info/RECORD`] = textOf(...Object.entries(files).map(recordOf), `${name}.dist-info/RECORD,,`);

  const wheel = join(folder, `${name}-${tag}.whl`);
  writeFileSync(wheel, zipSync(Object.fromEntries(Object.entries(files).map(zipEntryOf))));
  return wheel;
}

const recordOf = ([path, { bytes }]: [string, Member]) =>
  `"${path.replaceAll('"', '""')}",sha256=${createHash("sha256").update(bytes).digest("base64url")},${bytes.length}`;

/** Installers take the mode only from entries of Unix (3) that are marked as regular files. */
const zipEntryOf = ([path, { bytes, isExecutable }]: [string, Member]): [string, ZippableFile] => [
  path,
  [bytes, { os: 3, attrs: (isExecutable ? 0o100755 : 0o100644) * 2 ** 16 }],
];
