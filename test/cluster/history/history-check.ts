// Starts and checks recorded runs of tests.

import { mkdirSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { type History, newHistory, operationsOf, writeHistory } from "./history.ts";
import { violations } from "./history-rules.ts";

interface Run {
  readonly locks: number;
  /** In each region. */
  readonly nodes: number;
  readonly regions?: number;
  readonly ttlMs: number;
}

/** A new history with the default settings of the service. */
export function startHistory(run: Run): History {
  const seed = Number(process.env.LOCKMGR_TEST_SEED ?? Math.floor(Math.random() * 1_000_000));
  return newHistory({ seed, git: "", rho: 0.01, epsMs: 50, electionMs: 0, regions: 1, ...run });
}

/** Fails if the history violates a rule, and saves it to a file. */
export function checkHistory(history: History): void {
  const found = violations(history);
  if (found.length === 0) return;
  const directory = join(tmpdir(), "lockmgr-histories");
  mkdirSync(directory, { recursive: true });
  const file = join(directory, `${process.pid}-${history.header.seed}.jsonl`);
  writeHistory(history, file);
  const shown = found.slice(0, 10).join("\n");
  assert.unreachable(
    `${found.length} rules broken in ${operationsOf(history).length} operations, see ${file}\n${shown}`,
  );
}
