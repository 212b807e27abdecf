// Sends a message on a stream that is otherwise idle, because proxies close idle streams.

/** How long either side of a stream may be silent. */
export const keepaliveMs = 10_000;

export interface Keepalive {
  /** Starts the interval again: a message has been sent or received. */
  readonly reset: (now: number) => void;
  readonly stop: () => void;
}

/** Moving a timer for every message is slow. So a keepalive can come early by this part of the interval. */
const earlyShare = 0.05;

/** Calls `onIdle` whenever the stream has been idle for `intervalMs`. */
export function newKeepalive(intervalMs: number, onIdle: () => void): Keepalive {
  const timer: NodeJS.Timeout = setTimeout(() => {
    timer.refresh();
    onIdle();
  }, intervalMs);
  // The stream keeps the process running, not this timer.
  timer.unref();
  let movedAt = Number.NEGATIVE_INFINITY;
  const reset = (now: number): void => {
    if (now - movedAt < earlyShare * intervalMs) return;
    movedAt = now;
    timer.refresh();
  };
  return { reset, stop: () => clearTimeout(timer) };
}
