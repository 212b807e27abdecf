// What the clients of all languages did under faults, and the checks of that record. All times are readings of the
// test's own clock, before a command was sent or after its response came. So a slow machine can hide a violation, but
// cannot invent an overlap.

import type { LockErrorCode } from "../../../../src/client/index.ts";

export const ttlMs = 12_000;
export const requestTimeoutMs = 10_000;

interface Span {
  readonly from: number;
  to: number;
}

const outage = ["UNREACHABLE", "NO_QUORUM"] as const;
/** The errors that docs/use/CLIENTS.md allows for each kind of call. */
const documented = {
  wait: [],
  "limited wait": ["WAIT_TIMEOUT", ...outage],
  "cancelled wait": ["ABORTED"],
  try: ["LOCKED", ...outage],
  enter: ["LOST"],
  detach: ["WAIT_TIMEOUT", "LOST", ...outage],
  "cancelled detach": ["ABORTED", "LOST", ...outage],
  "take over": ["NOT_HELD", ...outage],
  "release ticket": ["NOT_HELD", "UNKNOWN_OUTCOME", ...outage],
  cancel: [],
  state: [],
  unlock: ["LOST"],
  check: outage,
} as const satisfies Record<string, readonly LockErrorCode[]>;

/** `to` is Infinity until it has a response. */
export interface Call extends Span {
  readonly client: string;
  readonly kind: keyof typeof documented;
  readonly ticket?: string | undefined;
  error?: LockErrorCode | undefined;
  message?: string | undefined;
}

/** The client has held the lock at least during this span. `to` is -Infinity if it has never said so. */
export interface Hold extends Span {
  readonly client: string;
  readonly lock: string;
  readonly isShared: boolean;
  readonly token: number;
  /** After a hand-over: the token of the detached grant, which is a hold of its producer. */
  readonly takenFrom?: number;
  /** The token that a re-entrant request got inside this hold. */
  entryToken?: number;
  lostAt?: number;
}

/** The process of a client was stopped. Without `client`, no node served the test itself. */
interface Excuse extends Span {
  readonly client?: string;
}

export interface SoakRecord {
  readonly calls: Call[];
  readonly holds: Hold[];
  readonly excuses: Excuse[];
  /** The locks at the end, when the clients have let go of everything and still renew their leases. */
  locks: { readonly lock: string; readonly owners: readonly string[]; readonly waiters: number }[];
}

const intersect = (one: Span, other: Span): boolean => Math.max(one.from, other.from) < Math.min(one.to, other.to);

const isExcused = ({ excuses }: SoakRecord, client: string, span: Span): boolean =>
  excuses.some((excuse) => (excuse.client ?? client) === client && intersect(excuse, span));

const conflict = (one: Hold, other: Hold): boolean =>
  one.lock === other.lock && !(one.isShared && other.isShared) && one.to > one.from && other.to > other.from;

function pairs({ holds }: SoakRecord, isWrong: (earlier: Hold, later: Hold) => boolean): Hold[][] {
  const sorted = [...holds].sort((one, other) => one.from - other.from);
  return sorted.flatMap((later, index) => {
    const earlier = sorted.find((each, place) => place < index && isWrong(each, later));
    return earlier === undefined ? [] : [[earlier, later]];
  });
}

function hangs(record: SoakRecord, call: Call): boolean {
  if (call.to === Number.POSITIVE_INFINITY) return true;
  return (
    call.kind !== "wait" && call.to - call.from > requestTimeoutMs + ttlMs && !isExcused(record, call.client, call)
  );
}

const blockCalls: readonly Call["kind"][] = ["wait", "limited wait", "cancelled wait", "try", "take over"];

/** If the lease ends between the grant and the start of the block, the block's call fails without running it. */
function isDocumented(record: SoakRecord, { client, kind, error, to }: Call): boolean {
  if (error === "LOST" && blockCalls.includes(kind)) return isExcused(record, client, { from: to - ttlMs, to });
  return documented[kind].some((code) => code === error);
}

/** Tokens give the order of grants, so this also finds a holder that was too brief for the clock of the test. */
const isBetween = (other: Hold, { lock, takenFrom, token }: Hold): boolean =>
  takenFrom !== undefined && other.lock === lock && takenFrom < other.token && other.token < token;

/** A worker spends a ticket without running only if its call fails in another way, or if it loses its lease. */
const isRejectedByAll = (record: SoakRecord, { ticket }: Call): boolean =>
  record.calls
    .filter((call) => call.ticket === ticket)
    .every(
      ({ client, error, from, to }) => error === "NOT_HELD" && !isExcused(record, client, { from: from - ttlMs, to }),
    );

/** The first violations of each check that fails. */
export function violationsOf(record: SoakRecord): Record<string, readonly unknown[]> {
  const { calls, holds, locks } = record;
  const found = {
    overlap: pairs(record, (earlier, later) => conflict(earlier, later) && intersect(earlier, later)),
    token: pairs(
      record,
      (earlier, later) => earlier.token === later.token || (conflict(earlier, later) && earlier.token > later.token),
    ),
    "token of an entry": holds.filter(({ token, entryToken = token }) => entryToken !== token),
    "ticket ran twice": pairs(
      record,
      ({ takenFrom }, later) => takenFrom !== undefined && takenFrom === later.takenFrom,
    ),
    "token after a hand-over": holds.filter(({ token, takenFrom = 0 }) => token <= takenFrom),
    "holder during a hand-over": holds.filter((taken) => holds.some((other) => isBetween(other, taken))),
    "lost ticket": calls.filter((call) => call.kind === "take over" && isRejectedByAll(record, call)),
    "needless loss": holds.filter(
      ({ client, lostAt }) => lostAt !== undefined && !isExcused(record, client, { from: lostAt - ttlMs, to: lostAt }),
    ),
    "hung call": calls.filter((call) => hangs(record, call)),
    orphan: locks.filter(({ owners, waiters }) => owners.length + waiters > 0),
    "undocumented error": calls.filter((call) => call.error && !isDocumented(record, call)),
  };
  return Object.fromEntries(
    Object.entries(found).flatMap(([check, all]) => (all.length === 0 ? [] : [[check, all.slice(0, 5)]])),
  );
}
