// Node.js accepts only one connection in each turn of the event loop (libuv 1.45), and the turns of a busy thread are
// long. After a failover, reconnecting clients would lose their leases while they wait in the listen backlog.
//
// So while connections arrive, requests wait instead. That makes the turns short, and the requests then share their
// messages to the leader.

/** Requests wait for at most this many connections, so a flood of connections cannot stop them. */
export const connectionsInRowMax = 32;

export class AcceptPriority {
  readonly #waiting: (() => void)[] = [];
  /** The connections since requests began to wait. */
  #accepted = 0;
  readonly #atEndOfTurn: (run: () => void) => void;

  constructor(atEndOfTurn: (run: () => void) => void = setImmediate) {
    this.#atEndOfTurn = atEndOfTurn;
  }

  /** Whether further connections may wait in the kernel. */
  get isAccepting(): boolean {
    return this.#accepted > 0;
  }

  accepted(): void {
    this.#accepted += 1;
    if (this.#accepted === 1) this.#awaitMoreThan(0);
  }

  /** Runs the task now, or after the connections that are arriving. Tasks run in order. */
  run(task: () => void): void {
    if (this.isAccepting) this.#waiting.push(task);
    else task();
  }

  #awaitMoreThan(before: number): void {
    this.#atEndOfTurn(() => {
      if (this.#accepted > before && this.#accepted < connectionsInRowMax) return this.#awaitMoreThan(this.#accepted);
      this.#accepted = 0;
      for (const task of this.#waiting.splice(0)) task();
    });
  }
}
