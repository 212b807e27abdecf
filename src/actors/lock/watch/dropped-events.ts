// Remembers, in bounded memory, which locks have lost events from the buffer. So the events of one tenant do not end the
// watches of another. When there are too many names, similar ones are merged into their common prefix, which can only
// end more watches, never fewer.

import { type LogIndex, logIndex } from "../../core/scalars.ts";

/** Locks with this prefix may have lost events up to the revision `through`. */
interface Loss {
  prefix: string;
  through: LogIndex;
}

/** In order. No prefix begins with another one. */
export type Losses = Loss[];

export const lossesMax = 512;

export function noteLoss(losses: Losses, lock: string, revision: LogIndex): void {
  let [low, high] = [0, losses.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if ((losses[middle] as Loss).prefix <= lock) low = middle + 1;
    else high = middle;
  }
  const before = low === 0 ? undefined : losses[low - 1];
  if (before !== undefined && lock.startsWith(before.prefix)) {
    if (revision > before.through) before.through = revision;
    return;
  }
  let through = revision;
  for (; losses[high]?.prefix.startsWith(lock); high += 1) {
    through = logIndex(Math.max(through, (losses[high] as Loss).through));
  }
  losses.splice(low, high - low, { prefix: lock, through });
  if (losses.length > lossesMax) mergeSimilar(losses);
}

/** Merges that half of the neighbours which have the longest common prefixes. */
function mergeSimilar(losses: Losses): void {
  const lengths = losses.map(({ prefix }, at) =>
    at === 0 ? -1 : commonLength(prefix, (losses[at - 1] as Loss).prefix),
  );
  const lengthMin = [...lengths].sort((a, b) => a - b)[lengths.length >> 1] as number;
  for (const [at, loss] of losses.splice(0).entries()) {
    const [last, length] = [losses.at(-1), lengths[at] as number];
    if (last === undefined || length < lengthMin) losses.push(loss);
    else {
      last.prefix = last.prefix.slice(0, length);
      if (loss.through > last.through) last.through = loss.through;
    }
  }
}

function commonLength(a: string, b: string): number {
  let length = 0;
  while (length < a.length && a[length] === b[length]) length += 1;
  return length;
}

/** The last revision of which a lock with one of these prefixes may have lost an event; 0 if there is none. */
export const lastLoss = (losses: Losses, prefixes: readonly string[]): number =>
  losses.reduce(
    (last, { prefix, through }) =>
      through > last && prefixes.some((each) => each.startsWith(prefix) || prefix.startsWith(each)) ? through : last,
    0,
  );
