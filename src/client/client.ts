// The client object: checks the arguments of each call and passes it to the keeper.

import type { Attempt, Client, DetachedGrant, Held, Leadership, Lock } from "./api/interface.ts";
import type {
  AskOptions,
  ElectOptions,
  EntryOptions,
  GrantOptions,
  WaitOptions,
  Wanted,
  WithLockOptions,
} from "./api/options.ts";
import { optionsIn, watchOptionsIn } from "./arguments/option-checks.ts";
import {
  booleanIn,
  demandsOf,
  type GivenMode,
  invalid,
  metadataIn,
  nameIn,
  namesLock,
  specOf,
  ticketIn,
  ttlIn,
  watchFilterIn,
  wholeIn,
} from "./arguments/validation.ts";
import { LockError } from "./errors.cts";
import { unknownResponse } from "./keeper/errors.ts";
import { acquireToWire } from "./keeper/requests.ts";
import { acquire } from "./locks/acquire.ts";
import { gettersFor } from "./locks/getters.ts";
import type { Grant, LockParts } from "./locks/grant.ts";
import type { Listeners } from "./locks/listeners.ts";
import { newLock, releaseUnawaited, releaseUnused, throwIfEndedEarly } from "./locks/lock.ts";
import { namesOf, observeRequest } from "./locks/observer.ts";
import { checkTerms, covers } from "./locks/reentrance.ts";
import { refusalFrom } from "./locks/refusals.ts";
import { thrown } from "./locks/results.ts";
import { finishWork, resultSoFar } from "./locks/returned-work.ts";
import { enclosing, type Placed, type Scope, type Tasks } from "./locks/tasks.ts";
import { lead } from "./loops/leader.ts";
import { Loop, type Work } from "./loops/loop.ts";
import { type PartitionWork, PartitionWorker, partitionsMax } from "./loops/partitions.ts";
import { grantOrigins } from "./queries/origins.ts";
import { operatorMethods, readMethods } from "./queries/queries.ts";
import { observe, watch } from "./queries/watch.ts";
import type { Trace } from "./telemetry.ts";
import type { AcquireSpec, Setting } from "./threads/messages.ts";
import { abortedError, closedError, throwToCaller, toError, withCallerStack } from "./threads/worker.ts";
import type { TicketClient } from "./tickets.ts";

/** What the methods of a client use. */
export interface Parts extends LockParts {
  readonly setting: Setting;
  readonly listeners: Listeners<{ disconnected: [LockError]; reconnected: [string] }>;
  readonly trace: Trace;
  readonly tasks: Tasks;
  readonly coverReturnedWork: boolean;
  readonly waitForRelease: boolean;
  /** Undefined with `closeAtOnce`. */
  readonly closeTimeoutMs: number | undefined;
  readonly leaseId: () => number;
  readonly connectionError: () => LockError | null;
  /** Aborted when the client is closed. */
  readonly closed: AbortController;
}

export function newClient(parts: Parts): TicketClient {
  const { setting, link, closed } = parts;
  const openLink = () => {
    if (closed.signal.aborted) throw closedError();
    return link;
  };
  const client: TicketClient = {
    owner: setting.owner,
    get leaseId() {
      return parts.leaseId();
    },
    get clusterUid() {
      link.drain();
      return link.origins.clusterUid;
    },
    get connectionError() {
      link.drain();
      return parts.connectionError();
    },
    closed: closed.signal,
    ...lockMethods(parts),
    ...readMethods(link),
    ...operatorMethods(link),
    on: parts.listeners.on,
    elect: async (name, options) => elect(parts, name, optionsIn(options)),
    runAsLeader: async (name: string, ...rest: readonly unknown[]) =>
      runAsLeader(parts, nameIn(name), ...optionsAndFunction<ElectOptions, Work>("runAsLeader", rest)),
    sharePartitions: async (group: string, count: number, ...rest: readonly unknown[]) =>
      sharePartitions(
        client,
        parts,
        nameIn(group),
        count,
        ...optionsAndFunction<AskOptions, PartitionWork>("sharePartitions", rest),
      ),
    observe: (name, options) => observe(openLink(), nameIn(name), watchOptionsIn(options)),
    watch: (filter, options) => watch(openLink(), watchFilterIn(filter), watchOptionsIn(options)),
    close: () => close(parts),
    [Symbol.asyncDispose]: () => close(parts),
  };
  return client;
}

async function close({ link, heldLocks, closed, tasks, closeTimeoutMs }: Parts): Promise<void> {
  if (!closed.signal.aborted) {
    // In this order, a grant that the program has not read yet is cancelled instead of handed to it.
    closed.abort(closedError());
    link.drain();
    heldLocks.close();
  }
  await link.close({ timeoutMs: closeTimeoutMs, inside: tasks.enterClose() });
}

type Names = string | readonly Wanted[];

/** `kind` has the fields of a block, a campaign or a hand-over. */
function requestFor(
  { setting, tasks }: Parts,
  names: Names,
  options: GivenOptions,
  kind?: Partial<AcquireSpec>,
): Placed {
  if (setting.withoutLease) throw invalid("a client with lease: false holds no locks; use acquireDetached");
  const spec = specOf(demandsOf(names, options), options, options.context ?? tasks.newContext());
  if (recordsResult(options, kind?.block !== undefined)) Object.assign(spec, { recordResult: true });
  // H3: a job that lacks its ticket must not run as a plain acquire.
  if ("ticket" in options) Object.assign(spec, { ticket: ticketIn(options.ticket), waitMs: 0 });
  if (spec.waitMs === null && options.onQueued === undefined) Object.assign(spec, { ignoresQueue: true });
  // A spread with a further property is slow in V8.
  return tasks.place(Object.assign(spec, kind), options);
}

function recordsResult({ recordResult }: GivenOptions, hasBlock: boolean): boolean {
  if (!booleanIn("recordResult", recordResult ?? false)) return false;
  if (!hasBlock) throw invalid("recordResult needs a function whose end is the result; use withLock");
  return true;
}

function acquireLock(parts: Parts, request: Placed, options: GivenOptions): Promise<Scope> {
  const { spec } = request;
  return parts.trace("lockmgr.acquire", namesOf(spec), async (span) => {
    // An entry begins without an await, during which the last other one could end.
    const entered = grantToEnter(parts, request, options);
    try {
      const grant = entered ?? (await acquire<Grant>(parts, request, options));
      span?.setAttribute("lockmgr.token", grant.token);
      return parts.tasks.newScope(request, grant, (onRelease) => newLock(parts.link, grant, spec, onRelease));
    } catch (error) {
      throw withCallerStack(error);
    }
  });
}

/** Null if the request must be sent. */
function grantToEnter(parts: Parts, request: Placed, options: GivenOptions): Grant | null {
  const { spec } = request;
  if (options.reentrant === false || spec.election || spec.ticket !== undefined) return null;
  for (const { grant, lock } of enclosing(request)) {
    if (!covers(grant.spec, spec)) continue;
    if (options.signal?.aborted === true) throw abortedError(options.signal);
    if (parts.closed.signal.aborted) throw closedError();
    lock.throwIfLost();
    checkTerms({ ...grant.spec, ttlMs: grant.spec.ttlMs ?? parts.setting.ttlMs }, spec, options);
    return grant;
  }
  return null;
}

type LockMethods = Pick<
  TicketClient,
  "acquire" | "withLock" | "tryAcquire" | "acquireMany" | "acquireDetached" | "acquireTicket"
>;

function lockMethods(parts: Parts): LockMethods {
  const acquireWith = async (names: Names, options: GivenOptions) =>
    (await acquireLock(parts, requestFor(parts, names, options), options)).lock;
  const acquireAny = async (names: Names, options?: GivenOptions) => acquireWith(names, optionsIn(options));
  return {
    acquire: acquireAny,
    acquireMany: acquireAny,
    tryAcquire: async (names, options) => {
      try {
        return { acquired: true, lock: await acquireWith(names, { ...optionsIn(options), waitMs: 0 }) };
      } catch (error) {
        return attemptOf(error);
      }
    },
    withLock: async <Result>(names: Names, ...rest: readonly unknown[]): Promise<Result> =>
      runBlock(parts, names, ...optionsAndFunction<BlockOptions, Use<Result>>("withLock", rest)),
    acquireDetached: async (names, options) => acquireUnrenewed(parts, names, optionsIn(options)),
    acquireTicket: async (names, forMs, options) => acquireTicket(parts, names, forMs, optionsIn(options)),
  };
}

/** The last arguments of a call: options, which may be absent, and a function. */
function optionsAndFunction<Options extends object, Callback>(
  call: string,
  rest: readonly unknown[],
): [Options, Callback] {
  const [given, callback] = rest.length > 1 ? rest : [{}, rest[0]];
  if (typeof callback !== "function") throw invalid(`${call} needs a function as its last argument`);
  return [optionsIn(given as Options) as Options, callback as Callback];
}

type BlockOptions = GivenOptions & Pick<WithLockOptions, "coverReturnedWork" | "waitForRelease">;

async function runBlock<Result>(
  parts: Parts,
  names: Names,
  options: BlockOptions,
  use: Use<Result>,
  kind?: Pick<AcquireSpec, "election">,
): Promise<Result> {
  const { tasks, trace } = parts;
  const coversWork = booleanIn("coverReturnedWork", options.coverReturnedWork ?? parts.coverReturnedWork);
  const waits = booleanIn("waitForRelease", options.waitForRelease ?? parts.waitForRelease);
  const request = requestFor(parts, names, options, Object.assign({ block: tasks.newBlock() }, kind));
  const scope = await acquireLock(parts, request, options);
  const { lock, grant } = scope;
  const isRecorded = () => grant.spec.recordResult === true && !scope.isReleased;
  try {
    return await trace("lockmgr.hold", lock.names, (span) => {
      span?.setAttribute("lockmgr.token", lock.token);
      return hold(lock, waits, (held) =>
        tasks.inside(scope, async () => {
          try {
            const result = await use(held);
            const ofWork = coversWork ? await finishWork(result, { lock, warn: parts.warn }) : undefined;
            if (isRecorded()) grant.noteResult(request.spec, ofWork === undefined ? resultSoFar(result) : ofWork);
            return result;
          } catch (error) {
            if (isRecorded()) grant.noteResult(request.spec, thrown(error));
            throw error;
          }
        }),
      );
    });
  } finally {
    if (tasks.mustFinishClosing) await close(parts);
  }
}

function acquireTicket(parts: Parts, names: Names, forMs: number, options: GivenOptions): Promise<string> {
  const request = requestFor(parts, names, options, { detachMs: ttlIn(forMs, "forMs") });
  const { spec } = request;
  const misplaced = (["lockDelayMs", "holdAtLeastMs", "holdAtMostMs", "ticket"] as const).filter((name) => spec[name]);
  if (misplaced.length > 0) {
    throw invalid(`a detached lock has no ${misplaced.join(", ")}; set these options in the call that takes it over`);
  }
  return parts.trace("lockmgr.acquire", namesOf(spec), () =>
    acquire<string>(parts, request, options).catch(throwToCaller),
  );
}

async function acquireUnrenewed(
  { tasks, link, setting, observer }: Parts,
  names: Names,
  options: GivenOptions,
): Promise<DetachedGrant> {
  if ("ticket" in options) throw invalid("acquireDetached takes no ticket; use withLock or acquire");
  recordsResult(options, false);
  const alone = specOf(demandsOf(names, options), options, options.context ?? tasks.newContext());
  const spec = namesLock(options.within) ? tasks.place(alone, options).spec : alone;
  if (spec.holdAtMostMs !== undefined) throw invalid("a detached lock has no holdAtMostMs; it ends after ttlMs");
  const under = { $case: "ttlMs", value: BigInt(ttlIn(options.ttlMs)) } as const;
  const value = acquireToWire(spec, { owner: setting.owner, under, waitMs: 0n, requestId: "" });
  const granted = link.query({ $case: "acquire", value }, "acquired", options.signal).then(({ result }) => {
    if (result === undefined) throw toError(unknownResponse);
    if (result.$case !== "granted") throw toError(refusalFrom(result, spec.demands[0]?.lock ?? ""));
    return result.value;
  });
  if (observer !== undefined) observeRequest(observer, spec, granted);
  const { token, leaseId, ttlMs, usableMs } = await granted.catch(throwToCaller);
  const grant = {
    token: Number(token),
    leaseId: Number(leaseId),
    ttlMs: Number(ttlMs),
    usableMs: Number(usableMs),
  };
  grantOrigins.set(grant, link.origins.ofToken(grant.token));
  return grant;
}

/** Options before they are checked. */
type GivenOptions = GivenMode & GrantOptions & EntryOptions & WaitOptions & Pick<WithLockOptions, "recordResult">;

const withSignal = gettersFor<Pick<Held, "signal">>({ signal: "writable" });

type Use<Result> = (held: Held) => Promise<Result> | Result;

/**
 * Calls `use` while the lock is held, and releases the lock. Throws the error of `use`, or `LOST` if the lock was lost
 * before `use` ended.
 */
async function hold<Result>(lock: Lock, waits: boolean, use: Use<Result>): Promise<Result> {
  const release = () => (waits ? lock.release() : releaseUnawaited(lock));
  let result: Result;
  let hasBegun = false;
  try {
    lock.throwIfLost();
    hasBegun = true;
    result = await use(withSignal({ token: lock.token, lock }, { signal: () => lock.signal }));
  } catch (error) {
    await (hasBegun ? release() : releaseUnused(lock));
    throw error;
  }
  const wasHeld = lock.state !== "lost";
  throwIfEndedEarly(lock, wasHeld, await release());
  return result;
}

function attemptOf(error: unknown): Attempt {
  if (!(error instanceof LockError) || (error.code !== "LOCKED" && error.code !== "LOCK_DELAYED")) throw error;
  const { lock = "", holder = null, delay = null, queueLength = 0 } = error.details;
  return { acquired: false, name: lock, holder, delay, queueLength };
}

function runAsLeader(parts: Parts, name: string, options: ElectOptions, work: Work): Promise<void> {
  if ("ticket" in options) throw invalid("runAsLeader takes no ticket; use withLock or acquire");
  const { value = "", signal, waitMs = Number.POSITIVE_INFINITY, ...rest } = options;
  const loop = new Loop(parts.warn, parts.closed.signal, signal);
  const metadata = metadataIn(value, "value");
  const terms = { ...rest, mode: "exclusive", metadata, waitMs, waitForRelease: true, signal: loop.signal } as const;
  return lead(loop, name, (use) => runBlock(parts, name, terms, use, { election: true }), work);
}

function sharePartitions(
  client: Client,
  parts: Parts,
  name: string,
  count: number,
  { signal }: AskOptions,
  work: PartitionWork,
): Promise<void> {
  const { warn, closed, setting } = parts;
  wholeIn("the number of partitions", count, 1, partitionsMax);
  const loop = new Loop(warn, closed.signal, signal);
  return new PartitionWorker(client, loop, { name, count, work, warn, ttlMs: setting.ttlMs }).run();
}

async function elect(parts: Parts, name: string, options: ElectOptions): Promise<Leadership> {
  if ("ticket" in options) throw invalid("elect takes no ticket; use withLock or acquire");
  const { value = "", ...rest } = options;
  let published = metadataIn(value, "value");
  const terms = { ...rest, mode: "exclusive", metadata: published } as const;
  const { lock } = await acquireLock(parts, requestFor(parts, nameIn(name), terms, { election: true }), rest);
  return {
    name,
    lock,
    signal: lock.signal,
    get token() {
      return lock.token;
    },
    get value() {
      return published;
    },
    get state() {
      return lock.state;
    },
    proclaim: async (next, options = {}) => {
      const text = metadataIn(next, "value");
      await lock.proclaim(text, options);
      published = text;
    },
    resign: () => lock.release(),
    [Symbol.asyncDispose]: () => lock[Symbol.asyncDispose](),
  };
}
