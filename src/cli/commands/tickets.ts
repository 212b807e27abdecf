// `acquire --detach` and `release --ticket`: the producer's side of a hand-over. `release --ticket-file`: the cleanup
// of a pipeline. A ticket names one grant, so a spent one never releases the lock of a later holder.
//
// The release of a ticket carries no result. To record a failed pipeline, the cleanup takes the ticket over as a last
// step without a command, and releases that grant. A ticket is spent only once, so a failure is recorded only once.

// biome-ignore lint/style/noRestrictedImports: the lease of a ticket must follow the node's own definition
import { fencingToken, implicitLease } from "../../actors/core/scalars.ts";
import type { Client, LockInfo, Wanted } from "../../client/index.ts";
import { type Call, durationOf, textOf, wholeNumber } from "../command.ts";
import { connectTo, withClient } from "../connection.ts";
import { CommandError, exitCodes, failureOf, signalBase, usageError } from "../exit.ts";
import { ownerAndMetadata } from "../mode-options.ts";
import { printOrRelease } from "../output.ts";
import { catchInterrupts, signalNumbers } from "../signals.ts";
import { readTicket, type StepTicket, tokenOf } from "../ticket-file.ts";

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

export async function releaseTicket(call: Call, ticket: StepTicket): Promise<undefined> {
  rejectLockName(call, "--ticket");
  await endPipeline(call, ticket, exitCodeOption(call));
  call.output.either({ released: true }, () => call.output.line("released"));
}

export async function releaseTicketFiles(call: Call, files: readonly string[]): Promise<undefined> {
  rejectLockName(call, "--ticket-file");
  const exitCode = exitCodeOption(call);
  // One bad file must not keep the lock of another one held.
  const results = await Promise.allSettled(files.map((file) => releaseTicketIn(call, file, exitCode)));
  let released = false;
  for (const result of results) {
    if (result.status === "rejected") throw result.reason;
    released ||= result.value;
  }
  call.output.either({ released }, () => call.output.line(released ? "released" : "nothing to release"));
}

/** Resolves with whether the file had a ticket that still held its locks. */
async function releaseTicketIn(call: Call, file: string, givenCode: number): Promise<boolean> {
  const saved = readTicket(file);
  if (saved === null) return false;
  try {
    await endPipeline(call, saved, givenCode);
    return true;
  } catch (error) {
    const { code, exitCode, message } = failureOf(error);
    if (exitCode === exitCodes.ticketSpent) return false;
    throw new CommandError(code, exitCode, `cannot release the ticket in ${file}: ${message}`);
  }
}

function exitCodeOption(call: Call): number {
  const exitCode = wholeNumber(textOf(call, "exitCode") || "0", "--exit-code");
  if (exitCode > 255) throw usageError(`--exit-code must be at most 255, not ${exitCode}`);
  return exitCode;
}

/** Releases the locks of a ticket, also if the failure of its pipeline cannot be recorded. */
async function endPipeline(call: Call, { ticket, exitCode: ownCode }: StepTicket, givenCode: number): Promise<void> {
  const exitCode = ownCode || givenCode;
  const sdk = await import("../../client/index.ts");
  await withClient(call.shared, {}, async (client) => {
    if (exitCode === 0) return sdk.releaseTicket(client, ticket);
    const isConfirmed = await releaseAsFailed(call, client, { ticket, exitCode }).catch(async (error) => {
      // If the ticket is spent or damaged, this throws the error that says so.
      await sdk.releaseTicket(client, ticket);
      call.output.note(`the history lacks the exit code ${exitCode} of this pipeline: ${failureOf(error).message}`);
      return true;
    });
    if (isConfirmed) return;
    const message = "the service has not confirmed the release: the locks may stay held for a minute";
    throw new CommandError("UNKNOWN_OUTCOME", exitCodes.server, message);
  });
}

/** In the order of their names, each with the ticket's grant as its only holder. */
async function locksOfTicket(client: Client, ticket: string): Promise<LockInfo[]> {
  const token = tokenOf(ticket);
  if (token === null) return [];
  const locks = await client.list({ leaseId: implicitLease(fencingToken(token)) });
  return locks.map((lock) => ({ ...lock, holders: lock.holders.filter((holder) => holder.token === token) }));
}

/** Resolves with whether the service has confirmed the release. Rejects if it has not taken the ticket over. */
async function releaseAsFailed(call: Call, reader: Client, failed: StepTicket): Promise<boolean> {
  const locks = await locksOfTicket(reader, failed.ticket);
  const [first] = locks;
  const holder = first?.holders[0];
  if (first === undefined || holder === undefined) {
    throw new CommandError("FAILED", exitCodes.server, "the service does not list the grant of the ticket");
  }
  const wanted = locks.map(
    ({ name, limit, holders: [{ mode, permits } = holder] }): Wanted =>
      mode === "semaphore" ? { name, mode, permits, limit } : { name, mode },
  );
  const { releaseWithResult } = await import("../run/result.ts");
  // The service has accepted the TTL of the ticket, and may reject a longer one.
  const client = await connectTo(call.shared, { owner: holder.owner, ttlMs: Math.min(holder.ttlMs, 60_000) });
  try {
    const lock = await client.acquireMany(wanted, { ticket: failed.ticket, metadata: holder.metadata });
    if (locks.length > 1) {
      call.output.note(
        `recording the failure for ${first.name}, the first of the ticket's locks by name; for another lock, ` +
          "end the pipeline with: lockmgr run NAME --lock OTHER --ticket TICKET -- true",
      );
    }
    return await releaseWithResult(lock, { exitCode: failed.exitCode });
  } finally {
    await client.close();
  }
}

function rejectLockName({ args }: Call, flag: string): void {
  if (args.length > 0) throw usageError(`${flag} takes no lock name, because it releases all locks of the ticket`);
}
