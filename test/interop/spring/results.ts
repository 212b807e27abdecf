// Reads the results of jobs from the history.

import { at, type Cluster } from "../../support/nodes/cluster.ts";
import { until } from "../../support/patience.ts";

/** Waits until the history has this many ended holds, and returns their results, the newest first. */
export async function resultsOf(cluster: Cluster, lock: string, count: number): Promise<unknown[]> {
  type Page = { records: { ended_at_ms?: unknown; hold?: { returned?: true; error_type?: string } }[] };
  let results: unknown[] = [];
  await until(`the history has ${count} holds of ${lock}`, async () => {
    const response = await fetch(`${at(cluster.sites, 0).http}/v1/history?lock=${encodeURIComponent(lock)}`);
    const ended = ((await response.json()) as Page).records.filter((record) => record.ended_at_ms !== undefined);
    results = ended.flatMap(({ hold }) => (hold === undefined ? [] : [hold.returned ?? hold.error_type]));
    return results.length >= count;
  });
  return results;
}
