// The output of commands: text or JSON. Names and texts that other users chose are escaped, so that they
// cannot control the terminal.

import { styleText } from "node:util";
import type { Queued } from "../client/index.ts";
import { writeAll } from "../system/descriptors.ts";
import { withoutSecrets } from "../system/secrets.ts";
import { CommandError, exitCodes, type Failure, failureOf, signalBase } from "./exit.ts";
import { controlCharacters, escaped } from "./foreign-text.ts";

export { escaped, truncated } from "./foreign-text.ts";

export type Colour = "bold" | "dim" | "red" | "green" | "yellow";

export interface Output {
  readonly isJson: boolean;
  readonly isTerminal: boolean;
  readonly line: (text: string) => void;
  /** Writes one JSON document on a line. */
  readonly json: (value: unknown) => void;
  /** Writes `value` with --json; otherwise calls `writeText`. */
  readonly either: (value: unknown, writeText: () => void) => void;
  readonly paint: (colour: Colour, text: string) => string;
  /** Writes a line to standard error. */
  readonly note: (text: string) => void;
  /** Tells on standard error that a list is incomplete. Standard output keeps its format. */
  readonly cut: (message: string) => void;
  readonly raw: (text: string) => void;
}

export const stdout = 1;
export const stderr = 2;

/** If the reader has closed the pipe, a command exits without a message, as if SIGPIPE had ended it. */
const brokenPipeCode = signalBase + 13;

/** Writes a result synchronously. Throws the error of the system if that fails. */
export function write(descriptor: number, content: string | Buffer): void {
  const error = writeAll(descriptor, content);
  if (error?.code === "EPIPE") process.exit(brokenPipeCode);
  if (error !== null) throw error;
}

/** Prints the result of a command that has just acquired locks. If that fails, releases them and then throws. */
export async function printOrRelease(
  output: Output,
  print: (output: Output) => void,
  release: () => Promise<unknown>,
): Promise<void> {
  try {
    print(newOutput({ isJson: output.isJson, holdsLocks: true }));
  } catch (error) {
    await release().catch((cause) =>
      output.note(`cannot release the locks, so they may stay held until they expire: ${failureOf(cause).message}`),
    );
    throw error;
  }
}

/** A message that cannot be written must neither end a command that holds a lock nor change an exit code. */
const writeMessage = (text: string): void => void writeAll(stderr, text);

export const note = (text: string): void => writeMessage(`lockmgr: ${escaped(withoutSecrets(text))}\n`);

/** `descriptor` gets the result of the command. With `holdsLocks`, a broken pipe throws instead of exiting. */
export function newOutput(
  { isJson, holdsLocks = false }: { readonly isJson: boolean; readonly holdsLocks?: boolean },
  descriptor = stdout,
): Output {
  const isTerminal = (descriptor === stdout ? process.stdout : process.stderr).isTTY === true;
  const isColoured = isTerminal && !isJson && (process.env.NO_COLOR ?? "") === "" && process.env.TERM !== "dumb";
  const raw = (text: string) => {
    const error = writeAll(descriptor, text);
    if (error === null) return;
    if (error.code !== "EPIPE") throw new CommandError("IO", exitCodes.io, `cannot write the output: ${error.message}`);
    if (holdsLocks) throw new CommandError("IO", brokenPipeCode, "");
    process.exit(brokenPipeCode);
  };
  const line = (text: string) => raw(`${text}\n`);
  const json = (value: unknown) => line(jsonText(value));
  const paint = (colour: Colour, text: string) =>
    isColoured ? styleText(colour, text, { validateStream: false }) : text;
  return {
    isJson,
    isTerminal,
    line,
    json,
    either: (value, writeText) => (isJson ? json(value) : writeText()),
    paint,
    note,
    cut: (message) =>
      isJson ? writeMessage(`${jsonText({ warning: { code: "TRUNCATED", message } })}\n`) : note(message),
    raw,
  };
}

/** Writes the error of a command to standard error. */
export function writeFailure({ code, message: given, details = {} }: Failure, isJson: boolean): void {
  const message = withoutSecrets(given);
  const error = { code, message, ...(Object.keys(details).length === 0 ? {} : { details }) };
  // An internal error keeps the lines of its stack.
  const text = code === "INTERNAL" ? message.split("\n").map(escaped).join("\n") : escaped(message);
  writeMessage(isJson ? `${jsonText({ error })}\n` : `lockmgr: ${text}\n`);
}

/** `JSON.stringify` escapes only the control characters below U+0020. A parser gets the same value from both. */
export const jsonText = (value: unknown): string =>
  JSON.stringify(toJson(value)).replace(controlCharacters, (character) =>
    character.replace(/./gs, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`),
  );

/** The JSON form of the HTTP interface: names in snake_case, times as ISO strings. */
function toJson(value: unknown): unknown {
  if (value instanceof Date) return value.toISOString();
  if (Array.isArray(value)) return value.map(toJson);
  if (typeof value === "bigint") return Number(value);
  if (typeof value !== "object" || value === null) return value;
  return Object.fromEntries(Object.entries(value).map(([name, inner]) => [snake(name), toJson(inner)]));
}

const snake = (name: string): string => name.replace(/[A-Z]/g, (capital) => `_${capital.toLowerCase()}`);

/** Returns an `onQueued` that notes once, on a terminal, that the command waits for the lock `name`. */
export function reportQueued(output: Output, name: string): (queued: Queued) => void {
  let isReported = false;
  return (queued) => {
    if (isReported || output.isJson || process.stderr.isTTY !== true) return;
    isReported = true;
    output.note(queuedText(name, queued));
  };
}

export const queuedText = (name: string, { position, owner }: Queued): string =>
  `waiting for ${escaped(name)}: position ${position} in the queue${owner === null ? "" : `, held by ${escaped(owner)}`}`;
