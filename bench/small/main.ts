// `npm run bench -- small`: what lockmgr costs users with few clients, a small container and a cron job. It decides the
// order of the measurements, so that none distorts another, and prints one table. It knows no targets.

import { machine } from "../machine.ts";
import { parsed } from "../options.ts";
import { defaultNodes, lockmgr } from "../systems/lockmgr.ts";
import { findPeers, type Wanted } from "../systems/peers.ts";
import { sdk } from "../systems/sdk.ts";
import { figure, type Sample, sampleTable, textOf } from "../table.ts";
import { measureIdle, measureMemory } from "./footprint.ts";
import { help, type Run, readOptions, type Side } from "./options.ts";
import { measureRun, measureSdk, measureStart } from "./programs.ts";
import { measureSpeed } from "./speed.ts";

const options = parsed(readOptions, help);
const samples: Sample[] = [];
const warnings = new Set(findPeers(options.against, []).missing);
const { cores, cpu, node, load } = machine();
console.log(`${cores} cores (${cpu}), Node.js ${node}, load average ${load.toFixed(1)}`);
for (const warning of warnings) console.log(`WARNING: ${warning}`);

const run: Run = {
  ...options,
  sides: () => [ownSide(), ...options.against.flatMap(peerSide)],
  record: (sample) => {
    samples.push(sample);
    console.log(`${sample.question}, ${sample.side}: ${figure(sample.value, sample.unit)}`);
  },
  warn: (warning) => void warnings.add(warning),
};

// These measure elapsed time, so nothing else runs meanwhile.
if (run.rows.includes("start")) await measureStart(run);
if (run.rows.includes("run")) await measureRun(run);
for (const nodes of run.nodes) await measureSpeed(run, nodes);
const waiting = run.rows.includes("load-memory") ? await measureMemory(run) : [];
// These measure memory and CPU time, which the idle nodes that wait for their second reading do not change.
await measureIdle(run);
if (run.rows.includes("sdk")) await measureSdk(run);
await Promise.all(waiting);

console.log(`\nMedians of ${run.rounds} rounds, and in parentheses the lowest and the highest ratio of a round`);
console.log(textOf(sampleTable(samples)));
for (const warning of warnings) console.log(`WARNING: ${warning}`);

function ownSide(): Side {
  const { "shared-session": ownLocks, "one-lock": oneLock, unary } = lockmgr(defaultNodes);
  const { start } = ownLocks;
  return { name: "lockmgr", ownLocks, oneLock, unary, sdkClient: sdk(start, true), noWait: sdk(start, false) };
}

function peerSide(wanted: Wanted): Side[] {
  const { found } = findPeers([wanted], []);
  if (found.length === 0) return [];
  const kind = (suffix: string) => found.find(({ name }) => name.endsWith(suffix));
  // All calls of etcd are unary, and it has no sessions.
  const etcd = kind("etcd");
  const [ownLocks, unary] = [etcd ?? kind("shared sessions"), etcd ?? kind("unary")];
  return [{ name: wanted.name, ownLocks, unary, oneLock: kind("one lock"), sdkClient: etcd }];
}
