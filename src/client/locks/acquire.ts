// Acquires locks through the keeper. If the call is aborted while the grant is on its way, the keeper undoes it.

import type { LockOptions } from "../api/options.ts";
import { cancelMsMax } from "../keeper/requests.ts";
import type { ErrorData } from "../threads/messages.ts";
import { abortedError, type CallMessage, closedError, type Link, toError } from "../threads/worker.ts";
import { onAbort } from "./abort.ts";
import { Grant, type LockParts } from "./grant.ts";
import { observeRequest } from "./observer.ts";
import { refusalFrom, withHolder } from "./refusals.ts";
import { type Placed, Tasks } from "./tasks.ts";

/** How long a call whose wait is over waits for the name of the holder, for its error message. */
const holderMsMax = 500;

/** Resolves with the grant, or with the ticket of a detached request. */
export function acquire<Result extends Grant | string = Grant>(
  parts: LockParts & { readonly closed: AbortController },
  request: Placed,
  { signal, onQueued, onPositionLost }: Pick<LockOptions, "signal" | "onQueued" | "onPositionLost">,
): Promise<Result> {
  const { link, closed } = parts;
  const { spec } = request;
  const result = new Promise<Result>((resolve, reject) => {
    if (signal?.aborted === true) throw abortedError(signal);
    if (closed.signal.aborted) throw closedError();
    const name = spec.demands[0]?.lock ?? "";
    let blocker = name;
    let isAbandoned = false;
    /** After the grant, the messages of the call belong to the lock. */
    let receive = (message: CallMessage): void => {
      if (message.type === "queued") {
        blocker = message.queued.lock;
        // Called separately, so that an exception in it does not affect other messages of this batch.
        return queueMicrotask(() => Tasks.outside(() => onQueued?.(message.queued)));
      }
      if (message.type === "positionLost") return queueMicrotask(() => Tasks.outside(() => onPositionLost?.()));
      for (const stop of stopListening) stop();
      if (message.type === "granted" && !closed.signal.aborted) {
        const grant = new Grant(parts, spec, message);
        receive = (next) => grant.onMessage(next);
        if (isAbandoned) void untilUndone(grant).then(() => reject(abortedError(signal as AbortSignal)));
        else {
          grant.observe();
          resolve(grant as Result);
        }
        return;
      }
      link.endCall(call);
      // An abort or a close has come too late to undo it, so the program must get the ticket.
      if (message.type === "detached") return resolve(message.ticket as Result);
      // Closing must not wait for a block that never runs.
      if (message.type === "granted") link.post({ type: "release", call });
      if (message.type === "refused") return reject(toError(refusalFrom(message.refusal, name, request)));
      if (message.type !== "failed" || closed.signal.aborted) return reject(closedError());
      const { error } = message;
      if (error.code === "WAIT_TIMEOUT") void addHolder(link, error, blocker).then(toError).then(reject);
      else reject(toError(error, error.code === "ABORTED" ? signal?.reason : undefined));
    };
    const call = link.newCall((message) => receive(message));
    const abandon = () => {
      isAbandoned = true;
      link.post({ type: "abandon", call });
    };
    const stopListening = [onAbort(signal, abandon), onAbort(closed.signal, abandon)];
    link.post({ type: "acquire", call, spec });
  });
  if (parts.observer !== undefined) observeRequest(parts.observer, spec, result);
  return result;
}

const untilUndone = (grant: Grant): Promise<unknown> =>
  new Promise((resolve) => {
    const timer = setTimeout(resolve, cancelMsMax);
    void grant.release().then(() => resolve(clearTimeout(timer)));
  });

/** The error is complete without the holder, so a failure to read it is not reported. */
const addHolder = (link: Link, error: ErrorData, blocker: string): Promise<ErrorData> =>
  link.query({ $case: "check", value: { lock: blocker } }, "checked", AbortSignal.timeout(holderMsMax)).then(
    ({ lock }) => withHolder(error, lock),
    () => error,
  );
