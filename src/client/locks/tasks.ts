// Identifies the tasks of a program for deadlock detection. Every call is a task of its own, or else two that wait for
// each other would look like one. A call inside `withLock` is nested in the tasks around it, which wait for it.
// With the option `shareTask`, it belongs to the task of that `withLock` instead.

import { AsyncLocalStorage } from "node:async_hooks";
import type { Lock } from "../api/interface.ts";
import type { TaskId } from "../api/options.ts";
import { withinMax } from "../arguments/validation.ts";
import type { AcquireSpec } from "../threads/messages.ts";
import type { Grant } from "./grant.ts";

export interface Entry {
  readonly lock: Lock;
  readonly grant: Grant;
}

/** A `withLock` whose function has been called. */
interface Scope extends Entry {
  readonly block: number;
  readonly parent: Scope | undefined;
  /** The block around it, also if its task is not nested. */
  readonly outer: Scope | undefined;
  hasEnded: boolean;
}

export class Tasks {
  /** Those of all clients that have a running block. */
  static readonly #busy = new Set<Tasks>();
  readonly #current = new AsyncLocalStorage<Scope>();
  readonly #isShared: boolean;
  #started = 0;
  #blocks = 0;
  #running = 0;
  #isClosedInside = false;

  constructor(isShared: boolean) {
    this.#isShared = isShared;
  }

  /**
   * Runs a callback of the program like work that has outlived its block. Any block that reads a lock may deliver the
   * events of all others, and their callbacks must not enter its locks.
   */
  static outside(callback: () => void): void {
    let run = callback;
    for (const tasks of Tasks.#busy) {
      const [outer, inner] = [tasks.#current.getStore(), run];
      if (outer?.hasEnded === false) run = () => tasks.#current.run({ ...outer, outer, hasEnded: true }, inner);
    }
    run();
  }

  /** The `#` avoids conflicts with names that programs choose. */
  newContext(): string {
    return `#${++this.#started}`;
  }

  newBlock(): number {
    return ++this.#blocks;
  }

  /** Notes a call of `close`, and returns the running blocks around it. */
  enterClose(): number[] {
    const blocks: number[] = [];
    for (let scope = running(this.#current.getStore()); scope !== undefined; scope = running(scope.outer)) {
      blocks.push(scope.block);
    }
    this.#isClosedInside ||= blocks.length > 0;
    return blocks;
  }

  /** E5: a block has called `close`, and the last block has ended. */
  get mustFinishClosing(): boolean {
    return this.#isClosedInside && this.#running === 0;
  }

  /** Nests a request in the locks around the caller. Work that outlives its `withLock` is not nested. */
  nest(spec: AcquireSpec): AcquireSpec {
    const innermost = this.#current.getStore();
    if (innermost === undefined || innermost.hasEnded) return spec;
    if (this.#isShared) return { ...spec, context: innermost.grant.spec.context };
    const scopes: Scope[] = [];
    for (let scope: Scope | undefined = innermost; scope !== undefined; scope = scope.parent) {
      if (!scope.hasEnded && scope.lock.remainingMs > 0) scopes.push(scope);
    }
    const tasks = new Map<string, TaskId>(
      scopes.map(({ grant: { leaseId, spec: held } }) => [
        `${leaseId} ${held.context}`,
        { leaseId, context: held.context },
      ]),
    );
    if (tasks.size === 0) return spec;
    const given = spec.within ?? [];
    const room = withinMax - given.length;
    // Nodes of release 9e4d005c ignore `within`, but reject a task that waits for itself.
    const joined =
      scopes.find((scope) => excludes(scope.grant.spec, spec)) ?? (tasks.size >= room ? scopes[0] : undefined);
    const within = [...[...tasks.values()].slice(0, room), ...given];
    return { ...spec, context: joined?.grant.spec.context ?? spec.context, within };
  }

  /** The blocks around a request that are its task, or that it is nested in: the innermost first, also lost ones. */
  *enclosing({ context, within = [] }: AcquireSpec, isNamed: boolean): Iterable<Entry> {
    const innermost = this.#current.getStore();
    let isNested = !isNamed && !innermost?.hasEnded;
    for (let scope = innermost; scope !== undefined; scope = scope.outer) {
      const { leaseId, spec: held } = scope.grant;
      const isWithin = isNested || within.some((task) => task.leaseId === leaseId && task.context === held.context);
      if (!scope.hasEnded && (isWithin || held.context === context)) yield scope;
      isNested &&= scope.parent !== undefined;
    }
  }

  /** Calls `run` inside the lock. A task that the program has named is not nested in those around it. */
  async inside<Result>(
    { lock, grant }: Entry,
    block: number,
    isNamed: boolean,
    run: () => Promise<Result>,
  ): Promise<Result> {
    const around = this.#current.getStore();
    const parent = isNamed || around?.hasEnded ? undefined : around;
    const scope: Scope = { lock, grant, block, parent, outer: running(around), hasEnded: false };
    this.#running += 1;
    Tasks.#busy.add(this);
    try {
      return await this.#current.run(scope, run);
    } finally {
      scope.hasEnded = true;
      this.#running -= 1;
      if (this.#running === 0) Tasks.#busy.delete(this);
    }
  }
}

/** The innermost block that has not ended. */
function running(innermost: Scope | undefined): Scope | undefined {
  let scope = innermost;
  while (scope?.hasEnded) scope = scope.outer;
  return scope;
}

const excludes = (held: AcquireSpec, wanted: AcquireSpec): boolean =>
  held.demands.some((a) =>
    wanted.demands.some((b) => a.lock === b.lock && (a.mode === "exclusive" || b.mode === "exclusive")),
  );
