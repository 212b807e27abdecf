// `run` as a step of a pipeline: decides whether a step passes its lock on, and does so with a ticket. A step that does
// not pass the lock on releases it and fails. Only a step without `--detach` can record a success.
//
// A step passes the lock on whenever its command exits, crashes or cannot start. It releases the lock after a signal, a
// yield or its maximum hold, and also if it cannot write the file (exit code 74) or gets no ticket (70).

import { constants } from "node:os";
import { setImmediate as nextTurn } from "node:timers/promises";
import { ttlIn } from "../../client/arguments/validation.ts";
import { connect } from "../../client/connect.ts";
import { formatDuration } from "../../client/durations.ts";
import type { Client, Holder, Lock, Wanted } from "../../client/index.ts";
import { grantOf } from "../../client/locks/tasks.ts";
import { releaseTicket } from "../../client/tickets.ts";
import { type Call, durationOf, textOf } from "../command.ts";
import { connectArguments } from "../connection.ts";
import { CommandError, exitCodes, failureOf, signalBase, usageError } from "../exit.ts";
import type { EndingSignal } from "../signals.ts";
import { clearTicket, type StepTicket, saveTicket, tokenOf } from "../ticket-file.ts";
import type { Ending } from "./ending.ts";
import { type CommandEnd, releaseMsMax, releaseWithResult } from "./result.ts";

/** The default TTL of a step. Stopping a migration costs more than waiting a minute after a runner has died. */
export const stepTtlMs = 60_000;

/** How long a step waits for a response. An outage that its command would survive must not fail its hand-over. */
export const patienceMsOf = (ttlMs: number): number => Math.max(releaseMsMax, Math.min(ttlMs, stepTtlMs));

/**
 * The detached grant of a ticket; null if the service will reject the ticket. A lease gets its owner when it is opened,
 * so this needs a connection of its own. The token names one grant, and the take-over fails if that has ended since.
 */
export async function holderOfTicket(
  call: Call,
  name: string,
  { ticket }: StepTicket,
  signal: AbortSignal | undefined,
): Promise<Holder | null> {
  const token = tokenOf(ticket);
  if (token === null) return null;
  const client = await connect(...connectArguments(call.shared, { lease: false, requestTimeoutMs: stepTtlMs, signal }));
  try {
    const { holder } = await client.verify(name, token, { signal });
    return holder?.token === token && holder.detached ? holder : null;
  } finally {
    await client.close();
  }
}

/** How long the lock waits for the next step, and where that step finds its ticket. */
export interface NextStep {
  readonly forMs: number;
  readonly file: string;
}

export function nextStepOf(call: Call): NextStep | null {
  const [duration, file] = [textOf(call, "detach"), textOf(call, "saveTicket")];
  if (duration === "" && file === "") return null;
  if (file === "") throw usageError("--detach needs --save-ticket, the file that gets the ticket for the next step");
  if (duration === "") throw usageError("--save-ticket needs --detach, the time that the lock waits for the next step");
  return { forMs: ttlIn(durationOf(call, "detach", "--detach"), "forMs"), file };
}

/**
 * Empties the file before the command starts. So it has no ticket however this process ends, and a wrong path fails
 * before the work. A step that still waits for the lock leaves the file alone.
 */
export async function beginStep(lock: Lock, { file }: NextStep): Promise<void> {
  try {
    clearTicket(file);
  } catch (error) {
    await releaseWithResult(lock, { exitCode: exitCodes.io });
    throw error;
  }
}

/** As in a shell, a command that cannot start has ended with 126 or 127. */
export const hasEndedByItself = ({ outcome }: Ending): boolean =>
  outcome.type === "failed" || (outcome.type === "gone" && outcome.stopReason === null);

const stopSignals: readonly EndingSignal[] = ["SIGINT", "SIGTERM", "SIGQUIT"];

/** The signal to `run` that has stopped the step. The others often mean a reload, so they count only if they killed. */
export async function stopSignalOf(
  { outcome }: Ending,
  received: ReadonlySet<EndingSignal>,
): Promise<EndingSignal | undefined> {
  // A signal to the whole job can end the command before it reaches the listeners of this process.
  await nextTurn();
  await nextTurn();
  const fatal = outcome.type === "gone" ? (outcome.signal ?? outcome.lateSignal) : undefined;
  return [...received].find((signal) => stopSignals.includes(signal) || signal === fatal);
}

const exitCodeIn = (end: CommandEnd): number =>
  "exitCode" in end ? end.exitCode : signalBase + constants.signals[end.signal as NodeJS.Signals];

/** A command that exits with 0 is no success if its step was stopped, or an earlier step has failed. */
export function resultOfStep(end: CommandEnd, signal: EndingSignal | undefined, taken?: StepTicket): CommandEnd {
  if (exitCodeIn(end) !== 0) return end;
  return signal === undefined ? { exitCode: taken?.exitCode ?? 0 } : { signal };
}

const notPassedOn = "the lock was not passed on";

/** The step fails even if its command has handled the signal, and exited with 0. */
export const stoppedStep = (signal: EndingSignal, exitCode: number): CommandError =>
  new CommandError("ABORTED", exitCode || exitCodeIn({ signal }), `${notPassedOn}: ${signal} has stopped the step`);

export interface FinishedStep {
  readonly locks: readonly Wanted[];
  readonly next: NextStep;
  readonly taken: StepTicket | undefined;
  readonly end: CommandEnd;
  readonly stopSignal: () => Promise<EndingSignal | undefined>;
}

/** Detaches the lock and saves its ticket. After a failure or a signal, releases the lock and throws. */
export async function passOn(client: Client, lock: Lock, step: FinishedStep): Promise<void> {
  const { locks, next, taken, end } = step;
  const grant = grantOf(lock);
  const requestId = crypto.randomUUID();
  let undo: (result: CommandEnd) => Promise<unknown> = () => Promise.resolve();
  try {
    lock.throwIfLost();
    // A detach without a response may have been executed (H2).
    undo = () => grant.cancel(requestId);
    const ticket = await grant.detach(next.forMs, requestId);
    // Only the release of a grant can carry a result.
    undo = (result) =>
      client.acquireMany(locks, { ticket }).then(
        (again) => releaseWithResult(again, result),
        () => releaseTicket(client, ticket),
      );
    const signal = await step.stopSignal();
    if (signal !== undefined) throw stoppedStep(signal, exitCodeIn(end));
    saveTicket(next.file, { ticket, exitCode: taken?.exitCode || exitCodeIn(end) });
  } catch (error) {
    const { code, exitCode, message } = failureToPassOn(error, end);
    const [undone] = await Promise.allSettled([undo({ exitCode }), releaseWithResult(lock, { exitCode })]);
    const rest = undone.status === "rejected" ? `; the lock may stay held for ${formatDuration(next.forMs)}` : "";
    throw new CommandError(code, exitCode, message + rest);
  }
  // The detach has ended this grant. The client would otherwise report it as lost when it closes.
  await releaseWithResult(lock, null);
}

function failureToPassOn(error: unknown, end: CommandEnd): CommandError {
  if (error instanceof CommandError && error.code === "ABORTED") return error;
  const { code, exitCode, message } = failureOf(error, "run --detach");
  const text = `the command has ended with exit code ${exitCodeIn(end)}, but ${notPassedOn}: ${message}`;
  // The exit code of a missing lease would say that the command has not run.
  const isLost = exitCode === exitCodes.lost || code === "NOT_FOUND";
  if (isLost) return new CommandError("LOST", exitCodes.lost, text);
  // So would that of wrong arguments.
  return new CommandError(code, exitCode === exitCodes.usage ? exitCodes.server : exitCode, text);
}
