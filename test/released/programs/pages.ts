// The examples in the pages of the last release are programs for that release. They run with today's examples, unless
// the page still shows them unchanged.

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { lastRelease, type Release, releasedFile, root } from "../../../tools/releases.ts";
import { at, withCluster } from "../../support/nodes/cluster.ts";

interface Pages<Example> {
  readonly paths: readonly string[];
  /** Today's page with further examples. */
  readonly further: string;
  /** That page in the last release. */
  readonly released: string;
  /** The page of the package. Only today's version runs. */
  readonly readme?: string;
  readonly examplesIn: (text: string) => readonly Example[];
}

/** An example whose text names the node `endpoint`. */
export type Placed<Example> = Example & { readonly version: Release | "today"; readonly endpoint: string };

/** Today's examples use the node `endpoint`. The release gets another node, because examples leave locks behind. */
export async function withExamples<Example extends { readonly text: string }>(
  { paths, further, released, readme, examplesIn }: Pages<Example>,
  endpoint: string,
  use: (examples: readonly Placed<Example>[]) => Promise<void>,
): Promise<void> {
  const place = (examples: readonly Example[], version: Release | "today", endpoint: string) =>
    examples.map((each) => ({ ...each, version, endpoint, text: each.text.replaceAll("localhost:9090", endpoint) }));
  const today = paths.concat(further, readme ?? []);
  const current = examplesIn(today.map((path) => readFileSync(join(root, path), "utf8")).join("\n"));
  const seen = new Set(current.map(({ text }) => text));
  const placed = place(current, "today", endpoint);
  const texts = await Promise.all(paths.concat(released).map((path) => releasedFile(lastRelease, path)));
  const changed = examplesIn(texts.join("\n")).filter(({ text }) => !seen.has(text));
  if (changed.length === 0) return use(placed);
  await withCluster({ size: 1 }, ({ sites }) => use([...placed, ...place(changed, lastRelease, at(sites, 0).grpc)]));
}
