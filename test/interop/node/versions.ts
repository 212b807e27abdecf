// The nodes, the SDK and the command line under the oldest supported Node.js, with TLS to an IP address. Also the SDK
// under the oldest Node.js that its own package supports, and under Bun and Deno.

import { writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import * as assert from "uvu/assert";
import { installed } from "../../packages/loaders.ts";
import { minimumNodeVersion, releaseNode } from "../../packages/release-node.ts";
import { has, Missing } from "../../support/needs.ts";
import { at, startCluster } from "../../support/nodes/cluster.ts";
import { joining } from "../../support/nodes/members.ts";
import {
  kill,
  launch,
  type NodeProcess,
  planSites,
  removeDirectory,
  temporaryDirectory,
  untilReady,
} from "../../support/nodes/node-process.ts";
import { patienceMs } from "../../support/patience.ts";
import { protect } from "../../support/protection.ts";
import type { Report } from "../../support/report.ts";
import { root, run } from "../../support/run.ts";
import { despiteStalls } from "../../support/stalls.ts";
import { checkDepartures } from "./departures.ts";
import { checkProfiles, type RunProgram } from "./profiles.ts";

const token = "a-secret";

/** Runs in the root of the repository, where `lockmgr` is the package itself. */
const program = `
  import { connect } from "lockmgr";
  const { LOCKMGR_ENDPOINTS, LOCKMGR_CA, LOCKMGR_TOKEN } = process.env;
  const options = { tls: { caFile: LOCKMGR_CA }, token: LOCKMGR_TOKEN, connectTimeoutMs: ${patienceMs} };
  const client = await connect(LOCKMGR_ENDPOINTS, options);
  await client.withLock("a", { ttlMs: 300_000 }, ({ token }) => console.log(token));
  await client.close();
`;

/** Installs a program from its makers' npm package for this platform. */
const programOf = (name: string, path: string) => async (version: string) =>
  join(await installed(basename(path), `${name}@${version}`), name, path);
const bun = programOf(`@oven/bun-linux-${process.arch === "arm64" ? "aarch64" : process.arch}`, "bin/bun");
const deno = programOf(`@deno/linux-${process.arch}-glibc`, "deno");

/** `args` are the arguments that run a program. */
const runtimes = [
  { name: "Node.js", version: minimumNodeVersion, install: releaseNode, args: [], checksNodes: true },
  { name: "Node.js", version: "26.0.0", install: releaseNode, args: [], checksNodes: false },
  { name: "Bun", version: "1.5.0", install: bun, args: ["--no-install"], checksNodes: false },
  { name: "Deno", version: "2.9.10", install: deno, args: ["run", "--allow-all"], checksNodes: false },
];

/**
 * The program seems an hour old when it connects, unlike its worker threads. No thread may take that for a suspension,
 * or have a clock that is ahead of the program's.
 */
const oldProgram = (sdk: string, endpoint: string): string => `
  const uptime = process.uptime.bind(process);
  process.uptime = () => uptime() + 3600;
  const { connect } = await import(${JSON.stringify(sdk)});
  const open = () => connect("${endpoint}", { ttlMs: 300_000, connectTimeoutMs: ${patienceMs} });
  const first = await open();
  const lock = await first.acquire("a");
  const second = await open();
  const { acquired } = await second.tryAcquire("a");
  console.log(lock.state, lock.remainingMs < 300_000, acquired);
  const aborted = new Promise((resolve) => lock.signal.addEventListener("abort", resolve));
  await second.forceRelease("a", { reason: "test" });
  await aborted;
  console.log(lock.signal.aborted, lock.lossReason);
  await Promise.all([first.close(), second.close()]);
`;

export async function runNodeVersions(report: Report, word: string): Promise<void> {
  for (const { name, version, install, args, checksNodes } of runtimes) {
    if (!version.startsWith(word) && name.toLowerCase() !== word) continue;
    const rule = async (text: string, use: (executable: string) => Promise<void>): Promise<void> =>
      report.rule(`${name} ${version}: ${text}`, async () => {
        if (!has("Linux")) throw new Missing("linux");
        await use(await install(version));
      });
    if (checksNodes) {
      await rule("two nodes, the SDK and lockmgr run use TLS to IP addresses, without warnings", (executable) =>
        check(executable, version),
      );
    }
    await rule(
      "a program that has run for long holds a lock beside a second client, and learns of its loss",
      (executable) => checkOther(runnerOf(executable, args)),
    );
    await rule(
      "a profile with an IP address connects, and only to a server with a certificate for that address",
      (executable) => checkProfiles(runnerOf(executable, args)),
    );
    await rule("a client moves to the leader and leaves a silent node, with and without TLS", (executable) =>
      checkDepartures(runnerOf(executable, args)),
    );
  }
}

const runnerOf =
  (executable: string, args: readonly string[]): RunProgram =>
  async (cwd, source) => {
    writeFileSync(join(cwd, "program.mjs"), source);
    const env = { NO_COLOR: "1", DO_NOT_TRACK: "1", DENO_NO_UPDATE_CHECK: "1", DENO_DIR: cwd };
    const { code, output } = await run(executable, [...args, "program.mjs"], { cwd, env, withinMs: 2 * patienceMs });
    assert.is(code, 0, `exit code ${code}:\n${output}`);
    return output;
  };

async function checkOther(runProgram: RunProgram): Promise<void> {
  const directory = temporaryDirectory();
  const cluster = await startCluster({ size: 1 });
  try {
    const output = await runProgram(directory, oldProgram(import.meta.resolve("lockmgr"), at(cluster.sites, 0).grpc));
    assert.is(output, "held true false\ntrue forced\n", output);
  } finally {
    await cluster.stop();
    removeDirectory(directory);
  }
}

async function check(executable: string, version: string): Promise<void> {
  const directory = temporaryDirectory();
  const protection = protect(directory, token);
  const tokenFile = join(directory, "token");
  writeFileSync(tokenFile, token);
  const sites = await planSites(2, directory);
  const [first, second] = [at(sites, 0), at(sites, 1)];
  const nodes: NodeProcess[] = [];

  /** Returns the output of a client of the second node. */
  async function outputOf(...args: readonly string[]): Promise<string> {
    const env = { ...protection.token, LOCKMGR_ENDPOINTS: second.grpc };
    // The command line waits only for seconds, and a node may pause for longer.
    return despiteStalls(`Node.js ${version}: ${args[0]}`, async () => {
      const { code, stdout, output } = await run(executable, args, { cwd: root, env, withinMs: 2 * patienceMs });
      assert.ok(code === 0 && output === stdout, `exit code ${code}, or text on standard error:\n${output}`);
      return stdout.trim();
    });
  }

  try {
    assert.is(await outputOf("--version"), `v${version}`);
    const founding = { RAFT_PEERS: "", REGION_ADDRESS: `127.0.0.1:${first.regionPort}`, LISTEN_HOST: "127.0.0.1" };
    nodes.push(launch(first, { executable, env: { ...protection.node, ...founding } }));
    const env = { ...protection.node, ...joining(second, [first]).env, JOIN_TOKEN_FILE: tokenFile };
    nodes.push(launch(second, { executable, env }));
    await Promise.all(nodes.map(untilReady));

    const ofSdk = await outputOf("--input-type=module", "--eval", program);
    const ofRun = await outputOf("dist/src/cli/main.js", "run", "a", "--ttl", "5m", "--", "printenv", "LOCK_TOKEN");
    assert.ok(Number(ofSdk) > 0 && Number(ofRun) > Number(ofSdk), `the tokens ${ofSdk} and ${ofRun} must grow`);

    for (const node of [...nodes].reverse()) {
      node.signal("SIGTERM");
      const { code } = await node.ended;
      assert.ok(code === 0 && node.stderr() === "", `${node.site.nodeId} ended with ${code}\n${node.stderr()}`);
      assert.match(node.stdout(), '"msg":"stopped"');
    }
  } finally {
    await Promise.all(nodes.map(kill));
    removeDirectory(directory);
  }
}
