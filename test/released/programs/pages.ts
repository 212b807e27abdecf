// The examples in the pages of a release are programs for that release. They run with today's examples, unless the page
// still shows them unchanged.

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { isSince, type Release, releasedFile, root, testedReleases } from "../../../tools/releases.ts";
import { at, type Cluster, startCluster } from "../../support/nodes/cluster.ts";

interface Pages<Example> {
  readonly paths: readonly string[];
  /** The reference page of the client, which releases have after 0.4.0. */
  readonly reference: string;
  /** The page of the package. Only today's version runs. */
  readonly readme?: string;
  /** The releases that have other paths. */
  readonly older: Partial<Record<Release, readonly string[]>>;
  readonly examplesIn: (text: string) => readonly Example[];
}

/** An example whose text names the node `endpoint`. */
export type Placed<Example> = Example & { readonly version: Release | "today"; readonly endpoint: string };

/** Today's examples use the node `endpoint`. Each release gets another node, because examples leave locks behind. */
export async function withExamples<Example extends { readonly text: string }>(
  { paths, reference, readme, older, examplesIn }: Pages<Example>,
  endpoint: string,
  use: (examples: readonly Placed<Example>[]) => Promise<void>,
): Promise<void> {
  const place = (examples: readonly Example[], version: Release | "today", endpoint: string) =>
    examples.map((each) => ({ ...each, version, endpoint, text: each.text.replaceAll("localhost:9090", endpoint) }));
  const today = paths.concat(reference, readme ?? []);
  const current = examplesIn(today.map((path) => readFileSync(join(root, path), "utf8")).join("\n"));
  const seen = new Set(current.map(({ text }) => text));
  const placed = place(current, "today", endpoint);
  const clusters: Cluster[] = [];
  try {
    for (const release of testedReleases) {
      const released = (older[release] ?? paths).concat(isSince(release, "c571f2e0") ? [] : reference);
      const texts = await Promise.all(released.map((path) => releasedFile(release, path)));
      const changed = examplesIn(texts.join("\n")).filter(({ text }) => !seen.has(text));
      if (changed.length === 0) continue;
      for (const { text } of changed) seen.add(text);
      const cluster = await startCluster({ size: 1 });
      clusters.push(cluster);
      placed.push(...place(changed, release, at(cluster.sites, 0).grpc));
    }
    await use(placed);
  } finally {
    await Promise.all(clusters.map((cluster) => cluster.stop()));
  }
}
