// Each thread has its own heap, so the limits for heaps do not bound the process. This file compares the memory that
// the process really uses with the limit of its container or machine, at which the kernel would kill it.
//
// Near that limit, garbage is collected sooner. Still nearer, admission control keeps fewer calls.

import { readFileSync } from "node:fs";
import { totalmem } from "node:os";
import { getHeapStatistics, setFlagsFromString } from "node:v8";

/** Parts of the limit. The rest above `short` is for snapshots, the history's process and the kernel's buffers. */
const levels = { relax: 0.5, collect: 0.6, shrink: 0.72, short: 0.8 };
const spareMin = 1 / 16;
/** A burst of calls takes about 5 MB in this time. */
const sampleMs = 10;
/** V8 lets a heap grow by up to 300 % between two full collections. Its own choice is selected with 0. */
const tightGrowthPercent = 10;

export interface MemoryPressure {
  /** The part of their usual memory that waiting calls may use: 1, unless the process nears its limit. */
  readonly spare: () => number;
  /** Whether the process or this thread's heap is nearly full. Only then may calls be refused that no queue counts. */
  readonly isShort: () => boolean;
}

export interface MemoryGauges {
  /** The used parts of the two limits. */
  readonly usage: () => { readonly process: number; readonly heap: number };
  readonly collectSooner: (isOn: boolean) => void;
}

export function newMemoryPressure(now: () => number, gauges: MemoryGauges = realGauges()): MemoryPressure {
  let usage = { process: 0, heap: 0 };
  let sampledAt = Number.NEGATIVE_INFINITY;
  let collectsSooner = false;
  const sample = (): typeof usage => {
    if (now() - sampledAt < sampleMs) return usage;
    sampledAt = now();
    usage = gauges.usage();
    const mustCollect = usage.process >= (collectsSooner ? levels.relax : levels.collect);
    if (mustCollect !== collectsSooner) gauges.collectSooner(mustCollect);
    collectsSooner = mustCollect;
    return usage;
  };
  return {
    spare: () => Math.min(1, Math.max(spareMin, (levels.short - sample().process) / (levels.short - levels.shrink))),
    isShort: () => Math.max(sample().process, usage.heap) >= levels.short,
  };
}

function realGauges(): MemoryGauges {
  const limitBytes = Math.min(totalmem(), process.constrainedMemory() || Number.POSITIVE_INFINITY);
  return {
    usage: () => {
      const { used_heap_size, heap_size_limit } = getHeapStatistics();
      return { process: anonymousBytes() / limitBytes, heap: used_heap_size / heap_size_limit };
    },
    collectSooner: (isOn) => setFlagsFromString(`--heap-growing-percent=${isOn ? tightGrowthPercent : 0}`),
  };
}

/** Resident memory without mapped files, which the kernel can take back. Only Linux tells it; elsewhere it is 0. */
function anonymousBytes(): number {
  try {
    return 1024 * Number(/^RssAnon:\s*(\d+)/m.exec(readFileSync("/proc/self/status", "latin1"))?.[1] ?? 0);
  } catch {
    return 0;
  }
}
