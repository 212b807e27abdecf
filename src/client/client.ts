// The client object: checks the arguments of each call and passes it to the keeper.

import type { Attempt, Client, Held, Leadership, Lock } from "./api/interface.ts";
import type { ElectOptions, GrantOptions, WaitOptions, Wanted, WithLockOptions } from "./api/options.ts";
import { optionsIn, watchOptionsIn } from "./arguments/option-checks.ts";
import {
  booleanIn,
  demandsOf,
  type GivenMode,
  invalid,
  metadataIn,
  nameIn,
  specOf,
  ttlIn,
  watchFilterIn,
} from "./arguments/validation.ts";
import { LockError } from "./errors.cts";
import { unknownResponse } from "./keeper/errors.ts";
import { acquireToWire } from "./keeper/requests.ts";
import { acquire } from "./locks/acquire.ts";
import { gettersFor } from "./locks/getters.ts";
import type { Listeners } from "./locks/listeners.ts";
import { type LockParts, lostError, releaseUnawaited, releaseUnused } from "./locks/lock.ts";
import { refusalFrom } from "./locks/refusals.ts";
import { finishWork } from "./locks/returned-work.ts";
import type { Tasks } from "./locks/tasks.ts";
import { grantOrigins } from "./queries/origins.ts";
import { operatorMethods, readMethods } from "./queries/queries.ts";
import { observe, watch } from "./queries/watch.ts";
import type { Trace } from "./telemetry.ts";
import type { AcquireSpec, Setting } from "./threads/messages.ts";
import { closedError, toError } from "./threads/worker.ts";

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

export function newClient(parts: Parts): Client {
  const { setting, link, closed } = parts;
  const openLink = () => {
    if (closed.signal.aborted) throw closedError();
    return link;
  };
  return {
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
    observe: (name, options) => observe(openLink(), nameIn(name), watchOptionsIn(options)),
    watch: (filter, options) => watch(openLink(), watchFilterIn(filter), watchOptionsIn(options)),
    close: () => close(parts),
    [Symbol.asyncDispose]: () => close(parts),
  };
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

const isNamed = ({ context }: GivenOptions): boolean => context !== undefined && context !== null;

function specFor({ setting, tasks }: Parts, names: Names, options: GivenOptions): AcquireSpec {
  if (setting.withoutLease) throw invalid("a client with lease: false holds no locks; use acquireDetached");
  const spec = specOf(demandsOf(names, options), options, options.context ?? tasks.newContext());
  return isNamed(options) ? spec : tasks.nest(spec);
}

function acquireLock(parts: Parts, spec: AcquireSpec, options: GivenOptions): Promise<Lock> {
  const locks = spec.demands.map(({ lock }) => lock);
  return parts.trace("lockmgr.acquire", locks, async (span) => {
    const lock = await acquire(parts, spec, options);
    span?.setAttribute("lockmgr.token", lock.token);
    return lock;
  });
}

type LockMethods = Pick<Client, "acquire" | "withLock" | "tryAcquire" | "acquireMany" | "acquireDetached">;

function lockMethods(parts: Parts): LockMethods {
  const { tasks, link, setting, trace } = parts;
  const acquireWith = (names: Names, options: GivenOptions) =>
    acquireLock(parts, specFor(parts, names, options), options);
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
    withLock: async <Result>(names: Names, ...rest: readonly unknown[]): Promise<Result> => {
      const [given, use] = (rest.length > 1 ? rest : [{}, rest[0]]) as [
        GivenOptions & Pick<WithLockOptions, "coverReturnedWork" | "waitForRelease">,
        Use<Result>,
      ];
      if (typeof use !== "function") throw invalid("withLock needs a function as its last argument");
      const options = optionsIn(given);
      const covers = booleanIn("coverReturnedWork", options.coverReturnedWork ?? parts.coverReturnedWork);
      const waits = booleanIn("waitForRelease", options.waitForRelease ?? parts.waitForRelease);
      // A spread with a further property is slow in V8.
      const spec = Object.assign(specFor(parts, names, options), { block: tasks.newBlock() });
      const lock = await acquireLock(parts, spec, options);
      try {
        return await trace("lockmgr.hold", lock.names, (span) => {
          span?.setAttribute("lockmgr.token", lock.token);
          return hold(lock, waits, (held) =>
            tasks.inside(lock, spec, isNamed(options), async () => {
              const result = await use(held);
              if (covers) await finishWork(result, { lock, warn: parts.warn });
              return result;
            }),
          );
        });
      } finally {
        if (tasks.mustFinishClosing) await close(parts);
      }
    },
    acquireDetached: async (names, given) => {
      const options = optionsIn(given);
      const spec = specOf(demandsOf(names, options), options, options.context ?? tasks.newContext());
      if (spec.holdAtMostMs !== undefined) throw invalid("a detached lock has no holdAtMostMs; it ends after ttlMs");
      const under = { $case: "ttlMs", value: BigInt(ttlIn(options.ttlMs)) } as const;
      const value = acquireToWire(spec, { owner: setting.owner, under, waitMs: 0n, requestId: "" });
      const { result } = await link.query({ $case: "acquire", value }, "acquired", options.signal);
      if (result === undefined) throw toError(unknownResponse);
      if (result.$case !== "granted") throw toError(refusalFrom(result, spec.demands[0]?.lock ?? ""));
      const { token, leaseId, ttlMs, usableMs } = result.value;
      const grant = {
        token: Number(token),
        leaseId: Number(leaseId),
        ttlMs: Number(ttlMs),
        usableMs: Number(usableMs),
      };
      grantOrigins.set(grant, link.origins.ofToken(grant.token));
      return grant;
    },
  };
}

/** Options before they are checked. */
type GivenOptions = GivenMode & GrantOptions & WaitOptions;

const withSignal = gettersFor<Pick<Held, "signal">>({ signal: "writable" });

type Use<Result> = (held: Held) => Promise<Result> | Result;

/**
 * Calls `use` while the lock is held, and releases the lock. Throws the error of `use`, or `LOST` if the lock was lost
 * before `use` ended. A lease that only expires during the release does no harm, because `use` has already ended.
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
  const ending = await release();
  const wasTaken = ending === "forced" || ending === "revoked";
  if (ending !== "released" && (wasTaken || !wasHeld)) {
    throw lock.signal.aborted ? lock.signal.reason : lostError(lock.name, ending);
  }
  return result;
}

function attemptOf(error: unknown): Attempt {
  if (!(error instanceof LockError) || (error.code !== "LOCKED" && error.code !== "LOCK_DELAYED")) throw error;
  const { lock = "", holder = null, delay = null, queueLength = 0 } = error.details;
  return { acquired: false, name: lock, holder, delay, queueLength };
}

async function elect(parts: Parts, name: string, options: ElectOptions): Promise<Leadership> {
  const { value = "", ...rest } = options;
  let published = metadataIn(value, "value");
  const spec = specFor(parts, nameIn(name), { ...rest, mode: "exclusive", metadata: published });
  const lock = await acquireLock(parts, { ...spec, election: true }, rest);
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
