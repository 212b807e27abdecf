// The file in which one step of a pipeline leaves its ticket for the next. A detach records no result, so the text also
// carries the exit code of the first step that failed. Without it, a rollback would be recorded as a success.

import { lstatSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { readText } from "../system/text-files.ts";
import { CommandError, exitCodes } from "./exit.ts";

export interface StepTicket {
  /** The ticket as the service has issued it. */
  readonly ticket: string;
  /** The exit code of the first step that failed; 0 if none did. */
  readonly exitCode: number;
}

/** A ticket has no dot. The service rejects any other ending as damage. */
const afterFailure = /^(.+)\.exit-([1-9]\d?|1\d\d|2[0-4]\d|25[0-5])$/;

export function parseTicket(text: string): StepTicket {
  const [, ticket = text, exitCode = "0"] = afterFailure.exec(text) ?? [];
  return { ticket, exitCode: Number(exitCode) };
}

/** The fencing token of the ticket's grant (see `writeTicket`). Null for a text that no service has issued. */
export function tokenOf(ticket: string): number | null {
  if (!/^lmt1[\w-]{40}$/.test(ticket)) return null;
  const token = Number(Buffer.from(ticket.slice(4), "base64url").readBigUInt64BE(8));
  return token > 0 && Number.isSafeInteger(token) ? token : null;
}

export const saveTicket = (file: string, { ticket, exitCode }: StepTicket): void =>
  replace(file, exitCode === 0 ? `${ticket}\n` : `${ticket}.exit-${exitCode}\n`);

export const clearTicket = (file: string): void => replace(file, "");

/** Null if the file is missing or empty. */
export function readTicket(file: string): StepTicket | null {
  try {
    const text = readText(file).trim();
    return text === "" ? null : parseTicket(text);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return null;
    throw new CommandError("IO", exitCodes.io, `cannot read the ticket in ${file}: ${(error as Error).message}`);
  }
}

/** A reader sees the old text or the new one, never a part. */
function replace(file: string, text: string): void {
  const partial = `${file}.${crypto.randomUUID()}.partial`;
  try {
    // The rename would replace a device or a link such as /dev/stdout, instead of writing to it.
    const former = lstatSync(file, { throwIfNoEntry: false });
    if (former?.isFile() === false) throw new Error("it is not a regular file");
    try {
      writeFileSync(partial, text, { flag: "wx", flush: true, mode: former?.mode });
      renameSync(partial, file);
    } finally {
      rmSync(partial, { force: true });
    }
  } catch (error) {
    throw new CommandError("IO", exitCodes.io, `cannot save the ticket in ${file}: ${(error as Error).message}`);
  }
}
