// How the work under a lock has ended, as its release tells the history (G7).

import type { RunResult } from "../../transport/generated/lockmgr/v1/lock.ts";

/** Null: unknown, so nothing is recorded. */
export type WorkResult = NonNullable<RunResult["outcome"]> | null;

export const returned: WorkResult = { $case: "returned", value: true };

const typeBytesMax = 128;

/** Takes only the name of the class, because all else in an error may be a secret. */
export function thrown(error: unknown): WorkResult {
  const name = classNameOf(error);
  const bytes = Buffer.alloc(typeBytesMax);
  // `write` leaves out a character that does not fit.
  const size = bytes.write(typeof name === "string" && name !== "" ? name : typeof error);
  return { $case: "errorType", value: bytes.toString("utf8", 0, size) };
}

function classNameOf(error: unknown): unknown {
  try {
    return typeof error === "object" ? error?.constructor?.name : undefined;
  } catch {
    return undefined; // A proxy or a getter must not replace the error.
  }
}

/** The result of two parts of some work. The first failure counts, and an unknown part is no success. */
export const combined = (first: WorkResult, second: WorkResult): WorkResult =>
  first?.$case === "errorType" || second?.$case === "returned" ? first : second;
