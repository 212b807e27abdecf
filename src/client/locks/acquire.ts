// Acquires locks through the keeper. If the call is aborted while the grant is on its way, the keeper undoes it.

import type { Lock } from "../api/interface.ts";
import type { LockOptions } from "../api/options.ts";
import { cancelMsMax } from "../keeper/requests.ts";
import type { AcquireSpec, ErrorData } from "../threads/messages.ts";
import { abortedError, type CallMessage, closedError, type Link, toError } from "../threads/worker.ts";
import { onAbort } from "./abort.ts";
import { type LockParts, newLock } from "./lock.ts";
import { refusalFrom, withHolder } from "./refusals.ts";

/** How long a call whose wait is over waits for the name of the holder, for its error message. */
const holderMsMax = 500;

export function acquire(
  parts: LockParts & { readonly closed: AbortController },
  spec: AcquireSpec,
  { signal, onQueued, within }: Pick<LockOptions, "signal" | "onQueued" | "within">,
): Promise<Lock> {
  const { link, closed } = parts;
  return new Promise<Lock>((resolve, reject) => {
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
        return queueMicrotask(() => onQueued?.(message.queued));
      }
      for (const stop of stopListening) stop();
      if (message.type === "granted" && !closed.signal.aborted) {
        const { lock, onMessage } = newLock(parts, spec, message);
        receive = onMessage;
        if (isAbandoned) void untilUndone(lock).then(() => reject(abortedError(signal as AbortSignal)));
        else resolve(lock);
        return;
      }
      link.endCall(call);
      // Closing must not wait for a block that never runs.
      if (message.type === "granted") link.post({ type: "release", call });
      if (message.type === "refused")
        return reject(toError(refusalFrom(message.refusal, name, (within?.length ?? 0) > 0)));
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
}

const untilUndone = (lock: Lock): Promise<unknown> =>
  new Promise((resolve) => {
    const timer = setTimeout(resolve, cancelMsMax);
    void lock.release().then(() => resolve(clearTimeout(timer)));
  });

/** The error is complete without the holder, so a failure to read it is not reported. */
const addHolder = (link: Link, error: ErrorData, blocker: string): Promise<ErrorData> =>
  link.query({ $case: "check", value: { lock: blocker } }, "checked", AbortSignal.timeout(holderMsMax)).then(
    ({ lock }) => withHolder(error, lock),
    () => error,
  );
