// `npm run history -- --out FILE --faults kill,pause,cut --seconds 30`: runs clients against three real nodes under
// faults, or with `--regions 3 --nodes 3` against three regions of three. It writes all operations and results to FILE
// as JSON lines, for any external checker, and checks them itself. Exit code 1: a rule is violated; 2: the run had too
// few operations or faults to mean anything.

import { spawnSync } from "node:child_process";
import { mkdirSync } from "node:fs";
import { dirname } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { parseArgs } from "node:util";
import { type Cluster, statusOf, withLogsOnFailure } from "../../support/nodes/cluster.ts";
import { type FaultName, faultNames, injectFaults } from "../../support/nodes/faults.ts";
import { startLinked } from "../../support/nodes/links.ts";
import { startHolders } from "../clients/holders.ts";
import { newResource } from "../clients/resource.ts";
import { checkAll, startWorkload } from "../clients/workload.ts";
import { clock, newRecording, operationsOf, type Recording, recordPhase, writeRecording } from "./recording.ts";
import { violations } from "./recording-rules.ts";

/** For one region. Several regions need fewer, because each grant costs more. */
const acquiresPerSecondMin = 100;
const healedMs = 3_000;
const watchEveryMs = 200;
const locks = Array.from({ length: 128 }, (_, n) => `lock-${n}`);

function readOptions() {
  try {
    const { values } = parseArgs({
      options: {
        out: { type: "string", default: "data/history.jsonl" },
        faults: { type: "string", default: faultNames.join() },
        seconds: { type: "string", default: "30" },
        seed: { type: "string", default: String(Math.floor(Math.random() * 1_000_000)) },
        clients: { type: "string", default: "64" },
        regions: { type: "string", default: "1" },
        nodes: { type: "string", default: "3" },
        latency: { type: "string", default: "0" },
      },
    });
    const kinds = values.faults.split(",").map((name) => faultNames.find((known) => known === name));
    const [seconds, seed, clients] = [Number(values.seconds), Number(values.seed), Number(values.clients)];
    const [regions, nodes, latencyMs] = [Number(values.regions), Number(values.nodes), Number(values.latency)];
    const isRight =
      seconds > 0 &&
      latencyMs >= 0 &&
      Number.isSafeInteger(seed) &&
      [clients, regions, nodes].every((count) => Number.isInteger(count) && count > 0) &&
      regions * nodes > 1;
    if (isRight && !kinds.includes(undefined)) {
      return { out: values.out, kinds: kinds as FaultName[], seconds, seed, clients, regions, nodes, latencyMs };
    }
  } catch (error) {
    console.error((error as Error).message);
  }
  console.error(
    "--out FILE, --seconds N, --seed N, --clients N, --regions N, --nodes N in each region, --latency MS between regions; " +
      `--faults is some of ${faultNames.join()}`,
  );
  process.exit(64);
}

/** Records changes of leadership until it is stopped. */
function watch(recording: Recording, { sites }: Cluster): () => Promise<void> {
  let running = true;
  const watchers = sites.map(async (site) => {
    let led = false;
    while (running) {
      const status = await statusOf(site);
      const leads = status?.isLeader ?? false;
      if (leads !== led) {
        recording.lines.push({ kind: "srv", node: site.nodeId, t: clock(), ev: leads ? "leader" : "stepdown" });
      }
      led = leads;
      await pause(watchEveryMs);
    }
  });
  return async () => {
    running = false;
    await Promise.all(watchers);
  };
}

/** The number of operations with each outcome, most frequent first. */
function outcomesOf(recording: Recording): string {
  const counts = new Map<string, number>();
  for (const { action, result } of operationsOf(recording)) {
    const outcome = `${action} ${result}`;
    counts.set(outcome, (counts.get(outcome) ?? 0) + 1);
  }
  const sorted = [...counts].sort(([, a], [, b]) => b - a);
  return sorted.map(([outcome, count]) => `${outcome} ${count}`).join(", ");
}

const { out, kinds, seconds, seed, clients, regions, nodes, latencyMs } = readOptions();
const recording = newRecording({
  seed,
  git: spawnSync("git", ["rev-parse", "HEAD"], { encoding: "utf8" }).stdout?.trim() ?? "",
  locks: locks.length,
  ttlMs: 2_000,
  rho: 0.01,
  epsMs: 50,
  electionMs: 1_000,
  regions,
  nodes,
});
const linked = await startLinked({ size: nodes, regions, latencyMs });
const { cluster } = linked;
let granted = 0;
try {
  await withLogsOnFailure(cluster, async () => {
    const unwatch = watch(recording, cluster);
    const resource = newResource(recording);
    const common = { recording, sites: cluster.sites, locks, resource };
    const workload = startWorkload({ ...common, clients, withinMs: 1_000, attemptsMax: 8 });
    const stopHolders = startHolders({ ...common, clients: 6 });
    recordPhase(recording, "faults");
    const begun = performance.now();
    await injectFaults(linked, { recording, kinds, seconds });
    const lasted = (performance.now() - begun) / 1_000;
    granted = recording.lines.filter((line) => line.kind === "ok" && line.out === "granted").length / lasted;
    recordPhase(recording, "heal");
    linked.network.heal();
    await pause(healedMs);
    await Promise.all([workload.stop(), stopHolders(), unwatch()]);
    recordPhase(recording, "final");
    await checkAll(recording, cluster.sites, locks);
  });
} finally {
  await cluster.stop();
}
mkdirSync(dirname(out), { recursive: true });
writeRecording(recording, out);
const found = violations(recording);
const count = (kind: "info" | "fault") => recording.lines.filter((line) => line.kind === kind).length;
const stale = operationsOf(recording).filter(({ action, result }) => action === "write" && result === "stale").length;
console.log(outcomesOf(recording));
console.log(`${out}: seed ${seed}, ${recording.lines.length} lines, ${Math.ceil(count("fault") / 2)} faults,`);
console.log(
  `${granted.toFixed(0)} locks granted per second of faults, ${count("info")} outcomes unknown, ${stale} stale writes`,
);
for (const sentence of found.slice(0, 20)) console.log(sentence);
console.log(found.length === 0 ? "no rule is violated" : `${found.length} violations`);
const counts = granted >= acquiresPerSecondMin / (regions === 1 ? 1 : 10) && count("fault") > 0 && stale > 0;
if (!counts) console.log("the run proves little: too few grants, no fault, or no stale write");
if (found.length > 0) process.exitCode = 1;
else if (!counts) process.exitCode = 2;
