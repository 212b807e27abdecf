// `npm run bench -- crowd`: measures how many clients keep their locks when the leader of three nodes is killed. They
// are real clients with default settings, in Go, because one process can run thousands of those.

import { execFileSync, spawn } from "node:child_process";
import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as pause } from "node:timers/promises";
import { parseArgs } from "node:util";
import { temporaryDirectory } from "../test/support/nodes/node-process.ts";
import { isInstalled, root } from "../test/support/run.ts";
import { limitOf, watchUsage } from "./machine.ts";
import { parsed, wholeNumber } from "./options.ts";
import { prepareRuntime } from "./runtime.ts";
import type { Running } from "./system.ts";
import { defaultNodes, lockmgr } from "./systems/lockmgr.ts";
import { grouped, span } from "./table.ts";

/** Every client renews before the kill. After it, every lease needs more than one renewal. */
const beforeMs = 5_000;
const afterMs = 20_000;
const sampleMs = 250;

const help = `npm run bench -- crowd [OPTIONS]    needs Go

  --clients NUMBERS  numbers of clients, comma-separated (default: 1000,3000,5000)
  --rounds N         how often each is measured (default: 3)
  --profile DIR      directory for CPU profiles of the two nodes that remain, one per thread`;

const options = parsed((args) => {
  const { values } = parseArgs({
    args: args[0] === "crowd" ? args.slice(1) : [...args],
    options: {
      clients: { type: "string", default: "1000,3000,5000" },
      rounds: { type: "string", default: "3" },
      profile: { type: "string" },
      help: { type: "boolean" },
    },
  });
  if (values.help) return "help";
  if (!isInstalled("go")) throw new Error("go is not in PATH");
  return {
    clients: values.clients.split(",").map((text) => wholeNumber("--clients", text, { min: 1, max: 40_000 })),
    rounds: wholeNumber("--rounds", values.rounds, { min: 1, max: 1_000 }),
    profile: values.profile ?? null,
  };
}, help);

await prepareRuntime();
const program = join(temporaryDirectory(), "crowd");
execFileSync("go", ["build", "-buildvcs=false", "-o", program, "./internal/crowd"], {
  cwd: join(root, "clients", "go"),
  stdio: "inherit",
});
const line = (cells: readonly string[]) => console.log(cells.map((cell) => cell.padStart(14)).join(""));
line(["clients", "lost before", "lost after", "disconnected", "last is back", "open files", "CPU of nodes"]);
for (const clients of options.clients) {
  for (let round = 0; round < options.rounds; round += 1) {
    const running = await lockmgr({ ...defaultNodes, profile: options.profile }).session.start(3);
    await measure(running, clients).finally(running.stop);
  }
}

function startCrowd({ nodes }: Running, clients: number) {
  const args = ["-endpoints", nodes.map(({ address }) => address).join(","), "-clients", String(clients)];
  const child = spawn(program, args, { stdio: ["pipe", "pipe", "inherit"] });
  const seen = { isReady: false, lost: 0, disconnected: new Set<string>(), away: new Set<string>(), backAt: 0 };
  createInterface(child.stdout).on("line", (text) => {
    const [, event, client = ""] = / msg=\W?(?:lockmgr: )?([\w-]+)(?:.* client=(\d+))?/.exec(text) ?? [];
    if (event === "crowd-ready") seen.isReady = true;
    else if (event === "crowd-loss") seen.lost += 1;
    else if (event === "disconnected") for (const set of [seen.disconnected, seen.away]) set.add(client);
    else if (event === "reconnected" && seen.away.delete(client)) seen.backAt = performance.now();
  });
  const files = `/proc/${child.pid}/fd`;
  /** Waits a moment, and returns the number of its open files; NaN if the system has no /proc. */
  const sample = async (): Promise<number> => {
    await pause(sampleMs);
    const ending = child.exitCode ?? child.signalCode;
    if (ending !== null) throw new Error(`the program of the clients has ended with ${ending}`);
    return existsSync(files) ? readdirSync(files).length : Number.NaN;
  };
  return { child, seen, sample };
}

async function measure(running: Running, clients: number): Promise<void> {
  const { child, seen, sample } = startCrowd(running, clients);
  try {
    while (!seen.isReady) await sample();
    await pause(beforeMs);
    const leader = await running.leader();
    const pids = running.nodes.filter((node) => node !== leader).map(({ pid }) => pid);
    const [ofNodes, ofAll] = [watchUsage(pids), watchUsage([...pids, Number(child.pid)])];
    const lostBefore = seen.lost;
    seen.disconnected.clear();
    const killedAt = performance.now();
    leader.kill();
    let filesMax = 0;
    while (performance.now() < killedAt + afterMs) filesMax = Math.max(filesMax, await sample());
    line([
      ...[clients, lostBefore, seen.lost - lostBefore, seen.disconnected.size].map((count) => grouped(count)),
      seen.away.size > 0 ? "not yet" : span(Math.max(0, seen.backAt - killedAt)),
      grouped(filesMax),
      span(ofNodes().servers),
    ]);
    if (limitOf(ofAll(), afterMs) === "other programs") console.log("WARNING: Other programs kept the machine busy.");
  } finally {
    child.kill();
  }
}
