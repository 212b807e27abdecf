// Counts the hangs of each thread, and collects the numbers for a scrape without waiting for a thread that hangs.

import type { Inspection } from "../../../actors/core/actor.ts";
import type { NodeInspection } from "../../../host/control.ts";

export class Hangs {
  readonly #inspectNode: (except: readonly string[]) => Promise<NodeInspection>;
  readonly #counts = new Map<string, number>();
  #hung: readonly string[] = [];
  /** Repeats the inspection that is in progress. */
  #askAgain: (() => void) | null = null;

  constructor(inspectNode: (except: readonly string[]) => Promise<NodeInspection>) {
    this.#inspectNode = inspectNode;
  }

  update(hung: readonly string[]): void {
    for (const name of hung) if (!this.#hung.includes(name)) this.#counts.set(name, (this.#counts.get(name) ?? 0) + 1);
    this.#hung = hung;
    this.#askAgain?.();
  }

  /** Call it once at a time. */
  inspectResponsive(): Promise<NodeInspection> {
    return new Promise<NodeInspection>((resolve, reject) => {
      this.#askAgain = () => void this.#inspectNode(this.#hung).then(resolve, reject);
      this.#askAgain();
    }).finally(() => {
      this.#askAgain = null;
    });
  }

  inspect(): Inspection {
    return Object.fromEntries([
      ...this.#hung.map((name) => [`hung:${name}`, 1]),
      ...[...this.#counts].map(([name, count]) => [`hangs:${name}`, count]),
    ]);
  }
}
