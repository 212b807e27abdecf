import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import type { Socket } from "node:net";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { nowNs } from "../../src/cli/run/deadline.ts";
import { type GuardianLink, type Outcome, startGuardian } from "../../src/cli/run/guardian-link.ts";
import { type Setup, type StartOptions, toLine } from "../../src/cli/run/guardian-protocol.ts";
import { readProcess } from "../../src/cli/run/process-table.ts";
import { lacking, needing, skippedWithout } from "../support/needs.ts";
import { removeDirectory, temporaryDirectory } from "../support/nodes/node-process.ts";
import { patienceMs, until } from "../support/patience.ts";
import { type CommandLog, newCommandLog, parentOf, runs } from "./command-log.ts";

const directory = temporaryDirectory();
let logs = 0;
const newLog = () => newCommandLog(directory, `log-${++logs}`);
/** Time for a command to start on a busy machine. */
const startMs = 15_000;
/** A grace or margin that is long enough even on a slow machine. */
const longMs = patienceMs;
/** A grace that is meant to expire. */
const shortMs = 3_000;
const now = () => process.hrtime.bigint();
const inMs = (durationMs: number) => now() + BigInt(durationMs) * 1_000_000n;
const beforeMs = (timeNs: bigint, durationMs: number) => timeNs - BigInt(durationMs) * 1_000_000n;
/** The clock of the guardian is ahead by the time that the machine has been suspended. */
const forGuardian = (timeNs: bigint) => timeNs + (nowNs() - now());
/** How much two processes can disagree about that time, which Linux reports in steps of 10 ms. */
const skewMs = 30;

const startOptions = (
  command: readonly string[],
  more: Partial<StartOptions> & { readonly deadline?: bigint } = {},
): StartOptions => {
  const { deadline = inMs(10 * longMs), ...rest } = more;
  const env = { PATH: process.env.PATH ?? "", LOCK_NAME: "jobs", LOCK_TOKEN: "7" };
  const deadlineNs = String(forGuardian(deadline));
  return { command, env, deadlineNs, graceMs: longMs, marginMs: 100, leavesDaemons: false, ...rest };
};

async function started(given: StartOptions, onLingering?: () => void): Promise<GuardianLink> {
  const link = startGuardian(given.graceMs, onLingering);
  await link.ready;
  link.start(given);
  return link;
}

interface Unrenewed {
  readonly log: CommandLog;
  readonly deadline: bigint;
  readonly outcome: Outcome;
  /** When the outcome was reported. */
  readonly endNs: bigint;
}

/** Runs a command without sending a new deadline. */
async function unrenewed(ignores: string, graceMs: number): Promise<Unrenewed> {
  const log = newLog();
  const link = startGuardian(graceMs);
  await link.ready;
  const deadline = inMs(startMs + graceMs + longMs);
  const given = startOptions(log.command(), { deadline, graceMs, marginMs: longMs });
  link.start({ ...given, env: { ...given.env, IGNORES: ignores } });
  const outcome = await link.outcome;
  return { log, deadline, outcome, endNs: now() };
}

/** Sends a later and then an earlier deadline, and returns whether the command still runs after the first one. */
async function renewed(): Promise<{ readonly ran: boolean; readonly outcome: Outcome }> {
  const log = newLog();
  const link = startGuardian(shortMs);
  await link.ready;
  const first = inMs(startMs);
  link.start(startOptions(log.command(), { deadline: first, graceMs: shortMs }));
  link.setDeadline(forGuardian(inMs(10 * longMs)));
  link.setDeadline(forGuardian(inMs(startMs / 2)));
  await until("the first deadline has passed", () => now() > first);
  await log.untilStarted();
  const ran = runs(log.pid());
  link.forward("SIGINT");
  return { ran, outcome: await link.outcome };
}

const tests = suite("cli/guardian");
const test = needing("/proc", tests);

/** Slow scenarios, which run at the same time as the other tests. */
const concurrent = {
  obeying: unrenewed("", longMs),
  ignoring: unrenewed("SIGTERM", shortMs),
  stopped: unrenewed("SIGTERM,stop", shortMs),
  stoppedObeying: unrenewed("stop", longMs),
  renewed: renewed(),
};
for (const each of Object.values(concurrent)) each.catch(() => undefined);

tests.after(() => removeDirectory(directory));

test("the outcome of a command is its exit code, and the command gets its environment", async () => {
  const log = newLog();
  const given = startOptions(log.command(50));
  const link = await started({ ...given, env: { ...given.env, ENDS_WITH: "5" } });
  assert.equal(await link.outcome, { type: "gone", code: 5, signal: null, stopReason: null });
  assert.is(log.lockName(), "jobs");
  assert.is(log.token(), 7);
});

test("the outcome of a command that a signal ended is the signal", async () => {
  const link = await started(startOptions(["sh", "-c", "kill -TERM $$"]));
  assert.equal(await link.outcome, { type: "gone", code: null, signal: "SIGTERM", stopReason: null });
});

test("the outcome arrives even if a new deadline is sent after the command has ended", async () => {
  const others = childrenOf(process.pid);
  const link = await started(startOptions(["true"]));
  const [guardian = 0] = childrenOf(process.pid).filter((pid) => !others.includes(pid));
  // A guardian that exits too early would do so now.
  const endNs = inMs(2_000);
  while (runs(guardian) && now() < endNs) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 10);
  link.setDeadline(inMs(longMs));
  assert.equal(await link.outcome, { type: "gone", code: 0, signal: null, stopReason: null });
});

test("the outcome of a command that cannot be started is the error", async () => {
  const missing = await (await started(startOptions(["no-such-command-anywhere"]))).outcome;
  assert.equal([missing.type, missing.type === "failed" && missing.code], ["failed", "ENOENT"]);
  const forbidden = await (await started(startOptions([directory]))).outcome;
  assert.equal([forbidden.type, forbidden.type === "failed" && forbidden.code], ["failed", "EACCES"]);
});

test("a command that could not be stopped before the deadline is not started", async () => {
  const log = newLog();
  const link = await started(startOptions(log.command(), { deadline: inMs(shortMs + 90 - skewMs), graceMs: shortMs }));
  assert.equal(await link.outcome, { type: "tooLate" });
  assert.is(log.hasStarted(), false);
});

test("the outcome arrives when the whole process group has ended, not only the command", async () => {
  const pids = join(directory, "pids");
  let isLingering = false;
  const link = await started(startOptions(["sh", "-c", `sleep 60 & echo $$ $! > ${pids}; exit 3`]), () => {
    isLingering = true;
  });
  await until("the command has written", () => readPids(pids).length === 2);
  const [shell = 0, sleeper = 0] = readPids(pids);
  await until("the command has ended", () => !runs(shell));
  assert.is(runs(sleeper), true);
  await until("the remaining processes are reported", () => isLingering);
  // Only works if the guardian still runs.
  link.forward("SIGUSR1");
  assert.equal(await link.outcome, { type: "gone", code: 3, signal: null, stopReason: null, lateSignal: "SIGUSR1" });
  assert.is(runs(sleeper), false);
});

for (const [code, late] of [
  [1, { lateSignal: "SIGTERM" }],
  [0, {}],
] as const) {
  test(`a signal that the guardian gets too late ${code ? "counts if the rest failed" : "leaves a good end"}`, async () => {
    const pids = join(directory, `late-${code}`);
    const script = `(trap 'exit ${code}' TERM; while :; do sleep 0.05; done) & echo $! > ${pids}`;
    let isLingering = false;
    const link = await started(startOptions(["sh", "-c", script]), () => {
      isLingering = true;
    });
    await until("the remaining processes are reported", () => isLingering);
    process.kill(readPids(pids)[0] ?? Number.NaN, "SIGTERM");
    // Without a turn of the event loop, the last message of the guardian stays unread.
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 500);
    link.forward("SIGTERM");
    assert.equal(await link.outcome, { type: "gone", code: 0, signal: null, stopReason: null, ...late });
  });
}

/** Leaves an orphan. Then only its main thread ends, so it is exiting for as long as the test needs, like a large process. */
const exitsSlowly = `import ctypes, os, signal, sys, threading, time
def wait(step):
    while not os.path.exists(sys.argv[1] + step): time.sleep(0.02)
os.system(f"sleep 600 & echo {os.getpid()} $! > {sys.argv[1]}")
signal.signal(signal.SIGTERM, signal.SIG_IGN)
threading.Thread(target=lambda: (wait(".end"), os._exit(0))).start()
wait(".begin")
ctypes.CDLL(None).pthread_exit(None)`;

for (const [name, late] of [
  ["counts if it kills an orphan", { lateSignal: "SIGTERM" }],
  ["leaves a good end if the orphan had failed before", {}],
] as const) {
  skippedWithout(lacking("/proc", "Python"), tests)(`a signal during the exit of the command ${name}`, async () => {
    const pids = join(directory, `exiting-${name.length}`);
    writeFileSync(pids, "");
    const link = await started(startOptions(["python3", "-c", exitsSlowly, pids]));
    await until("the orphan runs", () => readFileSync(pids, "utf8").endsWith("\n"));
    const [command = Number.NaN, orphan = Number.NaN] = readFileSync(pids, "utf8").split(" ").map(Number);
    const untilReaped = () => until("the guardian has reaped the orphan", () => readProcess(orphan) === null);
    if (!("lateSignal" in late)) {
      process.kill(orphan, "SIGKILL");
      await untilReaped();
    }
    writeFileSync(`${pids}.begin`, "");
    await until("the command is exiting", () => readProcess(command)?.isExiting === true);
    link.forward("SIGTERM");
    await untilReaped();
    writeFileSync(`${pids}.end`, "");
    assert.equal(await link.outcome, { type: "gone", code: 0, signal: null, stopReason: null, ...late });
  });
}

test("a signal reaches all processes of the group", async () => {
  const [one, other] = [newLog(), newLog()];
  const shell = (parts: readonly string[]) => parts.map((part) => `'${part}'`).join(" ");
  const link = await started(startOptions(["sh", "-c", `${shell(one.command())} & ${shell(other.command())} & wait`]));
  await one.untilStarted();
  await other.untilStarted();
  link.forward("SIGTERM");
  await link.outcome;
  assert.equal([one.hasReceived("SIGTERM"), other.hasReceived("SIGTERM")], [true, true]);
});

test("if `run` is killed, the group is stopped after its grace", async () => {
  const log = newLog();
  const given = startOptions(log.command(), { graceMs: shortMs });
  const child = startElsewhere({ ...given, env: { ...given.env, IGNORES: "SIGTERM" } });
  await log.untilStarted();
  const killedNs = now();
  child.kill("SIGKILL");
  await until("the command is gone", () => !runs(log.pid()));
  assert.is(log.hasReceived("SIGTERM"), true);
  assert.ok(now() >= killedNs + BigInt(shortMs) * 1_000_000n, "it had its grace");
});

test("a guardian ignores signals, and if it is killed its command is still stopped", async () => {
  const log = newLog();
  const given = startOptions(log.command());
  const link = await started({ ...given, env: { ...given.env, IGNORES: "SIGUSR1" } });
  await log.untilStarted();
  const guardian = parentOf(log.pid());
  for (const signal of ["SIGTERM", "SIGINT", "SIGHUP"] as const) process.kill(guardian, signal);
  link.forward("SIGUSR1");
  await until("the guardian has forwarded a signal", () => log.hasReceived("SIGUSR1"));
  process.kill(guardian, "SIGKILL");
  assert.equal(await link.outcome, { type: "guardianKilled" });
  assert.is(log.hasReceived("SIGTERM"), true);
  assert.is(runs(log.pid()), false);
});

test("a group is stopped even if its guardian is suspended", async () => {
  const log = newLog();
  const link = await started(startOptions(log.command()));
  await log.untilStarted();
  const guardian = parentOf(log.pid());
  process.kill(guardian, "SIGSTOP");
  link.terminate(0);
  assert.is((await link.outcome).type, "guardianKilled");
  assert.is(runs(log.pid()), false);
});

test("a command whose deadline has passed while the machine was suspended is killed without a grace", async () => {
  // After a suspension, the uptime has grown, while the monotonic clock and the timers have not advanced.
  const suspension = `import os from "node:os"; import { syncBuiltinESMExports } from "node:module";
    const { uptime } = os; let seconds = 0; os.uptime = () => uptime() + seconds; syncBuiltinESMExports();
    process.on("SIGURG", () => { seconds += 86400; });`;
  const program = fileURLToPath(new URL("../../src/cli/run/guardian.js", import.meta.url));
  const setup: Setup = { socket: 3, descriptors: [], ignoresHangup: false, sharesTerminal: false };
  const guardian = spawn(
    process.execPath,
    [`--import=data:text/javascript,${encodeURIComponent(suspension)}`, program, JSON.stringify(setup)],
    {
      stdio: ["ignore", "inherit", "inherit", "pipe"],
    },
  );
  const socket = guardian.stdio[3] as Socket;
  const log = newLog();
  const given = startOptions(log.command(), { graceMs: 2 * longMs });
  socket.write(toLine({ type: "start", options: { ...given, env: { ...given.env, IGNORES: "SIGTERM" } } }));
  await log.untilStarted();
  guardian.kill("SIGURG");
  await until("the command is gone", () => !runs(log.pid()));
  socket.destroy();
});

test("a command does not inherit the socket of the guardian", async () => {
  const list = join(directory, "descriptors");
  const link = await started(startOptions(["sh", "-c", `ls -l /proc/self/fd > ${list}`]));
  await link.outcome;
  // The first three are inherited from this test.
  const others = readFileSync(list, "utf8")
    .split("\n")
    .filter((line) => !/ [012] -> /.test(line));
  assert.match(readFileSync(list, "utf8"), ` 1 -> ${list}`);
  assert.not.match(others.join("\n"), "socket:");
});

test("a guardian without a command exits when its parent is killed", async () => {
  const child = startElsewhere(null);
  await once(child.stdout, "data");
  const [guardian = 0] = childrenOf(child.pid ?? 0);
  assert.is(runs(guardian), true);
  child.kill("SIGKILL");
  await until("the guardian has exited", () => !runs(guardian));
});

test("without a new deadline the group gets SIGTERM one grace and one margin before the deadline", async () => {
  const { log, deadline, outcome } = await concurrent.obeying;
  assert.equal(outcome, { type: "gone", code: null, signal: "SIGTERM", stopReason: "deadline" });
  assert.ok(log.receivedAt("SIGTERM") >= beforeMs(deadline, 2 * longMs + skewMs), "SIGTERM is not sent too early");
  assert.ok(log.receivedAt("SIGTERM") < beforeMs(deadline, longMs), "SIGTERM leaves time for the grace");
});

test("a command that ignores SIGTERM is killed one margin before the deadline", async () => {
  const { log, deadline, outcome, endNs } = await concurrent.ignoring;
  assert.equal(outcome, { type: "gone", code: null, signal: "SIGKILL", stopReason: "deadline" });
  assert.is(log.hasReceived("SIGTERM"), true);
  assert.ok(endNs >= beforeMs(deadline, longMs + skewMs), "it had its grace");
  assert.ok(endNs < deadline);
  assert.is(runs(log.pid()), false);
});

test("a suspended command is killed before the deadline", async () => {
  const { log, deadline, endNs } = await concurrent.stopped;
  assert.ok(endNs < deadline);
  assert.is(runs(log.pid()), false);
});

test("a suspended command is resumed, so that it can handle SIGTERM within its grace", async () => {
  const { log, outcome } = await concurrent.stoppedObeying;
  assert.equal(outcome, { type: "gone", code: null, signal: "SIGTERM", stopReason: "deadline" });
  assert.is(log.hasReceived("SIGTERM"), true);
});

test("a later deadline keeps a command alive, and an earlier one is ignored", async () => {
  const { ran, outcome } = await concurrent.renewed;
  assert.is(ran, true);
  assert.equal(outcome, { type: "gone", code: null, signal: "SIGINT", stopReason: null });
});

/**
 * Starts a guardian, and a command if there is one, from a separate process. That process prints a line when it is
 * done.
 */
function startElsewhere(given: StartOptions | null) {
  const link = new URL("../../src/cli/run/guardian-link.js", import.meta.url).href;
  const script = `import { startGuardian } from ${JSON.stringify(link)};
    const link = startGuardian(300); await link.ready; process.stdout.write("ready");
    const order = ${JSON.stringify(given)}; if (order !== null) link.start(order); setInterval(() => {}, 1000);`;
  return spawn(process.execPath, ["--input-type=module", "-e", script], { stdio: ["ignore", "pipe", "inherit"] });
}

function readPids(file: string): number[] {
  try {
    return readFileSync(file, "utf8").trim().split(" ").map(Number);
  } catch {
    return [];
  }
}

function childrenOf(pid: number): number[] {
  return readFileSync(`/proc/${pid}/task/${pid}/children`, "utf8").trim().split(" ").map(Number);
}

tests.run();
