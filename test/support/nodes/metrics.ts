// Reads one metric of a real node.

import { patienceMs } from "../patience.ts";
import type { Site } from "./node-process.ts";

/** `series` is its name without `lockmgr_`, and its labels. */
export async function metricOf({ http }: Site, series: string): Promise<number> {
  const page = await (await fetch(`${http}/metrics`, { signal: AbortSignal.timeout(patienceMs) })).text();
  const line = page.split("\n").find((each) => each.startsWith(`lockmgr_${series} `));
  if (line === undefined) throw new Error(`the node has no metric ${series}`);
  return Number(line.split(" ").at(-1));
}
