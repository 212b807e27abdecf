// What programs with the SDK do, the faults that strike them in addition to those of the cluster, and what must be true
// when all faults have ended.

import type { Demand } from "../../../../src/client/api/views.ts";
import { check } from "../checkers/observer.ts";
import type { Cluster } from "../machines/cluster.ts";
import { type Moment, runUntil, scheduleIn } from "../machines/schedule.ts";
import type { Endpoints } from "./host.ts";
import { describe, exclusive, type Holding, isBelieved, newPrograms, Program, type Programs } from "./program.ts";

interface Work extends Programs {
  readonly running: Set<Program>;
  /** The holdings that an operator has ended. Their programs keep them until they learn of it. */
  readonly taken: Set<Holding>;
  readonly faultsUntil: Moment;
}

/** A lease of this length survives all faults, and so does a lock that was left behind under it. */
const longTtlMs = 120_000;
const settleMs = 60_000;

const [first, second] = [exclusive("sdk/a"), exclusive("sdk/b")];
const semaphore: Demand = { lock: "sdk/pool", mode: "semaphore", permits: 1, limit: 2 };
const contended = [
  [first],
  [first],
  [first],
  [second],
  [{ ...second, mode: "shared" }],
  [second, first],
  [semaphore],
] as const;

/** Starts the programs. Returns a function that checks them after the faults, and ends them. */
export function beginPrograms(
  cluster: Cluster,
  endpoints: Endpoints,
  { until, results }: { readonly until: Moment; readonly results: Map<string, number> },
): () => void {
  const count = (result: string) => results.set(`sdk: ${result}`, (results.get(`sdk: ${result}`) ?? 0) + 1);
  const work: Work = {
    ...newPrograms(cluster, endpoints, count),
    running: new Set(),
    taken: new Set(),
    faultsUntil: until,
  };
  for (const ttlMs of cluster.plan.programTtlsMs) start(work, ttlMs);
  cutOffNewcomers(work, start(work, longTtlMs));
  strikeAgainAndAgain(work);
  return () => conclude(work);
}

const isFaulty = ({ cluster, faultsUntil }: Work): boolean => cluster.timetable.now < faultsUntil;

function later({ cluster, random }: Work, program: Program, spanMsMax: number, action: () => void): void {
  scheduleIn(cluster.timetable, random.between(0, spanMsMax), () => program.isRunning && action());
}

function start(work: Work, ttlMs: number): Program {
  const program = new Program(work, ttlMs);
  work.running.add(program);
  for (let task = 0; task < 2; task += 1) runTask(work, program);
  return program;
}

/** Programs whose responses are slow lose their connection before their first renewal, while a rival waits. */
function cutOffNewcomers(work: Work, rival: Program): void {
  if (!isFaulty(work)) return;
  const { cluster, random } = work;
  const program = new Program(work, 3_000);
  program.host.lagMs.down = random.between(0, 500);
  const demands = [exclusive(`sdk/${program.name}`)];
  program.acquire({ demands, ttlMs: random.pick([null, 3_500]) }, () => {
    program.host.cutUntil = cluster.timetable.now + 6_000;
    rival.acquire({ demands }, (result) => typeof result !== "string" && rival.release(result, () => undefined));
  });
  scheduleIn(cluster.timetable, 6_000, () => {
    program.end("kill");
    cutOffNewcomers(work, rival);
  });
}

function runTask(work: Work, program: Program): void {
  if (!isFaulty(work)) return;
  const { random } = work;
  const again = () => later(work, program, 300, () => runTask(work, program));
  const isPrivate = random.chance(0.2);
  const wanted = {
    demands: isPrivate ? [exclusive(`sdk/private/${work.cluster.timetable.sequence}`)] : random.pick(contended),
    waitMs: random.pick([0, 100, 2_000, null, null]),
    ttlMs: random.chance(0.3) ? 1_000 + random.below(2_000) : null,
    lockDelayMs: random.pick([0, 0, 0, 100]),
  };
  // After the loss of a lease, the request can meet its own earlier grant.
  const isAlone = isPrivate && (wanted.ttlMs ?? program.ttlMs) === longTtlMs;
  const onResult = (result: Holding | string): void => {
    if (typeof result !== "string") {
      if (!isAlone || wanted.lockDelayMs > 0 || !isFaulty(work) || random.chance(0.1)) return hold(work, result, again);
      // The next request follows the release at once.
      program.release(result, () => undefined, true);
      return void program.acquire({ ...wanted, waitMs: 0 }, onResult);
    }
    const isBlocked = ["WAIT_TIMEOUT", "held", "deadlock"].includes(result) && !work.cluster.plan.tokensOnly;
    check(
      !isAlone || !isBlocked,
      "a lock that no other task uses is not reported as held",
      () => `${program.name}: ${result}`,
    );
    again();
  };
  const call = program.acquire(wanted, onResult);
  if (random.chance(0.2)) later(work, program, random.pick([10, 500]), () => program.abandon(call));
}

function hold(work: Work, holding: Holding, again: () => void): void {
  const { random } = work;
  const { program } = holding;
  const release = (): void => {
    if (work.taken.has(holding) && isBelieved(work, holding)) later(work, program, 200, release);
    else program.release(holding, again);
  };
  const fate = isFaulty(work) ? random.next() : 1;
  if (fate < 0.15) takeAway(work, holding, release);
  // The dangerous case: the program uses the lock until its deadline, and the service hears nothing of it.
  else if (fate < 0.35 && program.ttlMs !== longTtlMs) {
    later(work, program, random.pick([0, program.ttlMs]), () => {
      strike(work, program, random.pick(["cut", "pause"]), 4_000);
      scheduleIn(work.cluster.timetable, 4_000, () => program.isRunning && release());
    });
  } else later(work, program, random.pick([10, 10, 500]), release);
}

/** An operator, who has a client of their own, ends a grant or its lease. */
function takeAway(work: Work, holding: Holding, done: () => void): void {
  const { random } = work;
  const { program, token, lease, demands } = holding;
  const operator = new Program(work, 10_000);
  const onResult = (result: unknown) => {
    if (result === "forced" || result === "revoked") work.taken.add(holding);
    operator.end("close");
    later(work, program, 0, done);
  };
  if (random.chance(0.5)) strike(work, program, "cut", random.between(0, Math.min(program.ttlMs / 2, 10_000)));
  if (program.ttlMs !== longTtlMs && random.chance(0.3)) {
    work.revoked.add(lease.id);
    operator.query({ $case: "revokeLease", value: { leaseId: BigInt(lease.id), requestId: "" } }, onResult);
  } else {
    work.forced.add(token);
    const value = { lock: random.pick(demands).lock, token: BigInt(token), reason: "test", requestId: "" };
    operator.query({ $case: "forceRelease", value }, onResult);
  }
}

const faults = ["cut", "pause", "up", "down", "down", "down", "close", "kill"] as const;

function strikeAgainAndAgain(work: Work): void {
  const { cluster, random, running } = work;
  scheduleIn(cluster.timetable, random.between(0, 2_000), () => {
    strike(work, random.pick([...running]), random.pick(faults), random.between(0, 3_000));
    if (isFaulty(work)) strikeAgainAndAgain(work);
    else for (const { host } of running) Object.assign(host.lagMs, { up: 0, down: 0 });
  });
}

function strike(work: Work, program: Program, fault: (typeof faults)[number], spanMs: number): void {
  if (!isFaulty(work)) return;
  const { cluster, random } = work;
  const until = Math.min(cluster.timetable.now + spanMs, work.faultsUntil);
  cluster.witness.befell?.(`${program.name}: ${fault}`);
  if (fault === "cut") program.host.cutUntil = until;
  else if (fault === "pause") program.host.pausedUntil = until;
  else if (fault === "up" || fault === "down") program.host.lagMs[fault] = random.pick([0, 0, 250, 450]);
  else if (program.ttlMs !== longTtlMs) {
    program.end(fault);
    work.running.delete(program);
    start(work, program.ttlMs);
  }
}

function conclude(work: Work): void {
  const { cluster, running, holdings, taken } = work;
  const { timetable, plan } = cluster;
  const expect = (rule: string, left: () => string[]): void => {
    const giveUpAt = timetable.now + settleMs;
    while (left().length > 0 && timetable.now < giveUpAt) runUntil(timetable, timetable.now + 100);
    check(left().length === 0, rule, () => left().join(", "));
  };
  const openCalls = () =>
    [...running].flatMap(({ name, open }) => [...open.keys()].map((call) => `${name}: call ${call}`));
  // Clocks without bounds prevent renewals, and a restored backup brings back locks that were released.
  if (!plan.tokensOnly) {
    expect("a holder learns that its lock was taken", () =>
      [...taken].filter((each) => holdings.has(each)).map(describe),
    );
    for (const program of running) takeAll(work, program);
    expect("no lock is left behind, and every call ends", () => [...openCalls(), ...[...holdings].map(describe)]);
    checkRenewals(work);
  }
  for (const program of running) program.end("close");
  expect("a client closes", () =>
    [...running].filter(({ host }) => host.keeper.phase !== "closed").map(({ name }) => name),
  );
}

/** Acquires and releases all contended locks, however many attempts that takes. */
function takeAll(work: Work, program: Program): void {
  program.acquire({ demands: [first, second, { ...semaphore, permits: 2 }] }, (result) => {
    if (typeof result === "string") takeAll(work, program);
    else program.release(result, () => undefined);
  });
}

function checkRenewals(work: Work): void {
  const { timetable } = work.cluster;
  const program = new Program(work, 10_000);
  work.running.add(program);
  const kept: Holding[] = [];
  const acquire = (ttlMs: number): number =>
    program.acquire({ demands: [exclusive(`sdk/kept/${ttlMs}`)], ttlMs }, (result) =>
      typeof result === "string" ? acquire(ttlMs) : kept.push(result),
    );
  for (const ttlMs of [9_000, 10_000]) acquire(ttlMs);
  runUntil(timetable, timetable.now + settleMs, () => kept.length === 2);
  runUntil(timetable, timetable.now + 15_000);
  const held = kept.filter((holding) => isBelieved(work, holding));
  check(held.length === 2, "without faults a lock is kept", () => kept.map(describe).join(", "));
}
