// Builders for tests of the lease actor: a replica, its messages, and a clock that the test sets.

import type { Effect, Inbox } from "../../../../src/actors/core/actor.ts";
import type { LeaseChange, LeaseOutcome } from "../../../../src/actors/core/messages.ts";
import {
  fencingToken,
  instant,
  leaseId,
  millis,
  requestId,
  term,
  wallTime,
} from "../../../../src/actors/core/scalars.ts";
import type { Result } from "../../../../src/actors/formats/operations.ts";
import { lease } from "../../../../src/actors/lease/receive.ts";
import type { LeaseState } from "../../../../src/actors/lease/state.ts";
import { configOf } from "../config.ts";

export type Effects = Effect<"lease">[];
export type Message = Inbox<"lease">;

/** ρ is 10 % and ε 100 ms, so that a ttl of 1 000 ms lasts 1 200 ms on the server. */
const config = configOf({ cluster: { clockRateErrorMax: 0.1, clockAllowanceMs: millis(100) } });

export interface Node {
  readonly state: LeaseState;
  now: number;
}

export const node = (): Node => ({ state: lease.start(config), now: 0 });

export const receive = ({ state, now }: Node, message: Message): Effects => lease.receive(state, message, instant(now));

export const leading = (inTerm: number): Message => ({ type: "leading", term: term(inTerm) });
export const following = (inTerm: number): Message => ({ type: "following", term: term(inTerm) });
export const confirmed = (ticket: number): Message => ({ type: "confirmed", ticket });
export const tick: Message = { type: "timeout", timer: "tick" };

export const opened = (lease: number, { ttl = 1_000, renewals = 0 } = {}): LeaseChange => ({
  type: "opened",
  lease: leaseId(lease),
  ttl: millis(ttl),
  renewals,
});
export const renewedInLog = (lease: number, renewals: number): LeaseChange => ({
  type: "renewed",
  lease: leaseId(lease),
  renewals,
});
export const ended = (lease: number): LeaseChange => ({ type: "ended", lease: leaseId(lease) });
export const alarmSet = (alarm: string, span: number): LeaseChange => ({ type: "alarmSet", alarm, span: millis(span) });
export const alarmCancelled = (alarm: string): LeaseChange => ({ type: "alarmCancelled", alarm });
export const cleared: LeaseChange = { type: "cleared" };
export const termBegun = (begun: number): LeaseChange => ({ type: "termBegun", term: term(begun) });
export const changed = (...changes: LeaseChange[]): Message => ({ type: "changed", changes });

/** The request id is "r<lease>" by default. */
export const renew = (...requests: (number | readonly [as: string, lease: number])[]): Message => ({
  type: "renew",
  renewals: requests.map((request) => {
    const [as, lease] = typeof request === "number" ? [`r${request}`, request] : request;
    return { requestId: requestId(as), lease: leaseId(lease) };
  }),
});

export const leaseResult = (as: string, lease: number, outcome: LeaseOutcome): Message => ({
  type: "leases",
  results: [{ requestId: requestId(as), lease: leaseId(lease), outcome }],
});

/** A leader of term 1 whose timers run since 0, with these leases of 1 000 ms. */
export function leader(...leases: number[]): Node {
  const replica = node();
  receive(replica, leading(1));
  receive(replica, changed(...leases.map((id) => opened(id)), termBegun(1)));
  return replica;
}

/** Runs the ticks as a host would, exactly when they are due, until `now`. Returns the other messages. */
export function passTime(replica: Node, now: number): Effects {
  const sent: Effects = [];
  for (;;) {
    const at = replica.state.timing?.tickAt ?? null;
    if (at === null || at > now) break;
    replica.now = at;
    sent.push(...receive(replica, tick).filter(({ type }) => type === "send"));
  }
  replica.now = now;
  return sent;
}

export const results = (...responses: (readonly [as: string, answer: Result])[]) => ({
  type: "send",
  to: "gateway",
  message: { type: "results", results: responses.map(([as, result]) => ({ requestId: as, result })) },
});
export const renewedResult = (lease: number, ttl = 1_000): Result => ({
  type: "leaseRenewed",
  lease: leaseId(lease),
  ttl: millis(ttl),
});
export const endedResult = (lease: number): Result => ({ type: "leaseEnded", lease: leaseId(lease) });
export const unknownResult = (lease: number): Result => ({ type: "leaseUnknown", lease: leaseId(lease) });

export const confirm = (ticket: number) => ({
  type: "send",
  to: "raft",
  message: { type: "read", queries: [{ type: "confirm", ticket }] },
});
export const queried = (as: string, lease: number) => ({
  type: "send",
  to: "raft",
  message: { type: "read", queries: [{ type: "lease", requestId: as, lease }] },
});
export const proposes = (...leases: (readonly [lease: number, renewals: number, term: number])[]) => ({
  type: "send",
  to: "raft",
  message: {
    type: "propose",
    commands: leases.map(([lease, renewals, inTerm]) => ({ type: "expire", lease, renewals, term: inTerm })),
  },
});
export const proposesAlarms = (inTerm: number, ...alarms: string[]) => ({
  type: "send",
  to: "raft",
  message: { type: "propose", commands: alarms.map((alarm) => ({ type: "alarm", alarm, term: inTerm })) },
});
export const ticks = (span: number) => ({ type: "setTimer", timer: "tick", min: span, max: span });

/** A result that names the holder of a lock under this lease. */
export const held = (lease: number, remaining = 0): Result => ({
  type: "held",
  holder: {
    owner: "anna",
    lease: leaseId(lease),
    token: fencingToken(1),
    ttl: millis(1_000),
    grantedAt: wallTime(1_700_000_000_000),
    remaining: millis(remaining),
  },
});
