// The log: one JSON object per line on standard output, or readable text on a terminal. Every thread writes its lines
// synchronously while the reader keeps up, so the last line before a crash is not lost.

import { isatty } from "node:tty";
import { type DestinationStream, type Level, type Logger, pino } from "pino";
import type { Settings } from "../config/settings.ts";
import { droppedLines, linesTo } from "./standard-streams.ts";

const stdout = 1;
const stderr = 2;

/** A logger whose lines contain the node and its region. */
export function openLog(settings: Pick<Settings, "logLevel" | "config">): Logger {
  const { node, cluster } = settings.config;
  const options = { level: settings.logLevel, base: { node: node.nodeId, region: cluster.regionId } };
  // With `--dev`, standard output has only the addresses.
  const descriptor = node.isDev ? stderr : stdout;
  const writeLine = linesTo(descriptor);
  let hasGap = false;
  const write = (line: string): void => {
    const hadGap = hasGap;
    hasGap = !writeLine(line);
    if (hadGap && !hasGap) log.warn({ droppedSinceStart: droppedLines() }, "log lines were dropped");
  };
  const log = pino(options, logStream({ write }, isatty(descriptor)));
  return log;
}

/** Passes the JSON lines of pino to `output`, with all control characters escaped. */
export const logStream = (output: DestinationStream, isTerminal: boolean): DestinationStream => ({
  write: (line) => output.write(`${isTerminal ? toReadable(line) : escapeControls(line.trimEnd())}\n`),
});

/**
 * JSON escapes only the characters below U+0020. Others can also move the cursor of a terminal, break a line, reverse
 * text or hide it. Their escapes are valid JSON, so a program still reads the original text.
 */
export const escapeControls = (text: string): string =>
  text.replace(/[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu, (character) =>
    character.replace(/./gs, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`),
  );

/** A logger that keeps its level when that of `log` changes. An option of `child` would not, if the two are equal. */
export function withOwnLevel(log: Logger, level: Settings["logLevel"]): Logger {
  const child = log.child({});
  child.level = level;
  return child;
}

const commonKeys = new Set(["level", "time", "node", "region", "msg", "actor", "err"]);

/** A log line as text: time, level, actor, message, then all other keys. */
function toReadable(line: string): string {
  const entry = JSON.parse(line) as Record<string, unknown>;
  const rest = Object.entries(entry).flatMap(([key, value]) =>
    commonKeys.has(key) ? [] : [`${key}=${typeof value === "object" ? JSON.stringify(value) : String(value)}`],
  );
  const time = new Date(Number(entry.time)).toISOString().slice(11, 23);
  const level = pino.levels.labels[Number(entry.level)] ?? "info";
  const error = entry.err as { stack?: string; message?: string } | undefined;
  const parts = [time, level.padEnd(5), entry.actor, entry.msg, ...rest].filter((part) => part !== undefined);
  // The lines of an error are indented, so that its message cannot imitate a line of the log.
  const stack = (error?.stack ?? error?.message)?.split("\n") ?? [];
  return [parts.join(" "), ...stack].map(escapeControls).join("\n  ");
}

/** How many warnings about strangers are logged per second. They can connect as often as they like. */
const strangersLogged = 10;

/** Logs a limited number of lines per second. The next one contains how many were left out. */
export function limitLines(
  log: Logger,
  { level = "warn", linesMax = strangersLogged }: { readonly level?: Level; readonly linesMax?: number } = {},
): (details: object, message: string) => void {
  let second = 0;
  let lines = 0;
  let leftOut = 0;
  return (details, message) => {
    const now = Math.floor(performance.now() / 1_000);
    if (now !== second) lines = 0;
    second = now;
    lines += 1;
    if (lines > linesMax) return void leftOut++;
    log[level](leftOut === 0 ? details : { ...details, leftOut }, message);
    leftOut = 0;
  };
}
