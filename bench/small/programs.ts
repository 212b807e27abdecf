// The cost of lockmgr's own programs, each in a process of its own: the start of a node, `lockmgr run`, and the SDK.

import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { fileURLToPath } from "node:url";
import { at, withCluster } from "../../test/support/nodes/cluster.ts";
import { launch, pollUntilReady, spawnChild, temporaryDirectory } from "../../test/support/nodes/node-process.ts";
import type { Row } from "../rounds.ts";
import { median } from "../statistics.ts";
import type { Run } from "./options.ts";

const pathOf = (relative: string): string => fileURLToPath(new URL(relative, import.meta.url));
const { bin } = createRequire(import.meta.url)("lockmgr/package.json") as { bin: { lockmgr: string } };
const oneNode = { size: 1, env: { LOG_LEVEL: "warn" } };
/** A start is timed to within this interval. More frequent requests would take CPU time from it. */
const pollMs = 4;

/** Runs Node.js as a node is run, with only PATH in its environment. Rejects if it fails. */
async function runNode(...args: readonly string[]): Promise<{ output: string; ms: number }> {
  const startedAt = performance.now();
  const child = spawnChild([process.execPath, ...args], { env: { PATH: process.env.PATH } });
  const [output, errors, [code]] = await Promise.all([text(child.stdout), text(child.stderr), once(child, "close")]);
  if (code !== 0) throw new Error(`node ${args.join(" ")} ended with ${code ?? child.signalCode}\n${errors}`);
  return { output, ms: performance.now() - startedAt };
}

/** Alternates between an empty program and `timeMs`. The figure of a round is the median of its repetitions. */
async function compareWithEmptyNode(run: Run, question: string, timeMs: () => Promise<number>): Promise<void> {
  const empty = join(temporaryDirectory(), "empty.cjs");
  writeFileSync(empty, "");
  const repeat = async (seconds: number) => {
    const times = { lockmgr: [] as number[], "empty node": [] as number[] };
    const endAt = performance.now() + seconds * 1_000;
    do {
      times.lockmgr.push(await timeMs());
      times["empty node"].push((await runNode(empty)).ms);
    } while (performance.now() < endAt);
    return Object.entries(times);
  };
  await repeat(run.warmUpSeconds);
  for (let round = 0; round < run.rounds; round += 1) {
    for (const [side, ms] of await repeat(run.seconds)) run.record({ question, side, unit: "ms", value: median(ms) });
  }
}

export const measureStart = (run: Run): Promise<void> =>
  withCluster(oneNode, async (cluster) => {
    const first = at(cluster.nodes, 0);
    first.signal("SIGTERM");
    await first.ended;
    await compareWithEmptyNode(run, "start with an existing directory until ready", async () => {
      const startedAt = performance.now();
      const node = launch(first.site, oneNode);
      await pollUntilReady(node, pollMs);
      const ms = performance.now() - startedAt;
      node.signal("SIGTERM");
      await node.ended;
      return ms;
    });
  });

export const measureRun = (run: Run): Promise<void> =>
  withCluster(oneNode, ({ sites }) => {
    const command = [pathOf(`../../../${bin.lockmgr}`), "run", "--endpoints", at(sites, 0).grpc, "x", "--", "true"];
    return compareWithEmptyNode(run, "lockmgr run x -- true", async () => (await runNode(...command)).ms);
  });

/** Both processes are new in every round. They get a longer warm-up and measurement, because no other load precedes. */
export async function measureSdk({ rounds, warmUpSeconds, seconds, record, warn }: Run): Promise<void> {
  const question = "CPU of the SDK per pair, 256 tasks";
  for (let round = 0; round < rounds; round += 1) {
    await withCluster(oneNode, async ({ nodes }) => {
      const { site, pid } = at(nodes, 0);
      const numbers = [pid, 2 * warmUpSeconds * 1_000, 2 * seconds * 1_000].map(String);
      const { output } = await runNode(pathOf("./sdk-tasks.js"), site.grpc, ...numbers);
      const { generatorCpu, serverCpu, errors } = JSON.parse(output) as Row;
      record({ question, side: "lockmgr", unit: "µs", value: generatorCpu });
      record({ question, side: "its node", unit: "µs", value: serverCpu ?? Number.NaN });
      for (const error of errors) warn(`${question}: ${error}`);
    });
  }
}
