// Decides which events a full buffer drops: the oldest ones of the principals that use most of it. So the events of one
// principal never displace those of another that uses less. Events without a principal count as one more principal.
//
// An event is charged to the principal of its lease, or to the one that has sent the force-release or yield request.

import type { LockEvent } from "../../formats/operations.ts";

/** An event with the principal of its lease, which is not sent to clients. */
export interface ChargedEvent extends LockEvent {
  readonly principal?: string;
}

/** A force-release or a yield request counts for the principal that has sent it, not for the holder. */
export const payerOfEvent = ({ by, principal }: ChargedEvent): string | undefined => by ?? principal;

/** The ascending positions of the events to drop, so that the rest weighs at most `max`. `events` are oldest first. */
export function excessOf(
  events: readonly ChargedEvent[],
  weightOf: (event: LockEvent) => number,
  max: number,
): number[] {
  const usage = new Map<string | undefined, number>();
  let total = 0;
  for (const event of events) {
    const [payer, weight] = [payerOfEvent(event), weightOf(event)];
    usage.set(payer, (usage.get(payer) ?? 0) + weight);
    total += weight;
  }
  const share = fairShare([...usage.values()], max);
  const positions: number[] = [];
  for (let at = 0; at < events.length && total > max; at += 1) {
    const event = events[at] as ChargedEvent;
    const [payer, weight] = [payerOfEvent(event), weightOf(event)];
    const used = usage.get(payer) as number;
    if (used <= share) continue;
    usage.set(payer, used - weight);
    total -= weight;
    positions.push(at);
  }
  return positions;
}

/** The most that each may keep, if those that use less keep everything (max-min fairness). */
function fairShare(usages: number[], max: number): number {
  let left = max;
  for (const [at, used] of usages.sort((a, b) => a - b).entries()) {
    const share = left / (usages.length - at);
    if (used > share) return share;
    left -= used;
  }
  return max;
}
