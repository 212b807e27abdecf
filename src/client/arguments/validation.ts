// Checks the arguments of calls before anything is sent. Errors name the argument, its value and the limit.

import type { GrantOptions, ModeOptions, TaskId, WaitOptions, WatchFilter } from "../api/options.ts";
import type { Demand, Mode } from "../api/views.ts";
import { LockError } from "../errors.cts";
import type { AcquireSpec } from "../threads/messages.ts";

export const invalid = (message: string): LockError => new LockError("INVALID", message);

const bytesOf = (text: string): number => Buffer.byteLength(text);

/** Returns `text` if it is a string of `min` to `max` bytes. */
export function textIn(what: string, text: unknown, min: number, max: number): string {
  if (typeof text !== "string") throw invalid(`${what} must be a string, not ${typeof text}`);
  if (/\p{Surrogate}/u.test(text)) throw invalid(`${what} must be well-formed Unicode`);
  const bytes = bytesOf(text);
  if (bytes < min || bytes > max) throw invalid(`${what} must have ${min} to ${max} bytes of UTF-8, not ${bytes}`);
  return text;
}

/** Returns `value` if it is a whole number in this range. */
export function wholeIn(what: string, value: unknown, min: number, max: number): number {
  if (!Number.isInteger(value) || (value as number) < min || (value as number) > max) {
    throw invalid(`${what} must be a whole number from ${min} to ${max}, not ${formatValue(value)}`);
  }
  return value as number;
}

/** Formats strings and bigints so that they do not look like numbers. */
export function formatValue(value: unknown): string {
  if (typeof value === "string") return JSON.stringify(value);
  return typeof value === "bigint" ? `${value}n` : String(value);
}

export function booleanIn(what: string, value: unknown): boolean {
  if (typeof value !== "boolean") throw invalid(`${what} must be true or false, not ${formatValue(value)}`);
  return value;
}

/** Returns `value` if it is an object. */
export function objectIn<Value extends object>(what: string, value: Value): Value {
  if (typeof value !== "object" || value === null)
    throw invalid(`${what} must be an object, not ${formatValue(value)}`);
  return value;
}

export const nameIn = (name: unknown, what = "the lock name"): string => textIn(what, name, 1, nameBytesMax);

/** The maximum number of results; `Infinity` means all. */
export function limitIn(limit: unknown): number {
  if (limit === Number.POSITIVE_INFINITY) return limit;
  return wholeIn("limit", limit, 1, Number.MAX_SAFE_INTEGER);
}

export const ttlMsMin = 1_000;
export const nameBytesMax = 512;
const waitMsMax = 86_400_000;
const delayMsMax = 3_600_000;
const metadataBytesMax = 4_096;
const permitsMax = 1_000_000;
export const spanMsMax = 2 ** 31 - 1;
const holdMsMax = 86_400_000;
const demandsMax = 64;

const modeOptionNames: readonly string[] = ["mode", "permits", "limit"] satisfies (keyof ModeOptions)[];

const modes: readonly Mode[] = ["exclusive", "shared", "semaphore"];

/** The mode options before they are checked. An explicit `undefined` counts as absent. */
export interface GivenMode {
  readonly mode?: Mode | undefined;
  readonly permits?: number | undefined;
  readonly limit?: number | undefined;
}

type GivenLock = string | ({ readonly name: string } & GivenMode);

export function demandOf(wanted: GivenLock, common: GivenMode = {}): Demand {
  if (Array.isArray(wanted)) throw invalid("the list of locks must not contain another list");
  const { name, ...own } = typeof wanted === "object" && wanted !== null ? wanted : { name: wanted };
  const unknown = Object.keys(own).find((key) => !modeOptionNames.includes(key));
  if (unknown !== undefined) throw invalid(`unknown lock option ${unknown}; use name, mode, permits and limit`);
  const given: GivenMode = own;
  const permits = given.permits ?? common.permits;
  const limitGiven = given.limit ?? common.limit;
  const mode = given.mode ?? common.mode ?? (limitGiven === undefined ? "exclusive" : "semaphore");
  if (!modes.includes(mode)) throw invalid(`mode must be one of ${modes.join(", ")}, not ${String(mode)}`);
  const lock = nameIn(name);
  if (mode !== "semaphore") {
    if (permits !== undefined) throw invalid(`permits need a semaphore, not mode ${mode}`);
    if (limitGiven !== undefined) throw invalid(`limit needs a semaphore, not mode ${mode}`);
    return { lock, mode, permits: 1, limit: 0 };
  }
  if (limitGiven === undefined) throw invalid("a semaphore needs a limit, the total number of permits");
  const limit = wholeIn("limit", limitGiven, 1, permitsMax);
  return { lock, mode, permits: wholeIn("permits", permits ?? 1, 1, limit), limit };
}

export function demandsOf(names: string | readonly GivenLock[], { mode, permits, limit }: GivenMode = {}): Demand[] {
  if (!Array.isArray(names)) return [demandOf(names as string, { mode, permits, limit })];
  if (permits !== undefined || limit !== undefined) {
    throw invalid("for several locks, set permits and limit for each lock: { name, permits, limit }");
  }
  if (names.length === 0 || names.length > demandsMax) {
    throw invalid(`one call can acquire 1 to ${demandsMax} locks, not ${names.length}`);
  }
  const demands = names.map((wanted) => demandOf(wanted, { mode }));
  const duplicate = demands.find(({ lock }, index) => demands.findIndex((other) => other.lock === lock) !== index);
  if (duplicate !== undefined) throw invalid(`lock ${JSON.stringify(duplicate.lock)} is listed twice`);
  return demands;
}

const contextOf = (context: unknown): string => textIn("context", context, 0, 128);

export const withinMax = 64;

/** Whether `within` is meant as a lock. tasks.ts checks that it is one. */
export const namesLock = (within: unknown): boolean => within !== undefined && !Array.isArray(within);

function withinOf(tasks: readonly TaskId[]): Pick<AcquireSpec, "within"> {
  if (tasks.length > withinMax) {
    throw invalid(`within must be a list of up to ${withinMax} tasks: { leaseId, context }`);
  }
  const within = Array.from(tasks, (task: TaskId | undefined, index) => ({
    leaseId: wholeIn(`within[${index}].leaseId`, task?.leaseId, 1, Number.MAX_SAFE_INTEGER),
    context: textIn(`within[${index}].context`, task?.context, 0, 128),
  }));
  return within.length === 0 ? {} : { within };
}

export const ttlIn = (ttlMs: unknown, what = "ttlMs"): number => wholeIn(what, ttlMs, ttlMsMin, spanMsMax);

export const ticketIn = (ticket: unknown): string => textIn("ticket", ticket ?? "", 1, 64);

/** Null means no limit. */
export function waitOf(waitMs: number | undefined): number | null {
  if (waitMs === undefined || waitMs === Number.POSITIVE_INFINITY) return null;
  return wholeIn("waitMs", waitMs, 0, waitMsMax);
}

/** A name, prefix or owner to filter by; empty for all. */
export const filterIn = (what: string, text: unknown): string => textIn(what, text, 0, nameBytesMax);

/** Metadata as the text that the service stores: key-value pairs become JSON. */
export function metadataIn(metadata: unknown, what = "metadata"): string {
  if (typeof metadata === "string") return textIn(what, metadata, 0, metadataBytesMax);
  if (Object.prototype.toString.call(metadata) !== "[object Object]") {
    throw invalid(`${what} must be a string or an object with key-value pairs`);
  }
  for (const [key, value] of Object.entries(metadata as object)) {
    if (["string", "boolean", "undefined"].includes(typeof value) || Number.isFinite(value)) continue;
    throw invalid(`${what}.${key} must be a string, a finite number or a boolean`);
  }
  return textIn(what, JSON.stringify(metadata), 0, metadataBytesMax);
}

export const numberIn = (what: string, value: unknown): number => wholeIn(what, value, 0, Number.MAX_SAFE_INTEGER);

export function watchFilterIn(filter: WatchFilter): WatchFilter {
  const given: Partial<Record<"prefix" | "lock" | "leaseId", unknown>> =
    typeof filter === "object" && filter !== null ? { ...filter } : {};
  const [what, ...more] = Object.entries(given).flatMap(([key, value]) => (value === undefined ? [] : [key]));
  if (more.length === 0) {
    if (what === "prefix") return { prefix: filterIn("prefix", given.prefix) };
    if (what === "lock") return { lock: nameIn(given.lock) };
    if (what === "leaseId") return { leaseId: wholeIn("leaseId", given.leaseId, 1, Number.MAX_SAFE_INTEGER) };
  }
  throw invalid("a watch needs exactly one of { prefix }, { lock } and { leaseId }");
}

export const graceIn = (graceMs: unknown): number => wholeIn("graceMs", graceMs, 0, delayMsMax);

export const reasonIn = (reason: unknown): string => textIn("reason", reason, 1, 1_024);

function longestHoldOf({ holdAtMostMs, holdAtLeastMs = 0 }: GrantOptions): Pick<AcquireSpec, "holdAtMostMs"> | null {
  if (holdAtMostMs === undefined || holdAtMostMs === null) return null;
  if (wholeIn("holdAtMostMs", holdAtMostMs, 1, holdMsMax) >= holdAtLeastMs) return { holdAtMostMs };
  throw invalid(`holdAtMostMs must be at least holdAtLeastMs (${holdAtLeastMs}), not ${holdAtMostMs}`);
}

export function specOf(
  demands: readonly Demand[],
  options: GrantOptions & Pick<WaitOptions, "waitMs">,
  context: string,
): AcquireSpec {
  const holdAtLeastMs = wholeIn("holdAtLeastMs", options.holdAtLeastMs ?? 0, 0, holdMsMax);
  return {
    demands,
    // A replica that waited for the end of the minimum hold would run the same job again.
    waitMs: options.waitMs === undefined && holdAtLeastMs > 0 ? 0 : waitOf(options.waitMs),
    priority: wholeIn("priority", options.priority ?? 0, 0, 9),
    lockDelayMs: wholeIn("lockDelayMs", options.lockDelayMs ?? 0, 0, delayMsMax),
    holdAtLeastMs,
    ...longestHoldOf(options),
    metadata: metadataIn(options.metadata ?? ""),
    context: contextOf(context),
    ttlMs: options.ttlMs === undefined ? null : ttlIn(options.ttlMs),
    ...(Array.isArray(options.within) && withinOf(options.within)),
  };
}
