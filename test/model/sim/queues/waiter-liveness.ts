// The liveness mode with queues. After the faults, clients start nothing new. Those that wait renew their leases and
// release their locks in time; all others count as dead. From then on there are time limits: the locks of dead clients
// become free, then each waiter is served in turn, and in the end no waiter is left.

import { check } from "../checkers/observer.ts";
import { describe } from "../clients/clients.ts";
import type { Work } from "../clients/workload.ts";
import type { Cluster } from "../machines/cluster.ts";
import { runUntil } from "../machines/schedule.ts";
import type { Reference } from "./reference.ts";
import { checkAlarms, checkNothingLeft, checkWaitingClients } from "./responses.ts";

/** Moments after a recovery, and spans. */
export interface Bounds {
  /** There is a leader, and it will stay. */
  readonly elected: number;
  /** All waiting requests are known to the leader, and their clients' nodes are connected to it. */
  readonly linked: number;
  /** The locks of dead clients are free. */
  readonly deadGone: number;
  /** The longest time from one grant of a lock to the next. */
  readonly turnMs: number;
  readonly restMs: number;
}

/** How often the limits are checked. */
const lookMs = 50;

export function requireTurns(cluster: Cluster, reference: Reference, work: Work, bounds: Bounds): void {
  const { timetable, crowd } = cluster;
  const { model } = reference.twin;
  const { elected, linked, deadGone, turnMs, restMs } = bounds;
  const look = (): void => {
    runUntil(timetable, timetable.now + lookMs);
    checkAlarms(reference, elected, restMs);
    if (timetable.now > linked + restMs) checkWaitingClients(reference, crowd, restMs);
  };
  const turns = new Set(model.holds.map(({ token }) => token)).size + work.waiting.size;
  const until = deadGone + turns * turnMs;
  while (work.waiting.size > 0 && timetable.now < until) look();
  check(
    work.waiting.size === 0,
    "after the faults every waiter is served in time",
    () =>
      `${work.waiting.size} still wait at ${timetable.now}, after ${turns} turns: ${describe([...work.waiting][0])}`,
  );
  const givenBack = timetable.now + turnMs;
  while (timetable.now < Math.max(givenBack, deadGone)) look();
  // The remaining clients hold nothing any more, although their leases continue.
  checkNothingLeft(reference);
}

/** Leases that are not renewed end. */
export function requireNoLeases({ twin }: Reference): void {
  const { leases } = twin.model;
  check(leases.length === 0, "a dead client's lease ends within its span", () => JSON.stringify(leases));
}
