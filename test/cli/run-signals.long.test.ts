// The result of a run whose command has exited with 0, when a signal reaches the process that it has left without the
// help of `run`. Suspending `run` or the guardian decides which of them learns what first.

import { realpathSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { readProcess, readText } from "../../src/cli/run/process-table.ts";
import { needing } from "../support/needs.ts";
import { removeDirectory, temporaryDirectory } from "../support/nodes/node-process.ts";
import { until } from "../support/patience.ts";
import { withNode } from "../support/scripted-node/node.ts";
import { suite } from "../support/suite.ts";
import { parentOf, runs } from "./command-log.ts";
import { lockmgr } from "./commands.ts";
import { openTerminal, type Terminal } from "./terminal.ts";

const tests = suite("cli/run-signals");
const test = needing("/proc", tests);

interface Scene extends Terminal {
  readonly run: number;
  readonly guardian: number;
  /** The process that the command leaves. */
  readonly worker: number;
  /** Lets the command exit with 0. */
  readonly endCommand: () => Promise<void>;
}

/** Node.js undoes that a shell ignores SIGINT for `&`. */
const workerScript = (onSignal: string) => `
for (const signal of ["SIGINT", "SIGTERM"]) { ${onSignal} }
require("fs").writeFileSync("worker", process.pid + "\\n");
setInterval(() => {}, 1000);`;

const job = `mkfifo go; "${process.execPath}" worker.cjs & echo $$ > command; read line < go; exit 0`;

/** Returns the recorded result. `prefix` is a program that starts `run`. */
async function resultOf(prefix: string, onSignal: string, act: (scene: Scene) => Promise<void>): Promise<unknown> {
  let result: unknown;
  await withNode(async (node) => {
    const folder = realpathSync(temporaryDirectory());
    writeFileSync(join(folder, "job"), job);
    writeFileSync(join(folder, "worker.cjs"), workerScript(onSignal));
    // The interactive shell would take the terminal back if its own child were suspended.
    writeFileSync(join(folder, "start"), `trap : INT; ${prefix} "$@" run a --ttl 10m -- sh job; echo $? > code`);
    const terminal = await openTerminal(folder, { LOCKMGR_ENDPOINTS: node.endpoint });
    try {
      terminal.type(`sh start ${lockmgr.map((word) => `'${word}'`).join(" ")}\n`);
      const command = Number(await terminal.untilIn("command", "\n"));
      const worker = Number(await terminal.untilIn("worker", "\n"));
      const guardian = parentOf(command);
      await until("the guardian has its own session", () => readProcess(guardian)?.session === guardian);
      const endCommand = async () => {
        writeFileSync(join(folder, "go"), "\n");
        await until("the command has ended", () => !runs(command));
      };
      await act({ ...terminal, run: parentOf(guardian), guardian, worker, endCommand });
      assert.is(await terminal.untilIn("code", "\n"), "0\n");
      result = node.values("release")[0]?.result?.outcome?.value;
    } finally {
      terminal.close();
      removeDirectory(folder);
    }
  });
  return result;
}

async function whileSuspended(pid: number, act: () => Promise<void>): Promise<void> {
  process.kill(pid, "SIGSTOP");
  await until("the process is suspended", () => /^State:\s*T/m.test(readText(`/proc/${pid}/status`)));
  await act();
  process.kill(pid, "SIGCONT");
}

const controlC = (scene: Scene) => scene.type("\x03");
/** As systemd does it, with the main process first. */
const stopService = ({ run, guardian, worker }: Scene) => {
  for (const pid of [run, guardian, worker]) process.kill(pid, "SIGTERM");
};
const killWorker = ({ worker }: Scene) => void process.kill(worker, "SIGTERM");

async function untilLingering(scene: Scene): Promise<void> {
  await scene.endCommand();
  await until("run waits for the worker", () => scene.screen().includes("still run"));
}

type Order = (send: (scene: Scene) => void) => (scene: Scene) => Promise<void>;

const runIsLate: Order = (send) => async (scene) => {
  await untilLingering(scene);
  await whileSuspended(scene.run, async () => {
    send(scene);
    await until("the guardian has seen the end of the worker", () => readProcess(scene.worker) === null);
  });
};

const guardianIsLate: Order = (send) => (scene) =>
  whileSuspended(scene.guardian, async () => {
    await scene.endCommand();
    send(scene);
    await until("the worker has ended", () => !runs(scene.worker));
  });

const exits = (code: number) => `process.on(signal, () => process.exit(${code}))`;
const withoutTerminal = "setsid -w";

for (const [when, order] of [
  ["run", runIsLate],
  ["the guardian", guardianIsLate],
] as const) {
  for (const [what, prefix, onSignal, send, result] of [
    ["Ctrl-C kills the worker", "", "", controlC, "SIGINT"],
    ["Ctrl-C makes the worker fail", "", exits(1), controlC, "SIGINT"],
    ["the worker ends well at Ctrl-C", "", exits(0), controlC, 0],
    ["a signal to every process kills the worker", withoutTerminal, "", stopService, "SIGTERM"],
    ["the worker ends well at a signal to every process", withoutTerminal, exits(0), stopService, 0],
    ["only the worker is signalled, as by a script that cleans up", "", "", killWorker, 0],
  ] as const) {
    test(`if ${what}, and ${when} learns it last, the result is ${result}`, async () => {
      assert.is(await resultOf(prefix, onSignal, order(send)), result);
    });
  }
}

test("Ctrl-C reaches the worker once", async () => {
  const counts = `process.on(signal, () => {
    require("fs").appendFileSync("signals", signal + " ");
    if (signal === "SIGTERM") process.exit(0);
  })`;
  await resultOf("", counts, async (scene) => {
    await untilLingering(scene);
    // Two copies that are pending at once would merge.
    await whileSuspended(scene.run, async () => {
      controlC(scene);
      await scene.untilIn("signals", "SIGINT");
    });
    process.kill(scene.run, "SIGTERM");
    assert.is(await scene.untilIn("signals", "SIGTERM"), "SIGINT SIGTERM ");
  });
});

tests.run();
