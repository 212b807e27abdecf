// Checks the options of calls: their types and their names. Without the check of names, a call with `wait` instead of
// `waitMs` would wait without a limit.

import type {
  ConnectOptions,
  DetachedOptions,
  ElectOptions,
  ForceOptions,
  LeaseFilter,
  LimitOptions,
  ListFilter,
  ManyOptions,
  WatchOptions,
  WithLockOptions,
  YieldOptions,
} from "../api/options.ts";
import { booleanIn, invalid, namesLock, numberIn } from "./validation.ts";

type AllOptions = WithLockOptions &
  ManyOptions &
  DetachedOptions &
  ElectOptions &
  WatchOptions &
  ListFilter &
  LimitOptions &
  LeaseFilter &
  ForceOptions &
  YieldOptions;

/** The options of all calls together. A program may pass the same options object to different calls. */
const optionNames: ReadonlySet<string> = new Set(
  Object.keys({
    mode: 0,
    permits: 0,
    limit: 0,
    priority: 0,
    lockDelayMs: 0,
    holdAtLeastMs: 0,
    holdAtMostMs: 0,
    metadata: 0,
    ttlMs: 0,
    context: 0,
    within: 0,
    reentrant: 0,
    ticket: 0,
    signal: 0,
    waitMs: 0,
    onQueued: 0,
    onPositionLost: 0,
    coverReturnedWork: 0,
    waitForRelease: 0,
    recordResult: 0,
    value: 0,
    afterRevision: 0,
    onBegun: 0,
    prefix: 0,
    owner: 0,
    leaseId: 0,
    minAgeMs: 0,
    reason: 0,
    token: 0,
    graceMs: 0,
    force: 0,
  } satisfies Record<keyof AllOptions, 0>),
);

const connectOptionNames: ReadonlySet<string> = new Set(
  Object.keys({
    owner: 0,
    ttlMs: 0,
    atRiskMs: 0,
    renewMs: 0,
    reserveMs: 0,
    lease: 0,
    metadata: 0,
    connectTimeoutMs: 0,
    requestTimeoutMs: 0,
    signal: 0,
    logger: 0,
    observer: 0,
    coverReturnedWork: 0,
    waitForRelease: 0,
    followLeader: 0,
    closeTimeoutMs: 0,
    closeAtOnce: 0,
    profile: 0,
    tls: 0,
    token: 0,
    tokenFile: 0,
  } satisfies Record<keyof ConnectOptions, 0>),
);

/** The options of a call. */
export const optionsIn = <Options extends object>(options: Options | undefined): Partial<Options> =>
  checked<Partial<Options>>(options ?? {}, optionNames);

export function watchOptionsIn(given: WatchOptions | undefined): WatchOptions {
  const options = optionsIn(given);
  if (options.afterRevision !== undefined) numberIn("afterRevision", options.afterRevision);
  return options;
}

/** The options of `connect`. */
export const connectOptionsIn = (options: ConnectOptions | undefined): ConnectOptions =>
  checked(options ?? {}, connectOptionNames);

function checked<Options extends object>(options: Options, names: ReadonlySet<string>): Options {
  if (typeof options !== "object" || options === null || Array.isArray(options)) {
    throw invalid(`options must be an object, not ${typeText(options)}`);
  }
  for (const [name, value] of Object.entries(options)) {
    if (name === "reentrant") reentrantIn(value, options);
    if (!names.has(name) && value !== undefined) throw unknownOption(name, names);
    if (name === "signal") signalIn(value);
    if (name === "logger" && value !== undefined) loggerIn(value);
    if (name.startsWith("on") || name === "observer") functionIn(name, value);
  }
  return options;
}

/** What other lock libraries call our options. */
const synonyms: readonly (readonly [RegExp, ...string[]])[] = [
  [/atleast|minhold/i, "holdAtLeastMs"],
  [/atmost|maxhold/i, "holdAtMostMs"],
  [/ttl|lease(time|duration)|expir|duration|atmost/i, "ttlMs"],
  [/timeout/i, "waitMs", "connectTimeoutMs"],
  [/wait|retry|retries|block/i, "waitMs"],
  [/shared|exclusive/i, "mode"],
  [/abort|cancel/i, "signal"],
  [/^log/i, "logger"],
  [/^meta|labels|tags/i, "metadata"],
];

/** The characters of a name in alphabetical order, without case and unit, so that swapped ones do not matter. */
const spelling = (name: string): string => [...name.toLowerCase().replace(/[_-]|ms$/g, "")].sort().join("");

function unknownOption(name: string, names: ReadonlySet<string>): Error {
  const similar = [...names].filter((known) => spelling(known) === spelling(name));
  const meant = synonyms.flatMap(([pattern, ...options]) => (pattern.test(name) ? options : []));
  const suggestion = [...similar, ...meant].find((candidate) => names.has(candidate));
  return invalid(`unknown option ${name}${suggestion === undefined ? "" : `; did you mean ${suggestion}?`}`);
}

/** A queue can run an unrelated job in the asynchronous context of a holder, so only a named lock may be entered. */
function reentrantIn(reentrant: unknown, { within }: { readonly within?: unknown }): void {
  if (!booleanIn("reentrant", reentrant ?? false) || namesLock(within)) return;
  throw invalid(
    "reentrant: true without a lock in within would also admit unrelated jobs from a queue or pool; " +
      "remove it, and pass the held lock to the inner call as { within: lock }",
  );
}

function loggerIn(logger: Readonly<Record<string, unknown>> | null): void {
  const levels = ["debug", "info", "warn"].filter((level) => logger?.[level] !== undefined);
  if (levels.length === 0) throw invalid("logger must be an object with a method debug, info or warn");
  for (const level of levels) functionIn(`logger.${level}`, logger?.[level]);
}

function signalIn(signal: unknown): void {
  if (signal === undefined) return;
  if (typeof signal !== "object" || signal === null || !("aborted" in signal) || !("addEventListener" in signal)) {
    throw invalid(`signal must be an AbortSignal, not ${typeText(signal)}`);
  }
}

function functionIn(what: string, value: unknown): void {
  if (value !== undefined && typeof value !== "function")
    throw invalid(`${what} must be a function, not ${typeText(value)}`);
}

const typeText = (value: unknown): string =>
  value === null ? "null" : Array.isArray(value) ? "an array" : `a ${typeof value}`;
