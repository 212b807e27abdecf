// The work that the function of `withLock` returns instead of doing it. The lock covers work that has started: promises,
// pipes, processes and threads. All but promises are stopped when the lock is lost. Work that only the caller would
// start is refused, because it would run after the release. An unread stream or response is often finished data, so it
// only causes a warning.

import type { ChildProcess } from "node:child_process";
import type { Readable, Transform, Writable } from "node:stream";
import { setTimeout as sleep } from "node:timers/promises";
import { Worker } from "node:worker_threads";
import type { Lock } from "../api/interface.ts";
import { invalid } from "../arguments/validation.ts";
import { onAbort } from "./abort.ts";
import { combined, returned, thrown, type WorkResult } from "./results.ts";
import { type LazyForm, type Work, workIn } from "./returned-values.ts";

const slowMs = 10_000;

const lazyWork: Readonly<Record<LazyForm, { readonly what: string; readonly remedy: string }>> = {
  generator: { what: "a generator, a cursor or another lazy iterator", remedy: "read it inside the function" },
  observable: { what: "an Observable", remedy: "await lastValueFrom(…) inside the function" },
  // Calling `then` is no way to cover it: a query of knex would run again when the caller awaits it.
  thenable: {
    what: "a lazy query or another thenable",
    remedy: "await it inside the function, for example with Promise.all",
  },
};

/** The streams that the lock cannot cover, with the remedy. */
const lateWork = {
  unread: { what: "an unread stream", remedy: "read it inside the function" },
  transform: { what: "a pipe into a stream that nothing reads yet", remedy: "await pipeline(…) inside the function" },
  // Waiting is no way to cover it: the caller would miss the response.
  request: { what: "an HTTP request", remedy: "await its response inside the function" },
} as const;

type Late = keyof typeof lateWork;

let hasWarnedOfLateWork = false;

export interface Cover {
  readonly lock: Pick<Lock, "names" | "signal">;
  readonly warn: (message: string) => void;
  /** Returns a function that cancels the timer. */
  readonly startTimer?: (ms: number, expire: () => void) => () => void;
}

function startRealTimer(ms: number, expire: () => void): () => void {
  const timer = setTimeout(expire, ms);
  return () => clearTimeout(timer);
}

/**
 * Waits for all work that has started, and returns how it has ended. Its values and errors are left to the caller.
 * Throws `INVALID` after that wait if the result has lazy work.
 */
export async function finishWork(
  result: unknown,
  { lock, warn, startTimer = startRealTimer }: Cover,
): Promise<WorkResult> {
  if (typeof result !== "object" || result === null) return returned;
  const seen = new Set<object>();
  const found = workIn(result, 0, seen);
  if (found.length === 0) return returned;
  const names = lock.names.map((name) => JSON.stringify(name)).join(", ");
  const pending = new Set<Work>();
  const lazy: LazyForm[] = [];
  let ofAll = returned;

  function warnOfLateWork(late: Late): void {
    if (hasWarnedOfLateWork) return;
    hasWarnedOfLateWork = true;
    const { what, remedy } = lateWork[late];
    warn(
      `withLock for ${names} returns ${what}, which runs after the release. If it needs the lock, ${remedy}. ` +
        "Otherwise set coverReturnedWork: false. This warning appears once per process.",
    );
  }

  async function finish(work: Work): Promise<void> {
    if (work.kind === "lazy") return void lazy.push(work.form);
    pending.add(work);
    if (work.kind === "promise") {
      const [outcome] = await Promise.allSettled([work.promise]);
      pending.delete(work);
      if (outcome.status === "fulfilled") await Promise.all(workIn(outcome.value, work.depth + 1, seen).map(finish));
      else ofAll = combined(ofAll, thrown(outcome.reason));
    } else {
      const late = await finishOther(work, lock.signal);
      pending.delete(work);
      if (late !== undefined) warnOfLateWork(late);
      ofAll = combined(ofAll, late === undefined ? resultOf(work) : null);
    }
  }

  const cancelTimer = startTimer(slowMs, () =>
    warn(
      `withLock for ${names} has waited ${slowMs / 1_000} s for work that its function returned: ` +
        `${[...new Set(Array.from(pending, describe))].join(", ")}. ` +
        "To release the lock when the function ends, set coverReturnedWork: false.",
    ),
  );
  try {
    await Promise.all(found.map(finish));
  } finally {
    cancelTimer();
  }
  if (lazy[0] === undefined) return ofAll;
  const { what, remedy } = lazyWork[lazy[0]];
  throw invalid(
    `the function of withLock for ${names} returned ${what}, which would run after the release: ${remedy}. ` +
      "If it needs no lock, set coverReturnedWork: false. The function has already run, so a retry repeats its effects",
  );
}

/** The result to record for a value whose work the lock does not wait for (G7). */
export const resultSoFar = (value: unknown): WorkResult =>
  workIn(value, 0, new Set()).map(resultOf).reduce(combined, returned);

/** Only the event `exit` has the code of a thread. */
const failedThreads = new WeakSet<Worker>();

/** Unknown for work that has not ended or was cut off. A promise does not show whether it has ended. */
function resultOf(work: Work): WorkResult {
  if (work.kind === "task") {
    const { task } = work;
    if (isRunning(task)) return null;
    return (task instanceof Worker ? failedThreads.has(task) : task.exitCode !== 0) ? thrown(task) : returned;
  }
  if (work.kind === "source") return resultOfStream(work.source, work.source.readableEnded);
  return work.kind === "stream" ? resultOfStream(work.stream, isWritten(work.stream)) : null;
}

/** An old-style stream, such as the form in a response of axios, has no `writableFinished`. */
function isWritten(stream: Writable): boolean {
  if (isResponse(stream)) return stream.writableEnded;
  if (isRequest(stream)) return stream.res?.readableEnded === true;
  return stream.writableFinished !== false && !("_transform" in stream && !(stream as Transform).readableEnded);
}

function resultOfStream({ errored }: Readable | Writable, isComplete: boolean): WorkResult {
  if (errored) return thrown(errored);
  return isComplete ? returned : null;
}

const isRunning = (task: ChildProcess | Worker): boolean =>
  task instanceof Worker
    ? task.threadId >= 0
    : task.pid !== undefined && task.exitCode === null && task.signalCode === null;

function describe(work: Work): string {
  if (work.kind !== "task") return work.kind === "promise" ? "a promise" : "a stream";
  return work.task instanceof Worker ? `worker thread ${work.task.threadId}` : `process ${work.task.pid}`;
}

async function finishOther(
  work: Exclude<Work, { kind: "promise" | "lazy" }>,
  lost: AbortSignal,
): Promise<Late | undefined> {
  if (work.kind === "stream") return (await finishWriting(work.stream, lost)) ?? openRequest(work.stream);
  if (work.kind === "source") return finishReading(work.source, lost);
  return work.kind === "task" ? finishRunning(work.task, lost) : work.kind;
}

/** Only a `ClientRequest` has `reusedSocket`. Loading node:http for `instanceof` would slow every start. */
const isRequest = (stream: object): stream is { readonly res?: Readable | null } => "reusedSocket" in stream;

/** The response of an HTTP server, or the stream of an HTTP/2 server. */
const isResponse = (stream: object): boolean => "writeHead" in stream || "respond" in stream;

const openRequest = (stream: Writable): Late | undefined =>
  !stream.destroyed && isRequest(stream) && !isWritten(stream) ? "request" : undefined;

/** No event says that a stream which stays open has written everything, and a listener would hide its errors. */
const pollMs = 5;

/** Waits for a stream that is the target of a pipe, or is ending. Any other stream is a resource. */
async function finishWriting(stream: Writable, lost: AbortSignal): Promise<Late | undefined> {
  // `pipe` listens to this event for as long as it is connected.
  const isPiped = () => stream.listenerCount("unpipe") > 0;
  // `pipeline` listens to these while it writes what a generator yields. So does the owner of a socket, for ever.
  const isPumped = () =>
    !("_read" in stream) && !stream.writableEnded && stream.listenerCount("drain") * stream.listenerCount("finish") > 0;
  const isFed = () => isPiped() || isPumped() || (stream.writableEnded && !stream.writableFinished);
  const isOpen = () => !stream.destroyed && !stream.errored;
  if (!isOpen() || !isFed()) return undefined;
  // Data that a response has buffered is finished. Waiting until it is sent would let any reader keep the lock.
  if (isResponse(stream))
    return waitWhile(() => isOpen() && !stream.writableEnded && isFed(), lost, destroying(stream));
  if ("_transform" in stream && (stream as Transform).readableFlowing === null)
    return isPiped() && !stream.writableEnded ? "transform" : undefined;
  return waitWhile(() => isOpen() && (isFed() || stream.writableLength > 0), lost, destroying(stream));
}

/** Waits for a stream that something reads, such as the source of a pipe. */
async function finishReading(source: Readable, lost: AbortSignal): Promise<Late | undefined> {
  const isOpen = () => !source.destroyed && !source.errored && !source.readableEnded;
  if (isOpen() && source.readableFlowing === null) return "unread";
  return waitWhile(isOpen, lost, destroying(source));
}

function finishRunning(task: ChildProcess | Worker, lost: AbortSignal): Promise<undefined> {
  if (task instanceof Worker) task.once("exit", (code) => code === 0 || failedThreads.add(task));
  const stop = () => (task instanceof Worker ? task.terminate() : task.kill());
  return waitWhile(() => isRunning(task), lost, stop);
}

/** A file stream emits an error if it is destroyed during a write. That must not crash the program, which gets LOST. */
const destroying = (stream: Readable | Writable) => (): void => void stream.once("error", () => undefined).destroy();

async function waitWhile(isBusy: () => boolean, lost: AbortSignal, stop: () => unknown): Promise<undefined> {
  if (lost.aborted && isBusy()) stop();
  const stopListening = onAbort(lost, stop);
  while (isBusy()) await sleep(pollMs);
  stopListening();
  return undefined;
}
