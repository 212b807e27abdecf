// The result of a run below level 7, which is a text. `lockmgr run` appends it to the metadata, behind a NUL, which no
// argument of a program can contain. The history stores it as the `reason` of the hold. No other file knows this form.

import type { HoldRecord, RunResult } from "./history.ts";

const separator = "\0lockmgr run: ";

/** The metadata that tells a cluster below level 7 how a command has ended. */
export const withOldResult = (metadata: string, result: { exitCode: number } | { signal: string }): string =>
  metadata + separator + ("signal" in result ? `signal ${result.signal}` : `exit code ${result.exitCode}`);

function resultOf(text: string): RunResult | undefined {
  const [, code, signal] = /^(?:exit code (\d{1,3})|signal (SIG[A-Z\d]{1,12}))$/.exec(text) ?? [];
  if (code !== undefined) return { type: "exited", code: Number(code) };
  return signal === undefined ? undefined : { type: "signalled", signal };
}

/** The `reason` that stores the result in this metadata. Empty if it has none. */
export function oldReasonIn(metadata: string): string {
  const start = metadata.lastIndexOf(separator);
  const text = start === -1 ? "" : metadata.slice(start + separator.length);
  return text === "" || resultOf(text) === undefined ? "" : text;
}

/** The hold with its result as a field, if its `reason` is one. The reason of a force-release is free text. */
export function withTypedResult(hold: HoldRecord): HoldRecord {
  const result = hold.reason === "" || hold.how === "forced" ? undefined : resultOf(hold.reason);
  return result === undefined ? hold : { ...hold, result, reason: "" };
}
