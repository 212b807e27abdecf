// Keeps the data of a view current. Nothing is requested while the tab is hidden or the operator has paused, and a
// request is repeated only after its response, so a slow node gets fewer of them.

import { createContext } from "preact";
import { useCallback, useContext, useEffect, useRef, useState } from "preact/hooks";
import { type Action, keyOfAction, readScope, type Scope } from "./model/action-scope.ts";
import { type Contention, readContention, type Sought } from "./model/contention.ts";
import { parseEvents } from "./model/event-stream.ts";
import { type LockHistory, queryOf, readHistory, type Selection } from "./model/history.ts";
import { type QueueSummary, readQueueSummary } from "./model/queue-rows.ts";
import type { Lock, LockEvent, LockPage, Ranking } from "./model/responses.ts";
import { isDotSegment, lockPath, type Parameters, type Period, withQuery } from "./model/routes.ts";
import { asRequestError, nodeTime, open, type RequestError, request } from "./requests.ts";
import { type State, useSharedState } from "./state.ts";

export interface Live<Value> {
  /** The last value that has arrived; null before the first. It stays if later requests fail. */
  readonly value: Value | null;
  /** When it arrived, on the node's clock. */
  readonly atMs: number;
  /** Why the last request has failed; null if it has succeeded. */
  readonly error: RequestError | null;
}

const nothing = { value: null, atMs: 0, error: null };
const pollMs = 2_000;
/** A permission can be granted at any time, but each denied request adds a line to the audit log. */
const deniedPollMs = 30_000;

/** Set for a dialog, because the operator decides by what it shows. */
export const IgnoresPause = createContext(false);

function usePolling(): Pick<State, "isPaused" | "isHidden" | "changes"> {
  const { isPaused, isHidden, changes } = useSharedState();
  return { isPaused: !useContext(IgnoresPause) && isPaused, isHidden, changes };
}

/** Reads from `path`, and calls `show` with each value. */
type Read<Value> = (path: string, signal: AbortSignal, show: (value: Value) => void) => Promise<void>;

function useRepeated<Value>(path: string | null, read: Read<Value>, pauseMs: number): Live<Value> {
  const { isPaused, isHidden, changes } = usePolling();
  const [live, setLive] = useState<Live<Value> & { path: string | null }>({ ...nothing, path });
  const shown = useRef("");
  useEffect(() => {
    // A paused console still reads once what the operator opens or changes.
    const wanted = `${changes} ${path}`;
    if (path === null) return setLive({ ...nothing, path });
    if (isHidden || (isPaused && shown.current === wanted)) return;
    const stop = new AbortController();
    let timer = 0;
    const show = (value: Value): void => {
      if (stop.signal.aborted) return;
      shown.current = wanted;
      setLive({ path, value, atMs: nodeTime(), error: null });
      if (isPaused) stop.abort();
    };
    const repeat = async (): Promise<void> => {
      const startedAt = performance.now();
      let nextMs = pauseMs;
      await read(path, stop.signal, show).catch((thrown) => {
        // A failure should not outlast its cause for long, but a read that has taken long may be a heavy one.
        nextMs = Math.min(pauseMs, pollMs + 2 * (performance.now() - startedAt));
        const error = asRequestError(thrown);
        if (!stop.signal.aborted) setLive((last) => ({ ...(last.path === path ? last : nothing), path, error }));
        if (error.status === 403) nextMs = deniedPollMs;
      });
      if (!stop.signal.aborted && !isPaused) timer = setTimeout(repeat, nextMs);
    };
    void repeat();
    return () => {
      stop.abort();
      clearTimeout(timer);
    };
  }, [path, read, pauseMs, isPaused, isHidden, changes]);
  return live.path === path ? live : nothing;
}

const readOnce = async <Value>(path: string, signal: AbortSignal, show: (value: Value) => void): Promise<void> =>
  show(await request<Value>(path, { signal }));

/** The response of `GET path`. */
export const usePoll = <Value>(path: string | null, everyMs = pollMs): Live<Value> =>
  useRepeated<Value>(path, readOnce, everyMs);

/** Who waits for whom, and the blockers of the sought locks. */
export function useContention({ prefix, isExact }: Sought): Live<Contention> {
  const read = useCallback<Read<Contention>>(
    async (_, signal, show) =>
      show(await readContention((path) => request(path, { signal }), { isDrawn: true, prefix, isExact })),
    [prefix, isExact],
  );
  return useRepeated(`${isExact} ${prefix}`, read, pollMs);
}

const readSummary: Read<QueueSummary> = async (_, signal, show) =>
  show(await readQueueSummary((path) => request(path, { signal })));

export const useQueueSummary = (): Live<QueueSummary> => useRepeated("", readSummary, pollMs);

export function useScope(action: Action): Live<Scope> {
  const read = useCallback<Read<Scope>>(
    async (_, signal, show) => show(await readScope((path) => request(path, { signal }), action)),
    [action],
  );
  return useRepeated(keyOfAction(action), read, pollMs);
}

/** Without a name, it reads nothing. */
export function useLock(name: string | null, everyMs = pollMs): Live<Lock> {
  // The first lock with a prefix is the one with exactly that name, if it is in use.
  const path = name && (isDotSegment(name) ? withQuery("v1/locks", { prefix: name, page_size: 1 }) : lockPath(name));
  const live = usePoll<{ lock: Lock } | LockPage>(path, everyMs);
  if (name === null || live.value === null) return { ...live, value: null };
  const found = "lock" in live.value ? live.value.lock : live.value.locks.find((lock) => lock.name === name);
  return { ...live, value: found ?? { name, holders: [], delays: [], queue_length: 0, limit: 0 } };
}

/** The node reads its history from the disk, and a period of days changes slowly. */
const historyPollMs = 15_000;

export function useHistory(selection: Selection, { spanMs, untilMs }: Period): Live<LockHistory> {
  const key = withQuery("", { ...selection, spanMs, untilMs });
  const read = useCallback<Read<LockHistory>>(
    async (_, signal, show) => {
      const wanted = { ...selection, period: { spanMs, untilMs }, nowMs: nodeTime() };
      show(await readHistory((path) => request(path, { signal }), wanted));
    },
    [key],
  );
  return useRepeated(key, read, historyPollMs);
}

export function useRanking(query: Parameters, { spanMs, untilMs }: Period): Live<Ranking> {
  const path = withQuery("v1/ranking", query);
  const read = useCallback<Read<Ranking>>(
    (_, signal, show) => {
      const { since_ms, until_ms } = queryOf({ spanMs, untilMs }, nodeTime());
      return readOnce(`${path}&since_ms=${since_ms}&until_ms=${until_ms}`, signal, show);
    },
    [path, spanMs, untilMs],
  );
  return useRepeated(`${spanMs} ${untilMs} ${path}`, read, historyPollMs);
}

export const eventsMax = 500;
const drawMs = 200;
const unfocusedStreamMs = 500;

export interface RecentEvents {
  /** Oldest first. */
  readonly events: readonly LockEvent[];
  /** The time after which events may be missing; null while the stream is open. */
  readonly untilMs: number | null;
}

/** The recent events of a lock. */
export const useRecentEvents = (lock: string): Live<RecentEvents> =>
  useRepeated(withQuery("v1/events", { lock, recent: eventsMax, deadlocks: true }), readEvents, pollMs);

/**
 * Ends the stream of a busy lock early, so that the node does not send more events than the view can show. Only the
 * window with the focus keeps its stream open, because all windows of a browser share six connections to a node.
 */
const readEvents: Read<RecentEvents> = async (path, signal, show) => {
  const { body } = await open(path, { signal });
  const reader = (body as ReadableStream<BufferSource>).pipeThrough(new TextDecoderStream()).getReader();
  const events: LockEvent[] = [];
  let rest = "";
  let timer = 0;
  const draw = (): void => {
    timer = 0;
    show({ events: events.slice(-eventsMax), untilMs: null });
  };
  const focusCheck = setInterval(() => {
    if (!document.hasFocus()) reader.cancel().catch(() => undefined);
  }, unfocusedStreamMs);
  try {
    while (events.length < 2 * eventsMax) {
      const { done, value } = await reader.read();
      if (done) break;
      const parsed = parseEvents(rest + value);
      events.push(...parsed.events);
      rest = parsed.rest;
      timer ||= setTimeout(draw, drawMs);
    }
  } finally {
    clearTimeout(timer);
    clearInterval(focusCheck);
    const last = events.length < 2 * eventsMax ? undefined : events.at(-1);
    show({ events: events.slice(-eventsMax), untilMs: last?.at_ms ?? nodeTime() });
  }
  await reader.cancel();
};

/** The time on the node's clock. The caller is drawn again every second. */
export function useNow(): number {
  const { isPaused, isHidden } = usePolling();
  const [, setTick] = useState(0);
  useEffect(() => {
    if (isPaused || isHidden) return;
    const timer = setInterval(() => setTick((tick) => tick + 1), 1_000);
    return () => clearInterval(timer);
  }, [isPaused, isHidden]);
  return nodeTime();
}
