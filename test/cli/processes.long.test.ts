// The guardian finds every process that a command has started, with the real tools that move processes elsewhere, and
// touches no other process.

import { spawn, spawnSync } from "node:child_process";
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { nowNs, toNs } from "../../src/cli/run/deadline.ts";
import { type GuardianLink, startGuardian } from "../../src/cli/run/guardian-link.ts";
import { removeDirectory, temporaryDirectory } from "../support/nodes/node-process.ts";
import { patienceMs, until } from "../support/patience.ts";
import { runs } from "./command-log.ts";

const directory = temporaryDirectory();

/** A step that notes its pid and SIGTERM, and ends only by SIGKILL or when its script is removed. */
const step = `trap 'echo >> signals' TERM; echo $$ > pid; while [ -e step ]; do sleep 0.1; done`;

interface Scene {
  readonly folder: string;
  readonly guardian: GuardianLink;
  readonly read: (file: string) => string;
  /** Resolves with the pid in a file, once it is written. */
  readonly pidIn: (file: string) => Promise<number>;
  readonly lingering: () => string;
}

let scenes = 0;

/** Runs a script of bash in a new folder, which contains the script `step`. */
async function begin(script: string, graceMs = patienceMs, leavesDaemons = false): Promise<Scene> {
  const folder = join(directory, String(++scenes));
  mkdirSync(folder);
  writeFileSync(join(folder, "step"), step);
  let lingering = "";
  const guardian = startGuardian(patienceMs, (names) => {
    lingering = names;
  });
  await guardian.ready;
  guardian.start({
    command: ["bash", "-c", `cd '${folder}'; exec 2> errors; ${script}`],
    env: { PATH: process.env.PATH ?? "" },
    deadlineNs: String(nowNs() + toNs(10 * patienceMs)),
    graceMs,
    marginMs: 100,
    leavesDaemons,
  });
  const read = (file: string) => (existsSync(join(folder, file)) ? readFileSync(join(folder, file), "utf8") : "");
  const pidIn = async (file: string) => {
    await until(`${file} is written`, () => read(file) !== "");
    return Number(read(file));
  };
  return { folder, guardian, read, pidIn, lingering: () => lingering };
}

const test = suite("cli/run, processes");

test.after(() => removeDirectory(directory));

const escapes = {
  "under timeout": "timeout 600 sh step; true",
  "in a job of a shell with job control": "set -m; sh step & wait",
  "under setsid": "setsid sh step & wait",
  "after a double fork": "(setsid sh step &); sleep 600",
  "without parent, session, environment and descriptors": "env -i setsid -f sh step <&- >&- 2>&-",
};

for (const [how, script] of Object.entries(escapes)) {
  test(`a process ${how} gets SIGTERM, and is killed`, async () => {
    const { guardian, read, pidIn } = await begin(script);
    const pid = await pidIn("pid");
    guardian.forward("SIGTERM");
    await until("the signal has arrived", () => read("signals") !== "");
    guardian.terminate(0);
    await guardian.outcome;
    assert.is(runs(pid), false);
  });
}

test("HUP, USR1 and USR2 reach only the group of the command, and a daemon once the command has ended", async () => {
  const traps = "for name in HUP USR1 USR2; do trap 'echo >> reloads' $name; done; echo $$ > command";
  const { guardian, read, pidIn, lingering } = await begin(`setsid -f sh step; ${traps}; while :; do sleep 0.1; done`);
  const [daemon, command] = await Promise.all([pidIn("pid"), pidIn("command")]);
  try {
    for (const [index, signal] of (["SIGHUP", "SIGUSR1", "SIGUSR2"] as const).entries()) {
      guardian.forward(signal);
      await until(`the command has had ${signal}`, () => read("reloads").length > index);
    }
    assert.is(runs(daemon), true);
    process.kill(command, "SIGKILL");
    await until("the daemon is reported", () => lingering() !== "");
    guardian.forward("SIGHUP");
    await until("the daemon has ended", () => !runs(daemon));
  } finally {
    guardian.terminate(0);
    await guardian.outcome;
  }
});

test("the outcome waits for a daemon, which is named", async () => {
  // The daemon is named once, so it must have its final name when the command ends.
  const { guardian, pidIn, lingering } = await begin(
    "env -i setsid -f sh step; until [ -s pid ]; do sleep 0.05; done; exit 3",
  );
  const pid = await pidIn("pid");
  await until("the daemon is reported", () => lingering() !== "");
  assert.match(lingering(), `${pid} (sh)`);
  process.kill(pid, "SIGKILL");
  assert.equal(await guardian.outcome, { type: "gone", code: 3, signal: null, stopReason: null });
});

test("a run that was suspended while its command ended does not kill a daemon that it leaves", async () => {
  // The guardian reaps the last process only after it has reported the end of the command.
  const last = "(while kill -0 $$; do sleep 0.05; done) & echo $! > last";
  const script = `setsid -f sh step; ${last}; until [ -e go ]; do sleep 0.05; done`;
  const { folder, guardian, read, pidIn } = await begin(script, patienceMs, true);
  const [daemon, lastPid] = await Promise.all([pidIn("pid"), pidIn("last")]);
  writeFileSync(join(folder, "go"), "");
  while (existsSync(`/proc/${lastPid}`)) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 10);
  guardian.kill();
  await guardian.outcome;
  spawnSync("sh", ["-c", `kill ${daemon}`]);
  await until("the daemon has answered or ended", () => read("signals") !== "" || !runs(daemon));
  assert.is(runs(daemon), true);
  process.kill(daemon, "SIGKILL");
});

test("the pid of a daemon that has ended disappears while the command runs", async () => {
  const { guardian } = await begin(
    "pid=$(setsid -f sh -c 'echo $$; sleep 0.1'); while kill -0 $pid; do sleep 0.05; done; exit 4",
  );
  assert.equal(await guardian.outcome, { type: "gone", code: 4, signal: null, stopReason: null });
});

const forkers = {
  "start daemons all the time": "while [ -e step ]; do setsid -f sh step; sleep 0.02; done",
  "replace themselves all the time": `echo '[ -e step ] && echo $$ >> pid && exec setsid -f sh hop' > hop; sh hop`,
};

for (const [what, script] of Object.entries(forkers)) {
  test(`processes that ${what} are all killed`, async () => {
    // All processes inherit the lock of the file, so it is free only when all have ended.
    const { folder, guardian, read } = await begin(`trap '' TERM; exec 9> held; flock 9; ${script}`, 100);
    const isFree = () => spawnSync("flock", ["-n", join(folder, "held"), "true"]).status === 0;
    await until("processes are being started", () => read("pid") !== "");
    assert.is(isFree(), false);
    // After `terminate`, this process would kill a guardian that is late, and it cannot find daemons itself.
    guardian.disconnect();
    await guardian.outcome;
    assert.is(isFree(), true);
  });
}

test("neither the command of another guardian nor a process with the same environment is touched", async () => {
  const script = "env -0 > environment; setsid -f sh step";
  const [stopped, sibling] = await Promise.all([begin(script), begin(script)]);
  const [, siblingPid] = await Promise.all([stopped.pidIn("pid"), sibling.pidIn("pid")]);
  // What a daemon starts for a request of the command.
  const variables = stopped.read("environment").split("\0");
  const worker = spawn("env", ["-i", ...variables.filter(Boolean), "sleep", "600"], { detached: true });
  try {
    stopped.guardian.terminate(0);
    await stopped.guardian.outcome;
    assert.equal([runs(siblingPid), runs(worker.pid ?? 0)], [true, true]);
  } finally {
    worker.kill();
    sibling.guardian.terminate(0);
    await sibling.guardian.outcome;
  }
});

test.run();
