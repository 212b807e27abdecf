// Each thread has its own heap, so the limits for heaps do not bound the process. This file compares the memory that
// the process really uses with the limit of its container or machine, at which the kernel would kill it.
//
// Near that limit, garbage is collected sooner. Still nearer, admission control keeps fewer calls.

import { readFileSync } from "node:fs";
import { totalmem } from "node:os";
import { setFlagsFromString } from "node:v8";

/** Parts of the limit. The rest above `full` is for snapshots, the history's process and the kernel's buffers. */
const levels = { collect: 0.6, shrink: 0.72, full: 0.8 };
const spareMin = 1 / 16;
const sampleMs = 50;
/** V8 lets a heap grow by up to 300 % between two full collections. Its own choice is selected with 0. */
const tightGrowthPercent = 10;

export interface ProcessMemory {
  readonly limitBytes: number;
  /** Without mapped files, which the kernel can take back. */
  readonly usedBytes: () => number;
  readonly collectSooner: (isOn: boolean) => void;
}

/** The result tells which part of its usual memory admission control may use: 1, unless memory is short. */
export function newSpareMemory(now: () => number, memory: ProcessMemory = processMemory()): () => number {
  let [spare, sampledAt, collectsSooner] = [1, Number.NEGATIVE_INFINITY, false];
  return () => {
    if (now() - sampledAt < sampleMs) return spare;
    sampledAt = now();
    const used = memory.usedBytes() / memory.limitBytes;
    // Collecting sooner lowers the usage, so it ends only well below its start.
    const mustCollect = used >= (collectsSooner ? levels.collect - 0.1 : levels.collect);
    if (mustCollect !== collectsSooner) memory.collectSooner(mustCollect);
    collectsSooner = mustCollect;
    spare = Math.min(1, Math.max(spareMin, (levels.full - used) / (levels.full - levels.shrink)));
    return spare;
  };
}

function processMemory(): ProcessMemory {
  return {
    limitBytes: Math.min(totalmem(), process.constrainedMemory() || Number.POSITIVE_INFINITY),
    usedBytes: anonymousBytes,
    collectSooner: (isOn) => setFlagsFromString(`--heap-growing-percent=${isOn ? tightGrowthPercent : 0}`),
  };
}

/** Only Linux tells this figure. Other systems swap instead of killing the process, so 0 changes nothing there. */
function anonymousBytes(): number {
  try {
    return 1024 * Number(/^RssAnon:\s*(\d+)/m.exec(readFileSync("/proc/self/status", "latin1"))?.[1] ?? 0);
  } catch {
    return 0;
  }
}
