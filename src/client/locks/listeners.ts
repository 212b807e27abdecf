// The listeners for the events of a client or a lock. They are called later, so that an exception in one of them does
// not reach the code that has caused the event.

import { invalid } from "../arguments/validation.ts";
import { Tasks } from "./tasks.ts";

type Listener = (...args: never[]) => void;

export class Listeners<Events extends Record<string, unknown[]>> {
  readonly #names: readonly string[];
  readonly #entries = new Set<{ readonly event: string; readonly listener: Listener }>();
  #kept: { readonly event: string; readonly args: unknown[] } | undefined;

  constructor(...names: (keyof Events & string)[]) {
    this.#names = names;
  }

  /** Returns a function that removes the listener. */
  readonly on = (event: string, listener: Listener): (() => void) => {
    if (!this.#names.includes(event)) {
      throw invalid(`unknown event "${String(event)}"; use ${this.#names.map((name) => `"${name}"`).join(" or ")}`);
    }
    if (typeof listener !== "function") throw invalid("the listener must be a function");
    const entry = { event, listener };
    this.#entries.add(entry);
    if (this.#kept?.event === event) callLater(listener, this.#kept.args);
    return () => void this.#entries.delete(entry);
  };

  emit<Name extends keyof Events>(name: Name, ...args: Events[Name]): void {
    for (const { event, listener } of this.#entries) {
      if (event === name) callLater(listener, args);
    }
  }

  /** Also calls the listeners that are added later, until the next event of this method. */
  emitAndKeep<Name extends keyof Events & string>(event: Name, ...args: Events[Name]): void {
    this.#kept = { event, args };
    this.emit(event, ...args);
  }
}

const callLater = (listener: Listener, args: unknown[]): void =>
  queueMicrotask(() => Tasks.outside(() => listener(...(args as never[]))));
