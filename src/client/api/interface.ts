// The objects of the SDK: a client, locks and leadership. Only interfaces; the other files implement them.

import type { LockError, LossReason } from "../errors.cts";
import type {
  AskOptions,
  DetachedOptions,
  ElectOptions,
  ForceOptions,
  LeaseFilter,
  LimitOptions,
  ListFilter,
  LockOptions,
  ManyOptions,
  Metadata,
  TryOptions,
  Wanted,
  WatchFilter,
  WatchOptions,
  WithLockOptions,
  YieldOptions,
} from "./options.ts";
import type {
  Blocker,
  BlockingDelay,
  Ending,
  Leader,
  LeaseInfo,
  LockEvent,
  LockInfo,
  Verdict,
  WaiterInfo,
  WaitGraph,
  YieldAsked,
} from "./views.ts";

/**
 * The state of a lock. `at-risk` means that renewals fail and little time is left. From there the lock is either `held`
 * again, or `lost` for good.
 */
export type LockState = "held" | "at-risk" | "lost" | "released";

/** How a lock ended. */
export type Ended = "released" | LossReason;

/**
 * A lock that this client holds, or several locks that were granted together.
 *
 * `state`, `remainingMs`, `signal.aborted` and `signal.reason` check the deadline of the lease whenever they
 * are read. They are therefore correct even right after the program has blocked its event loop or was suspended.
 * A signal from `AbortSignal.any` does not check it, and is late after a pause. Outside Linux, and in a paused virtual
 * machine, the clock may stop with the machine. Only the fencing token protects the resource then.
 */
export interface Lock extends AsyncDisposable {
  /** The name of the lock. For several locks, the first name. */
  readonly name: string;
  readonly names: readonly string[];
  /** The fencing token, greater than that of every earlier grant. Send it with every write that the lock protects. */
  readonly token: number;
  readonly leaseId: number;
  readonly state: LockState;
  /** Null unless the lock is lost. */
  readonly lossReason: LossReason | null;
  /** How long the lock is still safe without a further renewal, within `holdAtMostMs`. 0 once it is lost or released. */
  readonly remainingMs: number;
  /**
   * Aborted when the lock is lost, with a `LockError` of code `LOST` as its reason. If the lease expires, this happens
   * before another client can get the lock. If the lock is taken (`forced`, `revoked`), it can happen after that.
   * `release` does not abort the signal.
   */
  readonly signal: AbortSignal;
  /** Throws a `LockError` with code `LOST` or `NOT_HELD` unless the lock is held. */
  throwIfLost(): void;
  /**
   * Releases the lock and returns how it ended. Never throws. If the service does not respond, it resolves when the
   * lease has expired. If the lock has other re-entrant holders, it stays held for them.
   */
  release(): Promise<Ended>;
  /** Changes the metadata of the lock, or of each of several locks. In an outage, it can fail while the lock is held. */
  proclaim(metadata: Metadata, options?: AskOptions): Promise<void>;
  /** Calls `listener` at every change of the state. Returns a function that removes the listener. */
  on(event: "state", listener: (state: LockState, reason: LossReason | null) => void): () => void;
  /**
   * Calls `listener` when the release of the lock is requested (`askYield`), also if that was before this call. A
   * reconnect may repeat the request. Returns a function that removes the listener.
   */
  on(event: "yield", listener: (asked: YieldAsked) => void): () => void;
  /**
   * Releases the lock at the end of an `await using` scope. Throws `LOST` if the lock was lost, unless the program has
   * called `release`, or `throwIfLost` has thrown. If the scope throws too, JavaScript combines both errors in a
   * `SuppressedError`, whose `error` is the loss.
   */
  [Symbol.asyncDispose](): Promise<void>;
}

/**
 * The argument of the function in `withLock`. The function can call `lock.release()` to release the lock early;
 * `withLock` then still returns its result.
 */
export interface Held {
  readonly token: number;
  readonly signal: AbortSignal;
  readonly lock: Lock;
}

/** The argument of the work in `runAsLeader` and `sharePartitions`. */
export interface Assignment extends Held {
  /**
   * Aborted when the work must stop: the lock is lost, it is asked to yield, its partition moves, the call is aborted,
   * or the client closes. Like the lock's own signal, it is correct immediately after a process pause.
   */
  readonly signal: AbortSignal;
}

/** The result of `tryAcquire`. Check `acquired` before you use `lock`. */
export type Attempt =
  | { readonly acquired: true; readonly lock: Lock }
  | {
      readonly acquired: false;
      /** The first lock that is not available. */
      readonly name: string;
      /** A holder of that lock; null if it is free, but delayed or reserved for waiting requests. */
      readonly holder: Blocker | null;
      readonly delay: BlockingDelay | null;
      readonly queueLength: number;
    };

/** A grant that is not renewed. */
export interface DetachedGrant {
  readonly token: number;
  readonly leaseId: number;
  readonly ttlMs: number;
  /** How long the locks are safe to use, counted from before the call. */
  readonly usableMs: number;
}

/** Leadership: an exclusive lock that publishes a value. */
export interface Leadership extends AsyncDisposable {
  readonly name: string;
  /** The fencing token. */
  readonly token: number;
  /** The published value. */
  readonly value: string;
  /** Aborted when leadership is lost, like `Lock.signal`. */
  readonly signal: AbortSignal;
  readonly state: LockState;
  readonly lock: Lock;
  /** Changes the published value. */
  proclaim(value: Metadata, options?: AskOptions): Promise<void>;
  /** Steps down, so that the next candidate leads. Returns the same as `Lock.release`. */
  resign(): Promise<Ended>;
  /** Resigns at the end of an `await using` scope. Throws `LOST` as that of a {@link Lock} does. */
  [Symbol.asyncDispose](): Promise<void>;
}

/**
 * A connection to the service with a lease, and the locks that are held under it.
 *
 * Tokens, lease ids and revisions belong to the cluster from which this client has got them. If the service is another
 * cluster now, such a token is not current, a watch throws `REVISION_GONE`, and other calls reject with `NOT_FOUND`.
 * The client remembers the origin of at least the last 10,000 of each, and attributes others to the current cluster.
 *
 * An exception in a listener or logger is an uncaught exception. If the program handles it, the client continues.
 */
export interface Client extends AsyncDisposable {
  readonly owner: string;
  /** The id of the client's lease. After the lease is lost, the id changes when there is a new one. 0: it has none. */
  readonly leaseId: number;
  /** Tells clusters apart, whose lease ids may be equal. Empty until a node has named its cluster. */
  readonly clusterUid: string;
  /** Why the client is not connected, according to its last attempts. Null while it is connected. */
  readonly connectionError: LockError | null;
  /** Aborted when the client is closed. */
  readonly closed: AbortSignal;
  /**
   * Calls `listener` once when the connection is lost. The client reconnects by itself, and keeps its locks if it
   * succeeds before their deadline. Returns a function that removes the listener.
   */
  on(event: "disconnected", listener: (error: LockError) => void): () => void;
  /** Calls `listener` when the connection is restored. Returns a function that removes the listener. */
  on(event: "reconnected", listener: (endpoint: string) => void): () => void;

  /**
   * Waits for one lock or several, calls `use` while they are held, and releases them. Rejects with the error of `use`,
   * or with `LOST` if the lock was lost before `use` ended. It also waits for promises and processes in the result,
   * and rejects with `INVALID` if that has a generator or an Observable, unless `coverReturnedWork` is false.
   *
   * @param names - A lock name, or up to 64 locks to acquire atomically.
   * @param use - The critical section. It receives the fencing token, the lock, and a signal that aborts on a loss.
   * @returns The result of `use`.
   * @example
   * ```ts
   * await client.withLock("report", ({ token, signal }) => saveReport(token, signal));
   * ```
   */
  withLock<Result>(names: string | readonly Wanted[], use: (held: Held) => Promise<Result> | Result): Promise<Result>;
  /**
   * Waits for one lock or several, calls `use` while they are held, and releases them. It also waits for promises and
   * processes in the result, unless `coverReturnedWork` is false.
   *
   * @param names - A lock name, or up to 64 locks to acquire atomically.
   * @param options - The wait timeout, mode, hold times and other {@link WithLockOptions}. By default, the lock is
   * exclusive and the call waits forever, or not at all with a minimum hold.
   * @param use - The critical section. It receives the fencing token, the lock, and a signal that aborts on a loss.
   * @returns The result of `use`.
   * @throws The error of `use`, or a `LockError`: for example, `WAIT_TIMEOUT` if the lock is still held after `waitMs`,
   * `DEADLOCK`, or `LOST` if the lock was lost before `use` ended.
   * @example
   * ```ts
   * await client.withLock("report", { waitMs: 5_000 }, ({ token, signal }) => saveReport(token, signal));
   * ```
   */
  withLock<Result>(
    names: string | readonly Wanted[],
    options: WithLockOptions,
    use: (held: Held) => Promise<Result> | Result,
  ): Promise<Result>;
  /**
   * Waits for a lock, which the caller must release. The request keeps its queue position through an outage. If the
   * client's lease is lost, it moves to the end of the queue under a new lease, and `onPositionLost` is called.
   *
   * Closing the client releases it immediately, even in an `await using` scope. Use `withLock` for work that may be
   * running then.
   *
   * @param names - A lock name, or up to 64 locks to acquire atomically.
   * @param options - The wait timeout, mode, hold times and other {@link LockOptions}. By default, the lock is
   * exclusive and the call waits forever, or not at all with a minimum hold.
   * @returns The held lock. Call its `release` method, or declare it with `await using`.
   * @throws A `LockError`: for example, `WAIT_TIMEOUT` if the lock is still held after `waitMs`, or `DEADLOCK`.
   * @example
   * ```ts
   * await using lock = await client.acquire("report", { waitMs: 5_000 });
   * await saveReport(lock.token, lock.signal);
   * ```
   */
  acquire(names: string | readonly Wanted[], options?: LockOptions): Promise<Lock>;
  /**
   * Acquires a lock if it is available now, without waiting.
   *
   * Closing the client releases it immediately, even in an `await using` scope. Use `withLock` for work that may be
   * running then.
   *
   * @param names - A lock name, or up to 64 locks to acquire atomically.
   * @param options - The mode, hold times and other {@link TryOptions}.
   * @returns An attempt with either the `lock`, which the caller must release, or the reason why it is unavailable.
   * @throws A `LockError`, such as `UNREACHABLE` in an outage. A busy lock is not an error.
   * @example
   * ```ts
   * const attempt = await client.tryAcquire("report");
   * if (attempt.acquired) {
   *   await using lock = attempt.lock;
   *   await saveReport(lock.token, lock.signal);
   * }
   * ```
   */
  tryAcquire(names: string | readonly Wanted[], options?: TryOptions): Promise<Attempt>;
  /** Waits until all of several locks are available, and acquires them together with one fencing token. */
  acquireMany(names: readonly Wanted[], options?: ManyOptions): Promise<Lock>;
  /**
   * Acquires locks that outlive this client and are not renewed, for scripts. Does not wait: rejects with `LOCKED` or
   * `LOCK_DELAYED` if a lock is not available. There is no signal, so the caller must stop after `usableMs`. End the
   * grant with `releaseGrant`.
   */
  acquireDetached(names: string | readonly Wanted[], options: DetachedOptions): Promise<DetachedGrant>;
  /**
   * Releases a grant by its lease and fencing token, also one of another client. Returns how the grant ended; if it had
   * ended before, `leaseId` is not checked. Rejects with `NOT_HELD` if the grant belongs to another lease, or if `name`
   * is given and the grant is for another lock. A `name` that is present but undefined or empty is `INVALID`.
   */
  releaseGrant(
    grant: { readonly leaseId: number; readonly token: number; readonly name?: string },
    options?: AskOptions,
  ): Promise<Ending>;

  /**
   * Runs `work` whenever this client leads the election, until the client closes. The work must return when its signal
   * aborts. The client then resigns, and campaigns again. Work that fails or returns earlier is logged as a warning,
   * and the next campaign follows after a pause of 1 to 30 seconds.
   *
   * @param name - The election's name, which all candidates share.
   * @param work - It receives the fencing token, the lock, and the signal that tells it to stop.
   * @returns When the client has closed, and the work has ended.
   * @throws A `LockError` that a retry cannot cure, such as `FORBIDDEN`. An outage or a loss is no error.
   * @example
   * ```ts
   * await client.runAsLeader("scheduler", async ({ token, signal }) => {
   *   while (!signal.aborted) await scheduleNext(token);
   * });
   * ```
   */
  runAsLeader(name: string, work: (assignment: Assignment) => unknown): Promise<void>;
  /**
   * Runs `work` whenever this client leads the election, until the client closes or `options.signal` aborts.
   *
   * @param options - The `value` to publish and other {@link ElectOptions}, which apply to each campaign. With
   * `waitMs`, a campaign that does not win in time ends the call with its error.
   */
  runAsLeader(name: string, options: ElectOptions, work: (assignment: Assignment) => unknown): Promise<void>;
  /**
   * Joins a group of workers that divide partitions evenly, and runs `work` concurrently for each partition of this
   * worker, until the client closes. The work must return when its signal aborts. Work that fails or returns earlier is
   * logged as a warning, and starts again after a pause of 1 to 30 seconds. If all work keeps failing, this worker
   * leaves its partitions to the others for 30 seconds to 2 minutes.
   *
   * Unless the group is empty, the worker waits one TTL before it joins. That limits the harm of a crash loop.
   *
   * @param group - The group's name, which is the prefix of its locks.
   * @param count - The number of partitions, from 1 to 8192. All workers need the same.
   * @param work - It receives the partition's number, from 0, and its fencing token, lock and signal.
   * @returns When the client has closed, and all work has ended.
   * @throws A `LockError` that a retry cannot cure, such as `FORBIDDEN`, or `INVALID` if the group has another count.
   * @example
   * ```ts
   * await client.sharePartitions("orders", 16, async (partition, { token, signal }) => {
   *   while (!signal.aborted) await consumeNext(partition, token);
   * });
   * ```
   */
  sharePartitions(
    group: string,
    count: number,
    work: (partition: number, assignment: Assignment) => unknown,
  ): Promise<void>;
  /** Shares partitions with a group of workers, until the client closes or `options.signal` aborts. */
  sharePartitions(
    group: string,
    count: number,
    options: AskOptions,
    work: (partition: number, assignment: Assignment) => unknown,
  ): Promise<void>;
  /**
   * Campaigns in a leader election once, and waits until this client is the leader. A loss is permanent.
   *
   * Closing the client releases it immediately, even in an `await using` scope. Use `runAsLeader` for work that may be
   * running then.
   *
   * @param name - The election's name, which all candidates share.
   * @param options - The `value` to publish, the wait timeout and other {@link ElectOptions}. By default, the call
   * waits forever.
   * @returns The leadership. Call its `resign` method, or declare it with `await using`.
   * @throws A `LockError`, such as `WAIT_TIMEOUT` if another candidate still leads after `waitMs`.
   * @example
   * ```ts
   * await using leadership = await client.elect("scheduler", { value: "10.0.0.7:8080" });
   * while (!leadership.signal.aborted) await scheduleNext(leadership.token);
   * ```
   */
  elect(name: string, options?: ElectOptions): Promise<Leadership>;
  /**
   * Yields the current leader, or null if there is none, and then every change. If the service no longer has the next
   * changes, it continues with the current leader, unless `afterRevision` is set.
   */
  observe(name: string, options?: WatchOptions): AsyncIterable<Leader | null>;
  /**
   * Yields the events of locks in order, each exactly once, also across reconnects. The watch starts when the loop asks
   * for the first event. Throws `REVISION_GONE` if the service no longer has all events.
   */
  watch(filter: WatchFilter, options?: WatchOptions): AsyncIterable<LockEvent>;

  /** Returns the holders, lock delays and queue length of a lock. */
  check(name: string, options?: AskOptions): Promise<LockInfo>;
  /** Checks whether a fencing token is current. */
  verify(name: string, token: number, options?: AskOptions): Promise<Verdict>;
  /** Lists the locks that are held, delayed or waited for, by name. */
  list(filter?: ListFilter): Promise<LockInfo[]>;
  /** Lists the requests that wait for a lock, in queue order. */
  waiters(name: string, options?: LimitOptions): Promise<WaiterInfo[]>;
  /** Lists the active leases. */
  leases(filter?: LeaseFilter): Promise<LeaseInfo[]>;
  /** Returns which tasks wait for which other tasks. */
  waitGraph(options?: LimitOptions): Promise<WaitGraph>;

  /** Ends a lease. Returns the number of locks that it held. */
  revokeLease(leaseId: number, options?: AskOptions): Promise<number>;
  /** Takes a lock away from its holders. Returns the fencing tokens of the grants that ended. */
  forceRelease(name: string, options: ForceOptions): Promise<number[]>;
  /** Asks the holders of a lock to release it. Returns the fencing tokens of their grants. */
  askYield(name: string, options: YieldOptions): Promise<number[]>;
  /**
   * Cancels a waiting request of any client, by `WaiterInfo.request`. Its caller gets `ABORTED`. Does nothing if the
   * request has already been granted.
   */
  cancelWait(request: string, options?: AskOptions): Promise<void>;
  /**
   * Undoes a request that was made over HTTP or gRPC, by the request id that its client chose. Returns the fencing
   * token of the grant that was released, or null. For requests of this SDK use their `signal` or `cancelWait`.
   */
  cancel(
    request:
      | { readonly requestId: string; readonly leaseId: number; readonly owner?: never }
      | { readonly requestId: string; readonly leaseId?: never; readonly owner: string },
    options?: AskOptions,
  ): Promise<number | null>;

  /**
   * Releases all locks, ends the lease and disconnects. Locks that were still held are lost with reason `closed`. A
   * warning names each lock whose release the service has not confirmed within a few seconds.
   *
   * The lock of a running `withLock` is only released when its function has ended. `close` waits for that, up to
   * `closeTimeoutMs`, unless it is called inside that function, also through a timer or signal handler that the
   * function has set up. A listener may count as outside, so the function must not await a listener's `close`.
   */
  close(): Promise<void>;
  [Symbol.asyncDispose](): Promise<void>;
}
