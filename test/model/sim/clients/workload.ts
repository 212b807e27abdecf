// What clients do: take a lock and release it, disappear with it, keep a lease alive and hold several locks under it,
// or only read. Each client does one thing at a time; its renewals run in parallel.

import { type LeaseId, millis, wallTime } from "../../../../src/actors/core/scalars.ts";
import type { Operation, Result } from "../../../../src/actors/formats/operations.ts";
import type { Cluster } from "../machines/cluster.ts";
import { scheduleIn } from "../machines/schedule.ts";
import type { Workload } from "../plans/plan.ts";
import { createRandom, type Random } from "../plans/random.ts";
import { beginQueueing } from "../queues/workload.ts";
import type { Beliefs } from "./client-view.ts";
import { type Client, type Crowd, drawClient, type Request, type Settled, submit } from "./clients.ts";

export interface Work {
  readonly crowd: Crowd;
  readonly beliefs: Beliefs;
  readonly workload: Workload;
  readonly random: Random;
  /** Set at the end: clients send no new requests and no renewals. */
  isOver: boolean;
  /**
   * Set before that in liveness mode. Clients in queues start nothing new, but renew their leases, wait for their open
   * requests and release their locks. The other clients count as dead.
   */
  isClosing: boolean;
  /** The requests that may wait in a queue and have no response yet. */
  readonly waiting: Set<Request>;
  /** The number of responses of each kind. A run in which nothing happens proves nothing. */
  readonly results: Map<string, number>;
}

export const lockName = (at: number): string => `lock-${at}`;

/** Starts the clients of the plan. Each call in a run needs another `shift`. */
export function beginWork(cluster: Cluster, shift = 0, results: Work["results"] = new Map()): Work {
  const { crowd, beliefs, plan } = cluster;
  const random = createRandom(plan.seed, shift === 0 ? "workload" : `workload ${shift}`);
  const { workload } = plan;
  const work: Work = { crowd, beliefs, workload, random, isOver: false, isClosing: false, waiting: new Set(), results };
  const begin = (kind: string, count: number, live: (work: Work, client: Client) => void): void => {
    for (let at = 1; at <= count; at += 1) {
      const client = drawClient(`${kind}${at}`, random, plan);
      think(work, () => live(work, client));
    }
  };
  begin("stateless", workload.stateless, takeOne);
  begin("leased", workload.leased, openLease);
  begin("repeating", workload.repeating, takeAndRepeat);
  begin("watching", workload.watching, look);
  beginQueueing(cluster, work, shift);
  return work;
}

const pickLock = ({ random, workload }: Work): string => lockName(random.below(workload.locks));
const drawTtl = ({ random, workload }: Work) => millis(Math.round(random.between(workload.ttlMin, workload.ttlMax)));

function perform(work: Work, client: Client, operation: Operation, settled: Settled, repeats?: Request): Request {
  const isNamed = !work.random.chance(work.workload.namelessChance);
  const options = { operation, isNamed, ...(repeats === undefined ? {} : { repeats }) };
  return submit(work.crowd, client, options, (result, attempt) => {
    const kind = `${operation.type}: ${result?.type ?? "unknown"}`;
    work.results.set(kind, (work.results.get(kind) ?? 0) + 1);
    settled(result, attempt);
  });
}

function later(work: Work, span: number, act: () => void): void {
  scheduleIn(work.crowd.timetable, span, () => {
    if (!work.isOver && !work.isClosing) act();
  });
}

const think = (work: Work, act: () => void): void => later(work, work.random.between(0, work.workload.thinkMax), act);

function takeOne(work: Work, client: Client): void {
  const { random, workload } = work;
  const lock = pickLock(work);
  const owner = client.name;
  const again = (): void => think(work, () => takeOne(work, client));
  const acquire: Operation = { type: "acquire", lock, owner, under: { ttl: drawTtl(work) }, requestedAt: wallTime(0) };
  perform(work, client, acquire, (result) => {
    if (result?.type !== "granted" || random.chance(workload.vanishChance)) return again();
    const { token } = result;
    later(work, random.between(0, workload.holdMax), () => {
      perform(work, client, { type: "release", lock, grant: { token, owner } }, again);
    });
  });
}

/** The approximate end of a lease that has just begun: ttl·(1+ρ) + ε, and a little more or less. */
function aboutTheEnd({ random, beliefs }: Work, ttl: number): number {
  const span = ttl * (1 + beliefs.rateError) + beliefs.allowance;
  return span + random.pick([random.between(-150, 150), random.between(-30, 30)]);
}

/** Takes a lock, and retries the request about when the grant ends, until it has ended. */
function takeAndRepeat(work: Work, client: Client): void {
  const ttl = drawTtl(work);
  const lock = pickLock(work);
  const acquire: Operation = { type: "acquire", lock, owner: client.name, under: { ttl }, requestedAt: wallTime(0) };
  const onResult = (request: Request, result: Result | null): void => {
    if (result?.type !== "granted") return think(work, () => takeAndRepeat(work, client));
    later(work, aboutTheEnd(work, ttl), () => repeat(request));
  };
  const repeat = (former: Request): void => {
    const request = perform(work, client, acquire, (result) => onResult(request, result), former);
  };
  const first = perform(work, client, acquire, (result) => onResult(first, result));
}

/** A lease that a client renews as long as it works under it. */
interface Worker {
  readonly client: Client;
  readonly lease: LeaseId;
  isLost: boolean;
}

function openLease(work: Work, client: Client): void {
  const ttl = drawTtl(work);
  perform(work, client, { type: "openLease", owner: client.name, ttl }, (result) => {
    if (result?.type !== "leaseOpened") return think(work, () => openLease(work, client));
    const worker: Worker = { client, lease: result.lease, isLost: false };
    renewLater(work, worker, ttl);
    workUnder(work, worker, []);
  });
}

function renewLater(work: Work, worker: Worker, ttl: number): void {
  const isLate = work.random.chance(work.workload.lateRenewalChance);
  later(work, isLate ? aboutTheEnd(work, ttl) : ttl / 3, () => {
    if (worker.isLost) return;
    perform(work, worker.client, { type: "renewLease", lease: worker.lease }, (result) => {
      const isRenewed = result === null || result.type === "leaseRenewed";
      if (isRenewed && (isLate || counts(work, worker))) renewLater(work, worker, ttl);
      else worker.isLost = true;
    });
  });
}

const counts = ({ beliefs, crowd }: Work, { lease }: Worker): boolean =>
  (beliefs.leases.get(lease)?.until ?? 0) > crowd.timetable.now;

interface Held {
  readonly lock: string;
  readonly token: Extract<Operation, { type: "release" }>["grant"]["token"];
}

/** Takes and releases locks until the lease is lost or the client disappears. */
function workUnder(work: Work, worker: Worker, held: readonly Held[]): void {
  const { random, workload } = work;
  const { client, lease } = worker;
  if (worker.isLost || !counts(work, worker) || random.chance(workload.vanishChance / 4)) {
    worker.isLost = true;
    return think(work, () => openLease(work, client));
  }
  const goOn = (now: readonly Held[]): void => think(work, () => workUnder(work, worker, now));
  const oldest = held[0];
  if (oldest !== undefined && random.chance(held.length / 3)) {
    const { lock, token } = oldest;
    const grant = { lease, ...(token === undefined ? {} : { token }) };
    perform(work, client, { type: "release", lock, grant }, () => goOn(held.slice(1)));
    return;
  }
  const lock = pickLock(work);
  const acquire: Operation = { type: "acquire", lock, owner: client.name, under: { lease }, requestedAt: wallTime(0) };
  perform(work, client, acquire, (result) => {
    if (result?.type !== "granted" || held.some((one) => one.lock === lock)) return goOn(held);
    goOn([...held, { lock, token: result.token }]);
  });
}

function look(work: Work, client: Client): void {
  perform(work, client, { type: "check", lock: pickLock(work) }, () => think(work, () => look(work, client)));
}
