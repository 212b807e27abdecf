// Exit codes and error messages of commands. Scripts rely on the codes.

import { formatDuration } from "../client/durations.ts";
import type { LockError, LockErrorCode } from "../client/index.ts";
import { metadataNote } from "./foreign-text.ts";

export const exitCodes = {
  done: 0,
  /** `history --expect-success`: CRITICAL and UNKNOWN, as for the plugins of Nagios. */
  noSuccess: 2,
  unknownSuccess: 3,
  /** The lock was not acquired, the token is not current, or the object does not exist. */
  notAcquired: 11,
  /** The ticket was used before, or its lock has ended. */
  ticketSpent: 12,
  /** A lock was held and then lost. */
  lost: 20,
  usage: 64,
  /** `snapshot`: a backup or a data directory is damaged. */
  damagedData: 65,
  /** The service cannot be reached, or it failed. */
  server: 70,
  /** The output, a ticket file, or a file of `snapshot` cannot be read or written. */
  io: 74,
  /** The service rejected the credentials, or does not allow the request. */
  notAllowed: 77,
  /** The same codes as in a shell. */
  cannotRun: 126,
  commandNotFound: 127,
} as const;

/** A command that was ended by a signal exits with this plus the signal's number, as in a shell. */
export const signalBase = 128;

/** Ends the command with an exit code and a message. */
export class CommandError extends Error {
  override readonly name = "CommandError";
  /** For the JSON output. */
  readonly code: string;
  readonly exitCode: number;

  constructor(code: string, exitCode: number, message: string) {
    super(message);
    this.code = code;
    this.exitCode = exitCode;
  }
}

export const usageError = (message: string): CommandError => new CommandError("USAGE", exitCodes.usage, message);

const exitCodeOf = {
  LOCKED: exitCodes.notAcquired,
  LOCK_DELAYED: exitCodes.notAcquired,
  WAIT_TIMEOUT: exitCodes.notAcquired,
  ABORTED: exitCodes.notAcquired,
  DEADLOCK: exitCodes.notAcquired,
  NOT_FOUND: exitCodes.notAcquired,
  LOST: exitCodes.lost,
  NOT_HELD: exitCodes.lost,
  STALE_TOKEN: exitCodes.lost,
  UNAUTHENTICATED: exitCodes.notAllowed,
  FORBIDDEN: exitCodes.notAllowed,
  QUOTA_EXCEEDED: exitCodes.server,
  INVALID: exitCodes.usage,
  OVERLOADED: exitCodes.server,
  NO_QUORUM: exitCodes.server,
  UNREACHABLE: exitCodes.server,
  UNKNOWN_OUTCOME: exitCodes.server,
  REVISION_GONE: exitCodes.server,
  UNSUPPORTED: exitCodes.server,
  CLOSED: exitCodes.server,
  INTERNAL: exitCodes.server,
} as const satisfies Record<LockErrorCode, number>;

/** What the user can do next. `name` is the lock's name, ready for a shell. */
const advice: Partial<Record<LockErrorCode, (name: string) => string>> = {
  WAIT_TIMEOUT: (name) => `wait longer, or see who else waits: lockmgr waiters ${name}`,
  OVERLOADED: () => "try again later",
  NO_QUORUM: () => "try again later, or check the nodes: lockmgr status",
  UNREACHABLE: () => "check --endpoints, and that a node is running there",
  UNKNOWN_OUTCOME: (name) => `see whether it was done: lockmgr check ${name}`,
  UNAUTHENTICATED: () => "check --token-file or LOCKMGR_TOKEN, or the certificate in --cert",
  REVISION_GONE: () => "start again without --after",
};

export const upgradeAdvice = "the nodes need an upgrade for this command";

const adviceFor = ({ code, message, details }: LockError): string | undefined => {
  if (code === "UNREACHABLE" && /certificate|TLS/.test(message)) {
    return "check --ca, --cert and --key, and whether --endpoints need https://";
  }
  if (details.serviceReason === "unserved") return upgradeAdvice;
  const { lock = "" } = details;
  return advice[code]?.(/^[\w.:/@+-]+$/.test(lock) ? lock : "NAME");
};

/** The flags for the options of the SDK that its errors begin with. */
const flags: ReadonlyMap<string, string> = new Map([
  ["owner", "--owner"],
  ["metadata", "--metadata"],
  ["permits", "-n/--permits"],
  ["limit", "--limit"],
  ["ticket", "--ticket"],
  ["forMs", "--detach in milliseconds"],
  ["reason", "--reason"],
  ["ttlMs", "--ttl in milliseconds"],
  ["graceMs", "--grace in milliseconds"],
]);

const invalidTtl = /invalid ttl_ms: (\d+) \((minimum|maximum) (\d+)/;

/** The service's maximum TTL if this error rejects a longer one; otherwise null. */
export function ttlMsMaxIn(error: unknown): number | null {
  const [, , bound, limit] = (isLockError(error) && invalidTtl.exec(error.message)) || [];
  return bound === "maximum" ? Number(limit) : null;
}

/** The service and the SDK name their own fields. The user needs the flag, and the setting that limits it. */
function inTermsOfFlags(message: string, command: string): string {
  const [, given, bound, limit] = invalidTtl.exec(message) ?? [];
  if (bound === undefined) {
    return message
      .replace(/; open a new one$/, (remedy) => (command === "lease" ? "; see lockmgr lease ls" : remedy))
      .replace(/^value(?= must )/, (name) => (command === "run" ? "metadata" : name))
      .replace(/^\w+(?= must )/, (name) => flags.get(name) ?? name)
      .replace(/\btls\.(ca|cert|key)File\b|\btokenFile\b/g, (_, kind = "token-file") => `--${kind}`);
  }
  const [side, ofLocks] = bound === "minimum" ? ["least", "LOCK_MIN_TIMEOUT_MS"] : ["most", "LOCK_MAX_TIMEOUT_MS"];
  const setting = command === "acquire" ? ofLocks : "LEASE_MAX_TTL_MS";
  const flag = command.endsWith(" --detach") ? "--detach" : "--ttl";
  const problem = `${flag} must be at ${side} ${formatDuration(Number(limit))}, not ${formatDuration(Number(given))}`;
  return `${problem} (the node has ${setting}=${limit})`;
}

export interface Failure {
  readonly code: string;
  readonly message: string;
  /** For the JSON output. */
  readonly details?: object;
  readonly exitCode: number;
}

/** Compares names, not classes: the SDK may have been loaded twice. */
const isLockError = (error: unknown): error is LockError => error instanceof Error && error.name === "LockError";

/** The message and the exit code for an error of this command. */
export function failureOf(error: unknown, command = ""): Failure {
  if (error instanceof CommandError) return { code: error.code, message: error.message, exitCode: error.exitCode };
  if (isLockError(error)) {
    const hint = adviceFor(error);
    const text = inTermsOfFlags(error.message, command) + metadataNote(error.details.holder?.metadata ?? "");
    const message = hint === undefined ? text : `${text}; ${hint}`;
    const exitCode = error.details.serviceReason === "ticket-spent" ? exitCodes.ticketSpent : exitCodeOf[error.code];
    return { code: error.code, message, details: error.details, exitCode };
  }
  return {
    code: "INTERNAL",
    message: error instanceof Error ? (error.stack ?? error.message) : String(error),
    exitCode: exitCodes.server,
  };
}
