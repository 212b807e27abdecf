// Identifies the tasks of a program for deadlock detection. Every call is a task of its own, or else two that wait for
// each other would look like one. A call inside `withLock` is nested in the tasks around it, which wait for it.
// A call that names a lock in `within` is inside that lock, whatever its asynchronous context (N5).

import { AsyncLocalStorage } from "node:async_hooks";
import type { Lock } from "../api/interface.ts";
import type { GrantOptions, TaskId } from "../api/options.ts";
import { invalid, namesLock, withinMax } from "../arguments/validation.ts";
import type { AcquireSpec } from "../threads/messages.ts";
import type { Grant } from "./grant.ts";

/** A lock of the program, and what it is inside. Only that of a `withLock` becomes an asynchronous context. */
export interface Scope {
  readonly lock: Lock;
  readonly grant: Grant;
  readonly block: number | undefined;
  /** The lock around it, also if its task is not nested. */
  outer: Scope | undefined;
  /** Whether its task is nested in that of `outer`. */
  isNested: boolean;
  /** Whether `outer` is from `within`. One from the asynchronous context may belong to another job. */
  isExplicit: boolean;
  /** With `within`: the block in whose asynchronous context it runs all the same (E5). */
  readonly caller: Scope | undefined;
  /** A block can release its lock before it ends, and a lost lock does not show its release. */
  isReleased: boolean;
  hasEnded: boolean;
}

/** A request for locks, and what it is inside. */
export interface Placed {
  readonly spec: AcquireSpec;
  readonly innermost: Scope | undefined;
  /** The program has named its task. */
  readonly isNamed: boolean;
  /** The program has named the lock around it. */
  readonly isExplicit: boolean;
  /** An asynchronous context has nested it in a lock, directly or through the named one. */
  readonly isNestedByContext: boolean;
}

/** Under it, a lock has a function that tells its own client the scope. So a proxy of the lock works too. */
const scopeKey = Symbol("scope");
type Scoped = { readonly [scopeKey]?: (asking?: Tasks) => Scope | undefined };

/** For `lockmgr run`, which needs more than the public API. */
export const grantOf = (lock: Lock): Grant => ((lock as Lock & Required<Scoped>)[scopeKey]() as Scope).grant;

export class Tasks {
  /** Those of all clients that have a running block. */
  static readonly #busy = new Set<Tasks>();
  readonly #current = new AsyncLocalStorage<Scope>();
  #started = 0;
  #blocks = 0;
  #running = 0;
  #isClosedInside = false;

  /**
   * Runs a callback of the program like work that has outlived its block. Any block that reads a lock may deliver the
   * events of all others, and their callbacks must not be nested in its task.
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
    const scopes = new Set([this.#current.getStore()]);
    for (const scope of scopes) scopes.add(scope?.outer).add(scope?.caller);
    const blocks = [...scopes].flatMap((scope) => (scope?.hasEnded ? [] : (scope?.block ?? [])));
    this.#isClosedInside ||= blocks.length > 0;
    return blocks;
  }

  /** E5: a block has called `close`, and the last block has ended. */
  get mustFinishClosing(): boolean {
    return this.#isClosedInside && this.#running === 0;
  }

  /** Finds what a request is inside, and nests it. Work that outlives its lock is not nested, nor is a named task. */
  place(spec: AcquireSpec, { context, within }: Pick<GrantOptions, "context" | "within">): Placed {
    const isNamed = context !== undefined && context !== null;
    const isExplicit = namesLock(within);
    const innermost = isExplicit ? this.#scopeOf(within) : this.#current.getStore();
    if (isNamed || innermost === undefined || innermost.hasEnded) {
      return { spec, innermost, isNamed, isExplicit, isNestedByContext: false };
    }
    const scopes: Scope[] = [];
    let isByContext = !isExplicit;
    for (let scope: Scope | undefined = innermost; scope !== undefined; scope = parentOf(scope)) {
      if (!scope.hasEnded && !scope.isReleased && scope.grant.update() > 0) scopes.push(scope);
      isByContext ||= scope.isNested && !scope.isExplicit;
    }
    const nested = nest(spec, scopes);
    return { spec: nested, innermost, isNamed, isExplicit, isNestedByContext: isByContext && nested !== spec };
  }

  /** Undefined if the lock has ended (N6). */
  #scopeOf(within: unknown): Scope | undefined {
    const given = within as (Scoped & { readonly lock?: Scoped }) | null;
    const scope = (given?.lock ?? given)?.[scopeKey]?.(this);
    if (scope === undefined) {
      throw invalid("within must be a list of tasks, or a lock of this client: not one of another client, nor a copy");
    }
    if (scope.hasEnded || scope.isReleased) return undefined;
    // A program that takes each lock within the one before would otherwise keep all of them.
    for (let ended = scope.outer; ended?.hasEnded; ended = scope.outer) {
      scope.outer = ended.outer;
      scope.isNested &&= ended.isNested;
      scope.isExplicit &&= ended.isExplicit;
    }
    return scope;
  }

  /** `newLock` gets a function that the lock calls when the program releases it. */
  newScope(request: Placed, grant: Grant, newLock: (onRelease: () => void) => Lock): Scope {
    const { spec, innermost, isNamed, isExplicit } = request;
    const { block } = spec;
    const lock = newLock(() => {
      // G7: the work of this entry ends unseen.
      if (grant.spec.recordResult && !scope.hasEnded && !scope.isReleased) grant.noteResult(spec, null);
      scope.isReleased = true;
      scope.hasEnded ||= block === undefined;
    });
    const scope: Scope = {
      lock,
      grant,
      block,
      outer: isExplicit ? innermost : running(innermost),
      isNested: !isNamed && innermost !== undefined && (isExplicit || !innermost.hasEnded),
      isExplicit,
      caller: isExplicit && block !== undefined ? running(this.#current.getStore()) : undefined,
      isReleased: false,
      hasEnded: false,
    };
    const value: Scoped[typeof scopeKey] = (asking = this) => (asking === this ? scope : undefined);
    Object.defineProperty(lock, scopeKey, { value, configurable: true });
    return scope;
  }

  /** Calls `run` inside the block. */
  async inside<Result>(scope: Scope, run: () => Promise<Result>): Promise<Result> {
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

/** The locks that a request may enter: the one that it names, the one that this has named, and so on. Also lost ones. */
export function* enclosing({ spec, innermost, isNamed, isExplicit }: Placed): Iterable<Scope> {
  if (!isExplicit) return;
  const { context, within = [] } = spec;
  let isNested = !isNamed;
  for (let scope = innermost; scope !== undefined; scope = scope.outer) {
    const { leaseId, spec: held } = scope.grant;
    const isWithin = isNested || within.some((task) => task.leaseId === leaseId && task.context === held.context);
    if (!scope.hasEnded && !scope.isReleased && (isWithin || held.context === context)) yield scope;
    if (!scope.isExplicit) return;
    isNested &&= scope.isNested;
  }
}

/** `scopes` are the held locks around the request. */
function nest(spec: AcquireSpec, scopes: readonly Scope[]): AcquireSpec {
  const tasks = new Map<string, TaskId>(
    scopes.map(({ grant: { leaseId, spec: held } }) => [
      `${leaseId} ${held.context}`,
      { leaseId, context: held.context },
    ]),
  );
  if (tasks.size === 0) return spec;
  const given = spec.within ?? [];
  const room = withinMax - given.length;
  // If `within` is full, the request joins the innermost task.
  const joined = tasks.size >= room ? scopes[0] : undefined;
  const within = [...[...tasks.values()].slice(0, room), ...given];
  return { ...spec, context: joined?.grant.spec.context ?? spec.context, within };
}

const parentOf = ({ isNested, outer }: Scope): Scope | undefined => (isNested ? outer : undefined);

/** The innermost block that has not ended. */
function running(innermost: Scope | undefined): Scope | undefined {
  let scope = innermost;
  while (scope?.hasEnded) scope = scope.outer;
  return scope;
}
