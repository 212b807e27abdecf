// Durations as they are typed in options.

import { usageError } from "./exit.ts";

const units: Readonly<Record<string, number>> = { ms: 1, s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000 };
const part = /(\d+(?:\.\d+)?)(ms|s|m|h|d)/gy;

export const isDuration = (text: string): boolean => text !== "" && text.replace(part, "") === "";

/** The milliseconds of "500ms", "10s" or "1m30s". Only 0 needs no unit. `what` names the option in the error. */
export function parseDuration(text: string, what: string): number {
  if (text === "0") return 0;
  let sum = 0;
  part.lastIndex = 0;
  while (part.lastIndex < text.length) {
    const match = part.exec(text);
    if (match === null) break;
    sum += Number(match[1]) * (units[match[2] ?? ""] ?? 0);
    if (part.lastIndex === text.length) return Math.round(sum);
  }
  throw usageError(`${what} must be a duration like 500ms, 10s, 2m or 1h, not "${text.slice(0, 40)}"`);
}

/** The exact duration as an option would be typed. */
export const optionDuration = (durationMs: number): string =>
  durationMs >= 1_000 ? `${durationMs / 1_000}s` : `${durationMs}ms`;
