// `acquire --detach` and `release --ticket`: the producer's side of a hand-over. `release --ticket-file`: the cleanup
// of a pipeline. A ticket names one grant, so a spent one never releases the lock of a later holder.

import type { Wanted } from "../../client/index.ts";
import { type Call, durationOf } from "../command.ts";
import { connectTo, withClient } from "../connection.ts";
import { CommandError, exitCodes, failureOf, signalBase, usageError } from "../exit.ts";
import { ownerAndMetadata } from "../mode-options.ts";
import { printOrRelease } from "../output.ts";
import { catchInterrupts, signalNumbers } from "../signals.ts";
import { readTicket } from "../ticket-file.ts";

export async function detach(call: Call, locks: readonly Wanted[]): Promise<number> {
  const { metadata = "", ...owner } = ownerAndMetadata(call);
  const forMs = durationOf(call, "detach", "--detach");
  let isClosing = false;
  // Closing names the locks that are left behind.
  const warn = (text: string) => isClosing && call.output.note(text.replace(/^lockmgr: /, ""));
  const sdk = await import("../../client/index.ts");
  const client = await connectTo(call.shared, { ...owner, logger: { warn } });
  // A signal must not leave a lock whose ticket was never printed.
  const interrupts = catchInterrupts(["SIGINT", "SIGTERM", "SIGHUP"]);
  try {
    const ticket = await sdk.acquireTicket(client, locks, forMs, {
      metadata,
      waitMs: 0,
      signal: interrupts.signal,
    });
    await printOrRelease(
      call.output,
      (output) => output.either({ ticket }, () => output.line(ticket)),
      () => sdk.releaseTicket(client, ticket),
    );
    return exitCodes.done;
  } catch (error) {
    const signal = interrupts.first();
    if (signal !== null) return signalBase + signalNumbers[signal];
    const { code, message } = failureOf(error, "acquire --detach");
    throw code === "INVALID" ? usageError(message) : error;
  } finally {
    isClosing = true;
    await client.close();
  }
}

export async function releaseTicket(call: Call, ticket: string): Promise<undefined> {
  rejectLockName(call, "--ticket");
  const sdk = await import("../../client/index.ts");
  await withClient(call.shared, {}, (client) => sdk.releaseTicket(client, ticket));
  call.output.either({ released: true }, () => call.output.line("released"));
}

export async function releaseTicketFiles(call: Call, files: readonly string[]): Promise<undefined> {
  rejectLockName(call, "--ticket-file");
  // One bad file must not keep the lock of another one held.
  const results = await Promise.allSettled(files.map((file) => releaseTicketIn(call, file)));
  let released = false;
  for (const result of results) {
    if (result.status === "rejected") throw result.reason;
    released ||= result.value;
  }
  call.output.either({ released }, () => call.output.line(released ? "released" : "nothing to release"));
}

/** Resolves with whether the file had a ticket that still held its locks. */
async function releaseTicketIn(call: Call, file: string): Promise<boolean> {
  const saved = readTicket(file);
  if (saved === null) return false;
  const sdk = await import("../../client/index.ts");
  try {
    await withClient(call.shared, {}, (client) => sdk.releaseTicket(client, saved.ticket));
    return true;
  } catch (error) {
    const { code, exitCode, message } = failureOf(error);
    if (exitCode === exitCodes.ticketSpent) return false;
    throw new CommandError(code, exitCode, `cannot release the ticket in ${file}: ${message}`);
  }
}

function rejectLockName({ args }: Call, flag: string): void {
  if (args.length > 0) throw usageError(`${flag} takes no lock name, because it releases all locks of the ticket`);
}
