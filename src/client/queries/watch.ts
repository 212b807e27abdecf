// Watches as async iterators. Events are buffered until the program reads them. If the buffer is full, the watch is
// stopped on the service, and resumes after the last buffered event when the program has read the buffer.

import type { WatchRequest, WatchResponse } from "../../transport/generated/lockmgr/v1/lock.ts";
import type { WatchFilter, WatchOptions } from "../api/options.ts";
import type { Leader, LockEvent } from "../api/views.ts";
import { LockError } from "../errors.cts";
import { onAbort } from "../locks/abort.ts";
import { Tasks } from "../locks/tasks.ts";
import { type CallNumber, otherCluster } from "../threads/messages.ts";
import { abortedError, type CallMessage, type Link, toError, withCallerStack } from "../threads/worker.ts";
import { eventsFrom } from "./responses.ts";

/** The first batch is empty if no lock is held. */
interface Batch {
  readonly events: readonly LockEvent[];
  /** Events before it are missing, and it begins with the current grants again. */
  readonly followsGap: boolean;
}

const bufferedMax = 10_000;

/** `ended` is aborted when the program leaves the loop. */
interface IteratorOptions extends WatchOptions {
  readonly ended: AbortSignal;
  /** It gets only whole changes. Without `afterRevision`, it starts afresh if its events are gone. */
  readonly isObserver?: true;
}

async function* batches(link: Link, filter: WatchFilter, options: IteratorOptions): AsyncGenerator<Batch, void, void> {
  const { signal, ended, onBegun, isObserver = false } = options;
  let hasStarted = false;
  let buffer: Batch[] = [];
  let bufferedEvents = 0;
  let after = options.afterRevision ?? 0;
  /** The cluster of `after`, once events have arrived. */
  let clusterUid: string | undefined;
  let call: CallNumber | null = null;
  let error: LockError | null = null;
  let wake: (() => void) | null = null;

  /** Events that an observer does not get yet. */
  let held: WatchResponse["events"] = [];
  /** After a fresh start, the revision that was reached before. A node may be behind it. */
  let floor = 0;

  const receive = (message: CallMessage) => {
    if (message.type === "failed") onError(toError(message.error));
    if (message.type === "responded" && message.response.$case === "events") onPage(message.response.value);
    wake?.();
  };
  const isSameCluster = () => clusterUid === undefined || clusterUid === link.origins.clusterUid;
  const onError = (failure: LockError) => {
    if (failure.code === "REVISION_GONE" && isObserver && !options.afterRevision && isSameCluster()) {
      floor = Math.max(floor, after);
      after = 0;
    } else error = failure;
    stop();
  };
  const wholeChanges = ({ events, revision }: WatchResponse) => {
    const all = [...held, ...events];
    const isEarly = Number(revision) < Math.max(floor, 1);
    const count = isEarly ? 0 : all.findLastIndex((event) => event.revision <= revision) + 1;
    held = all.slice(count);
    return isEarly ? null : all.slice(0, count);
  };
  const onPage = (page: WatchResponse) => {
    const followsGap = after === 0 && floor > 0;
    if (followsGap && !isSameCluster()) return onError(new LockError("REVISION_GONE", otherCluster));
    clusterUid = link.origins.clusterUid;
    const events = isObserver ? wholeChanges(page) : page.events;
    if (events === null) return;
    buffer.push({ events: eventsFrom(events, after, Number(page.revision)), followsGap });
    bufferedEvents += events.length;
    after = Math.max(after, Number(page.revision));
    if (!hasStarted && after > 0) {
      hasStarted = true;
      const revision = after;
      queueMicrotask(() => Tasks.outside(() => onBegun?.(revision)));
    }
    // `after` is 0 until all present holders have arrived. A watch that stops before that would have to start again.
    // One that stops inside a revision would repeat its first events.
    const isComplete = after > 0 && Number(events.at(-1)?.revision ?? Infinity) <= after;
    if (bufferedEvents > bufferedMax && isComplete) stop();
  };
  const start = () => {
    call = link.newCall(receive);
    const value = { what: filterToWire(filter), afterRevision: BigInt(after) };
    link.post({ type: "query", call, payload: { $case: "watch", value }, timeoutMs: null, clusterUid });
  };
  const stop = () => {
    held = [];
    if (call === null) return;
    link.endCall(call);
    link.post({ type: "forget", call });
    call = null;
  };
  const takeBuffer = () => {
    const all = buffer;
    buffer = [];
    bufferedEvents = 0;
    return all;
  };
  const stopListening = onAbort(signal, () => wake?.());
  ended.addEventListener("abort", () => wake?.(), { once: true });
  try {
    link.post({ type: "watching", change: 1 });
    for (;;) {
      if (ended.aborted) return;
      if (signal?.aborted === true) throw abortedError(signal);
      if (buffer.length > 0) yield* takeBuffer();
      else if (error !== null) throw withCallerStack(error);
      else {
        if (call === null) start();
        await new Promise<void>((resolve) => {
          wake = resolve;
        });
        wake = null;
      }
    }
  } finally {
    stopListening();
    stop();
    link.post({ type: "watching", change: -1 });
  }
}

function filterToWire({ prefix, lock, leaseId }: WatchFilter): WatchRequest["what"] {
  if (prefix !== undefined) return { $case: "prefix", value: prefix };
  return lock === undefined ? { $case: "leaseId", value: BigInt(leaseId) } : { $case: "lock", value: lock };
}

/** Makes `return` end an iterator that is waiting. A plain generator would only notice it after its next event. */
function endable<Item>(start: (ended: AbortSignal) => AsyncGenerator<Item, void, void>): AsyncIterableIterator<Item> {
  const ending = new AbortController();
  const items = start(ending.signal);
  return {
    next: () => items.next(),
    return: () => {
      ending.abort();
      return items.return();
    },
    [Symbol.asyncIterator]() {
      return this;
    },
  };
}

export const watch = (link: Link, filter: WatchFilter, options: WatchOptions): AsyncIterableIterator<LockEvent> =>
  endable((ended) => events(link, filter, { ...options, ended }));

/** An election is an exclusive lock. Its holder is the leader, and the metadata is the published value. */
export const observe = (link: Link, name: string, options: WatchOptions): AsyncIterableIterator<Leader | null> =>
  endable((ended) => leaders(link, name, { ...options, ended }));

async function* events(
  link: Link,
  filter: WatchFilter,
  options: IteratorOptions,
): AsyncGenerator<LockEvent, void, void> {
  try {
    for await (const { events } of batches(link, filter, options)) yield* events;
  } catch (error) {
    endQuietly(error);
  }
}

async function* leaders(link: Link, name: string, options: IteratorOptions): AsyncGenerator<Leader | null, void, void> {
  const { afterRevision, ended } = options;
  // A program that resumes after a revision knows the leader at that time, so it only gets changes.
  let isDue = afterRevision === undefined;
  let leader: Leader | null | undefined;
  let lastToken = 0;
  let minToken: number | null = isDue ? null : 0;
  try {
    for await (const { events, followsGap } of batches(link, { lock: name }, { ...options, isObserver: true })) {
      if (followsGap) {
        const current = events.reduce<Leading>((last, event) => leaderAfter(event, last), null) ?? null;
        const isNews = isDue || !isSame(current, leader ?? null);
        [leader, isDue, minToken] = [current, false, 0];
        if (isNews) yield current;
        continue;
      }
      for (const { token } of events) lastToken = Math.max(lastToken, token);
      // This node may be behind the others. Earlier leaders are skipped until the current one has been reached.
      minToken ??= await tokenOf(link, name, options);
      for (const [index, event] of events.entries()) {
        const next = leaderAfter(event, leader);
        const isSkipped = isSame(next, leader) || (next === null && isHandover(event, events.slice(index)));
        if (!isSame(next, leader)) leader = next;
        if (isSkipped || lastToken < minToken) continue;
        isDue = false;
        yield next ?? null;
      }
      if (!isDue || lastToken < minToken) continue;
      isDue = false;
      yield leader ?? null;
    }
  } catch (error) {
    if (!ended.aborted) endQuietly(error);
  }
}

/** The token of the current leader, or 0. Like the watch, it waits through an outage until the program ends the loop. */
async function tokenOf(link: Link, name: string, { signal, ended }: IteratorOptions): Promise<number> {
  const either = new AbortController();
  const abort = () => either.abort(signal?.reason);
  const listeners = [onAbort(signal, abort), onAbort(ended, abort)];
  if (signal?.aborted === true || ended.aborted) abort();
  try {
    const { lock } = await link.query(
      { $case: "check", value: { lock: name } },
      "checked",
      either.signal,
      undefined,
      null,
    );
    return Math.max(0, ...(lock?.holders ?? []).map(({ token }) => Number(token)));
  } finally {
    for (const stopListening of listeners) stopListening();
  }
}

const isSame = (a: Leader | null | undefined, b: Leader | null | undefined): boolean =>
  a === b || (a?.token !== undefined && a.token === b?.token && a.value === b.value);

/** Whether the next leader took over in the same change, so that there was no time without a leader. */
const isHandover = (end: LockEvent, later: readonly LockEvent[]): boolean =>
  later.some(({ revision, kind }) => revision === end.revision && kind === "granted");

type Leading = Leader | null | undefined;

function leaderAfter({ kind, owner, leaseId, token, text }: LockEvent, leader: Leading): Leading {
  if (token === 0) return leader;
  switch (kind) {
    case "present":
    case "granted":
    case "proclaimed":
      return { owner, leaseId, token, value: text };
    case "released":
    case "expired":
    case "revoked":
    case "forced":
      return leader == null || leader.token === token ? null : leader;
    default:
      return leader;
  }
}

/** Closing the client ends its watches without an error. */
function endQuietly(error: unknown): void {
  if (!(error instanceof LockError) || error.code !== "CLOSED") throw error;
}
