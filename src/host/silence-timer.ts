// A timeout for something that another process must send. When this process resumes after a pause, its overdue timers
// fire before it has read its sockets, and the other process may have been paused too. So the span is split between two
// timers, and the second starts when the first has fired. A pause then leaves the other process the last third of the
// span, while a real silence is noticed as early as with one timer.

export interface SilenceTimer {
  /** Starts the span again, unless the timer was stopped. */
  readonly reset: () => void;
  readonly stop: () => void;
}

/** Calls `onSilence` after `spanMs` without a `reset`. */
export function newSilenceTimer(spanMs: number, onSilence: () => void): SilenceTimer {
  const lastMs = Math.ceil(spanMs / 3);
  let last: NodeJS.Timeout | undefined;
  const first = setTimeout(() => {
    last = setTimeout(onSilence, lastMs);
  }, spanMs - lastMs);
  return {
    reset: () => {
      clearTimeout(last);
      first.refresh();
    },
    stop: () => {
      clearTimeout(first);
      clearTimeout(last);
    },
  };
}
