// The errors of requests for locks that the service has not granted.

import type { Lock } from "../../transport/generated/lockmgr/v1/types.ts";
import type { Blocker, Party } from "../api/views.ts";
import { formatDuration } from "../durations.ts";
import { endings } from "../enums.ts";
import { blockerFrom, blockingDelayFrom, waitFrom } from "../queries/responses.ts";
import type { ErrorData, Refusal } from "../threads/messages.ts";
import type { Placed } from "./tasks.ts";

const quoted = (name: string): string => JSON.stringify(name);

/** The holder of a lock, for error messages. */
const holderText = ({ owner, grantedAt, remainingMs }: Blocker): string =>
  `held by ${owner} for ${formatDuration(Date.now() - grantedAt.getTime())}; ` +
  `lease expires in ${formatDuration(remainingMs)}`;

const taskText = ({ owner, context }: Party): string => (context === "" ? owner : `${owner} (task ${context})`);

type Nesting = Pick<Placed, "isNestedByContext" | "isExplicit">;

/** The client cannot tell whether the job is a part of the `withLock` in whose context it runs. */
function contextAdvice({ isExplicit }: Nesting): string {
  const cause = isExplicit
    ? "the lock that the call names counts as inside each withLock in whose asynchronous context it was requested."
    : "the call counts as inside each withLock whose asynchronous context it has. If it is a part of that withLock, " +
      "pass the lock as the option `within` to enter it.";
  return (
    `; ${cause} A queue, pool or callback can also run a job in the context of another job: then wrap the job in ` +
    "AsyncResource.bind where it is queued, or give the call its own option `context`"
  );
}

/** The error for an acquire that did not end with a grant. */
export function refusalFrom(result: Refusal, name: string, nesting?: Nesting): ErrorData {
  switch (result.$case) {
    case "held": {
      const { lock, holder, delay, queueLength } = result.value;
      const details = {
        lock,
        queueLength,
        ...(holder === undefined ? {} : { holder: blockerFrom(holder) }),
        ...(delay === undefined ? {} : { delay: blockingDelayFrom(delay) }),
      };
      if (holder === undefined && delay !== undefined) {
        const remaining = formatDuration(Number(delay.remainingMs));
        const message = `${quoted(lock)} is unavailable for another ${remaining} (lock delay or minimum hold)`;
        return { code: "LOCK_DELAYED", message, details };
      }
      const state = holder === undefined ? "reserved for requests that wait already" : holderText(blockerFrom(holder));
      return { code: "LOCKED", message: `${quoted(lock)} is ${state}`, details };
    }
    case "waitEnded":
      return { code: "ABORTED", message: `the request for ${quoted(name)} was cancelled`, details: { lock: name } };
    case "deadlock": {
      const cycle = result.value.cycle.map(waitFrom);
      const waits = cycle.map(({ waiter, lock }) => `${taskText(waiter)} waits for ${quoted(lock)}`).join(", ");
      const advice = nesting?.isNestedByContext ? contextAdvice(nesting) : "";
      return {
        code: "DEADLOCK",
        message: `deadlock: waiting for ${quoted(name)} would close a cycle: ${waits}${advice}`,
        details: { lock: name, cycle },
      };
    }
    case "grantEnded": {
      const ending = endings[result.value.how];
      const reason = ending === "released" ? "forced" : (ending ?? "expired");
      const message = `${quoted(name)} was granted, but lost before the response arrived (${reason})`;
      return { code: "LOST", message, details: { lock: name, reason } };
    }
  }
}

/** Adds the holder of the lock that has blocked a request to its error. */
export function withHolder(error: ErrorData, lock: Lock | undefined): ErrorData {
  if (lock?.holders[0] === undefined) return error;
  const holder = blockerFrom(lock.holders[0]);
  const blockedBy = lock.name === error.details?.lock ? "" : `${quoted(lock.name)} is `;
  const message = `${error.message} (${blockedBy}${holderText(holder)})`;
  return { ...error, message, details: { lock: lock.name, holder, queueLength: lock.queueLength } };
}
