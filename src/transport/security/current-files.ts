// Reads files that can change while the node runs: certificates, keys and the rights of clients. They are read again
// regularly, because a replaced file does not always cause an event, for example in a volume of Kubernetes. A file that
// is invalid, or only half written, changes nothing: the last valid content stays in use.

import { readFileSync } from "node:fs";
import type { Logger } from "pino";
import { exitCodes, StartError } from "../../host/io-actor.ts";

/** How often the files are read. */
export const checkMs = 10_000;

export interface CurrentFiles<Value> {
  readonly value: () => Value;
  /** Calls `listener` after every change. */
  readonly onChange: (listener: (value: Value) => void) => void;
  /** Whether the files were invalid when they were last read. */
  readonly hasFailed: () => boolean;
  /** Reads the files now. */
  readonly check: () => void;
  readonly stop: () => void;
}

/** A problem in the file that this setting names. */
export class SettingError extends Error {
  readonly setting: string;

  constructor(setting: string, message: string) {
    super(message);
    this.setting = setting;
  }
}

interface Options<Value> {
  /** Throws an error if the files are invalid. Each file that it reads with `read` is checked for changes. */
  readonly parse: (read: (path: string) => Buffer) => Value;
  /** The setting that names the files, for messages. A `SettingError` can name another. */
  readonly setting: string;
  readonly log: Logger;
}

/** Throws a `StartError` if the files are invalid at the start. */
export function readCurrentFiles<Value>({ parse, setting, log }: Options<Value>): CurrentFiles<Value> {
  const listeners: ((value: Value) => void)[] = [];
  /** The contents of all files that were read for the value. */
  let contents: ReadonlyMap<string, Buffer> = new Map();
  let value: Value;
  let lastProblem = "";
  const settingOf = (error: unknown): string => (error instanceof SettingError ? error.setting : setting);

  try {
    value = load();
  } catch (error) {
    throw new StartError(`${settingOf(error)}: ${(error as Error).message}`, exitCodes.usage);
  }

  function load(): Value {
    const next = new Map<string, Buffer>();
    const read = (path: string): Buffer => {
      // A certificate and its key can be in one file, which must not change between the two.
      const content = next.get(path) ?? readFileSync(path);
      next.set(path, content);
      return content;
    };
    const loaded = parse(read);
    contents = next;
    return loaded;
  }

  /** Returns whether the contents have changed. */
  function update(): boolean {
    if ([...contents].every(([path, content]) => content.equals(readFileSync(path)))) return false;
    value = load();
    return true;
  }

  function check(): void {
    try {
      const isChanged = update();
      lastProblem = "";
      if (!isChanged) return;
    } catch (error) {
      const { message: reason } = error as Error;
      if (reason !== lastProblem)
        log.error({ setting: settingOf(error), reason }, "changed files are invalid; the former ones stay in use");
      lastProblem = reason;
      return;
    }
    log.info({ setting }, "changed files are in use");
    for (const listener of listeners) listener(value);
  }

  const timer = setInterval(check, checkMs);
  timer.unref();
  return {
    value: () => value,
    onChange: (listener) => void listeners.push(listener),
    hasFailed: () => lastProblem !== "",
    check,
    stop: () => clearInterval(timer),
  };
}
