// Calls the logger of the program.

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
