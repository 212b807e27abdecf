// Creates a client. `connect` returns it when its session is open, and `createClient` before anything has started.

import { warnOfFallback } from "../system/proxy-warning.ts";
import type { Client } from "./api/interface.ts";
import type { ConnectOptions } from "./api/options.ts";
import { connectOptionsIn } from "./arguments/option-checks.ts";
import { checkSecrets } from "./arguments/secrets.ts";
import { settingOf } from "./arguments/setting.ts";
import { booleanIn, spanMsMax, wholeIn } from "./arguments/validation.ts";
import { newClient, type Parts } from "./client.ts";
import { formatDuration } from "./durations.ts";
import { LockError } from "./errors.cts";
import { onAbort } from "./locks/abort.ts";
import { HeldLocks } from "./locks/held-locks.ts";
import { Listeners } from "./locks/listeners.ts";
import { Tasks } from "./locks/tasks.ts";
import { newLog, newWarn, safeObserver } from "./log.ts";
import { trace, traceparent } from "./telemetry.ts";
import type { ErrorData, LeftLock } from "./threads/messages.ts";
import { abortedError, newLink, toError, withCallerStack } from "./threads/worker.ts";

/**
 * Connects to the service and opens a lease. Share one client per process, and close it at shutdown.
 *
 * The client renews its lease in a worker thread, so a program that blocks its event loop keeps its locks.
 *
 * @param endpoints - The gRPC addresses of all nodes as `host:port`, in an array or a comma-separated string. Pass `[]`
 * to use the endpoints of a `profile`.
 * @param given - The lease TTL, timeouts, TLS, credentials and other {@link ConnectOptions}.
 * @returns The connected client.
 * @throws A `LockError`: `UNREACHABLE` or `NO_QUORUM` if no endpoint opens a session in time, `UNAUTHENTICATED`,
 * `FORBIDDEN`, `QUOTA_EXCEEDED`, `INVALID`, `ABORTED` or `UNSUPPORTED`. If every endpoint refuses the connection or
 * TLS fails, it rejects immediately, unless `connectTimeoutMs` is set.
 * @example
 * ```ts
 * await using client = await connect("localhost:9090", { ttlMs: 30_000 });
 * await client.withLock("report", ({ token }) => saveReport(token));
 * ```
 */
export async function connect(endpoints: string | readonly string[], given?: ConnectOptions): Promise<Client> {
  const options = connectOptionsIn(given);
  const outcome = newOutcome();
  const parts = newParts(endpoints, options, outcome);
  const { link, timeoutMs } = parts;
  const { signal } = options;
  if (signal?.aborted === true) throw abortedError(signal);
  link.start();
  const timer = setTimeout(() => {
    link.drain();
    const outage = parts.connectionError();
    if (outage !== null) outcome.reject(timeoutError(outage, timeoutMs));
  }, timeoutMs);
  const stopListening = onAbort(signal, () => outcome.reject(abortedError(signal as AbortSignal)));
  try {
    await outcome.promise;
  } catch (error) {
    await link.terminate();
    throw withCallerStack(error);
  } finally {
    clearTimeout(timer);
    stopListening();
  }
  return newClient(parts);
}

/**
 * Returns a client that connects at its first call. Until it has a session, its calls behave as in any outage. An
 * unused client does not keep the process alive. `connectTimeoutMs` and `signal` only apply to `connect`.
 *
 * Throws a `LockError` with code `INVALID` for wrong arguments, certificates or token files.
 */
export function createClient(endpoints: string | readonly string[], options?: ConnectOptions): Client {
  const parts = newParts(endpoints, connectOptionsIn(options));
  checkSecrets(parts.setting);
  return newClient(parts);
}

/** `outcome` learns how the first search for a node ends. */
function newParts(
  endpoints: string | readonly string[],
  options: ConnectOptions,
  outcome?: Outcome,
): Parts & { readonly timeoutMs: number } {
  const setting = settingOf(endpoints, options);
  const timeoutMs = wholeIn("connectTimeoutMs", options.connectTimeoutMs ?? 10_000, 1, 2 ** 31 - 1);
  const coverReturnedWork = booleanIn("coverReturnedWork", options.coverReturnedWork ?? true);
  const waitForRelease = booleanIn("waitForRelease", options.waitForRelease ?? true);
  const tasks = new Tasks();
  const closeTimeoutMs = wholeIn("closeTimeoutMs", options.closeTimeoutMs ?? 10_000, 0, spanMsMax);
  const closesAtOnce = booleanIn("closeAtOnce", options.closeAtOnce ?? false);

  const log = newLog(options.logger);
  const warn = newWarn(options.logger);
  const heldLocks = new HeldLocks();
  const listeners: Parts["listeners"] = new Listeners("disconnected", "reconnected");
  const closed = new AbortController();
  let leaseId = 0;
  /** Why there is no session; null while there is one. */
  let outage: ErrorData | null = {
    code: "UNREACHABLE",
    message: outcome ? "no endpoint responds" : "not connected to the service yet",
  };
  let hasDisconnected = false;
  /** The last disconnection was no reason for a warning yet (C12). */
  let wasRoutine = false;

  const link = newLink(setting, traceparent, (message) => {
    if (message.type === "closed") for (const warning of closeWarnings(message.left, closeTimeoutMs)) warn(warning);
    if (closed.signal.aborted) return;
    switch (message.type) {
      case "connected":
        log(
          "info",
          () =>
            `connected to ${message.endpoint} ${message.leaseId === 0 ? "without a lease" : `with lease ${message.leaseId}`}`,
        );
        if (hasDisconnected) listeners.emit("reconnected", message.endpoint);
        leaseId = message.leaseId;
        outage = null;
        hasDisconnected = false;
        return outcome?.resolve();
      case "disconnected": {
        const { error, isRefused, isRoutine } = message;
        // Before the first session, `connect` reports the outage itself.
        const isNews = !hasDisconnected && (outage === null || outcome === undefined);
        hasDisconnected ||= isNews;
        if (isNews) listeners.emit("disconnected", toError(error));
        const isRepeated = !isNews && !wasRoutine && outage?.code === error.code;
        log(isRoutine || isRepeated ? "debug" : "warn", () => `disconnected: ${error.message}`);
        wasRoutine = isRoutine;
        outage = error;
        // A caller that sets a timeout may be waiting for a service that is starting.
        if (isRefused && options.connectTimeoutMs === undefined) outcome?.reject(toError(error));
        return;
      }
      case "rejected":
        return outcome?.reject(toError(message.error));
      case "proxyFailed":
        return warnOfFallback(message.message);
      case "faulted":
        return warn(`the worker thread of the client continues after an unexpected error: ${message.message}`);
      case "leaseChanged":
        return heldLocks.onLeaseChanged(message.lease);
    }
  });

  return {
    timeoutMs,
    closeTimeoutMs: closesAtOnce ? undefined : closeTimeoutMs,
    setting,
    link,
    heldLocks,
    listeners,
    log,
    trace,
    closed,
    tasks,
    coverReturnedWork,
    waitForRelease,
    warn,
    observer: options.observer && safeObserver(options.observer, warn),
    leaseId: () => leaseId,
    connectionError: () => (outage === null ? null : toError(outage)),
  };
}

function closeWarnings(left: readonly LeftLock[], closeTimeoutMs: number): string[] {
  const warnings = left.filter(({ isInUse }) => !isInUse).map(leftWarning);
  const names = left.flatMap(({ lock, isInUse }) => (isInUse ? JSON.stringify(lock) : [])).join(", ");
  if (names === "") return warnings;
  const problem = `withLock for ${names} still runs after closeTimeoutMs (${closeTimeoutMs})`;
  return [...warnings, `${problem}: its locks are not released, and pass on when their lease expires`];
}

const leftWarning = ({ lock, heldMs, hasDelay }: LeftLock): string =>
  `lock ${JSON.stringify(lock)} may stay held until ${new Date(Date.now() + heldMs).toISOString()}` +
  `${hasDelay ? ", and then for its lock-delay or minimum hold" : ""}: the service has not confirmed its release`;

const timeoutError = ({ code, message }: LockError, timeoutMs: number): LockError =>
  new LockError(code, `${message} (gave up after ${formatDuration(timeoutMs)})`);

interface Outcome {
  readonly promise: Promise<void>;
  readonly resolve: () => void;
  readonly reject: (reason: LockError) => void;
}

function newOutcome(): Outcome {
  let resolve: Outcome["resolve"] = () => undefined;
  let reject: Outcome["reject"] = () => undefined;
  const promise = new Promise<void>((yes, no) => {
    resolve = yes;
    reject = no;
  });
  return { promise, resolve, reject };
}
