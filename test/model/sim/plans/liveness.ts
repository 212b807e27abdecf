// The liveness mode. After each round of faults there are time limits: open requests must be answered, and locks that
// are not renewed must become free. The limits follow from the settings. Clients start nothing new during the recovery,
// so they count as dead once they have their responses. Only clients in queues stay alive until they are served
// (queues/waiter-liveness.ts).

import type { NodeId } from "../../../../src/actors/core/scalars.ts";
import type { Result } from "../../../../src/actors/formats/operations.ts";
import { check } from "../checkers/observer.ts";
import { type Client, describe, noticeBroken, type Request, submit } from "../clients/clients.ts";
import { beginWork, lockName, type Work } from "../clients/workload.ts";
import { unleash } from "../faults/faults.ts";
import type { Cluster } from "../machines/cluster.ts";
import { runUntil } from "../machines/schedule.ts";
import { type Bounds, requireNoLeases, requireTurns } from "../queues/waiter-liveness.ts";
import { graceMax } from "../queues/workload.ts";
import type { Run } from "../simulation.ts";
import type { Plan } from "./plan.ts";

const inspector: Client = { name: "inspector", clockRate: 1 };

/**
 * Additional time in every limit: ten round trips to a majority, with the delays of disks, network and busy threads.
 */
const restMs = ({ disk, weather, pace }: Plan): number =>
  250 + 10 * (disk.flushMax + 2 * weather.delayMax + pace.stallMax + pace.latenessMax);

/** After the faults: two elections, because the first vote may be split, and the time after which a client retries. */
const servedWithin = (plan: Plan): number => 2 * plan.node.electionMsMax + plan.manners.budgetMax + 300 + restMs(plan);

/** After the last response, and at least two elections after the faults: the span of the longest lease. */
const freeWithin = (plan: Plan): number =>
  plan.workload.ttlMax * (1 + plan.cluster.clockRateErrorMax) + plan.cluster.clockAllowanceMs + restMs(plan);

/** Waiting requests are resent this many times less often than others. */
const patience = 10;

function boundsOf(plan: Plan, healedAt: number): Bounds {
  const { electionMsMax, retryMs } = plan.node;
  const rest = restMs(plan);
  const elected = healedAt + 2 * electionMsMax + rest;
  const { delayMax = 0, holdMax = 0 } = plan.queues ?? {};
  // A lock is lost when a lease ends, or when its holder should have yielded it. Then its lock-delay begins.
  const lost = healedAt + servedWithin(plan) + Math.max(freeWithin(plan), graceMax + rest);
  return {
    elected,
    linked: elected + patience * retryMs + rest,
    deadGone: lost + delayMax * (1 + plan.cluster.clockRateErrorMax) + rest,
    turnMs: holdMax + rest,
    restMs: rest,
  };
}

/** Runs the rounds of faults and recovery of the plan. */
export function healAgainAndAgain(run: Run): void {
  const { cluster } = run;
  const { plan, timetable, crowd, reference } = cluster;
  const unanswered: Request[] = [];
  for (let round = 1; round <= plan.heals; round += 1) {
    crowd.isSilent = false;
    const work = beginWork(cluster, round, run.results);
    runUntil(timetable, timetable.now + 1000);
    const healedAt = timetable.now + plan.faultyMs;
    unleash(cluster, healedAt, run);
    runUntil(timetable, healedAt);
    work.isClosing = true;
    crowd.isSilent = true;
    noticeBroken(crowd);
    run.onSettled = (request: Request, result: Result | null) => {
      if (result === null && request.requestId !== null) unanswered.push(request);
    };
    requireAnswered(run, work, { healedAt, unanswered });
    const bounds = boundsOf(plan, healedAt);
    if (reference !== null) requireTurns(cluster, reference, work, bounds);
    work.isOver = true;
    requireAnswered(run, work, { healedAt: timetable.now, unanswered });
    run.onSettled = null;
    runUntil(timetable, Math.max(timetable.now, bounds.elected) + freeWithin(plan));
    if (reference !== null) requireNoLeases(reference);
    for (let at = 0; at < plan.workload.locks; at += 1) requireFree(cluster, at);
  }
}

/** Every request is answered, unless it waits in a queue. */
function requireAnswered(
  { cluster, open }: Run,
  work: Work,
  { healedAt, unanswered }: { healedAt: number; unanswered: readonly Request[] },
): void {
  const { timetable, plan } = cluster;
  const span = servedWithin(plan);
  const isDue = (request: Request): boolean => request.createdAt <= healedAt && !work.waiting.has(request);
  const isServed = runUntil(timetable, healedAt + span, () => ![...open].some(isDue));
  check(
    isServed && unanswered.length === 0,
    "after the faults open requests get their responses in time",
    () => `after ${span} ms: ${[...open].filter(isDue).concat(unanswered).map(describe).join(" ")}`,
  );
}

function requireFree(cluster: Cluster, at: number): void {
  const { timetable, crowd, plan, ids } = cluster;
  const results: (Result | null)[] = [];
  const node = ids[at % ids.length] as NodeId;
  submit(crowd, inspector, { operation: { type: "check", lock: lockName(at) }, at: node }, (result) =>
    results.push(result),
  );
  const span = servedWithin(plan);
  const hasResponse = runUntil(timetable, timetable.now + span, () => results.length > 0);
  check(
    hasResponse && results[0]?.type === "free",
    "after the faults the locks of dead clients become free in time",
    () => `${lockName(at)}: ${JSON.stringify(results)} at ${timetable.now}`,
  );
}
