// Lets watchers take turns that search the stored events. One search can read all of them, and a client can start
// thousands of watches at once. So after a certain amount of work, further searches wait for the next turn of the event
// loop, and log entries are applied in between.

import { type Effect, setTimer } from "../../core/actor.ts";
import { millis } from "../../core/scalars.ts";
import type { Table } from "../table/table.ts";
import { continueWatch, endOf, eventsKept, type Watching, type WatchMessage, watch } from "./watches.ts";

type Effects = Effect<"lock">[];

/** A watcher that is at most this many events behind never waits. */
const nearEventsMax = 1024;

const isTurnOver = ({ examined }: Watching): boolean => examined >= eventsKept;

/** Begins or continues a watch, now or in a later turn. */
export function serveWatch(watching: Watching, table: Table, message: WatchMessage): Effects {
  const wasOver = isTurnOver(watching);
  if (wasOver && maySearch(watching, message)) {
    watching.postponed.set(message.call, message);
    return [];
  }
  const effects =
    message.type === "watch"
      ? watch(watching, table, message.call, message.options)
      : continueWatch(watching, table, message.call);
  return isTurnOver(watching) && !wasOver ? [...effects, setTimer("watch", millis(0))] : effects;
}

function maySearch(watching: Watching, message: WatchMessage): boolean {
  if (message.type === "watch") return message.options.after !== null || message.options.recent !== undefined;
  const next = watching.watchers.get(message.call)?.next;
  return next !== undefined && endOf(watching) - next > nearEventsMax;
}

/** Serves the watchers that have waited, in order, until this turn is over as well. */
export function nextWatchTurn(watching: Watching, table: Table): Effects {
  const effects: Effects = [];
  watching.examined = 0;
  for (const [call, message] of watching.postponed) {
    if (isTurnOver(watching)) break;
    watching.postponed.delete(call);
    effects.push(...serveWatch(watching, table, message));
  }
  return effects;
}
