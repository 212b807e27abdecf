// Abort signals of calls. Calls that share a signal share one event listener, because Node warns about many. The last
// call removes it, because Node never frees a signal of `AbortSignal.any` that has a listener.

import { TransientMap } from "../keeper/transient-map.ts";

interface Listener {
  readonly callbacks: TransientMap<number, () => void>;
  readonly onEvent: () => void;
}

const listeners = new WeakMap<AbortSignal, Listener>();
let lastKey = 0;

/** Calls `callback` when the signal is aborted. Returns a function that removes the callback. */
export function onAbort(signal: AbortSignal | undefined, callback: () => void): () => void {
  if (signal === undefined) return () => undefined;
  const { callbacks, onEvent } = listeners.get(signal) ?? listen(signal);
  const key = ++lastKey;
  callbacks.set(key, callback);
  return () => {
    if (!callbacks.delete(key) || callbacks.size > 0) return;
    listeners.delete(signal);
    signal.removeEventListener("abort", onEvent);
  };
}

function listen(signal: AbortSignal): Listener {
  const callbacks = new TransientMap<number, () => void>();
  const onEvent = () => {
    for (const callback of [...callbacks.values()]) callback();
  };
  listeners.set(signal, { callbacks, onEvent });
  signal.addEventListener("abort", onEvent, { once: true });
  return { callbacks, onEvent };
}
