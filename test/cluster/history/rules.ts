// Compares the answers of the history with what the clients of exclusive locks were told. It is pure.
//
// A node may be behind without knowing it. So an answer must be complete only up to its highest token, and only outside
// its gaps. What it does list must always be true.

import type { Operation } from "../recording/recording.ts";

/** An operation with wall times. Each transmission whose response was lost may have been refused too. */
export interface Told extends Pick<Operation, "action" | "lock" | "invokedAt" | "endedAt" | "result" | "token"> {
  readonly owner: string;
  readonly ttlMs: number;
  readonly transmissions: number;
  /** Of a release: the result that it has sent, and whether the response has confirmed that. */
  readonly run?: { readonly sent: RunResult; readonly isRecorded: boolean } | undefined;
}

export interface RunResult {
  readonly exit_code?: number;
  readonly signal?: string;
  readonly returned?: true;
  readonly error_type?: string;
}

/** A record as the HTTP API gives it. */
export interface Listed {
  readonly lock: string;
  readonly owner: string;
  readonly began_at_ms: number;
  readonly ended_at_ms?: number;
  readonly hold?: RunResult & { readonly token: number; readonly how?: string };
  readonly attempts?: {
    readonly how: string;
    readonly count: number;
    readonly blocker_owner: string;
    readonly blocker_token: number;
  };
}

/** All pages of a query for all locks and times. */
export interface Answer {
  readonly node: string;
  readonly records: readonly Listed[];
  readonly gaps: readonly { readonly kind: string; readonly since_ms: number; readonly until_ms: number }[];
}

/** Clients measure with the monotonic clock, and nodes with the wall clock. */
const slackMs = 50;

const overlaps = ({ invokedAt, endedAt }: Told, since: number, until = since): boolean =>
  invokedAt - slackMs <= until && since <= endedAt + slackMs;

const keyOf = ({ owner, lock }: Told | Listed): string => `${owner} at ${lock}`;

function indexOf(told: readonly Told[]) {
  const acquires = new Map<string, Told[]>();
  const [grants, releases] = [new Map<number, Told>(), new Map<number, Told>()];
  for (const each of told) {
    if (each.action === "acquire") acquires.set(keyOf(each), [...(acquires.get(keyOf(each)) ?? []), each]);
    if (each.token === null) continue;
    if (each.result === "granted") grants.set(each.token, each);
    if (each.action === "release") releases.set(each.token, each);
  }
  return { acquires, grants, releases };
}
type Index = ReturnType<typeof indexOf>;

/** The request that has got this token, or may have got it without being told. */
function grantOf({ grants, acquires }: Index, token: number, key: string): Told | undefined {
  const grant = grants.get(token) ?? acquires.get(key)?.find(({ result }) => result === "unknown");
  return grant !== undefined && keyOf(grant) === key ? grant : undefined;
}

const textOf = ({ exit_code, signal, returned, error_type }: RunResult): string =>
  JSON.stringify({ exit_code, signal, returned, error_type });

/** A hold has no result but that of its release. It may lack one that was not confirmed, or if its end was missed. */
function hasRightResult({ releases }: Index, hold: NonNullable<Listed["hold"]>): boolean {
  const run = hold.how === "released" ? releases.get(hold.token)?.run : undefined;
  return textOf(hold) === textOf(run?.sent ?? {}) || (!run?.isRecorded && textOf(hold) === "{}");
}

function problemOfHold(index: Index, record: Listed, hold: NonNullable<Listed["hold"]>): string | null {
  const { token, how } = hold;
  const { began_at_ms: began, ended_at_ms: ended } = record;
  const grant = grantOf(index, token, keyOf(record));
  if (grant === undefined) return "was not granted to this owner";
  if (!overlaps(grant, began)) return "has a wrong beginning";
  if (!hasRightResult(index, hold)) return "has a wrong result";
  if (ended === undefined) return null;
  const release = index.releases.get(token);
  const mayBeReleased = release?.result === "released" || release?.result === "unknown";
  const releasedUntil = (since: number): boolean => mayBeReleased && overlaps(release, since, ended);
  const mayBeExpired = release?.result !== "released" && ended + slackMs >= grant.invokedAt + grant.ttlMs;
  const isPossible: Record<string, boolean> = {
    released: releasedUntil(ended),
    expired: mayBeExpired,
    // The node has missed the end, and gives its latest time.
    unspecified: releasedUntil(0) || mayBeExpired,
  };
  return isPossible[how ?? "unspecified"] ? null : "has a wrong end";
}

function problemOfAttempts(index: Index, record: Listed, attempts: NonNullable<Listed["attempts"]>): string | null {
  const { began_at_ms: began, ended_at_ms: ended = began } = record;
  const wasRefusedAt = (time: number) =>
    index.acquires.get(keyOf(record))?.some((each) => refusalsMax(each) > 0 && overlaps(each, time));
  if (attempts.how !== "refused" || !wasRefusedAt(began) || !wasRefusedAt(ended)) return "was not refused then";
  const blocker = grantOf(index, attempts.blocker_token, keyOf({ ...record, owner: attempts.blocker_owner }));
  const release = index.releases.get(attempts.blocker_token);
  const endedAt = release?.result === "released" ? release.endedAt : Number.POSITIVE_INFINITY;
  return blocker !== undefined && overlaps({ ...blocker, endedAt }, ended, began) ? null : "has a wrong blocker";
}

const refusalsMax = ({ transmissions, result }: Told): number => transmissions - (result === "granted" ? 1 : 0);

function* problemsOf(index: Index, { records, gaps }: Answer, previous: Answer | undefined): Iterable<string> {
  const holds = new Map<number, Listed>();
  const refusals = new Map<string, number>();
  for (const record of records) {
    const { hold, attempts } = record;
    const problem = hold ? problemOfHold(index, record, hold) : attempts && problemOfAttempts(index, record, attempts);
    if (problem) yield `${JSON.stringify(record)} ${problem}`;
    if (hold && holds.has(hold.token)) yield `token ${hold.token} is listed twice`;
    if (hold) holds.set(hold.token, record);
    if (attempts) refusals.set(keyOf(record), (refusals.get(keyOf(record)) ?? 0) + attempts.count);
  }

  const lastToken = Math.max(0, ...holds.keys());
  const knownUntil = index.grants.get(lastToken)?.invokedAt ?? 0;
  const isInGap = (told: Told): boolean => gaps.some((gap) => overlaps(told, gap.since_ms, gap.until_ms));
  for (const [token, grant] of index.grants) {
    if (token < lastToken && !holds.has(token) && !isInGap(grant)) yield `token ${token} is missing without a gap`;
  }
  for (const [key, acquires] of index.acquires) {
    const min = acquires.filter((each) => each.result === "held" && each.endedAt < knownUntil && !isInGap(each)).length;
    const max = acquires.reduce((sum, each) => sum + refusalsMax(each), 0);
    const count = refusals.get(key) ?? 0;
    if (count < min || count > max) yield `${key} has ${count} refusals instead of ${min} to ${max}`;
  }
  for (const [token, { lock, ended_at_ms }] of holds) {
    if (ended_at_ms !== undefined) continue;
    const release = index.releases.get(token);
    const isReleased = release?.result === "released" && release.endedAt < knownUntil;
    const hasSuccessor = [...holds].some(([later, record]) => later > token && record.lock === lock);
    if (isReleased || hasSuccessor) yield `token ${token} is still held after its end`;
  }

  const mayForget = gaps.some(({ kind }) => kind === "counted" || kind === "removed");
  for (const { hold, ended_at_ms } of previous?.records ?? []) {
    if (hold === undefined) continue;
    const now = holds.get(hold.token);
    const isKept = now === undefined ? mayForget : ended_at_ms === undefined || ended_at_ms === now.ended_at_ms;
    if (!isKept) yield `token ${hold.token} is no longer listed as before`;
  }
}

/** The answers of each node must be in order, and must not overlap in time. */
export function violations(told: readonly Told[], answers: readonly Answer[]): string[] {
  const index = indexOf(told);
  const previous = new Map<string, Answer>();
  const found = new Set<string>();
  for (const answer of answers) {
    for (const problem of problemsOf(index, answer, previous.get(answer.node))) found.add(`${answer.node}: ${problem}`);
    previous.set(answer.node, answer);
  }
  return [...found];
}
