// The options of all calls of the SDK. Durations are in milliseconds, and their names end in `Ms`. An option that
// is undefined counts as absent, except for `ticket` and the `token` of a force-release, where that would be unsafe.

import type { Observer } from "./observations.ts";

/** A text, or key-value pairs, which others read as JSON text: up to 4096 bytes. */
export type Metadata = string | Readonly<Record<string, string | number | boolean | undefined>>;

/** A logger such as `console`, pino or winston. Levels that it lacks are not logged. */
export interface Logger {
  /** Every grant and release, and repeated failures to connect. */
  debug?: ((message: string) => void) | undefined;
  /** A connection was made. */
  info?: ((message: string) => void) | undefined;
  /** The connection is lost; a lock is at risk, is held again or is lost; the warnings of `withLock`. */
  warn?: ((message: string) => void) | undefined;
}

/** Options of `connect` and `createClient`. */
export interface ConnectOptions {
  /** The name that others see as the owner of locks: 1 to 512 bytes. Default: `host/pid`. */
  readonly owner?: string | undefined;
  /**
   * The TTL of the client's lease: at least 1000, default 10000. The lease is renewed automatically; if renewals
   * stop, others can get the locks of this client after `ttlMs`.
   */
  readonly ttlMs?: number | undefined;
  /**
   * A lock is `at-risk` when its lease has less time left than this: at most half of `ttlMs`. Default: a third of it.
   */
  readonly atRiskMs?: number | undefined;
  /**
   * The longest interval of renewals: at least 100, at most and by default a third of `ttlMs`. The client renews at
   * least every 5 s. A shorter interval detects earlier that renewals fail.
   */
  readonly renewMs?: number | undefined;
  /**
   * For a program that stops its work when `remainingMs` falls to this value. The client then renews, and looks for
   * another node, as if the lease ended that much earlier. At most two thirds of `ttlMs`. Default: 0.
   */
  readonly reserveMs?: number | undefined;
  /** What others see with the leases of this client. Default: host, pid and version. */
  readonly metadata?: Metadata | undefined;
  /**
   * False: the client opens no lease, so it also connects when the lock table is full or a quota is used up. It can
   * inspect, watch and manage locks, but holds none itself. Default: true.
   */
  readonly lease?: boolean | undefined;
  /** Receives messages about connections and locks. Default: only `withLock` warns, with `process.emitWarning`. */
  readonly logger?: Logger | undefined;
  /** Gets one event when a request ends, and one when a hold ends. `openTelemetryObserver` turns them into metrics. */
  readonly observer?: Observer | undefined;
  /**
   * Whether `withLock` holds its lock until the promises, pipes, processes and threads that its callback returns have
   * finished, and refuses a returned generator or Observable. Each call can override this. Default: true.
   */
  readonly coverReturnedWork?: boolean | undefined;
  /**
   * Whether `withLock` waits for the service to confirm the release. False saves a round trip, but other clients may
   * see the lock held slightly longer. Each call can override this. Default: true.
   */
  readonly waitForRelease?: boolean | undefined;
  /**
   * Whether a busy client moves to the leader, if that is an endpoint in the region of its node. Set it to false if
   * endpoints in different regions share a node name. Default: true.
   */
  readonly followLeader?: boolean | undefined;
  /** How long `connect` tries. Default: 10000, or until every endpoint has refused the connection. */
  readonly connectTimeoutMs?: number | undefined;
  /** The timeout of calls that do not wait for a lock, including retries on other endpoints. Default: 10000. */
  readonly requestTimeoutMs?: number | undefined;
  /** How long `close` waits for running `withLock` calls. Their locks are then left to expire. Default: 10000. */
  readonly closeTimeoutMs?: number | undefined;
  /**
   * True: `close` also releases the locks of running `withLock` calls at once, so their work can overlap with that of
   * the next holder. Default: false.
   */
  readonly closeAtOnce?: boolean | undefined;
  /** Aborts `connect`. */
  readonly signal?: AbortSignal | undefined;
  /** A directory from `lockmgr add-principal`. It supplies unset credentials, and the endpoints if they are `[]`. */
  readonly profile?: string | undefined;
  /**
   * Enables TLS for endpoints without a scheme: `true` to trust the certificate authorities of the system, or an object
   * with certificates. Endpoints that start with `https://` always use TLS, and those with `http://` never do.
   */
  readonly tls?: boolean | TlsOptions | undefined;
  /** A token that proves who this client is. Without TLS it only goes to this machine and to `http://` endpoints. */
  readonly token?: string | undefined;
  /** The path of a file with the token. */
  readonly tokenFile?: string | undefined;
}

/**
 * Certificates and keys as PEM text, or the paths of their files. Files are read again for every new connection, so
 * renewed certificates are used without a restart.
 */
export interface TlsOptions {
  /**
   * The certificate authorities that may sign the certificates of the nodes. Default: those of the system (or
   * `SSL_CERT_FILE` and `SSL_CERT_DIR`), of Node.js and of `NODE_EXTRA_CA_CERTS`. `GRPC_DEFAULT_SSL_ROOTS_FILE_PATH`
   * replaces all of these.
   */
  readonly ca?: string | undefined;
  /** The path of a file to read instead of `ca`. */
  readonly caFile?: string | undefined;
  /** The certificate of this client, which can prove who it is. Needs a key. */
  readonly cert?: string | undefined;
  /** The path of a file to read instead of `cert`. */
  readonly certFile?: string | undefined;
  /** The private key for the client certificate. */
  readonly key?: string | undefined;
  /** The path of a file to read instead of `key`. */
  readonly keyFile?: string | undefined;
}

/**
 * The mode of a lock. `shared` and `exclusive` are the read and write sides of a read-write lock. Default: `semaphore`
 * if there is a `limit`, otherwise `exclusive`.
 */
export type ModeOptions =
  | { readonly mode?: "exclusive" | "shared" | undefined; readonly permits?: undefined; readonly limit?: undefined }
  | {
      readonly mode?: "semaphore" | undefined;
      /** The number of permits to take. Default: 1. */
      readonly permits?: number | undefined;
      /**
       * The total number of permits. If the request and the holders specify different limits, the lowest applies. A
       * request that does not wait is rejected if its limit differs from the holders' lowest.
       */
      readonly limit: number;
    };

/** Options of every call that acquires locks. */
export interface GrantOptions {
  /**
   * From 0 to 9, default 0. Requests with a higher priority are served first, and equal ones in order of arrival. A
   * request that has waited for long moves ahead regardless of its priority.
   */
  readonly priority?: number | undefined;
  /** How long the lock stays unavailable if it is lost instead of released. Default: 0. */
  readonly lockDelayMs?: number | undefined;
  /**
   * The lock stays unavailable until this long after the grant, even if it is released or the process ends: up to 24
   * hours. With a minimum hold, the call does not wait by default, so a scheduled job runs once: other replicas get
   * `LOCKED` or `LOCK_DELAYED`. To pace calls instead, set `waitMs`. Default: 0.
   */
  readonly holdAtLeastMs?: number | undefined;
  /**
   * The lock is lost this long after its grant, with reason `expired`: from `holdAtLeastMs` up to 24 hours. The client
   * releases it when the program does, but at the latest after another 500 ms plus `lockDelayMs`. Default: no limit.
   */
  readonly holdAtMostMs?: number | undefined;
  /** What others see with the lock. */
  readonly metadata?: Metadata | undefined;
  /**
   * Holds the lock under a separate lease with this TTL, which is also renewed. Each distinct value opens a lease, so
   * use only a few. Default: `ttlMs` of the client.
   */
  readonly ttlMs?: number | undefined;
  /**
   * Identifies the task for deadlock detection: up to 128 bytes. A request that waits for a lock of the same task fails
   * with `DEADLOCK`. Default: a new task, which is nested in those of the surrounding `withLock` calls.
   */
  readonly context?: string | undefined;
  /**
   * The lock of this client that the call is inside. If that lock covers the call, or one that it was acquired `within`,
   * the call gets it at once, with the same token. It is released when all such holders have ended. Otherwise the call
   * is nested in it for deadlock detection. The asynchronous context of the call does not count, and a lock that has
   * been released encloses nothing.
   *
   * Or up to 64 tasks, of any client, that cannot continue while this call waits: the innermost first. Deadlock detection
   * counts the call as one of these tasks, too. Calls that are nested in the same task can still wait for each other.
   */
  readonly within?: EnclosingLock | { readonly lock: EnclosingLock } | readonly TaskId[] | undefined;
  /** Aborts the call. The request is then cancelled on the service. */
  readonly signal?: AbortSignal | undefined;
}

/** A `Lock`. A `Held` or a `Leadership` can stand for its `lock`. */
export interface EnclosingLock {
  readonly names: readonly string[];
  readonly token: number;
}

/** Identifies a task: the `leaseId` of its locks, and the `context` with which it has acquired them. */
export interface TaskId {
  readonly leaseId: number;
  readonly context: string;
}

/** Options of calls that can wait for a lock. */
export interface WaitOptions {
  /** How long to wait; 0 means not at all, and `Infinity` no limit. Default: no limit, or 0 with `holdAtLeastMs`. */
  readonly waitMs?: number | undefined;
  /**
   * Called when the request has to wait, and again when its position may have changed: after a change of the leader, or
   * when the request has lost its position and has to wait again.
   */
  readonly onQueued?: ((queued: Queued) => void) | undefined;
  /**
   * Called when a waiting request has lost its queue position, so that later requests may be granted first. That
   * happens when its lease is lost, and after 24 hours in the queue. The request continues at the end of the queue.
   */
  readonly onPositionLost?: (() => void) | undefined;
}

/** Options for locks that are already granted. */
export interface EntryOptions {
  /**
   * False: the call does not re-acquire the lock of `within`, and is only nested in it. True is the default with a lock
   * in `within`, and `INVALID` without one.
   */
  readonly reentrant?: boolean | undefined;
  /**
   * Takes over the locks of `acquireTicket`, without waiting. A ticket works once, and then gives `NOT_HELD`. That of
   * another principal is `FORBIDDEN`, and that of another cluster `NOT_FOUND`. The call is `INVALID` if the ticket is
   * for other locks or modes, or if this property is present but undefined, null or empty.
   */
  readonly ticket?: string;
}

/** Options of `acquire` and `withLock`. */
export type LockOptions = ModeOptions & GrantOptions & EntryOptions & WaitOptions;

/** Options of `withLock`. */
export type WithLockOptions = LockOptions & {
  /**
   * Whether the lock also covers work that the function returns. False: the lock is released when the function has
   * ended, whatever its result. Default: the option of `connect`. If true, `withLock` treats the result as follows:
   *
   * - It waits for a promise, a pipe's target, a child process, a `Worker` and a `Readable` that is being read. If the
   *   lock is lost, it stops all but the promise. It warns after ten seconds.
   * - It rejects a generator, an Observable, a cursor or a lazy query in a collection with `INVALID`, because that would
   *   run after the release. The function has run by then, so a retry repeats its effects.
   * - It returns an unread stream, a `Response`, a pool or a socket. Their later use is not under the lock.
   * - It waits for a `node:http` request until that is sent, and for a server's response only while a pipe feeds it.
   *
   * `pipe` leaves its target open when the source fails, so prefer `await pipeline(…)`. A Fastify `reply` is a promise
   * that can wait for a slow reader, so return the payload and send it afterwards.
   *
   * The search covers arrays, maps, sets and plain objects, without calling getters. It skips class instances and
   * objects that can be closed or disposed. It stops at depth 16, or after 10,000 collections or 1,000,000 values.
   */
  readonly coverReturnedWork?: boolean | undefined;
  /**
   * False: `withLock` returns while the release is on its way. Later calls of this client come after it. A loss that it
   * reveals aborts the signal of the lock, and causes a warning. Default: the option of `connect`.
   */
  readonly waitForRelease?: boolean | undefined;
  /**
   * True: the history of the first lock records whether the function has returned or thrown, with the class of the error
   * but not its message. Returned work that fails is a failure too, such as a process that does not exit with 0. Only
   * the returned value counts, so return both `child` and `child.stdout.pipe(file)`. The result is unknown if the lock
   * is lost or released first. With `within`, set this on the outermost call. Default: false.
   */
  readonly recordResult?: boolean | undefined;
};

/** The state of a request that waits. */
export interface Queued {
  /** The position in the queue, from 1. For several locks, the position in the queue where it is furthest back. */
  readonly position: number;
  /** The first lock that blocks the request. */
  readonly lock: string;
  /** The owner of that lock; null if it is not held. */
  readonly owner: string | null;
}

/** Options of `tryAcquire`, which never waits. */
export type TryOptions = ModeOptions & GrantOptions & EntryOptions;

/** One of several locks: a name, or a name with a mode. */
export type Wanted = string | ({ readonly name: string } & ModeOptions);

/** Options of `acquireMany`. */
export interface ManyOptions extends GrantOptions, EntryOptions, WaitOptions {
  /** The mode of the locks that do not have their own. */
  readonly mode?: "exclusive" | "shared" | undefined;
}

/** Options of `acquireTicket`. */
export type DetachOptions = ModeOptions &
  WaitOptions &
  Omit<GrantOptions, "ttlMs" | "lockDelayMs" | "holdAtLeastMs" | "holdAtMostMs">;

/** Options of `acquireDetached`. */
export interface DetachedOptions extends Omit<GrantOptions, "ttlMs" | "holdAtMostMs"> {
  /** How long the locks are held, without renewals: up to the nodes' `LOCK_MAX_TIMEOUT_MS`, by default five minutes. */
  readonly ttlMs: number;
  /** The mode of the locks that do not have their own. */
  readonly mode?: "exclusive" | "shared" | undefined;
}

/** Options of `elect`. */
export interface ElectOptions extends Omit<GrantOptions, "metadata">, WaitOptions {
  /** The value that this client publishes as the leader, such as its address: up to 4096 bytes. Default: empty. */
  readonly value?: Metadata | undefined;
}

/** What to watch: all locks with a prefix, one lock, or the locks of a lease. */
export type WatchFilter =
  | { readonly prefix: string; readonly lock?: never; readonly leaseId?: never }
  | { readonly prefix?: never; readonly lock: string; readonly leaseId?: never }
  | { readonly prefix?: never; readonly lock?: never; readonly leaseId: number };

/** Options of `watch` and `observe`. */
export interface WatchOptions {
  /**
   * Resumes after this revision; see `LockEvent.resumeAfter`. Default: starts with the current holders, as `present`.
   */
  readonly afterRevision?: number | undefined;
  /** Called once when the watch has started. All events after this revision will be delivered. */
  readonly onBegun?: ((revision: number) => void) | undefined;
  /** Ends the watch. Its loop then throws `ABORTED`. */
  readonly signal?: AbortSignal | undefined;
}

/** Options of `list`. */
export interface ListFilter {
  readonly prefix?: string | undefined;
  readonly owner?: string | undefined;
  readonly leaseId?: number | undefined;
  /** Only locks that have been held for at least this long. */
  readonly minAgeMs?: number | undefined;
  /** The maximum number of results. Default: 1000. */
  readonly limit?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** Options of calls that only need a signal. */
export interface AskOptions {
  /** Aborts the call. */
  readonly signal?: AbortSignal | undefined;
}

/** Options of calls that return a list. */
export interface LimitOptions extends AskOptions {
  /** The maximum number of results. Default: 1000. */
  readonly limit?: number | undefined;
}

/** Options of `leases`. */
export interface LeaseFilter extends LimitOptions {
  readonly owner?: string | undefined;
}

/** Options of `forceRelease`. */
export interface ForceOptions extends AskOptions {
  /** The reason: recorded, and sent to the holders that lose the lock. */
  readonly reason: string;
  /**
   * Only the grant with this fencing token. Default: all grants of the lock. If this property is present but undefined,
   * null or 0, the call is `INVALID`.
   */
  readonly token?: number;
}

/** Options of `askYield`. */
export interface YieldOptions extends ForceOptions {
  /** How long the holders have to release the lock. Default: 0. */
  readonly graceMs?: number | undefined;
  /** Whether to force-release the lock after that time. Default: false. */
  readonly force?: boolean | undefined;
}
