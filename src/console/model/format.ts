// Formats numbers, spans and times for people.

export const count = (value: number): string => value.toLocaleString("en-US", { maximumFractionDigits: 1 });

export const counted = (value: number, noun: string): string => `${count(value)} ${noun}${value === 1 ? "" : "s"}`;

/** A span with at most two units. A negative span, which the difference of two clocks can be, counts as 0. */
export function span(ms: number): string {
  if (ms < 999.5) return `${ms < 10 ? Number(Math.max(0, ms).toPrecision(2)) : Math.round(ms)} ms`;
  const seconds = Math.round(ms / 1_000);
  if (ms < 9_950) return `${Number((ms / 1_000).toFixed(1))} s`;
  if (seconds < 60) return `${seconds} s`;
  const minutes = Math.floor(seconds / 60);
  const hours = Math.floor(minutes / 60);
  if (hours === 0) return withRest(`${minutes} min`, seconds % 60, "s");
  if (hours < 24) return withRest(`${hours} h`, minutes % 60, "min");
  return withRest(`${Math.floor(hours / 24)} d`, hours % 24, "h");
}

const withRest = (first: string, rest: number, unit: string): string =>
  rest === 0 ? first : `${first} ${rest} ${unit}`;

/** A span that is shown again every second, and so has no smaller unit. */
export const age = (ms: number): string => (ms < 1_000 ? "< 1 s" : span(Math.floor(ms / 1_000) * 1_000));

export function bytes(value: number): string {
  const units = ["B", "KiB", "MiB", "GiB", "TiB"];
  const power = Math.min(units.length - 1, Math.floor(Math.log2(Math.max(1, value)) / 10));
  return `${count(value / 1024 ** power)} ${units[power]}`;
}

/** The time of day in the time zone of the browser. */
export const timeOfDay = (atMs: number): string => new Date(atMs).toLocaleTimeString("en-GB");

const minuteMs = 60_000;

/** "2030-01-31T03:00:00" in the time zone of the browser, as a field for a date and time has it. */
export const localTime = (atMs: number): string =>
  new Date(atMs - new Date(atMs).getTimezoneOffset() * minuteMs).toISOString().slice(0, 19);

/** The time zone of the browser, as "UTC" or "+01:00". It depends on the time because of daylight saving. */
export function zoneAt(atMs: number): string {
  const minutes = -new Date(atMs).getTimezoneOffset();
  if (minutes === 0) return "UTC";
  return (minutes < 0 ? "-" : "+") + new Date(Math.abs(minutes) * minuteMs).toISOString().slice(11, 16);
}

export const dateAndTime = (atMs: number): string => `${localTime(atMs).replace("T", " ")} ${zoneAt(atMs)}`;

/** The top of the axis of a chart: the smallest of 1, 2, 5, 10, 20 … that is not below `value`. */
export function axisMax(value: number): number {
  if (value <= 1) return 1;
  const power = 10 ** Math.floor(Math.log10(value));
  return power * ([1, 2, 5].find((step) => step * power >= value) ?? 10);
}
