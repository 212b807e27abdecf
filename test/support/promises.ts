// Promises for outcomes that a test waits for.

/** Resolves when the signal is aborted. */
export const aborted = (signal: AbortSignal): Promise<void> =>
  new Promise((resolve) => {
    if (signal.aborted) resolve();
    else signal.addEventListener("abort", () => resolve(), { once: true });
  });

/** Returns the error of a promise that must be rejected. */
export const rejection = (promise: Promise<unknown>): Promise<Error & { readonly code?: string }> =>
  promise.then(
    () => {
      throw new Error("the promise was not rejected");
    },
    (error) => error,
  );
