// An abort signal that checks for a loss whenever it is read. So a program that has blocked its event loop sees the
// abort at once, before any event is delivered.

import { withCallerStack } from "../threads/worker.ts";
import { gettersFor } from "./getters.ts";
import { Tasks } from "./tasks.ts";

export interface CheckedSignal {
  /** Creates the signal when it is first needed, which for many locks is never. */
  readonly signal: () => AbortSignal;
  readonly throwIfAborted: () => void;
  readonly abort: (reason: unknown) => void;
}

const withGetters = gettersFor<Pick<AbortSignal, "aborted" | "reason">>({ aborted: "readonly", reason: "readonly" });

const dueAborts: (() => void)[] = [];

/** A listener that reads another lock can find it lost, too. Thousands of nested aborts would overflow the stack. */
function dispatch(abort: () => void): void {
  if (dueAborts.push(abort) > 1) return;
  try {
    for (const due of dueAborts) Tasks.outside(due);
  } finally {
    dueAborts.length = 0;
  }
}

/** `check` runs before every read of the signal, and calls `abort` if the lock is lost. */
export function checkedSignal(check: () => void): CheckedSignal {
  let controller: AbortController | undefined;
  let isAborted = false;
  let reason: unknown;
  const isAbortedNow = () => {
    if (!isAborted) check();
    return isAborted;
  };
  const throwIfAborted = () => {
    if (isAbortedNow()) throw withCallerStack(reason);
  };
  const checkReads = (signal: AbortSignal) =>
    withGetters(signal, { aborted: isAbortedNow, reason: () => (isAbortedNow() ? reason : undefined) });
  const newController = (): AbortController => {
    const created = new AbortController();
    if (isAborted) created.abort(reason);
    checkReads(created.signal);
    Object.defineProperty(created.signal, "throwIfAborted", { value: throwIfAborted, configurable: true });
    return created;
  };
  return {
    signal: () => {
      controller ??= newController();
      return controller.signal;
    },
    throwIfAborted,
    abort: (why) => {
      if (isAborted) return;
      isAborted = true;
      reason = why;
      const created = controller;
      if (created === undefined) return;
      dispatch(() => {
        // Deno reads this property, and calls no listener if it is already true.
        Reflect.deleteProperty(created.signal, "aborted");
        created.abort(why);
        checkReads(created.signal);
      });
    },
  };
}
