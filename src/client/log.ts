// Calls the logger and the observer of the program.

import type { Observer } from "./api/observations.ts";
import type { Logger } from "./api/options.ts";
import { Tasks } from "./locks/tasks.ts";
import type { Log } from "./telemetry.ts";

/** The logger is called later, so that an exception in it cannot interrupt the client. */
export const newLog =
  (logger: Logger | undefined): Log =>
  (level, message) => {
    if (logger?.[level] === undefined) return;
    queueMicrotask(() => Tasks.outside(() => logger[level]?.(`lockmgr: ${message()}`)));
  };

/** For warnings about the program itself, which must also be seen without a logger. */
export const newWarn =
  (logger: Logger | undefined) =>
  (message: string): void => {
    if (logger?.warn === undefined) process.emitWarning(`lockmgr: ${message}`);
    else newLog(logger)("warn", () => message);
  };

/** The result never throws or rejects. */
export function safeObserver(observer: Observer, warn: (message: string) => void): Observer {
  let hasFailed = false;
  const onError = (error: unknown): void => {
    const cause = error instanceof Error ? error.message : typeof error;
    if (!hasFailed) warn(`the observer has failed: ${cause}. This warning appears once per client.`);
    hasFailed = true;
  };
  return (event) =>
    Tasks.outside(() => {
      try {
        const result = observer(event);
        if (result !== undefined) Promise.resolve(result).catch(onError);
      } catch (error) {
        onError(error);
      }
    });
}
