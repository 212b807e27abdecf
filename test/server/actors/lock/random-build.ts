// Random histories of queues, for rules that hold for any sequence of requests. A step refers to existing things by
// number and becomes an entry only when it is applied, so that releases and alarms match something that exists. Some
// steps contain a mistake, or retry a request whose outcome may have been dropped.

import type { Command, LockRecord } from "../../../../src/actors/core/messages.ts";
import { leaseId, millis } from "../../../../src/actors/core/scalars.ts";
import type { Demand, Write } from "../../../../src/actors/formats/operations.ts";
import { termsOf } from "../../../../src/actors/lock/rules/apply-context.ts";
import { alarmsOf } from "../../../../src/actors/lock/rules/commands.ts";
import type { LockState } from "../../../../src/actors/lock/state.ts";
import { allOutcomes } from "../../../../src/actors/lock/table/deduplication.ts";
import { isHoldAlarm } from "../../../../src/actors/rules/alarms.ts";
import { fc } from "../../../support/fast-check.ts";
import { acquire, acquireUnder, expire, noop, openLease, release, second, writeCommand } from "./build.ts";
import {
  acquireAll,
  alarmEntry,
  askYield,
  cancel,
  countdown,
  detach,
  endLease,
  endUnusedLease,
  exclusive,
  forceRelease,
  ownerOf,
  permits,
  proclaim,
  releaseAll,
  releaseTicket,
  shared,
  takeOver,
} from "./queue-build.ts";

export interface Step {
  readonly act: (typeof acts | typeof ticketActs)[number];
  /** Each selects one of the existing things, modulo their number. */
  readonly one: number;
  readonly other: number;
  readonly demands: readonly Demand[];
  readonly wait: number;
  readonly priority: number;
  readonly delay: number;
  readonly hold: number;
  readonly context: string;
  readonly within: readonly number[];
  /** Which mistake the request contains. The high numbers have none. */
  readonly mistake: number;
}

const acts = [
  ...Array.from({ length: 9 }, () => "want" as const),
  ...Array.from({ length: 3 }, () => "release" as const),
  "wantAlone",
  "again",
  "cancel",
  "alarm",
  "alarm",
  "expire",
  "endLease",
  "endUnused",
  "open",
  "setTtl",
  "older",
  "olderUnder",
  "olderRelease",
  "proclaim",
  "askYield",
  "forceRelease",
  "noop",
  "second",
  "second",
] as const;

const ticketActs = [
  "detach",
  "detach",
  "detach",
  "takeOver",
  "takeOver",
  "takeOver",
  "releaseTicket",
  "releaseWithResult",
] as const;

const locks = ["a", "a/b", "c"] as const;
const number = fc.integer({ min: 0, max: 1_000 });

const demand = fc
  .tuple(fc.constantFrom(...locks), fc.integer({ min: 0, max: 13 }))
  .map(([lock, how]) =>
    how < 6 ? exclusive(lock) : how < 10 ? shared(lock) : permits(lock, how % 2 === 0 ? 1 : 2, how === 13 ? 3 : 2),
  );

export const steps = (lengthMax = 60, isNested = false, hasTickets = false) =>
  fc.array(
    fc.record<Step>({
      act: fc.constantFrom(...acts, ...(hasTickets ? ticketActs : [])),
      one: number,
      other: number,
      demands: fc.uniqueArray(demand, { minLength: 1, maxLength: 2, selector: ({ lock }) => lock }),
      wait: fc.constantFrom(0, 1_000, 1_000, 1_000, 1_000),
      priority: fc.constantFrom(0, 0, 0, 0, 1, 9),
      delay: fc.constantFrom(0, 0, 0, 500),
      hold: fc.constantFrom(0, 0, 0, 800),
      context: fc.constantFrom("", "", "", "task"),
      within: isNested ? fc.subarray([1, 2, 3, 4]) : fc.constant([]),
      mistake: fc.integer({ min: 0, max: 19 }),
    }),
    { minLength: 10, maxLength: lengthMax },
  );

/** Leases that clients have opened, except the last ones, so that the history can continue. */
const leasesOf = ({ table }: LockState): readonly number[] => [...table.leases.keys()].filter((id) => id < 1_000);

const pick = <Item>(items: readonly Item[], number: number): Item | undefined => items[number % (items.length || 1)];

/** Requests that wait, hold locks or have ended. */
const knownRequests = ({ table }: LockState): readonly string[] => [
  ...table.waiters.keys(),
  ...[...table.grants.values()].flat().map(({ requestId }) => requestId),
  ...allOutcomes(table.retries).map(({ requestId }) => requestId),
];

/** The command of the next entry. `noop` if the step refers to something that does not exist. */
export function entryOf(state: LockState, step: Step): Command {
  const { act, one, other, mistake } = step;
  if (act === "noop") return noop;
  if (act === "second") return second;
  const inTerm = mistake === 0 ? 2 : 1;
  if (act === "alarm") {
    const change = pick([...alarmsOf(state.table)], one);
    if (change?.type !== "alarmSet") return noop;
    return isHoldAlarm(change.alarm)
      ? countdown(change.alarm, [400, 800][other % 4] ?? 0)
      : alarmEntry(change.alarm, inTerm);
  }
  if (act === "expire") {
    const lease = pick([...state.table.leases.values()], one);
    // The last leases that clients opened remain, because otherwise nothing more could happen.
    if (lease === undefined || leasesOf(state).length < 3) return noop;
    return expire(lease.id, { renewals: lease.renewals + (mistake === 1 ? 1 : 0), inTerm });
  }
  const write = writeOf(state, step);
  if (write === null) return noop;
  const isRepeated = act === "again" || (mistake === 4 && (act === "detach" || act === "takeOver"));
  const as = isRepeated ? pick(knownRequests(state), other) : undefined;
  if (as === undefined) return writeCommand(state, write);
  return writeCommand(state, write, { as, committedAtArrival: Math.max(0, state.table.index - 20) });
}

function writeOf(state: LockState, { act, one, other, demands, mistake, ...options }: Step): Write | null {
  const { table } = state;
  const lease = pick(leasesOf(state), one);
  const owner = lease === undefined ? "" : (table.leases.get(lease as never)?.owner ?? "");
  const grant = pick([...table.grants.values()].flat(), one);
  const lock = pick(locks, other) as string;
  const ended = mistake % 2 === 0 ? pick(table.delays.values(), one) : undefined;
  if (act === "forceRelease" && ended) return forceRelease(ended.lock, other % 2 === 0 ? null : ended.token);
  switch (act) {
    case "want":
    case "again": {
      // With a lease, the request may omit the owner.
      const named = mistake === 0 ? "somebody" : mistake < 3 ? "" : owner;
      const within = options.within.filter((id) => id !== lease && leasesOf(state).includes(id));
      return lease === undefined ? null : acquireAll(lease, demands, { ...options, within, owner: named });
    }
    case "takeOver": {
      const all = [...table.grants.values()].flat();
      const token = pick(
        all.filter(({ terms }) => mistake === 1 || terms?.context === "mark"),
        other,
      )?.token;
      if (lease === undefined || token === undefined) return null;
      const held = all
        .filter((each) => each.token === token)
        .map((each) => {
          const { mode, permits, limit } = termsOf(each);
          return { lock: each.lock, mode, permits, limit };
        });
      const terms = { ...options, within: [], priority: 0, owner: mistake === 3 ? "somebody" : owner };
      return takeOver(token, acquireAll(lease, mistake === 2 ? demands : held, terms));
    }
    case "wantAlone":
      return acquireAll(0, demands, { ...options, wait: 0, ttl: 5_000, owner: ownerOf(1 + (other % 4)) });
    case "cancel": {
      // Sometimes the request is yet to come.
      const request = mistake < 5 ? `request-${table.index + 2 + mistake}` : pick(knownRequests(state), one);
      return cancel(request ?? "unknown", null);
    }
    case "endLease":
      return lease === undefined || leasesOf(state).length < 3 ? null : endLease(lease);
    case "endUnused":
      return lease === undefined || leasesOf(state).length < 3 ? null : endUnusedLease(lease);
    case "open":
      return openLease(ownerOf(1 + (other % 4)));
    case "setTtl":
      return { type: "setLeaseTtl", lease: leaseId(1 + (one % 8)), ttl: millis(1_000 + other) };
    case "older":
      return acquire(lock, ownerOf(1 + (other % 4)));
    case "olderUnder":
      return lease === undefined ? null : acquireUnder(lease, lock, owner);
    default:
      return grant === undefined ? null : changeOf(grant, { act, other, mistake, lock });
  }
}

/** A request that refers to an existing grant. */
function changeOf(
  { lock, lease, token }: LockRecord,
  { act, other, mistake, lock: another }: Pick<Step, "act" | "other" | "mistake"> & { readonly lock: string },
): Write | null {
  switch (act) {
    case "releaseWithResult":
      return { ...releaseAll(lease, token, mistake === 0 ? another : lock), result: { type: "returned" } } as Write;
    case "release":
      return releaseAll(lease, token, mistake === 0 ? another : lock);
    case "detach":
      return detach(lease, token, mistake === 0 ? another : lock);
    case "releaseTicket":
      return releaseTicket(token);
    case "olderRelease": {
      const grants = [{ lease }, { token, owner: "else" }, { token, lease }];
      return release(lock, grants[mistake] ?? { token });
    }
    case "proclaim":
      return proclaim(lock, lease, mistake < 3 ? 1 : token, `says ${other}`);
    case "askYield":
      return askYield(lock, { token: other % 3 === 0 ? token : null, force: other % 2 === 0 });
    case "forceRelease":
      return forceRelease(lock, other % 2 === 0 ? null : token);
    default:
      return null;
  }
}
