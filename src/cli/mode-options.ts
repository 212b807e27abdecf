// The options of all commands that acquire a lock: mode, owner and metadata.

import type { Command } from "commander";
import type { ModeOptions } from "../client/index.ts";
import { type Call, textOf, wholeNumber } from "./command.ts";
import { usageError } from "./exit.ts";

export const addModeOptions = (command: Command): Command =>
  command
    .option("--shared", "acquire a shared lock (the read side of a read-write lock)")
    .option("-n, --permits <n>", "number of semaphore permits to acquire; requires --limit (default: 1)")
    .option("--limit <n>", "total number of semaphore permits; if holders differ, the lowest limit applies")
    .option("--owner <name>", "owner name shown to other clients (default: user@host)")
    .option("--metadata <text>", "metadata stored with the lock and shown to other clients");

export function modeOf(call: Call): ModeOptions {
  const [permits, limit] = [textOf(call, "permits"), textOf(call, "limit")];
  if (permits === "" && limit === "") return call.options.shared === true ? { mode: "shared" } : { mode: "exclusive" };
  if (call.options.shared === true) throw usageError("--shared cannot be combined with -n or --limit");
  if (limit === "") throw usageError("-n needs --limit, the total number of permits; to not wait, use run -w 0");
  return {
    mode: "semaphore",
    permits: permits === "" ? 1 : wholeNumber(permits, "-n", { min: 1 }),
    limit: wholeNumber(limit, "--limit", { min: 1 }),
  };
}

/** Only those that were given. */
export const ownerAndMetadata = (call: Call): { readonly owner?: string; readonly metadata?: string } => ({
  ...(textOf(call, "owner") === "" ? {} : { owner: textOf(call, "owner") }),
  ...(textOf(call, "metadata") === "" ? {} : { metadata: textOf(call, "metadata") }),
});
