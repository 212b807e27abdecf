// After a load, an idle node would keep much memory that it does not use. V8 shrinks an idle heap only once, and the
// Raft log becomes garbage a minute later, when it is compacted. The C library also keeps the memory of freed buffers.
//
// So a thread that has become calm forces a collection, and the C library is asked to return its free pages to the
// system. A collection pauses its thread, so a busy thread, or one with a large heap, never forces one.

import { createRequire } from "node:module";
import { performance } from "node:perf_hooks";
import { getHeapStatistics } from "node:v8";
import { runInNewContext } from "node:vm";
import type * as Koffi from "koffi";
import type { HostedActor } from "./placement.ts";

const checkMs = 10_000;
/** A thread is calm if it works for less than this share of the time between two checks. */
const calmShare = 0.05;
/** After so many calm checks. The second is after the snapshot that follows a load, if that has left the thread calm. */
const collectAt = [2, 8];
const calmChecksMax = 9;
/** A smaller heap has little to give. */
const heapBytesMin = 24 * 2 ** 20;
/** A collection stops its thread for about 2 ms per MiB, which must stay well below the election timeout. */
const heapBytesMax = (electionMs: number): number => 96 * 2 ** 20 * Math.min(1, electionMs / 500);

interface Memory {
  readonly heapBytes: () => number;
  readonly collect: () => void;
  readonly trim: () => void;
}

/** Returns the function for each check. It is given the share of time that the thread has worked since the last one. */
export function newMemoryCheck(
  { heapBytes, collect, trim }: Memory,
  electionMs: number,
): (utilization: number) => void {
  const bytesMax = heapBytesMax(electionMs);
  let calmChecks = calmChecksMax;
  return (utilization) => {
    calmChecks = utilization < calmShare ? calmChecks + 1 : 0;
    if (calmChecks === 0 || calmChecks > calmChecksMax) return;
    if (collectAt.includes(calmChecks) && heapBytes() >= heapBytesMin && heapBytes() <= bytesMax) collect();
    trim();
  };
}

/** Called once in each worker thread. */
export function giveBackMemory(actors: readonly HostedActor[], electionMs: number): void {
  const memory: Memory = {
    heapBytes: () => getHeapStatistics().used_heap_size,
    // With THREADS=shared, the pause for the lock table would delay heartbeats.
    collect: actors.includes("raft") && actors.includes("lock") ? () => undefined : collectFully,
    // It affects the whole process, so it runs in the thread that has loaded koffi to lock the data directory.
    trim: actors.includes("storage") ? mallocTrim : () => undefined,
  };
  const check = newMemoryCheck(memory, electionMs);
  let last = performance.eventLoopUtilization();
  setInterval(() => {
    check(performance.eventLoopUtilization(last).utilization);
    // The collection itself does not count as work.
    last = performance.eventLoopUtilization();
  }, checkMs).unref();
}

/** V8 keeps the freed pages after a regular collection. */
export function collectFully(): void {
  // The thread's own context is older than the flag that exposes this function.
  const gc: NodeJS.GCFunction = runInNewContext("gc");
  gc({ type: "major", execution: "sync", flavor: "last-resort" });
}

let trimFreePages: (() => void) | undefined;

/** Returns the C library's free pages to the system. */
export function mallocTrim(): void {
  trimFreePages ??= loadTrim();
  trimFreePages();
}

/** Only glibc has this function. With another C library, there is nothing to do. */
function loadTrim(): () => void {
  try {
    const koffi = createRequire(import.meta.url)("koffi") as typeof Koffi;
    const trim = koffi.load(null).func("int malloc_trim(size_t kept)");
    return () => trim(0);
  } catch {
    return () => undefined;
  }
}
