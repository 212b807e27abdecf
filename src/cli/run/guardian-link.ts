// Starts the guardian process of `run` and exchanges messages with it. If the guardian is killed, this side stops the
// command itself.

import { type ChildProcess, spawn } from "node:child_process";
import type { Socket } from "node:net";
import { setImmediate as nextTurn, setTimeout as pause } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { usageError } from "../exit.ts";
import { escaped } from "../output.ts";
import { originalArguments, originalVariables } from "./bytes.ts";
import { nowNs, toNs } from "./deadline.ts";
import {
  type ForwardedSignal,
  type FromGuardian,
  forwardedSignals,
  type Gone,
  onMessages,
  type Setup,
  type StartOptions,
  type ToGuardian,
  toLine,
} from "./guardian-protocol.ts";
import { inheritance } from "./inheritance.ts";
import { stdioWith } from "./launch.ts";
import { descendantsOf, hasProcessTable, type ProcessEntry, readProcess } from "./process-table.ts";
import { adoptedProcesses, type Processes, survivorsOf, visibleProcesses, withoutDaemons } from "./processes.ts";
import type { Subreaper } from "./subreaper.ts";
import { canShareTerminal, passOnInterrupt } from "./terminal.ts";

/** How the command ended. None of its processes runs any more. */
export type Outcome =
  | Gone
  | { readonly type: "tooLate" }
  | { readonly type: "failed"; readonly code: string; readonly message: string }
  /** The guardian was killed, and this side stopped the command. */
  | { readonly type: "guardianKilled" };

export interface GuardianLink {
  /** Whether the command runs in the process group of this process, so that Ctrl-Z suspends both. */
  readonly sharesTerminal: boolean;
  /** Resolves when the guardian can start a command. */
  readonly ready: Promise<void>;
  readonly start: (options: StartOptions) => void;
  readonly setDeadline: (deadlineNs: bigint) => void;
  readonly forward: (signal: ForwardedSignal) => void;
  /** Sends SIGTERM to all processes, and SIGKILL after the grace. If the guardian does not, this side does. */
  readonly terminate: (graceMs: number) => void;
  /** Kills all processes at once, and the guardian too: it should have stopped them before. */
  readonly kill: () => void;
  readonly outcome: Promise<Outcome>;
  /** Resolves with the names of processes that SIGKILL does not end. `outcome` still waits for them. */
  readonly survivors: Promise<string>;
  /** The reason why processes of the command may have been missed; null if none can have been. */
  readonly blindSpot: () => string | null;
  /** Closes the connection. A guardian without a command then exits. */
  readonly disconnect: () => void;
}

/** The signals that end the wait for the lock, and that the caller forwards afterwards. */
export const interruptingSignals = (): readonly ForwardedSignal[] =>
  forwardedSignals.filter((signal) => signal !== "SIGHUP" || !inheritance().ignoresHangup);

/** How long after the grace this side waits for the guardian, which may itself be stopped. */
const guardianLateMs = 500;

/** How often this side checks the processes of the command after the guardian has ended. */
const pollMs = 5;
const survivorsPollMs = 100;

/** Throws if `run` cannot work in this process. */
export function checkSurroundings(): void {
  if (process.platform === "win32") {
    throw usageError("run does not work on Windows, where it could not stop its command; use WSL");
  }
  // Node.js cannot read such a variable, and aborts when it copies the environment for a thread.
  const unreadable = Object.getOwnPropertyNames(process.env).find(
    (name) => name.includes("\ufffd") && process.env[name] === undefined,
  );
  if (unreadable !== undefined) throw usageError(`the name of the variable ${escaped(unreadable)} is not UTF-8`);
}

/**
 * `subreaper` is the result of `becomeSubreaper`. A subreaper inherits the processes of a killed guardian. It must
 * start no other child, because all its descendants count as processes of the command.
 */
export function startGuardian(
  graceMs: number,
  onLingering: (names: string) => void = () => undefined,
  subreaper: Subreaper | string = "this process is not a subreaper",
): GuardianLink {
  const setup = newSetup();
  const child = spawnGuardian(setup);
  const socket = child.stdio[setup.socket] as Socket;
  const send = (message: ToGuardian) => void (socket.writable && socket.write(toLine(message)));
  const ready = newDeferred<void>();
  const outcome = newDeferred<Outcome>();
  const survivors = newDeferred<string>();
  let group: number | null = null;
  /** The command itself, as far as /proc shows it; null before it has started. */
  let command: ProcessEntry[] | null = null;
  let blindSpot: string | null = null;
  /** The session of the command, once its daemons are left alone. */
  let session: number | null = null;
  let isFinished = false;
  /** The processes of the command, once this side has to stop them. */
  let inherited: Processes | null = null;
  let deadlineNs = 0n;
  let marginNs = 0n;
  const lastResorts: NodeJS.Timeout[] = [];
  const forwarded: ForwardedSignal[] = [];
  /** Null unless a process that the command has left may have failed. */
  let signalsRead: number | null = null;
  const finish = (result: Outcome) => {
    isFinished = true;
    lastResorts.forEach(clearTimeout);
    if (result.type !== "gone" || signalsRead === null) outcome.resolve(result);
    else void withUnreadSignal(result, forwarded, signalsRead).then(outcome.resolve);
  };
  onMessages<FromGuardian>(socket, (message) => {
    if (message.type === "ready") ready.resolve();
    else if (message.type === "started") {
      blindSpot = message.blindSpot;
      group = setup.sharesTerminal ? null : message.pid;
      command = [readProcess(message.pid) ?? []].flat();
    } else if (message.type === "interrupted") passOnInterrupt();
    else if (message.type === "groupEnded") group = null;
    else if (message.type === "daemonsLeft") session = message.session;
    else if (message.type === "othersFailed") signalsRead = message.signalsRead;
    else if (message.type === "lingering") onLingering(message.names);
    else if (message.type === "survivors") {
      // The guardian is not late: it does all that can be done.
      lastResorts.forEach(clearTimeout);
      survivors.resolve(message.names);
    } else if (message.type !== "terminating") finish(message);
  });
  const guardianPid = () => (child.exitCode === null && child.signalCode === null ? (child.pid ?? null) : null);
  const allInherited = (): Processes => {
    if (typeof subreaper !== "string") return adoptedProcesses(subreaper, () => [guardianPid()]);
    blindSpot ??= subreaper;
    const pid = guardianPid();
    return visibleProcesses(group, [
      ...(command ?? []),
      ...(pid !== null && hasProcessTable() ? descendantsOf(pid) : []),
    ]);
  };
  const inherit = (): Processes =>
    session === null ? allInherited() : withoutDaemons(allInherited(), { session, guardian: child.pid });
  let graceEndNs: bigint | null = null;
  const killNow = () => {
    if (isFinished) return;
    graceEndNs = 0n;
    inherited ??= inherit();
    child.kill("SIGKILL");
    inherited.signal("SIGKILL");
  };
  // After a suspension, timers run before the messages are read, which may say that the daemons are left alone.
  const kill = () => void setImmediate(killNow);
  const onGuardianExit = async (error?: Error) => {
    ready.reject(error ?? new Error("the guardian process of the command has ended"));
    if (isFinished) return;
    inherited ??= inherit();
    graceEndNs ??= nowNs() + toNs(graceMs);
    const isGraceOver = () => nowNs() >= (graceEndNs ?? 0n) || nowNs() >= deadlineNs - marginNs;
    await stop(inherited, isGraceOver, survivors.resolve);
    finish({ type: "guardianKilled" });
  };
  // Prevents an unhandled rejection if the caller no longer waits for the guardian.
  ready.promise.catch(() => undefined);
  socket.on("error", () => undefined);
  // All messages have been read then, and the children of the guardian have their new parent.
  child.once("close", () => void onGuardianExit());
  child.once("error", (error) => void onGuardianExit(error));
  const forward = (signal: ForwardedSignal) => {
    forwarded.push(signal);
    if (inherited === null || isFinished) send({ type: "signal", signal, isEarly: command === null });
    else inherited.signal(signal);
  };
  // Under nohup, a command can still install a handler, for example for a reload.
  if (setup.ignoresHangup) process.on("SIGHUP", () => forward("SIGHUP"));
  return {
    sharesTerminal: setup.sharesTerminal,
    ready: ready.promise,
    start: (options) => {
      deadlineNs = BigInt(options.deadlineNs);
      marginNs = toNs(options.marginMs);
      const [command, env] = [originalArguments(options.command), originalVariables(options.env)];
      send({ type: "start", options: { ...options, command, env } });
    },
    setDeadline: (next) => {
      if (next > deadlineNs) deadlineNs = next;
      send({ type: "deadline", deadlineNs: String(next) });
    },
    forward,
    terminate: (ms) => {
      if (isFinished) return;
      send({ type: "terminate", graceMs: ms });
      lastResorts.push(setTimeout(kill, inherited === null ? ms + guardianLateMs : ms));
    },
    kill,
    outcome: outcome.promise,
    survivors: survivors.promise,
    blindSpot: () => blindSpot,
    disconnect: () => void socket.destroy(),
  };
}

/** A signal to this process and to those of the command can end them before the guardian hears of it. */
async function withUnreadSignal(gone: Gone, forwarded: readonly ForwardedSignal[], signalsRead: number): Promise<Gone> {
  // A signal that this process has had reaches its listeners in this turn of the event loop, or in the next.
  await nextTurn();
  await nextTurn();
  const lateSignal = forwarded.slice(signalsRead).at(-1);
  return lateSignal === undefined ? gone : { ...gone, lateSignal };
}

interface Deferred<Value> {
  readonly promise: Promise<Value>;
  readonly resolve: (value: Value) => void;
  readonly reject: (error: Error) => void;
}

function newDeferred<Value>(): Deferred<Value> {
  let resolve: (value: Value) => void = () => undefined;
  let reject: (error: Error) => void = () => undefined;
  const promise = new Promise<Value>((onValue, onError) => {
    resolve = onValue;
    reject = onError;
  });
  return { promise, resolve, reject };
}

function newSetup(): Setup {
  const { descriptors, ignoresHangup } = inheritance();
  let socket = 3;
  while (descriptors.includes(socket)) socket += 1;
  return { socket, descriptors, ignoresHangup, sharesTerminal: canShareTerminal() };
}

function spawnGuardian(setup: Setup): ChildProcess {
  // These are meant for the command, not for the guardian. They would slow down its start.
  const { NODE_OPTIONS: _options, NODE_EXTRA_CA_CERTS: _certificates, ...env } = process.env;
  // The first use of a stream makes its pipe non-blocking, for the command too. Starting a child undoes that.
  void [process.stdout, process.stderr];
  // The bundle of guardian.ts. An outer `run` recognizes a guardian by the end of this path.
  const program = fileURLToPath(new URL("../../commonjs/cli/run/guardian.js", import.meta.url));
  return spawn(process.execPath, [program, JSON.stringify(setup)], {
    detached: !setup.sharesTerminal,
    env,
    stdio: stdioWith([...setup.descriptors, setup.socket]).with(setup.socket, "pipe"),
  });
}

/** Sends SIGTERM, and SIGKILL after the grace. Resolves when all processes have ended. */
async function stop(
  processes: Processes,
  isGraceOver: () => boolean,
  onSurvivors: (names: string) => void,
): Promise<void> {
  processes.signal("SIGTERM");
  processes.signal("SIGCONT");
  let killedAtMs: number | null = null;
  let names: string | null = null;
  while (!processes.isGone()) {
    if (isGraceOver()) {
      processes.signal("SIGKILL");
      killedAtMs ??= performance.now();
      names ??= survivorsOf(processes, performance.now() - killedAtMs);
      if (names !== null) onSurvivors(names);
    }
    await pause(names === null ? pollMs : survivorsPollMs);
  }
}
