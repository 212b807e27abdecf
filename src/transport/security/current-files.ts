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
  /** Whether the files were invalid, or had a problem in their review, when they were last read. */
  readonly hasFailed: () => boolean;
  /** Reads the files now. */
  readonly check: () => Promise<void>;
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

/** What to use of valid files, which may be the value in use, and what is wrong with them. */
export interface Review<Value> {
  readonly value: Value;
  readonly problem: string | null;
}

interface Options<Value> {
  /** Throws an error if the files are invalid. Each file that it reads with `read` is checked for changes. */
  readonly parse: (read: (path: string) => Buffer) => Value;
  /** Runs after a change, and is repeated while it finds a problem. Without it, valid files are used at once. */
  readonly review?: ((offered: Value, used: Value) => Promise<Review<Value>>) | undefined;
  /** The setting that names the files, for messages. A `SettingError` can name another. */
  readonly setting: string;
  readonly log: Logger;
}

/** Throws a `StartError` if the files are invalid at the start. */
export function readCurrentFiles<Value>({ parse, review, setting, log }: Options<Value>): CurrentFiles<Value> {
  const listeners: ((value: Value) => void)[] = [];
  /** The contents of all files that were read for the value. */
  let contents: ReadonlyMap<string, Buffer> = new Map();
  /** What these contents say. */
  let offered: Value;
  let lastProblem = "";
  const settingOf = (error: unknown): string => (error instanceof SettingError ? error.setting : setting);

  try {
    offered = load();
  } catch (error) {
    throw new StartError(`${settingOf(error)}: ${(error as Error).message}`, exitCodes.usage);
  }

  let value = offered;
  let isSettled = true;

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

  function report(ofSetting: string, reason: string, message: string): void {
    if (reason !== lastProblem) log.error({ setting: ofSetting, reason }, message);
    lastProblem = reason;
  }

  async function check(): Promise<void> {
    let result: Review<Value> = { value, problem: null };
    try {
      if (![...contents].every(([path, content]) => content.equals(readFileSync(path)))) {
        offered = load();
        isSettled = false;
      }
      const reviewed = offered;
      if (!isSettled) result = review === undefined ? { value: offered, problem: null } : await review(offered, value);
      // A later check has found newer files.
      if (reviewed !== offered) return;
    } catch (error) {
      return report(
        settingOf(error),
        (error as Error).message,
        "changed files are invalid; the former ones stay in use",
      );
    }
    isSettled = result.problem === null;
    if (result.problem === null) lastProblem = "";
    else report(setting, result.problem, "changed files do not fit this node");
    if (result.value === value) return;
    value = result.value;
    if (isSettled) log.info({ setting }, "changed files are in use");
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
