// Measures the node's memory against its limit, at which the kernel would kill it, and decides when each reaction
// applies. Each thread has its own heap, so the limits for heaps do not bound the process.
//
// - The main thread returns free pages to the system (`watchMemory`).
// - When memory is short, I/O threads let only a reserve of calls wait (`room`).
// - When it is critical, they limit the streams of busy connections (`isCritical`).
//
// A shortage also rejects new `Watch` and `Observe` calls over gRPC, and HTTP or unary requests that would join a
// lock's queue. Sessions can still wait and watch. Under a lower stream limit, calls under way can fail with
// UNAVAILABLE, without any effect. Other processes in the container are not counted.

import { readFileSync } from "node:fs";
import { getHeapStatistics } from "node:v8";
import { mallocTrim } from "./give-back.ts";

/** Parts of the limit. `short` and `critical` leave room for a snapshot, and for what arrives before a reaction acts. */
const processLevels = { trim: 0.72, short: 0.92, critical: 0.96 };
/** Parts of a thread's heap. */
const heapLevels = { short: 0.75, critical: 0.8 };
/** The history writer is a process of its own, under the same limit. */
const historyBytes = 32 * 2 ** 20;
/** A burst of calls takes about 5 MB in this time. */
const sampleMs = 10;
const trimMs = 1_000;
/** A shortage has ended when there has been room for this long. So a flood is one shortage, and not hundreds. */
const shortageMs = 10_000;

export interface MemoryUsage {
  readonly processBytes: number;
  readonly heapBytes: number;
  readonly heapBytesMax: number;
}

/** The memory of one I/O thread and its process. */
export class MemoryPressure {
  readonly #limitBytes: number;
  readonly #now: () => number;
  readonly #measure: () => MemoryUsage;
  #room = 0;
  #untilCritical = 0;
  #sampledAt = Number.NEGATIVE_INFINITY;
  #shortAt = Number.NEGATIVE_INFINITY;

  constructor(limitBytes: number, now: () => number, measure: () => MemoryUsage = measureUsage) {
    this.#limitBytes = limitBytes;
    this.#now = now;
    this.#measure = measure;
  }

  /** The bytes that further calls may take. Memory is short while this is 0. */
  room(): number {
    this.#sample();
    return this.#room;
  }

  /** Whether the node is about to run out of memory, once the work that it has accepted has left `garbageBytes`. */
  isCritical(garbageBytes = 0): boolean {
    this.#sample();
    if (this.#untilCritical > garbageBytes) return false;
    // Its caller reacts, perhaps while there is still room, and the operator must learn why.
    this.#shortAt = this.#sampledAt;
    return true;
  }

  /** Whether memory is short, or has been a moment ago. */
  hasShortage(): boolean {
    this.#sample();
    return this.#now() - this.#shortAt < shortageMs;
  }

  #sample(): void {
    const now = this.#now();
    if (now - this.#sampledAt < sampleMs) return;
    this.#sampledAt = now;
    const { processBytes, heapBytes, heapBytesMax } = this.#measure();
    const inProcess = (level: keyof typeof heapLevels): number =>
      processLevels[level] * this.#limitBytes - processBytes;
    const inHeap = (level: keyof typeof heapLevels): number => heapLevels[level] * heapBytesMax - heapBytes;
    this.#room = Math.max(0, Math.min(inProcess("short"), inHeap("short")));
    // V8 collects garbage before its heap is full, but it does not know the limit of the process.
    this.#untilCritical = inHeap("critical") <= 0 ? 0 : inProcess("critical");
    if (this.#room === 0) this.#shortAt = now;
  }
}

/** Called once, in the main thread, because it affects the whole process. */
export function watchMemory(limitBytes: number): void {
  setInterval(() => usedBytes() >= processLevels.trim * limitBytes && mallocTrim(), trimMs).unref();
}

/** What counts against the limit. The kernel can take mapped files back, so they do not. */
export const usedBytes = (): number => process.memoryUsage.rss() - mappedFileBytes() + historyBytes;

/** Only Linux tells them. */
function mappedFileBytes(): number {
  try {
    return 1024 * Number(/^RssFile:\s*(\d+)/m.exec(readFileSync("/proc/self/status", "latin1"))?.[1] ?? 0);
  } catch {
    return 0;
  }
}

function measureUsage(): MemoryUsage {
  const { used_heap_size, heap_size_limit } = getHeapStatistics();
  return { processBytes: usedBytes(), heapBytes: used_heap_size, heapBytesMax: heap_size_limit };
}
