// V8 collects young objects cheaply, and expects most of them to die before its next collection. But a request lives
// until its entry is on disk, so thousands survive in a burst, and move to the old heap, which is expensive to collect.
//
// These settings keep requests in the young heap. They change only speed and memory. Under load, V8 decides how far a
// heap grows, and give-back.ts shrinks it when its thread is calm.

import type { HostedActor } from "./placement.ts";

/**
 * - V8 would allocate a kind of object in the heap for old objects once many of them have survived a collection. That
 *   happens to requests in a burst. From then on, each would keep its parts alive until the next full collection.
 * - give-back.ts calls the collector.
 */
export const collectorFlags = "--no-allocation-site-pretenuring --expose-gc";

/**
 * The limit of a thread's heap for young objects. Calls of clients live long, so their thread gains from a larger one.
 * On a small machine it is a share of the whole heap.
 */
export const youngHeapMebibytes = (actors: readonly HostedActor[], heapBytes: number): number =>
  Math.min(actors.includes("clients") ? 96 : 24, 3 * Math.ceil(heapBytes / 2 ** 27));
