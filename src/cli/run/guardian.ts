// The guardian of `run`: a separate process, in its own session, that starts the command and stops all its processes
// before the lock can go to another client. It knows nothing about locks. `run` sends it deadlines; if no new deadline
// arrives because `run` is stopped, blocked, disconnected or dead, the guardian stops the command in time. It exits
// only when no process of the command is left.

import { type ChildProcess, spawn } from "node:child_process";
import { writeSync } from "node:fs";
import { Socket } from "node:net";
import { escaped } from "../output.ts";
import { nowNs, toNs } from "./deadline.ts";
import {
  type FromGuardian,
  forwardedSignals,
  onMessages,
  type StartOptions,
  type StopReason,
  type ToGuardian,
  toLine,
} from "./guardian-protocol.ts";
import {
  adoptedProcesses,
  groupExists,
  namesOf,
  type Processes,
  signalGroup,
  survivorsOf,
  visibleProcesses,
} from "./processes.ts";
import { becomeSubreaper } from "./subreaper.ts";

/** How often to check whether processes still run, once the command is ending. */
const pollMs = 20;

/** How often to repeat SIGKILL, for the processes that were started in the meantime. */
const killMs = 1;

/** Timers do not count the time in which the machine is suspended, so the clock is read at least this often. */
const sleepMsMax = 100;

/** How long after the end of the command its other processes may run before the user is notified. */
const lingeringMs = 1_000;

/** A terminal or a service manager may signal all processes. The guardian ignores that and outlives its command. */
for (const signal of [...forwardedSignals, "SIGTSTP"] as const) process.on(signal, () => undefined);

const socket = new Socket({ fd: 3 });

const subreaper = becomeSubreaper();

let options: StartOptions | null = null;
/** Null unless the command has started and is not yet gone. */
let processes: Processes | null = null;
/** The process group of the command itself, while it exists. */
let group: number | null = null;
let deadlineNs = 0n;
let stopReason: StopReason | null = null;
/** When to send SIGKILL; null before SIGTERM was sent. */
let graceEndNs: bigint | null = null;
/** When SIGKILL was first sent. */
let killedAtNs: bigint | null = null;
let hasSurvivors = false;
let exit: { readonly code: number | null; readonly signal: NodeJS.Signals | null } | null = null;
let lingersAtNs: bigint | null = null;
let timer: NodeJS.Timeout | undefined;
let isConnected = true;

const msUntil = (timeNs: bigint): number => Math.max(0, Math.floor(Number(timeNs - nowNs()) / 1e6));

function send(message: FromGuardian): void {
  if (isConnected) socket.write(toLine(message));
}

const earlier = (a: bigint, b: bigint): bigint => (a < b ? a : b);

/** When to send SIGTERM. */
const terminateAtNs = ({ graceMs, marginMs }: StartOptions): bigint => deadlineNs - toNs(graceMs + marginMs);

function start(given: StartOptions): void {
  options = given;
  deadlineNs = BigInt(given.deadlineNs);
  if (nowNs() >= terminateAtNs(given)) return leave({ type: "tooLate" });
  const [executable = "", ...args] = given.command;
  let child: ChildProcess;
  try {
    child = spawn(executable, args, { detached: true, stdio: "inherit", env: { ...given.env } });
  } catch (error) {
    return cannotStart(error as NodeJS.ErrnoException);
  }
  child.once("error", cannotStart);
  child.once("exit", (code, signal) => {
    exit = { code, signal };
    lingersAtNs = nowNs() + toNs(lingeringMs);
    guard();
  });
  if (child.pid === undefined) return;
  const { pid } = child;
  group = pid;
  if (typeof subreaper === "string") {
    processes = visibleProcesses(pid);
  } else {
    processes = adoptedProcesses(subreaper, () => (exit === null ? pid : null));
    // Reaps adopted processes at once, as init would: a script may wait until the pid of its daemon is gone.
    process.on("SIGCHLD", () => subreaper.reap(exit === null ? pid : null));
  }
  send({ type: "started", group, blindSpot: typeof subreaper === "string" ? subreaper : null });
  guard();
}

function cannotStart(error: NodeJS.ErrnoException): void {
  if (processes === null) leave({ type: "failed", code: error.code ?? "", message: error.message });
}

/** Stops the command when it is time to, and sets a timer for the next check. */
function guard(): void {
  clearTimeout(timer);
  if (processes === null || options === null) return;
  if (exit !== null && processes.isGone()) return leave({ type: "gone", ...exit, stopReason });
  if (stopReason === null && nowNs() >= terminateAtNs(options)) terminate("deadline", options.graceMs);
  const dueNs = graceEndNs === null ? terminateAtNs(options) : earlier(graceEndNs, deadlineNs - toNs(options.marginMs));
  if (graceEndNs !== null && nowNs() >= dueNs) kill(processes);
  if (exit !== null && group !== null && !groupExists(group)) {
    group = null;
    send({ type: "groupEnded" });
  }
  if (lingersAtNs !== null && nowNs() >= lingersAtNs) {
    lingersAtNs = null;
    if (killedAtNs === null) send({ type: "lingering", names: namesOf(processes.running()) });
  }
  const sleepMs = Math.min(msUntil(dueNs), exit === null ? sleepMsMax : pollMs);
  timer = setTimeout(guard, hasSurvivors ? sleepMsMax : Math.max(sleepMs, killMs));
}

/** Sends SIGKILL, and reports once which processes it does not end. */
function kill(remaining: Processes): void {
  remaining.signal("SIGKILL");
  killedAtNs ??= nowNs();
  const names = hasSurvivors ? null : survivorsOf(remaining, Number(nowNs() - killedAtNs) / 1e6);
  if (names === null) return;
  hasSurvivors = true;
  if (isConnected) send({ type: "survivors", names });
  else writeSync(2, `lockmgr: cannot stop ${escaped(names)}\n`);
}

/** Sends SIGTERM and sets the time of SIGKILL, which the deadline can move forward. */
function terminate(reason: StopReason, graceMs: number): void {
  if (processes === null) return;
  const end = nowNs() + toNs(graceMs);
  graceEndNs = graceEndNs === null ? end : earlier(graceEndNs, end);
  if (stopReason !== null) return;
  stopReason = reason;
  send({ type: "terminating", stopReason });
  processes.signal("SIGTERM");
  // A stopped process handles SIGTERM only after SIGCONT.
  processes.signal("SIGCONT");
}

/** Programs use these for a reload or the like. They would kill a detached child that does not expect them. */
const groupSignals: readonly NodeJS.Signals[] = ["SIGHUP", "SIGUSR1", "SIGUSR2"];

function forward(signal: NodeJS.Signals): void {
  if (exit === null && group !== null && groupSignals.includes(signal)) signalGroup(group, signal);
  else processes?.signal(signal);
}

function receive(message: ToGuardian): void {
  switch (message.type) {
    case "start":
      return start(message.options);
    case "deadline":
      if (BigInt(message.deadlineNs) > deadlineNs) deadlineNs = BigInt(message.deadlineNs);
      return guard();
    case "signal":
      return forward(message.signal);
    case "terminate":
      terminate("request", message.graceMs);
      return guard();
  }
}

/** `run` has ended, so no new deadlines will arrive. */
function onDisconnect(): void {
  if (!isConnected) return;
  isConnected = false;
  if (processes === null) process.exit();
  terminate("disconnect", options?.graceMs ?? 0);
  guard();
}

/**
 * Sends the last message and exits when `run` has closed the connection. If this process exited first, a write of `run`
 * to the closed socket could fail before `run` has read the message.
 */
function leave(message: FromGuardian): void {
  clearTimeout(timer);
  processes = null;
  if (!isConnected) process.exit();
  socket.end(toLine(message));
}

process.on("uncaughtException", (error) => {
  processes?.signal("SIGKILL");
  process.stderr.write(`lockmgr: the guardian process of the command failed: ${error.stack}\n`);
  process.exit(70);
});
socket.on("error", onDisconnect);
socket.on("close", onDisconnect);
socket.on("end", onDisconnect);
onMessages<ToGuardian>(socket, receive);
send({ type: "ready" });
