// Time slicing: spreads many tasks over several turns of the event loop, so that I/O continues between them. A few
// tasks run immediately, and the others under fair queuing by connection.

import { FairQueue, type Waiting } from "./fair-queue.ts";

export interface TimeSlicer {
  /**
   * Runs the task now if few have run in this turn and none waits, else later. Tasks of one connection run in order.
   */
  readonly run: (connection: object, task: () => void) => void;
}

/**
 * `nextTurn` calls back in the next turn of the event loop, after its I/O. A connection runs up to `tasksInRow` tasks
 * before the next one.
 */
export function newTimeSlicer(
  tasksPerTurn: number,
  nextTurn: (run: () => void) => void = setImmediate,
  tasksInRow = 1,
): TimeSlicer {
  const waiting = new FairQueue<Waiting & { readonly task: () => void }>();
  /** How many tasks have run in this turn. */
  let done = 0;
  const run = (task: () => void): void => {
    if (done === 0) nextTurn(begin);
    done += 1;
    task();
  };
  const begin = (): void => {
    done = 0;
    while (done < tasksPerTurn) {
      let next = waiting.next();
      if (next === undefined) return;
      const end = Math.min(done + tasksInRow, tasksPerTurn);
      for (; next !== undefined && done < end; next = waiting.oldestOf(next)) {
        waiting.delete(next);
        run(next.task);
      }
    }
  };
  return {
    run: (connection, task) => {
      // A task that continues itself must not overtake those that wait.
      if (done < tasksPerTurn && waiting.isEmpty) run(task);
      else waiting.add({ client: connection, principal: undefined, weight: 1, task });
    },
  };
}
