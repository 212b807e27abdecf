// The bugs that the checker of the history must find. Real nodes run bundles, which the module hook of the mutants
// cannot change. So each bug gets a copy of the server.

import { execFileSync } from "node:child_process";
import { cpSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { type Change, mutated, root } from "../../model/sim/mutants/planting.ts";
import { temporaryDirectory } from "../../support/nodes/node-process.ts";
import type { StageName } from "./stages.ts";

interface Bug extends Change {
  readonly stage: StageName;
  readonly says: RegExp;
}

export const bugs: readonly Bug[] = [
  {
    name: "a refusal names its own owner as the blocker",
    file: "actors/lock/history/attempts.ts",
    search: 'conflict?.record.owner ?? ""',
    replace: "attempt.owner",
    stage: "calm",
    says: /wrong blocker/,
  },
  {
    name: "every result is recorded as a success",
    file: "actors/lock/history/recorder.ts",
    search: "hold.result = end.result",
    replace: 'hold.result = { type: "returned" }',
    stage: "calm",
    says: /wrong result/,
  },
  {
    name: "a snapshot of the leader leaves no gap",
    file: "actors/rules/history-continuity.ts",
    search: "batch.after > stored.index",
    replace: "false",
    stage: "absence",
    says: /missing without a gap/,
  },
  {
    name: "entries that are applied again are recorded again",
    file: "actors/rules/history-continuity.ts",
    search: "batch.after > stored.index",
    replace: "batch.after !== stored.index",
    stage: "outage",
    says: /listed twice/,
  },
  {
    name: "the table says which holds last although the file is ahead",
    file: "actors/rules/history-pages.ts",
    search: "if (!isFileAhead(position, ofTable)) return ofTable;",
    replace: "return ofTable;",
    stage: "outage",
    says: /listed twice|no longer listed/,
  },
];

/** Returns the program of a server with the bug. */
export function serverWith(bug: Change): string {
  const copy = temporaryDirectory();
  const original = (path: string): string => fileURLToPath(new URL(path, root));
  const bundler = "scripts/bundle-server.ts";
  for (const path of ["src", "proto", "dist/console", "package.json", "tsconfig.json", "tsconfig.base.json", bundler]) {
    cpSync(original(path), join(copy, path), { recursive: true });
  }
  symlinkSync(original("node_modules"), join(copy, "node_modules"));
  writeFileSync(join(copy, "src", bug.file), mutated(bug));
  execFileSync(process.execPath, [join(copy, bundler)]);
  return join(copy, "dist/server/serve.cjs");
}
