// The purpose of fencing tokens: a resource that accepts a write only if no write with a higher token came before.
// Clients write once for each grant, often long after it has ended. A write during the grant must be accepted, because
// no other client can have held the lock since.

import type { FencingToken } from "../../../../src/actors/core/scalars.ts";
import { scheduleIn } from "../machines/schedule.ts";
import type { Random } from "../plans/random.ts";
import { type Beliefs, checkTimely, demandsOf, endOf } from "./client-view-state.ts";
import type { ClientWitness } from "./clients.ts";

export interface Writes {
  taken: number;
  rejected: number;
}

export function fencedResource(beliefs: Beliefs, random: Random, writes: Writes): ClientWitness {
  const highest = new Map<string, FencingToken>();
  const write = (lock: string, token: FencingToken): void => {
    const isTaken = token >= (highest.get(lock) ?? 0);
    if (isTaken) highest.set(lock, token);
    writes[isTaken ? "taken" : "rejected"] += 1;
    const grant = beliefs.grants.get(token);
    const { now } = beliefs.timetable;
    checkTimely(
      beliefs,
      isTaken || grant === undefined || now >= endOf(beliefs, grant),
      "a lock has one holder",
      () => `${lock}: ${token} is valid at ${now}, but ${highest.get(lock)} has already written`,
    );
  };
  return {
    asked: () => undefined,
    attempted: () => undefined,
    settled: ({ operation }, result) => {
      if (result?.type !== "granted") return;
      const { token, ttl } = result;
      for (const { lock, mode } of demandsOf(operation, beliefs)) {
        if (mode !== "exclusive") continue;
        const span = random.pick([random.between(0, ttl), random.between(0, 2 * ttl)]);
        scheduleIn(beliefs.timetable, span, () => write(lock, token));
      }
    },
  };
}
