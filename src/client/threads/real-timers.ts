// The timers of the SDK in the program's thread. Test frameworks replace the global ones with fakes, but leases end in
// real time. `scripts/bundle-client.ts` binds each use of these global names in the package to this file.

import * as timers from "node:timers";

// Copied at once, because some frameworks also replace the functions of this module.
export const { setTimeout, clearTimeout, setInterval, clearInterval, setImmediate, clearImmediate } = timers;

/** As with the global function, an exception in `callback` is an uncaught exception, not a rejection. */
export function queueMicrotask(callback: () => void): void {
  Promise.resolve()
    .then(() => void callback())
    .catch((error: unknown) =>
      setImmediate(() => {
        throw error;
      }),
    );
}
