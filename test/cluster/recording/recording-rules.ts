// The rules for every recorded run. Each function takes the run and returns one sentence per violation. Where a
// client cannot know the outcome of an operation, the rules assume the outcome that violates nothing, so they report
// only certain violations.

import { checkLinearizable } from "./linearizability.ts";
import { lockModel } from "./lock-model.ts";
import { byLock, type Header, type Operation, operationsOf, type Recording, validUntil } from "./recording.ts";

/** All rules at once. */
export function violations(recording: Recording): string[] {
  const operations = operationsOf(recording);
  return [
    ...tokensAreUnique(operations),
    ...tokensRise(operations),
    ...oneHolder(operations, recording.header),
    ...acknowledgedIsVisible(operations, recording.header),
    ...noLateRenewal(operations),
    ...neverEarly(operations, recording.header),
    ...fencedInOrder(operations),
    ...everyLockIsLinearizable(operations, recording.header),
  ];
}

const isGrant = (operation: Operation) => operation.action === "acquire" && operation.result === "granted";

/** Every token belongs to one request. */
function tokensAreUnique(operations: readonly Operation[]): string[] {
  const requestOf = new Map<number, Operation>();
  const found: string[] = [];
  for (const operation of operations.filter(isGrant)) {
    const token = tokenOf(operation);
    const earlier = requestOf.get(token);
    if (earlier === undefined) requestOf.set(token, operation);
    else found.push(`token ${token} was granted to ${describe(earlier)} and to ${describe(operation)}`);
  }
  return found;
}

/** If a grant was acknowledged before another was requested, its token is smaller, even if the locks differ. */
function tokensRise(operations: readonly Operation[]): string[] {
  const grants = operations.filter(isGrant);
  const byEnd = [...grants].sort((a, b) => a.endedAt - b.endedAt);
  const byStart = [...grants].sort((a, b) => a.invokedAt - b.invokedAt);
  const found: string[] = [];
  let next = 0;
  let highest: Operation | null = null;
  for (const grant of byStart) {
    for (let ended = byEnd[next]; ended !== undefined && ended.endedAt < grant.invokedAt; ended = byEnd[next]) {
      if (highest === null || tokenOf(ended) > tokenOf(highest)) highest = ended;
      next += 1;
    }
    if (highest !== null && tokenOf(highest) >= tokenOf(grant)) {
      found.push(
        `${describe(grant)} has a token that is not above that of ${describe(highest)}, which ended before it was requested`,
      );
    }
  }
  return found;
}

interface Window {
  readonly grant: Operation;
  readonly from: number;
  readonly to: number;
}

/** At no time do two clients hold the same lock according to the responses that they got. */
export function oneHolder(operations: readonly Operation[], header: Header): string[] {
  const found: string[] = [];
  for (const ofLock of byLock(operations).values()) {
    const windows = ofLock
      .filter(isGrant)
      .map((grant) => windowOf(grant, ofLock, header))
      .sort((a, b) => a.from - b.from);
    let open: Window | null = null;
    for (const window of windows) {
      if (open !== null && window.from < open.to && window.to > window.from) {
        found.push(`${describe(window.grant)} was granted while ${describe(open.grant)} still held the lock`);
      }
      if (open === null || window.to > open.to) open = window;
    }
  }
  return found;
}

/** The time from the response until the release was sent, or until the client must have stopped. */
function windowOf(grant: Operation, ofLock: readonly Operation[], header: Header): Window {
  let until = validUntil(grant, header);
  const followUps = ofLock.filter((each) => each.token === grant.token && each.id !== grant.id);
  const renewals = followUps.filter((each) => each.action === "renew" && each.result === "renewed");
  for (const renewal of renewals.sort((a, b) => a.endedAt - b.endedAt)) {
    // A response that arrives after the client has stopped does not extend the grant.
    if (renewal.endedAt < until) until = Math.max(until, validUntil(renewal, header));
  }
  for (const each of followUps) if (each.action === "release") until = Math.min(until, each.invokedAt);
  return { grant, from: grant.endedAt, to: until };
}

/** Every later check shows what was acknowledged: a grant until it may expire, a release always. */
function acknowledgedIsVisible(operations: readonly Operation[], header: Header): string[] {
  const found: string[] = [];
  for (const ofLock of byLock(operations).values()) {
    const checks = ofLock.filter((each) => each.action === "check" && Number.isFinite(each.endedAt));
    const released = ofLock.filter((each) => each.action === "release" && each.result === "released");
    const windows = ofLock.filter(isGrant).map((grant) => windowOf(grant, ofLock, header));
    for (const check of checks.filter((each) => each.result === "free" || each.result === "locked")) {
      for (const release of released) {
        if (check.result === "locked" && release.token === check.token && release.endedAt < check.invokedAt) {
          found.push(`${describe(check)} shows a grant that ${describe(release)} had ended`);
        }
      }
      for (const { grant, from, to } of windows) {
        const mustShow = from < check.invokedAt && check.endedAt < to;
        if (mustShow && check.token !== grant.token) {
          found.push(`${describe(check)} does not show the grant of ${describe(grant)}`);
        }
      }
    }
  }
  return found;
}

/** A renewal is rejected if it was sent after a later grant of the same lock had been acknowledged. */
function noLateRenewal(operations: readonly Operation[]): string[] {
  const found: string[] = [];
  for (const ofLock of byLock(operations).values()) {
    const grants = ofLock.filter(isGrant);
    for (const renewal of ofLock.filter((each) => each.action === "renew" && each.result === "renewed")) {
      const overtaking = grants.find((grant) => tokenOf(grant) > tokenOf(renewal) && grant.endedAt < renewal.invokedAt);
      if (overtaking !== undefined) {
        found.push(`${describe(renewal)} was acknowledged after ${describe(overtaking)} had the lock`);
      }
    }
  }
  return found;
}

/** No client gets the response that its lease is lost before the lease has expired by the client's clock. */
function neverEarly(operations: readonly Operation[], header: Header): string[] {
  const found: string[] = [];
  for (const ofLock of byLock(operations).values()) {
    for (const grant of ofLock.filter(isGrant)) {
      const window = windowOf(grant, ofLock, header);
      const lost = ofLock.find(
        (each) => each.token === grant.token && each.result === "lost" && each.endedAt < window.to,
      );
      if (lost !== undefined) found.push(`${describe(lost)} reports a lost lease too early`);
    }
  }
  return found;
}

/** A resource that is protected by a lock accepts no write of an earlier holder after a write of a later one. */
function fencedInOrder(operations: readonly Operation[]): string[] {
  const found: string[] = [];
  for (const ofLock of byLock(operations).values()) {
    let highest: Operation | null = null;
    const writes = ofLock.filter((each) => each.action === "write" && each.result === "written");
    for (const write of writes.sort((a, b) => a.endedAt - b.endedAt)) {
      if (highest !== null && highest.endedAt < write.invokedAt && tokenOf(write) < tokenOf(highest)) {
        found.push(`${describe(write)} was accepted after ${describe(highest)}`);
      }
      if (highest === null || tokenOf(write) > tokenOf(highest)) highest = write;
    }
  }
  return found;
}

/** The operations on each lock are linearizable. */
function everyLockIsLinearizable(operations: readonly Operation[], header: Header): string[] {
  const found: string[] = [];
  for (const [lock, ofLock] of byLock(operations)) {
    const known = ofLock.filter(({ result }) => result !== "refused");
    const verdict = checkLinearizable(known, lockModel(header));
    if (verdict.type === "refused") {
      found.push(
        `lock ${lock}: ${known.length} operations are not linearizable; no order goes beyond ${describe(verdict.stuckAt)}`,
      );
    }
    if (verdict.type === "undecided") found.push(`lock ${lock}: the search for an order was stopped at its limit`);
  }
  return found;
}

const tokenOf = (operation: Operation): number => operation.token ?? 0;

const describe = (operation: Operation): string =>
  `${operation.action} ${operation.id} of client ${operation.proc} on ${operation.lock} ` +
  `(${operation.result}, token ${operation.token ?? "–"}, ${operation.invokedAt.toFixed(1)}–${operation.endedAt.toFixed(1)} ms)`;
