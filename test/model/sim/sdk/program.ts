// A program that uses the SDK, and the rules about what it believes. They use only the messages of the keeper and the
// program's own clock, never the state of the keeper or of the service.

import type { Demand } from "../../../../src/client/api/views.ts";
import type {
  AcquireSpec,
  ClientPayload,
  FromKeeper,
  Granted,
  LeaseView,
} from "../../../../src/client/threads/messages.ts";
import { check } from "../checkers/observer.ts";
import type { Cluster } from "../machines/cluster.ts";
import { createRandom } from "../plans/random.ts";
import { type Endpoints, KeeperHost, type World } from "./host.ts";
import { LeaseUse } from "./lease-use.ts";

/** What all programs of a run share. */
export interface Programs extends World {
  /** The grants that have been neither released nor reported as lost. */
  readonly holdings: Set<Holding>;
  /** The tokens and leases that an operator may have ended. Their holders get no warning. */
  readonly forced: Set<number>;
  readonly revoked: Set<number>;
  readonly count: (result: string) => void;
  highestToken: number;
  started: number;
}

export const newPrograms = (cluster: Cluster, endpoints: Endpoints, count: Programs["count"]): Programs => ({
  cluster,
  endpoints,
  random: createRandom(cluster.plan.seed, "programs"),
  holdings: new Set(),
  forced: new Set(),
  revoked: new Set(),
  count,
  highestToken: 0,
  started: 0,
});

export const exclusive = (lock: string): Demand => ({ lock, mode: "exclusive", permits: 1, limit: 0 });

export interface Holding {
  readonly program: Program;
  readonly call: number;
  readonly demands: readonly Demand[];
  readonly token: number;
  lease: LeaseView;
}

/** The result of a call: a holding, the code of an error, or the kind of a refusal or response. */
type Done = (result: Holding | string) => void;

export class Program {
  readonly name: string;
  readonly ttlMs: number;
  readonly host: KeeperHost;
  /** The calls and releases that have no result yet. */
  readonly open = new Map<
    number,
    { readonly done: Done; readonly demands: readonly Demand[]; readonly floor: number }
  >();
  isRunning = true;
  readonly #all: Programs;
  readonly #abandoned = new Set<number>();
  #lastCall = 0;
  #isConnected = false;

  constructor(all: Programs, ttlMs: number) {
    this.#all = all;
    this.name = `sdk${++all.started}`;
    this.ttlMs = ttlMs;
    const identity = { owner: this.name, incarnation: this.name, metadata: "" };
    const times = { ttlMs, renewMs: ttlMs / 3, reserveMs: 0, atRiskMs: ttlMs / 3, requestTimeoutMs: 10_000 };
    const endpoints = all.random.shuffle(all.cluster.ids);
    const leaseUse = new LeaseUse(all, this.name);
    const receive = (message: FromKeeper) => {
      leaseUse.onNews(message);
      this.#receive(message);
    };
    this.host = new KeeperHost(all, { ...identity, ...times, endpoints }, receive, leaseUse);
  }

  acquire(wanted: Pick<AcquireSpec, "demands"> & Partial<AcquireSpec>, done: Done): number {
    const call = this.#begin(++this.#lastCall, done, wanted.demands);
    const defaults = { waitMs: null, ttlMs: null, priority: 0, lockDelayMs: 0, holdAtLeastMs: 0, metadata: "" };
    this.host.post({ type: "acquire", call, spec: { ...defaults, context: `#${call}`, ...wanted } });
    return call;
  }

  abandon(call: number): void {
    if (!this.open.get(call)?.demands.length) return;
    this.#abandoned.add(call);
    this.host.post({ type: "abandon", call });
  }

  release(holding: Holding, done: () => void, isUnawaited = holding.token % 2 === 0): void {
    this.host.post({ type: "release", call: holding.call, isUnawaited });
    if (this.#all.holdings.delete(holding)) this.#begin(holding.call, done);
    else done();
  }

  query(payload: ClientPayload, done: Done): void {
    this.host.post({ type: "query", call: this.#begin(++this.#lastCall, done), payload, timeoutMs: 10_000 });
  }

  end(how: "close" | "kill"): void {
    this.isRunning = false;
    for (const holding of this.#holdings()) this.#all.holdings.delete(holding);
    if (how === "kill") this.host.kill();
    else this.host.post({ type: "close" });
  }

  #begin(call: number, done: Done, demands: readonly Demand[] = []): number {
    this.open.set(call, { done, demands, floor: this.#all.highestToken });
    return call;
  }

  #holdings(): Holding[] {
    return [...this.#all.holdings].filter(({ program }) => program === this);
  }

  #receive(message: FromKeeper): void {
    if (!this.isRunning) return;
    switch (message.type) {
      case "connected":
        if (this.#isConnected) this.#all.count("moved");
        this.#isConnected = true;
        return;
      case "disconnected":
        this.#isConnected = false;
        return;
      case "positionLost":
        return this.#all.count("position lost");
      case "granted":
        return this.#onGranted(message);
      case "leaseChanged":
        for (const holding of this.#holdings().filter(({ lease }) => lease.key === message.lease.key)) {
          check(isBelieved(this.#all, holding), "a deadline that has passed does not move", () => describe(holding));
          holding.lease = message.lease;
        }
        return;
      case "lost":
        this.#all.count(`lost, ${message.reason}`);
        for (const holding of this.#holdings()) if (holding.call === message.call) this.#all.holdings.delete(holding);
        if (this.open.has(message.call)) this.#finish(message.call, "ended");
        return;
      case "failed":
        return this.#finish(message.call, message.error.code);
      case "refused":
        return this.#finish(message.call, message.refusal.$case);
      case "responded":
        return this.#finish(message.call, message.response.$case);
      case "ended":
        return this.#finish(message.call, "ended");
    }
  }

  #onGranted({ call, token, lease }: Granted): void {
    if (this.#abandoned.has(call)) return this.host.post({ type: "release", call });
    const all = this.#all;
    const { demands = [], floor = 0 } = this.open.get(call) ?? {};
    const holding: Holding = { program: this, call, demands, token, lease };
    all.holdings.add(holding);
    check(token > floor, "a token is higher than all that were seen before its request", () => describe(holding));
    all.highestToken = Math.max(all.highestToken, token);
    check(isBelieved(all, holding), "a lock is not granted after its deadline", () => describe(holding));
    if (!all.cluster.plan.tokensOnly) for (const demand of demands) checkHolders(all, demand);
    this.#finish(call, holding);
  }

  #finish(call: number, result: Holding | string): void {
    const open = this.open.get(call);
    check(open !== undefined, "a call has one result", () => `${this.name}: call ${call}`);
    this.open.delete(call);
    this.#all.count(typeof result === "string" ? result : "granted");
    open.done(result);
  }
}

/** Whether the program would use the lock now. A paused program counts, because it may continue at any moment. */
export const isBelieved = ({ holdings }: Programs, holding: Holding): boolean =>
  holdings.has(holding) && holding.program.host.now() < holding.lease.deadline;

function checkHolders(all: Programs, { lock, limit }: Demand): void {
  const holders = [...all.holdings]
    .filter((each) => isBelieved(all, each) && !all.forced.has(each.token) && !all.revoked.has(each.lease.id))
    .flatMap((holding) => holding.demands.filter((each) => each.lock === lock).map(({ mode }) => ({ holding, mode })));
  check(
    holders.length <= Math.max(1, limit) || holders.every(({ mode }) => mode === "shared"),
    "no two clients believe that they hold one lock",
    () => `${lock}: ${holders.map(({ holding }) => describe(holding)).join(" and ")}`,
  );
}

export const describe = ({ program, token, lease }: Holding): string =>
  `${program.name} with token ${token} and lease ${lease.id}, ${Math.round(lease.deadline - program.host.now())} ms left`;
