// The trace of a run, line by line. The last events are kept as they are and converted to text only when they are
// printed, so that a successful run costs almost nothing.

import type { ActorName } from "../../../../src/actors/core/messages.ts";
import type { NodeId } from "../../../../src/actors/core/scalars.ts";
import type { Witness } from "../checkers/observer.ts";
import type { Cargo } from "../machines/network.ts";
import type { Moment, Schedule } from "../machines/schedule.ts";

/** A line of the ring. It is overwritten when the ring is full. */
interface Line {
  at: Moment;
  /** A description of the event; null if a message was delivered. */
  what: string | null;
  node: NodeId | null;
  from: ActorName | null;
  to: ActorName | null;
  message: unknown;
}

export interface Trace extends Witness {
  /** The last lines, oldest first. */
  readonly lines: () => string[];
}

const withoutBytes = (_key: string, value: unknown): unknown =>
  value instanceof Uint8Array ? `${value.length} bytes` : value;

function toText({ at: moment, what, node, from, to, message }: Line): string {
  const at = moment.toFixed(3).padStart(11);
  if (what !== null) return `${at} ── ${what}`;
  const way = from === to ? to : `${from}→${to}`;
  return `${at} ${node} ${way} ${JSON.stringify(message, withoutBytes)}`;
}

/** Keeps the last `linesMax` events, and passes each one to `print`, if given, at once. */
export function createTrace(timetable: Schedule, linesMax: number, print?: (line: string) => void): Trace {
  const ring: Line[] = [];
  let next = 0;
  const line = (): Line => {
    let free = ring[next];
    if (free === undefined) {
      free = { at: 0, what: null, node: null, from: null, to: null, message: null };
      ring[next] = free;
    }
    free.at = timetable.now;
    next = next + 1 < linesMax ? next + 1 : 0;
    return free;
  };
  const handed = (node: NodeId, from: ActorName, to: ActorName, message: unknown): void => {
    const free = line();
    free.what = null;
    free.node = node;
    free.from = from;
    free.to = to;
    free.message = message;
    if (print !== undefined) print(toText(free));
  };
  const befell = (what: string): void => {
    const free = line();
    free.what = what;
    free.message = null;
    if (print !== undefined) print(toText(free));
  };
  return {
    befell,
    handed,
    started: (node) => befell(`${node} starts`),
    stopped: (node) => befell(`${node} is down`),
    ...(print === undefined
      ? {}
      : {
          transmitted: (from: NodeId, to: NodeId, cargo: Cargo) =>
            befell(`${from} ⇒ ${to} ${JSON.stringify(cargo, withoutBytes)}`),
        }),
    lines: () => [...ring.slice(next), ...ring.slice(0, next)].map(toText),
  };
}

/** A running FNV-1a hash of lines. It is equal for two runs of a seed. */
export function createFingerprint(): { readonly add: (line: string) => void; readonly value: () => string } {
  let hash = 0x811c9dc5;
  const add = (line: string): void => {
    for (let at = 0; at < line.length; at += 1) hash = Math.imul(hash ^ line.charCodeAt(at), 0x01000193);
  };
  return { add, value: () => (hash >>> 0).toString(16) };
}

/** Combines several witnesses into one. */
export function together(witnesses: readonly Witness[]): Witness {
  const all = <Name extends keyof Witness>(name: Name): NonNullable<Witness[Name]>[] =>
    witnesses.map((witness) => witness[name]).filter((observe) => observe !== undefined);
  const [started, stopped, befell] = [all("started"), all("stopped"), all("befell")];
  const [said, handed] = [all("said"), all("handed")];
  const [transmitted, flushed] = [all("transmitted"), all("flushed")];
  return {
    started: (node) => {
      for (const observe of started) observe(node);
    },
    stopped: (node) => {
      for (const observe of stopped) observe(node);
    },
    befell: (what) => {
      for (const observe of befell) observe(what);
    },
    said: (node, from, to, message) => {
      for (let at = 0; at < said.length; at += 1) (said[at] as Said)(node, from, to, message);
    },
    handed: (node, from, to, message) => {
      for (let at = 0; at < handed.length; at += 1) (handed[at] as Said)(node, from, to, message);
    },
    transmitted: (from, to, cargo) => {
      for (const observe of transmitted) observe(from, to, cargo);
    },
    flushed: (node) => {
      for (const observe of flushed) observe(node);
    },
  };
}

type Said = NonNullable<Witness["said"]>;
