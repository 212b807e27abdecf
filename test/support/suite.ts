// uvu's suites with complete error reports. uvu drops the error of a failing `before` hook and ends with success. It
// also expects that the `details` of an error are a string, and crashes if they are not.

import { type Callback, suite as plain, type Test } from "uvu";

export function suite<Context = Record<string, unknown>>(title: string): Test<Context> {
  const made = plain<Context>(title);
  const { before, only } = made;
  const reportingBefore = (hook: Callback<Context>): void =>
    before(async (context) => {
      try {
        await hook(context);
      } catch (error) {
        console.error(`\nno test of "${title}" was run: its before hook failed\n`, error);
        process.once("exit", () => {
          process.exitCode = 1;
        });
        throw error;
      }
    });
  const withReadableError =
    (run: Callback<Context>): Callback<Context> =>
    async (context) => {
      try {
        await run(context);
      } catch (error) {
        throw readable(error);
      }
    };
  return Object.assign((name: string, run: Callback<Context>) => made(name, withReadableError(run)), made, {
    only: (name: string, run: Callback<Context>) => only(name, withReadableError(run)),
    before: Object.assign(reportingBefore, { each: before.each }),
  });
}

/** The same error with its details appended to the message. */
function readable(error: unknown): unknown {
  if (!(error instanceof Error) || !("details" in error) || typeof error.details !== "object") return error;
  const detailed = new Error(`${error.name}: ${error.message} ${JSON.stringify(error.details)}`);
  return Object.assign(detailed, { stack: error.stack });
}
