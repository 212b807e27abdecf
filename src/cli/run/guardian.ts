// The guardian of `run`: a separate process that starts the command, and from its own session stops all its processes
// before the lock can go to another client. It knows nothing about locks. `run` sends it deadlines; if no new deadline
// arrives because `run` is stopped, blocked, disconnected or dead, the guardian stops the command in time. It exits
// only when no process of the command is left, apart from daemons that it was asked to leave.

import { writeSync } from "node:fs";
import { Socket } from "node:net";
import { escaped } from "../output.ts";
import { nowNs, toNs } from "./deadline.ts";
import {
  type FromGuardian,
  forwardedSignals,
  onMessages,
  type Setup,
  type StartOptions,
  type StopReason,
  type ToGuardian,
  toLine,
} from "./guardian-protocol.ts";
import { type Exit, nativeLauncher, portableLauncher } from "./launch.ts";
import { loadLibc } from "./libc.ts";
import { hasProcessTable, type ProcessEntry, readProcess } from "./process-table.ts";
import {
  adoptedProcesses,
  groupExists,
  namesOf,
  type Processes,
  signalGroup,
  signalProcess,
  survivorsOf,
  visibleProcesses,
  withoutDaemons,
} from "./processes.ts";
import { becomeSubreaper, type Subreaper } from "./subreaper.ts";
import { keepTerminalModes, startWitness } from "./terminal.ts";

/** How often to check whether processes still run, once the command is ending. */
const pollMs = 20;

/** How often to repeat SIGKILL, for the processes that were started in the meantime. */
const killMs = 1;

/** Timers do not count the time in which the machine is suspended, so the clock is read at least this often. */
const sleepMsMax = 100;

/** How long after the end of the command its other processes may run before the user is notified. */
const lingeringMs = 1_000;

/** A terminal or a service manager may signal all processes. The guardian only notes that, and outlives its command. */
for (const signal of forwardedSignals) process.on(signal, () => noteIfLate(signal));
for (const signal of ["SIGTSTP", "SIGTTIN", "SIGTTOU"] as const) process.on(signal, () => undefined);
keepTerminalModes();

const setup = JSON.parse(process.argv[2] ?? "") as Setup;
const socket = new Socket({ fd: setup.socket });

const subreaper = becomeSubreaper();

/** The process group of `run`, if the command runs in it. */
const sharedGroup = setup.sharesTerminal ? (readProcess(process.pid)?.group ?? null) : null;
const sharedSession = setup.sharesTerminal ? (readProcess(process.pid)?.session ?? null) : null;
const witness = sharedGroup === null ? null : startWitness(onGroupSignal, supervise);
const witnessPid = (): number | null => witness?.pid() ?? null;
const isOfCommand = ({ pid }: ProcessEntry): boolean => pid !== witnessPid();

/** The command itself, without the processes that it has started. `isStopped`: a signal has told it to end. */
type Command =
  | { readonly type: "running"; readonly pid: number; readonly isStopped: boolean }
  /** The witness may still report a signal that the command has had. */
  | { readonly type: "exited"; readonly exit: Exit; readonly isStopped: boolean; readonly reportAtNs: bigint }
  /** Other processes still run. They are reported once, and `reportAtNs` is null afterwards. */
  | { readonly type: "lingering"; readonly exit: Exit; readonly reportAtNs: bigint | null };

/** How far the guardian has gone to stop the processes. */
type Stop =
  | { readonly type: "none" }
  | { readonly type: "terminating"; readonly reason: StopReason; readonly graceEndNs: bigint }
  | { readonly type: "killing"; readonly reason: StopReason; readonly sinceNs: bigint }
  /** The processes that SIGKILL does not end have been reported. */
  | { readonly type: "failing"; readonly reason: StopReason };

interface Supervising {
  readonly type: "supervising";
  readonly options: StartOptions;
  /** Whether SIGHUP must be kept from a command that should ignore it, but does not. */
  readonly dropsHangup: boolean;
  /** The session in which the command has started. */
  readonly session: number;
  /** The process group that was created for the command, while it exists. */
  group: number | null;
  processes: Processes;
  deadlineNs: bigint;
  command: Command;
  stop: Stop;
  /** The last signal that has arrived after the end of the command. */
  lateSignal?: NodeJS.Signals;
  /** Passes the last signal that only the command has had on to the other processes. */
  forwardToRest?: () => void;
  /** How many adopted processes had failed before the command began to exit. */
  earlyFailures: number;
}

/** The guardian is idle before the command starts, and after its last message. */
let state: { readonly type: "idle" } | Supervising = { type: "idle" };
let timer: NodeJS.Timeout | undefined;
let isConnected = true;
let signalsRead = 0;

const commandPid = (): number | null =>
  state.type === "supervising" && state.command.type === "running" ? state.command.pid : null;

const spawned = (): (number | null)[] => [commandPid(), witnessPid()];

/** The exit of the command may be the next event. */
const hasBegunToExit = (command: Command): boolean =>
  command.type !== "running" || readProcess(command.pid)?.isExiting === true;

const msUntil = (timeNs: bigint): number => Math.max(0, Math.floor(Number(timeNs - nowNs()) / 1e6));

function send(message: FromGuardian): void {
  if (isConnected && socket.writable) socket.write(toLine(message));
}

const earlier = (a: bigint, b: bigint): bigint => (a < b ? a : b);

/** When to send SIGTERM. */
const terminateAtNs = (deadlineNs: bigint, { graceMs, marginMs }: StartOptions): bigint =>
  deadlineNs - toNs(graceMs + marginMs);

/** When to send the next signal: SIGTERM at first, and then SIGKILL. */
function dueNs({ stop, deadlineNs, options }: Supervising): bigint {
  if (stop.type === "none") return terminateAtNs(deadlineNs, options);
  return stop.type === "terminating" ? earlier(stop.graceEndNs, deadlineNs - toNs(options.marginMs)) : 0n;
}

function start(options: StartOptions): void {
  const deadlineNs = BigInt(options.deadlineNs);
  let pid: number | null;
  let dropsHangup: boolean;
  try {
    const libc = loadLibc();
    const launcher =
      typeof libc === "string" ? portableLauncher(setup, libc) : nativeLauncher(libc, setup, sharedGroup);
    dropsHangup = setup.ignoresHangup && !launcher.canIgnoreHangup;
    if (nowNs() >= terminateAtNs(deadlineNs, options)) return leave({ type: "tooLate" });
    pid = launcher.launch(options, onExit, cannotStart);
  } catch (error) {
    return cannotStart(error as NodeJS.ErrnoException);
  }
  if (pid === null) return;
  const group = sharedGroup === null ? pid : null;
  state = {
    type: "supervising",
    options,
    dropsHangup,
    session: sharedSession ?? pid,
    group,
    processes:
      typeof subreaper === "string"
        ? visibleProcesses(group, [readProcess(pid) ?? []].flat())
        : adoptedProcesses(subreaper, spawned),
    deadlineNs,
    command: { type: "running", pid, isStopped: false },
    stop: { type: "none" },
    earlyFailures: 0,
  };
  if (typeof subreaper !== "string") process.on("SIGCHLD", () => reapAdopted(subreaper));
  send({ type: "started", pid, blindSpot: typeof subreaper === "string" ? subreaper : null });
  supervise();
}

/** Reaps adopted processes at once, as init would: a script may wait until the pid of its daemon is gone. */
function reapAdopted({ reap, failures }: Subreaper): void {
  reap(spawned());
  if (state.type === "supervising" && !hasBegunToExit(state.command)) state.earlyFailures = failures();
}

function cannotStart(error: NodeJS.ErrnoException): void {
  if (state.type === "idle") leave({ type: "failed", code: error.code ?? "", message: error.message });
}

function onExit(exit: Exit): void {
  if (state.type === "idle" || state.command.type !== "running") return;
  const isStopped = state.command.isStopped || exit.signal !== null;
  state.command = { type: "exited", exit, isStopped, reportAtNs: nowNs() + toNs(lingeringMs) };
  if (witness === null) return beginLingering();
  void witness.catchUp().then(beginLingering);
  supervise();
}

function beginLingering(): void {
  if (state.type === "idle" || state.command.type !== "exited") return;
  const { exit, isStopped, reportAtNs } = state.command;
  state.command = { type: "lingering", exit, reportAtNs };
  if (state.options.leavesDaemons && !isStopped && state.stop.type === "none") leaveDaemons(state);
  state.forwardToRest?.();
  supervise();
}

function onGroupSignal(signal: NodeJS.Signals): void {
  if (signal === "SIGINT") send({ type: "interrupted" });
  noteSignal(signal);
}

function noteSignal(signal: NodeJS.Signals): void {
  noteIfLate(signal);
  if (state.type === "idle" || state.command.type === "lingering" || groupSignals.includes(signal)) return;
  state.command = { ...state.command, isStopped: true };
}

function noteIfLate(signal: NodeJS.Signals): void {
  if (state.type === "supervising" && hasBegunToExit(state.command)) state.lateSignal = signal;
}

/** From now on, neither this process nor `run` waits for daemons or signals them. */
function leaveDaemons(supervising: Supervising): void {
  supervising.processes = withoutDaemons(supervising.processes, {
    session: supervising.session,
    guardian: process.pid,
  });
  send({ type: "daemonsLeft", session: supervising.session });
}

/** Stops the command when it is time to, and sets a timer for the next check. */
function supervise(): void {
  clearTimeout(timer);
  if (state.type === "idle") return;
  const { command, processes } = state;
  const others = () => processes.running().filter(isOfCommand);
  // The witness outlives the other processes, so that it reports a signal that has ended them. The second search finds
  // the child of a process that has forked and ended during the first.
  if (command.type === "lingering" && witnessPid() !== null) {
    if (others().length === 0 && others().length === 0) witness?.dismiss();
  } else if (command.type === "lingering" && processes.isGone()) {
    const { stop, lateSignal, earlyFailures } = state;
    const haveEndedWell = typeof subreaper !== "string" && subreaper.failures() === earlyFailures;
    const stopReason = stop.type === "none" ? null : stop.reason;
    if (!haveEndedWell) send({ type: "othersFailed", signalsRead });
    return leave({ type: "gone", ...command.exit, stopReason, ...(lateSignal && !haveEndedWell && { lateSignal }) });
  }
  if (state.stop.type === "none" && nowNs() >= dueNs(state)) terminate(state, "deadline", state.options.graceMs);
  if (nowNs() >= dueNs(state)) kill(state);
  if (command.type !== "running" && state.group !== null && !groupExists(state.group)) {
    state.group = null;
    send({ type: "groupEnded" });
  }
  if (command.type === "lingering" && command.reportAtNs !== null && nowNs() >= command.reportAtNs) {
    state.command = { ...command, reportAtNs: null };
    const isKilling = state.stop.type === "killing" || state.stop.type === "failing";
    if (!isKilling) send({ type: "lingering", names: namesOf(others()) });
  }
  const sleepMs = Math.min(msUntil(dueNs(state)), command.type === "running" ? sleepMsMax : pollMs);
  timer = setTimeout(supervise, state.stop.type === "failing" ? sleepMsMax : Math.max(sleepMs, killMs));
}

/** Sends SIGKILL if SIGTERM was sent, and reports once which processes it does not end. */
function kill(supervising: Supervising): void {
  const { stop, processes } = supervising;
  if (stop.type === "none") return;
  processes.signal("SIGKILL");
  if (stop.type === "failing") return;
  const { reason } = stop;
  const sinceNs = stop.type === "killing" ? stop.sinceNs : nowNs();
  const names = survivorsOf(processes, Number(nowNs() - sinceNs) / 1e6);
  supervising.stop = names === null ? { type: "killing", reason, sinceNs } : { type: "failing", reason };
  if (names === null) return;
  if (isConnected) send({ type: "survivors", names });
  else writeSync(2, `lockmgr: cannot stop ${escaped(names)}\n`);
}

/** Sends SIGTERM and sets the time of SIGKILL, which the deadline can move forward. */
function terminate(supervising: Supervising, reason: StopReason, graceMs: number): void {
  const { stop, processes } = supervising;
  const graceEndNs = nowNs() + toNs(graceMs);
  if (stop.type === "terminating") supervising.stop = { ...stop, graceEndNs: earlier(stop.graceEndNs, graceEndNs) };
  if (stop.type !== "none") return;
  supervising.stop = { type: "terminating", reason, graceEndNs };
  send({ type: "terminating", stopReason: reason });
  processes.signal("SIGTERM", isOfCommand);
  // A stopped process handles SIGTERM only after SIGCONT.
  processes.signal("SIGCONT");
}

/** Programs use these for a reload or the like. They would kill a detached child that does not expect them. */
const groupSignals: readonly string[] = ["SIGHUP", "SIGUSR1", "SIGUSR2"];

/** `reachedGroup` is a process group that has had the signal already. */
function forward(signal: NodeJS.Signals, reachedGroup: number | null): void {
  if (state.type === "idle" || (signal === "SIGHUP" && state.dropsHangup)) return;
  // The command may have ended while the witness was asked.
  if (reachedGroup === null) noteIfLate(signal);
  const { command, processes, group } = state;
  const isDue = (entry: ProcessEntry) => isOfCommand(entry) && entry.group !== reachedGroup;
  if (command.type === "running" && state.options.signalsCommandFirst) {
    if (reachedGroup === null || readProcess(command.pid)?.group !== reachedGroup) signalProcess(command.pid, signal);
    if (!groupSignals.includes(signal)) state.forwardToRest = () => processes.signal(signal, isDue);
    return;
  }
  if (command.type !== "running" || !groupSignals.includes(signal)) return processes.signal(signal, isDue);
  if (group !== null) return signalGroup(group, signal);
  // An interactive shell moves to a group of its own.
  const current = readProcess(command.pid)?.group;
  processes.signal(signal, (entry) => isDue(entry) && entry.group === current);
}

function receive(message: ToGuardian): void {
  switch (message.type) {
    case "start":
      return start(message.options);
    case "deadline": {
      const deadlineNs = BigInt(message.deadlineNs);
      if (state.type === "supervising" && deadlineNs > state.deadlineNs) state.deadlineNs = deadlineNs;
      return supervise();
    }
    case "signal":
      signalsRead += 1;
      noteSignal(message.signal);
      if (witness === null) return forward(message.signal, null);
      return void witness
        .hasSeen(message.signal)
        .then((hasSeen) => forward(message.signal, hasSeen && !message.isEarly ? sharedGroup : null));
    case "terminate":
      if (state.type === "supervising") terminate(state, "request", message.graceMs);
      return supervise();
  }
}

/** `run` has ended, so no new deadlines will arrive. */
function onDisconnect(): void {
  if (!isConnected) return;
  isConnected = false;
  if (state.type === "idle") process.exit();
  // An outer `run` that cannot see this command kills only the inner `run`, and has then given its grace already.
  const isHiddenFromOuter = process.env.LOCK_NAME !== undefined && !hasProcessTable();
  terminate(state, "disconnect", isHiddenFromOuter ? 0 : state.options.graceMs);
  supervise();
}

/**
 * Sends the last message and exits when `run` has closed the connection. If this process exited first, a write of `run`
 * to the closed socket could fail before `run` has read the message.
 */
function leave(message: FromGuardian): void {
  clearTimeout(timer);
  state = { type: "idle" };
  if (!isConnected) process.exit();
  socket.end(toLine(message));
}

process.on("uncaughtException", (error) => {
  if (state.type === "supervising") state.processes.signal("SIGKILL");
  writeSync(2, `lockmgr: the guardian process of the command failed: ${error.stack}\n`);
  process.exit(70);
});
socket.on("error", onDisconnect);
socket.on("close", onDisconnect);
socket.on("end", onDisconnect);
onMessages<ToGuardian>(socket, receive);
// The first answer shows that the witness has set its traps.
void Promise.resolve(witness?.hasSeen("SIGINT")).then(() => send({ type: "ready" }));
