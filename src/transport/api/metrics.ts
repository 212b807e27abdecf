// Counts the calls of clients. A call only increments numbers in arrays; monitoring/ computes everything else when it
// is asked for. The number of labels is bounded: methods, codes and the principals of the access file, never a lock,
// an owner or an address.

import { status } from "@grpc/grpc-js";
import { emptyHistogram, record } from "../../actors/collections/histogram.ts";
import type { Inspection } from "../../actors/core/actor.ts";
import { type Millis, millis } from "../../actors/core/scalars.ts";
import { isNumbers } from "../../host/control.ts";
import { LockStatus } from "../generated/com/geastalt/lock/grpc/lock.ts";
import type { ClientsFacts } from "../node-facts.ts";
import type { Caller } from "../security/access.ts";
import { grpcStatus, type Reason } from "./status-codes.ts";

/** Counts the calls of one method over one interface. */
export interface Meter {
  /**
   * `lockStatus` is 0 where the response has none. For a request that has waited for a lock, `took` ends when it was
   * queued. For a stream, it is the lifetime. `reason` is that of a failure. A stream that is denied access counts as
   * a request instead, so that one metric has all such rejections.
   */
  readonly count: (code: status, lockStatus: number, took: Millis, caller?: Sender, reason?: Reason) => void;
}

type Sender = Pick<Caller, "identity" | "problem">;

/** Counts a call that has failed without any work, so that its latency is 0. */
export const countFailure = (meter: Meter, caller: Sender | undefined, reason: Reason): void =>
  meter.count(grpcStatus[reason], 0, millis(0), caller, reason);

export interface Metrics {
  readonly meter: (method: string, over: "grpc" | "http") => Meter;
  /**
   * The numbers of all meters. `node` is the sum of `inspect` over the threads of the node. The other threads have the
   * same meters as the first one, except for those of HTTP.
   */
  readonly read: (node?: Inspection) => readonly Reading[];
  /** Forgets the numbers of all other principals. */
  readonly keepPrincipals: (names: readonly string[]) => void;
  /** The numbers of the meters and the principals that have had a call, and the time of the last backup. */
  readonly inspect: () => Inspection;
}

/** What a meter has counted. */
export interface Reading {
  readonly labels: { readonly method: string; readonly interface: string };
  /** Whether a call lasts as long as its client wants. The requests within a session have their own meters. */
  readonly isStream: boolean;
  readonly ends: readonly CallEnds[];
  readonly durations: readonly number[];
}

/** How many calls have ended with a status code, and with a `LockStatus` or one of those below unless that is "". */
export interface CallEnds {
  readonly code: string;
  readonly status: string;
  readonly count: number;
}

const codeNames = Object.keys(status).filter((name) => Number.isNaN(Number(name)));
/** The status of a call whose principal has exceeded one of its own limits. That is no failure of the service. */
export const overLimit = "OVER_LIMIT";
/**
 * The status of a call that is rejected for its credentials or permissions. The code does not tell: the release of a
 * lock that has passed to another lease is PERMISSION_DENIED too.
 */
export const accessDenied = "ACCESS_DENIED";
const lockStatusNames = [
  ...Object.keys(LockStatus).filter((name) => !name.startsWith("UNRECOGNIZED")),
  overLimit,
  accessDenied,
];
const lockStatuses = lockStatusNames.length;

export const isAccessDenied = (reason: Reason | undefined): boolean =>
  reason === "unauthenticated" || reason === "forbidden";

function statusSlot(lockStatus: number, reason: Reason | undefined): number {
  if (reason === "quota" || reason === "rateLimited") return lockStatusNames.indexOf(overLimit);
  return isAccessDenied(reason) ? lockStatusNames.indexOf(accessDenied) : lockStatus;
}

/** The failures that a principal causes itself. */
export const principalRefusals = ["quota", "rateLimited", "forbidden"] as const satisfies readonly Reason[];

/** `inspect` reports under this key the requests of a principal, followed by each of `principalRefusals`. */
export const callsKey = (principal: string): string => `calls ${principal}`;

const streamMethods = /\/(Session|Watch|Observe|BackUp)$/;

interface Row extends Pick<Reading, "labels" | "isStream"> {
  readonly counts: number[];
  readonly durations: number[];
}

export function newMetrics(onBackup?: (time: number) => void): Metrics {
  const rows = new Map<string, Row>();
  const rowOf = (method: string, over: string, isStream: boolean): Row => {
    // Several routes can have the same method.
    const key = `${method} ${over}${isStream ? " streams" : ""}`;
    const row = rows.get(key) ?? {
      labels: { method, interface: over },
      isStream,
      counts: new Array(codeNames.length * lockStatuses).fill(0),
      durations: emptyHistogram(),
    };
    rows.set(key, row);
    return row;
  };
  const principals = new Map<string, number[]>();
  let lastBackupAt = 0;
  const countFor = (principal: string, isStream: boolean, reason: Reason | undefined): void => {
    let calls = principals.get(principal);
    if (calls === undefined) {
      calls = [0, ...principalRefusals.map(() => 0)];
      principals.set(principal, calls);
    }
    if (!isStream) increment(calls, 0);
    const refusal = (principalRefusals as readonly unknown[]).indexOf(reason);
    if (refusal >= 0) increment(calls, 1 + refusal);
  };
  return {
    meter: (method, over) => {
      const usual = rowOf(method, over, streamMethods.test(method));
      const requests = rowOf(method, over, false);
      const isBackup = method.endsWith("/BackUp");
      return {
        count: (code, lockStatus, took, caller, reason) => {
          const { counts, durations, isStream } = isAccessDenied(reason) ? requests : usual;
          increment(counts, code * lockStatuses + statusSlot(lockStatus, reason));
          // The lifetime of a stream is no latency.
          record(durations, isStream === usual.isStream ? took : millis(0));
          if (caller?.problem === null && caller.identity !== null) countFor(caller.identity.name, isStream, reason);
          if (!isBackup || code !== status.OK) return;
          lastBackupAt = Date.now();
          onBackup?.(lastBackupAt);
        },
      };
    },
    read: (node = {}) =>
      [...rows].map(([key, { labels, isStream, counts, durations }]) => ({
        labels,
        isStream,
        ends: endsOf(listOr(node[`${key} counts`], counts)),
        durations: [...listOr(node[`${key} durations`], durations)],
      })),
    keepPrincipals: (names) => {
      const kept = new Set(names);
      for (const name of principals.keys()) if (!kept.has(name)) principals.delete(name);
    },
    inspect: () =>
      Object.fromEntries([
        ["lastBackupAt" satisfies keyof ClientsFacts, lastBackupAt],
        ...[...principals].map(([name, calls]) => [callsKey(name), calls]),
        ...[...rows]
          .filter(([, { durations }]) => durations.some((value) => value > 0))
          .flatMap(([key, { counts, durations }]) => [
            [`${key} counts`, counts],
            [`${key} durations`, durations],
          ]),
      ]),
  };
}

function increment(counts: number[], slot: number): void {
  counts[slot] = (counts[slot] ?? 0) + 1;
}

const listOr = (value: Inspection[string], own: readonly number[]): readonly number[] =>
  isNumbers(value) ? value : own;

function endsOf(counts: readonly number[]): CallEnds[] {
  const ends: CallEnds[] = [];
  for (let slot = 0; slot < counts.length; slot += 1) {
    const count = counts[slot] as number;
    if (count === 0) continue;
    const code = codeNames[Math.floor(slot / lockStatuses)] as string;
    ends.push({
      code,
      status: slot % lockStatuses === 0 ? "" : (lockStatusNames[slot % lockStatuses] as string),
      count,
    });
  }
  return ends;
}
