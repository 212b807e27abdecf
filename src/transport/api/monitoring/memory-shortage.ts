// The warning about a memory shortage, for `lockmgr health` and for the log.

import type { Logger } from "pino";
import type { NodeFacts } from "../../node-facts.ts";

export const shortageProblem = "memory is short, so calls that would have to wait can be rejected";
export const shortageRemedy = "give the node more memory, or set MEMORY_BYTES_MAX if it has more than it has detected";

/** Returns a function that logs the start and the end of each shortage. */
export function newShortageLog(log: Pick<Logger, "warn" | "info">): (facts: NodeFacts) => void {
  let wasShort = false;
  return ({ clients: { memoryShort = 0, memoryUsedBytes, memoryLimitBytes } = {} }) => {
    const [isShort, figures] = [memoryShort > 0, { memoryUsedBytes, memoryLimitBytes }];
    if (isShort && !wasShort) log.warn(figures, `${shortageProblem}: ${shortageRemedy}`);
    if (wasShort && !isShort) log.info(figures, "the memory shortage has ended");
    wasShort = isShort;
  };
}
