// Starts and checks recorded runs of tests.

import { mkdirSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { newRecording, operationsOf, type Recording, writeRecording } from "./recording.ts";
import { violations } from "./recording-rules.ts";

interface Run {
  readonly locks: number;
  /** In each region. */
  readonly nodes: number;
  readonly regions?: number;
  readonly ttlMs: number;
}

/** A new recording with the default settings of the service. */
export function startRecording(run: Run): Recording {
  const seed = Number(process.env.LOCKMGR_TEST_SEED ?? Math.floor(Math.random() * 1_000_000));
  return newRecording({ seed, git: "", rho: 0.01, epsMs: 50, electionMs: 0, regions: 1, ...run });
}

/** Fails if the recording violates a rule, and saves it to a file. */
export function checkRecording(recording: Recording): void {
  const found = violations(recording);
  if (found.length === 0) return;
  const directory = join(tmpdir(), "lockmgr-recordings");
  mkdirSync(directory, { recursive: true });
  const file = join(directory, `${process.pid}-${recording.header.seed}.jsonl`);
  writeRecording(recording, file);
  const shown = found.slice(0, 10).join("\n");
  assert.unreachable(
    `${found.length} rules broken in ${operationsOf(recording).length} operations, see ${file}\n${shown}`,
  );
}
