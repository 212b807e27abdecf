// The period that --at, --since and --until select.

import type { Call } from "../command.ts";
import { usageError } from "../exit.ts";
import { formatTime, parseTime, type Span } from "./times.ts";

/** As in the service: both ends belong to the period, and 0 leaves an end open. */
export interface Period {
  readonly sinceMs: bigint;
  readonly untilMs: bigint;
}

export const timesHelp = `
Times are written as 03:00 (the most recent one), 3am, "yesterday 03:00",
2026-03-14, 2026-03-14T03:00Z, 24h or "2d ago". The default time zone is local.`;

export function periodOf(options: Call["options"], nowMs: number): Period {
  const spanOf = (name: string): Span | undefined => {
    const text = options[name];
    if (typeof text !== "string") return undefined;
    const span = parseTime(text, `--${name}`, nowMs);
    if (span.lastMs <= 0) throw usageError(`--${name} must not be before 1970`);
    if (name !== "until" && span.firstMs > nowMs) {
      throw usageError(`--${name} is in the future: ${formatTime(span.firstMs)}; it is now ${formatTime(nowMs)}`);
    }
    return span;
  };
  const at = spanOf("at");
  const firstMs = (at ?? spanOf("since"))?.firstMs ?? 0;
  const lastMs = (at ?? spanOf("until"))?.lastMs ?? nowMs;
  if (firstMs > lastMs) {
    throw usageError(
      `--since (${formatTime(firstMs)}) is after --until (${formatTime(lastMs)}); swap them, or add days`,
    );
  }
  return { sinceMs: BigInt(Math.max(0, firstMs)), untilMs: lastMs >= nowMs ? 0n : BigInt(lastMs) };
}

export function formatPeriod({ sinceMs, untilMs }: Period): string {
  const until = untilMs === 0n ? "now" : formatTime(Number(untilMs));
  if (sinceMs === 0n) return `until ${until}`;
  const since = formatTime(Number(sinceMs));
  return since === until ? `at ${since}` : `from ${since} to ${until}`;
}

export const periodDocument = ({ sinceMs, untilMs }: Period): { since: Date | null; until: Date | null } => ({
  since: sinceMs === 0n ? null : new Date(Number(sinceMs)),
  until: untilMs === 0n ? null : new Date(Number(untilMs)),
});
