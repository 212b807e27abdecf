// Measures how long the lock actor takes to apply log entries. A pure actor reads no clock, so its host does: once for
// each batch of entries, and once for each further slice of a batch that does not fit into one turn of the event loop.

import { emptyHistogram, type Histogram, record } from "../actors/collections/histogram.ts";
import type { Behaviour } from "../actors/core/actor.ts";
import type { Instant } from "../actors/core/scalars.ts";

/** The same actor, which also reports `applyDurations`. `now` is the clock that the host passes to `receive`. */
export const withApplyTiming = <State>(
  lock: Behaviour<"lock", State>,
  now: () => Instant,
): Behaviour<"lock", { readonly state: State; readonly applyDurations: Histogram }> => ({
  start: (config) => ({ state: lock.start(config), applyDurations: emptyHistogram() }),
  receive: ({ state, applyDurations }, message, startedAt) => {
    const effects = lock.receive(state, message, startedAt);
    const hasApplied = message.type === "timeout" ? message.timer === "apply" : message.type === "apply";
    if (hasApplied) record(applyDurations, now() - startedAt);
    return effects;
  },
  inspect: ({ state, applyDurations }) => ({ ...lock.inspect(state), applyDurations }),
});
