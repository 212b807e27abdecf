// Decides whether a request may enter a grant (N1, N4). tasks.ts knows which grants enclose it.

import type { GrantOptions } from "../api/options.ts";
import type { Demand } from "../api/views.ts";
import { invalid } from "../arguments/validation.ts";
import type { AcquireSpec } from "../threads/messages.ts";

export const covers = (held: AcquireSpec, wanted: AcquireSpec): boolean =>
  wanted.demands.every((demand) => held.demands.some((each) => each.lock === demand.lock && coversMode(each, demand)));

const coversMode = (held: Demand, wanted: Demand): boolean =>
  held.mode === wanted.mode
    ? held.limit === wanted.limit && held.permits >= wanted.permits
    : held.mode === "exclusive" && wanted.mode === "shared";

const terms = ["ttlMs", "lockDelayMs", "holdAtLeastMs", "holdAtMostMs", "metadata"] as const;

/** Throws if the program has set an option to another value than the grant has. */
export function checkTerms(held: AcquireSpec, wanted: AcquireSpec, given: GrantOptions): void {
  const changed: string[] = terms.filter((name) => (given[name] ?? null) !== null && wanted[name] !== held[name]);
  if (wanted.recordResult && !held.recordResult) changed.push("recordResult");
  if (changed.length === 0) return;
  throw invalid(
    `a re-entrant call cannot change ${changed.join(", ")} of ${JSON.stringify(wanted.demands[0]?.lock)}; ` +
      "set these options in the outermost call",
  );
}
