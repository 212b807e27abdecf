// Decides the exit code and the message of `lockmgr run` from how its command and its lock have ended.

import { constants } from "node:os";
import type { Lock, LockError } from "../../client/index.ts";
import { CommandError, exitCodes, failureOf, signalBase } from "../exit.ts";
import { escaped } from "../output.ts";
import type { Outcome } from "./guardian-link.ts";
import type { CommandEnd } from "./result.ts";

interface Job {
  readonly name: string;
  readonly command: readonly string[];
}

type LockStatus = Pick<Lock, "state" | "signal">;

/** How holding the lock ended. */
export interface Ending {
  /** `abandoned`: the lock is lost, and the survivors still run. */
  readonly outcome: Outcome | { readonly type: "abandoned" };
  /** Why this process first asked the guardian to stop the command, although the lock was not lost. */
  readonly stopCause: string | null;
  /** Whether that cause is the maximum hold time. */
  readonly wasHeldTooLong: boolean;
  /** The processes that SIGKILL did not end. */
  readonly survivors: string | null;
  /** The reason why processes of the command may have been missed. */
  readonly blindSpot: string | null;
  /** Why the client was not connected at that time. */
  readonly connectionError: LockError | null;
}

/** A command that `run` has stopped is no success, even if it exits with 0. Nor is one whose rest a signal has ended. */
export function commandEndOf(job: Job, ending: Ending, lock: LockStatus): CommandEnd {
  const { outcome } = ending;
  const wasStopped = outcome.type === "gone" ? outcome.stopReason === "request" : outcome.type === "guardianKilled";
  if (wasStopped && ending.wasHeldTooLong) return { exitCode: exitCodes.lost, wasHeldTooLong: true };
  if (outcome.type === "gone" && outcome.signal !== null) return { signal: outcome.signal };
  try {
    const exitCode = exitCodeOf(job, ending, { lock, wasTaken: false });
    const signal = exitCode === 0 && outcome.type === "gone" ? outcome.lateSignal : undefined;
    return signal === undefined ? { exitCode } : { signal };
  } catch (error) {
    return { exitCode: failureOf(error).exitCode };
  }
}

export function exitCodeOf(
  { name, command }: Job,
  ending: Ending,
  { lock, wasTaken }: { readonly lock: LockStatus; readonly wasTaken: boolean },
): number {
  const program = escaped(command[0] ?? "");
  const { outcome, stopCause } = ending;
  const stopped = (why: string) =>
    new CommandError("LOST", exitCodes.lost, `${resultOfStopping(ending)}: ${why}${rejectionIn(ending)}`);
  switch (outcome.type) {
    case "failed": {
      if (outcome.code === "ENOENT") {
        // `run a b -- job` starts the command `b job`.
        const isBeforeDashes = process.argv.indexOf("--") > process.argv.indexOf(command[0] ?? "");
        const message = `${program}: command not found${isBeforeDashes ? "; for a further lock, use --lock NAME" : ""}`;
        throw new CommandError("COMMAND_NOT_FOUND", exitCodes.commandNotFound, message);
      }
      const problem = outcome.code === "EACCES" ? "permission denied" : outcome.message;
      throw new CommandError("CANNOT_RUN", exitCodes.cannotRun, `cannot run ${program}: ${problem}`);
    }
    case "tooLate":
      throw new CommandError(
        "LOST",
        exitCodes.lost,
        `${escaped(name)} was granted, but too late to start the command safely; try again`,
      );
    case "abandoned":
      throw stopped(lossMessage(lock));
    case "guardianKilled":
      if (lock.state === "lost") throw stopped(lossMessage(lock));
      // This process kills a guardian that does not stop the command in time.
      if (stopCause !== null) throw stopped(stopCause);
      throw new CommandError(
        "INTERNAL",
        exitCodes.server,
        `the guardian process was killed, so ${resultOfStopping(ending)}`,
      );
    case "gone": {
      if (outcome.stopReason === null && !wasTaken)
        return outcome.code ?? signalBase + constants.signals[outcome.signal ?? "SIGKILL"];
      if (lock.signal.aborted) throw stopped(lossMessage(lock));
      throw stopped(
        outcome.stopReason === "request" && stopCause !== null
          ? stopCause
          : `the lease of ${escaped(name)} could not be renewed in time`,
      );
    }
  }
}

/** Renewals also fail when the service is up, but a token was revoked or has expired. */
const rejectionIn = ({ connectionError: error }: Ending): string =>
  error?.code === "UNAUTHENTICATED" || error?.code === "FORBIDDEN"
    ? `; the service no longer accepts the token or the certificate: ${error.message}`
    : "";

const lossMessage = (lock: LockStatus): string => (lock.signal.reason as Error).message;

/** Says that the command was stopped only if that is certain. */
function resultOfStopping({ outcome, survivors, blindSpot }: Ending): string {
  if (outcome.type === "abandoned") return `the command still runs, because ${survivors} cannot be stopped`;
  if (survivors !== null) return `the command ended late, because ${survivors} could not be stopped`;
  if (blindSpot === null) return "the command was stopped";
  return `the command was signalled, but processes that left its process group may still run (${blindSpot})`;
}
