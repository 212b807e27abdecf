// Makes V8 optimize code sooner, once a node has work. With few clients, most functions run once per flush, and would
// stay slow for minutes. A node that starts or is idle keeps the default, because compiling takes time and memory.

import { setFlagsFromString } from "node:v8";
import type { Behaviour } from "../actors/core/actor.ts";

/** A node has work when it has applied this many batches of entries. */
export const busyBatches = 100;

/** The flag applies to all threads. Later versions of Node.js do not have it. */
function lowerThreshold(): void {
  if (process.versions.node.startsWith("20.")) setFlagsFromString("--interrupt-budget=8000");
}

export const optimizedEarly = <State>(lock: Behaviour<"lock", State>): Behaviour<"lock", State> =>
  whenBusy(lock, lowerThreshold);

/** The same actor, which calls `onBusy` once. */
export function whenBusy<State>(lock: Behaviour<"lock", State>, onBusy: () => void): Behaviour<"lock", State> {
  let batches = 0;
  return {
    ...lock,
    receive: (state, message, now) => {
      if (message.type === "apply" && ++batches === busyBatches) onBusy();
      return lock.receive(state, message, now);
    },
  };
}
