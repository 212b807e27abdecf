// `npm start` and `npm run cluster` end all their processes when npm receives a signal. These tests use the real npm.

import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { setTimeout as pause } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import * as assert from "uvu/assert";
import { removeDirectory, temporaryDirectory } from "../../support/nodes/node-process.ts";
import { freePort, isFree } from "../../support/nodes/ports.ts";
import { patienceMs } from "../../support/patience.ts";
import { suite } from "../../support/suite.ts";

const root = fileURLToPath(new URL("../../../../", import.meta.url));
const test = suite("scripts/ending");

/** The process groups that a test has started. */
const groups = new Set<ChildProcess>();
const endGroups = (): void => {
  for (const child of groups) signalGroup(child, "SIGKILL");
  groups.clear();
};
process.once("exit", endGroups);

function signalGroup({ pid = 0 }: ChildProcess, signal: NodeJS.Signals): void {
  try {
    process.kill(-pid, signal);
  } catch {
    // No process of the group is left.
  }
}

interface Started {
  readonly child: ChildProcess;
  readonly output: () => string;
  /** Resolves when all processes have closed the standard output. */
  readonly ended: Promise<unknown>;
}

/** Starts a command in its own process group, and waits until `servers` nodes are serving. */
async function start(command: readonly string[], env: Record<string, string>, servers: number): Promise<Started> {
  const [program = "", ...args] = command;
  const { npm_lifecycle_event: _, ...inherited } = process.env;
  const child = spawn(program, args, {
    cwd: root,
    detached: true,
    env: { ...inherited, ...env },
    stdio: ["ignore", "pipe", "inherit"],
  });
  groups.add(child);
  let output = "";
  const ended = once(child.stdout, "close");
  const serving = new Promise<void>((resolve, reject) => {
    child.stdout.setEncoding("utf8").on("data", (chunk: string) => {
      output += chunk;
      if (output.split(/\bserving\b/).length > servers) resolve();
    });
    ended.then(() => reject(new Error(`ended before it was serving\n${output}`)), reject);
  });
  await within(serving, () => `timed out waiting until it serves\n${output}`);
  return { child, output: () => output, ended };
}

async function within<Value>(work: Promise<Value>, problem: () => string): Promise<Value> {
  const finished = new AbortController();
  const timeout = pause(patienceMs, null, { signal: finished.signal }).then(() => {
    throw new Error(problem());
  });
  try {
    return await Promise.race([work, timeout]);
  } finally {
    timeout.catch(() => undefined);
    finished.abort();
  }
}

async function untilFree(ports: readonly number[]): Promise<void> {
  for (const port of ports) while (!(await isFree(port))) await pause(50);
}

const toNpm = (signal: NodeJS.Signals) => (child: ChildProcess) => void child.kill(signal);
const toAll = (signal: NodeJS.Signals) => (child: ChildProcess) => signalGroup(child, signal);

for (const [what, end, exitCode] of [
  ["SIGTERM to npm", toNpm("SIGTERM"), 0],
  ["SIGINT to npm", toNpm("SIGINT"), 0],
  ["SIGHUP to npm", toNpm("SIGHUP"), null],
  ["SIGKILL to npm", toNpm("SIGKILL"), null],
  ["Ctrl-C in a terminal", toAll("SIGINT"), 0],
  ["closing a terminal", toAll("SIGHUP"), null],
] as const) {
  test(`${what} stops the node of \`npm start\` cleanly`, async () => {
    const directory = temporaryDirectory();
    const ports = [await freePort(), await freePort(), await freePort()] as const;
    const [GRPC_PORT, HTTP_PORT, REGION_PORT] = ports.map(String) as [string, string, string];
    const node = await start(["npm", "start"], { GRPC_PORT, HTTP_PORT, REGION_PORT, DATA_DIR: directory }, 1);
    const exited = once(node.child, "exit");
    end(node.child);
    await within(node.ended, () => `a process is still running\n${node.output()}`);
    assert.is((await exited)[0], exitCode);
    assert.match(node.output(), '"msg":"stopped"');
    assert.not.match(node.output(), "stopping immediately");
    assert.ok((await Promise.all(ports.map(isFree))).every(Boolean), "a port is still in use");
    removeDirectory(directory);
  });
}

for (const [what, command, signal] of [
  ["SIGTERM to npm", ["npm", "run", "cluster", "--"], "SIGTERM"],
  ["SIGKILL to npm", ["npm", "run", "cluster", "--"], "SIGKILL"],
  ["SIGKILL to the script", [process.execPath, "scripts/cluster.ts"], "SIGKILL"],
] as const) {
  test(`${what} stops all nodes of \`npm run cluster\``, async () => {
    const directory = temporaryDirectory();
    // The gRPC port of the first node. The other ports have fixed offsets from it.
    const base = await basePort();
    const options = ["--base-port", String(base), "--data-dir", directory];
    const cluster = await start([...command, ...options], {}, 3);
    cluster.child.kill(signal);
    await within(cluster.ended, () => `a process is still running\n${cluster.output()}`);
    const ports = [0, 100, 200].flatMap((offset) => [base + offset, base + offset + 1, base + offset - 1010]);
    await within(untilFree(ports), () => "a port is still in use");
    removeDirectory(directory);
  });
}

/** A base port for which all ports of `npm run cluster` are free. */
async function basePort(): Promise<number> {
  for (;;) {
    const base = (await freePort()) + 1010;
    const ports = [0, 100, 200].flatMap((offset) => [base + offset, base + offset + 1, base + offset - 1010]);
    if ((await Promise.all(ports.map(isFree))).every(Boolean)) return base;
  }
}

test("SIGTERM stops a script that blocks its event loop", async () => {
  const source = `await (await import("./scripts/setup.ts")).setUp(); console.log("serving"); for (;;);`;
  const script = await start([process.execPath, "--input-type=module", "-e", source], {}, 1);
  script.child.kill("SIGTERM");
  await within(script.ended, () => "the script is still running");
});

test.after.each(endGroups);
test.run();
