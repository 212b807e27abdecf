// The main thread of a node. It starts the worker threads, stops them in order after a signal, and stops the node at
// once if one of them fails. A failed thread is never restarted: the process ends, and a service manager starts it
// again. Only after a `Discovery` do all threads start again in this process.
//
// After SIGTERM or SIGINT, the node logs `stopping`, transfers its leadership, rejects new requests, finishes those in
// progress, logs `stopped`, and exits with 0. A second signal stops it immediately. SIGHUP stops it only if its
// standard output is a terminal. A member of a cluster that has many sessions first ends them gradually
// (`shedding.ts`). Meanwhile it is not ready, and refuses new gRPC connections.

import { isatty } from "node:tty";
import type { Logger } from "pino";
import type { Discovery } from "../actors/core/messages.ts";
import { between, type Instant } from "../actors/core/scalars.ts";
import type { Ports, Settings } from "../config/settings.ts";
import type { StartProblem } from "./control.ts";
import { healthMs, newHealthCheck } from "./health-watch.ts";
import { exitCodes, StartError } from "./io-actor.ts";
import { openLog } from "./logger.ts";
import { type SupervisorMessage, spawnThreads, type Threads, type WorkerExit } from "./spawn.ts";
import { flushLog, printError } from "./standard-streams.ts";
import { now } from "./timers.ts";

/** How long a clean stop waits for requests in progress, and then for their records. */
const drainMsMax = 5_000;
/** The part of that time in which a node with many sessions ends them. */
const shedMsMax = 4_000;
/** How long an I/O actor may take to stop. */
const stopMsMax = 10_000;
/**
 * Under npm, Ctrl-C arrives twice: from the terminal, and forwarded by npm. A second signal within this time counts as
 * the same one.
 */
const sameSignalMs = 2_000;

const signalExitCodes = { SIGHUP: 129, SIGINT: 130, SIGTERM: 143 } as const;
type Signal = keyof typeof signalExitCodes;

/** The clock and the timeouts of a stop. Tests override them so that they do not depend on the speed of the machine. */
export interface Timing {
  /** The clock that detects duplicate signals. */
  readonly now: () => Instant;
  /** How long a thread may take to end by itself before it is terminated. */
  readonly exitMsMax: number;
  /** How long threads may take to end before the process is killed. */
  readonly endMsMax: number;
}

const defaultTiming: Timing = { now, exitMsMax: 5_000, endMsMax: 10_000 };

interface NodeOptions {
  readonly settings: Settings;
  /** The file that the worker of a thread runs. */
  readonly entry: (thread: string) => URL;
  readonly log: Logger;
  readonly timing?: Timing;
  /** The settings with which the node starts again. Throws a `StartError` if it must end. */
  readonly settingsAfter?: (discovery: Discovery, last: Settings) => Settings;
}

export interface StartedNode {
  readonly ports: Ports;
  /** Resolves when the node can serve clients for the first time. */
  readonly ready: () => Promise<unknown>;
}

/** Starts a node, and ends the process after a signal or a failure. Resolves when the node accepts requests. */
export async function runNode(options: NodeOptions): Promise<StartedNode> {
  const { entry, timing = defaultTiming, settingsAfter = (_, last) => last } = options;
  let { settings, log } = options;
  let phase: "starting" | "running" | "restarting" | "stopping" | "ending" = "starting";
  let stoppingSince = timing.now();
  let stopWatching = (): void => undefined;
  const awaited: AwaitedResponses = new Map();
  const spawn = (): Threads => spawnThreads({ settings, entry, log, onExit, onMessage, exitMsMax: timing.exitMsMax });
  let threads = spawn();

  function end(exitCode: number): void {
    if (phase === "ending") return;
    phase = "ending";
    const force = (): void => endByForce(exitCode);
    setTimeout(force, timing.endMsMax);
    threads.end().then(() => process.exit(exitCode), force);
  }

  function crash(error: unknown, message: string, details: object = {}): void {
    if (phase === "ending") return;
    log.fatal({ actor: "supervisor", ...details, err: error }, `node stops: ${message}`);
    end(exitCodes.broken);
  }

  function onExit({ thread, exitCode, error }: WorkerExit): void {
    const isExplained = error === null && (exitCode === exitCodes.broken || exitCode === exitCodes.io);
    if (isExplained) end(exitCode);
    else crash(error ?? undefined, "a thread ended unexpectedly", { thread, threadExitCode: exitCode });
  }

  function onMessage(message: SupervisorMessage): void {
    switch (message.type) {
      case "transferSettled":
      case "drained":
      case "flush":
        return awaited.get(message.type)?.();
      case "otherCluster":
      case "stillMember":
      case "otherRegions":
        return onDiscovery(message);
    }
    message satisfies never;
  }

  function onSignal(signal: Signal): void {
    if (phase === "ending") return;
    if (phase === "stopping") {
      if (between(stoppingSince, timing.now()) < sameSignalMs) return;
      log.warn({ signal }, "second signal: stopping immediately");
      end(signalExitCodes[signal]);
      return;
    }
    const serving = phase === "running";
    const isRestarting = phase === "restarting";
    phase = "stopping";
    stoppingSince = timing.now();
    log.info({ signal }, "stopping");
    // The threads are already stopping.
    if (isRestarting) return;
    stopCleanly({ threads, settings, log, awaited, serving }).then(
      () => {
        log.info("stopped");
        end(0);
      },
      (error) => crash(error, "clean stop failed"),
    );
  }

  function onDiscovery(discovery: Discovery): void {
    restart(discovery).catch((error) =>
      error instanceof StartError ? refuse([error]) : crash(error, "cannot start again"),
    );
  }

  async function restart(discovery: Discovery): Promise<void> {
    // Other threads may still be starting. The founding actor does not repeat a discovery.
    await starting;
    if (phase !== "running") return;
    const { type, ...details } = discovery;
    log.warn(details, discoveryMessages[type]);
    const next = settingsAfter(discovery, settings);
    phase = "restarting";
    stopWatching();
    await stopCleanly({ threads, settings, log, awaited, serving: false });
    if (!(await within(timing.endMsMax, threads.end()))) return crash(undefined, "its threads do not end");
    if (phase !== "restarting") return end(0);
    phase = "starting";
    settings = next;
    log = openLog(settings);
    threads = spawn();
    starting = start();
    log.info({ ports: await starting }, "started again");
  }

  /** Never resolves if the node does not start. */
  async function start(): Promise<Ports> {
    const { problems, ports } = await threads.start();
    if (phase !== "starting") return new Promise(() => undefined);
    if (problems.length > 0) return refuse(problems);
    phase = "running";
    stopWatching = watchHealth(threads, log, (thread) => crash(undefined, "a thread does not respond", { thread }));
    return ports;
  }

  async function refuse(problems: readonly StartProblem[]): Promise<never> {
    // Several threads can have the same problem, for example an invalid certificate.
    for (const message of new Set(problems.map((problem) => problem.message))) printError(message);
    phase = "stopping";
    await stopCleanly({ threads, settings, log, awaited, serving: false });
    end(problems[0]?.exitCode ?? exitCodes.broken);
    return new Promise(() => undefined);
  }

  process.on("uncaughtException", (error) => crash(error, "uncaught exception"));
  process.on("SIGINT", onSignal).on("SIGTERM", onSignal);
  // Node.js undoes nohup. Without a terminal that could hang up, the signal comes from a logout or a log rotation.
  process.on("SIGHUP", isatty(1) ? onSignal : (signal) => log.info({ signal }, "signal ignored"));
  let starting = start();
  return { ports: await starting, ready: () => threads.ready() };
}

const discoveryMessages: Readonly<Record<Discovery["type"], string>> = {
  otherCluster:
    "another cluster names this node: it stops serving its own, and joins the other if nothing was written here",
  stillMember: "this node was restored from a backup, but a cluster with a leader counts it as a member",
  otherRegions: "REGION_ID is not set: this node takes the region of the cluster if that has only one",
};

/** What to call when a response arrives. */
type AwaitedResponses = Map<"transferSettled" | "drained" | "flush", () => void>;

interface Stop {
  readonly threads: Threads;
  readonly settings: Settings;
  readonly log: Logger;
  readonly awaited: AwaitedResponses;
  /** Whether the node has been serving, so that it may be the leader and have requests in progress. */
  readonly serving: boolean;
}

async function stopCleanly({ threads, settings, log, awaited, serving }: Stop): Promise<void> {
  const transfer = async (): Promise<void> => {
    threads.post("raft", { type: "transferLeadership" });
    const transferred = new Promise<void>((resolve) => awaited.set("transferSettled", resolve));
    if (!(await within(2 * settings.config.node.electionMsMax, transferred))) log.warn("leadership transfer timed out");
  };
  if (serving) {
    await transfer();
    const shedAt = now();
    const shedding = threads.shed(shedMsMax);
    const hasShed = !(await within(shedMsMax, shedding)) || (await shedding);
    const leftMs = drainMsMax - Math.min(shedMsMax, between(shedAt, now()));
    // Another stopping node may have chosen this one meanwhile.
    if (hasShed) await transfer();
    threads.post("gateway", { type: "drain" });
    const drained = new Promise<void>((resolve) => awaited.set("drained", resolve));
    if (!(await within(leftMs, drained))) log.warn("some requests were still in progress when the node stopped");
    threads.post("lock", { type: "flush" });
    const flushed = new Promise<void>((resolve) => awaited.set("flush", resolve));
    if (!(await within(drainMsMax, flushed))) log.warn("flush of the history timed out");
  }
  for (const actor of ["clients", "peers", "history", "storage"] as const) {
    const stopped = await within(stopMsMax, threads.stop(actor));
    if (!stopped) log.warn({ actor }, "actor did not stop in time");
  }
}

/** Checks periodically that every thread responds. Returns a function that ends the checks. */
function watchHealth(threads: Threads, log: Logger, onStuck: (thread: string) => void): () => void {
  const check = newHealthCheck(threads.all, {
    log,
    onStuck,
    onHealth: (health) => threads.post("raft", { type: "threadHealth", health }),
    onHungThreads: (names) => threads.post("clients", { type: "hungThreads", names }),
  });
  const timer = setInterval(check, healthMs).unref();
  return () => clearInterval(timer);
}

/** Whether `work` ended within `ms`. */
async function within(ms: number, work: Promise<unknown>): Promise<boolean> {
  let timer: NodeJS.Timeout | undefined;
  const expiry = new Promise<false>((resolve) => {
    timer = setTimeout(() => resolve(false), ms);
  });
  try {
    return await Promise.race([work.then(() => true), expiry]);
  } finally {
    clearTimeout(timer);
  }
}

/**
 * Ends a process whose threads do not end. They can hang in the kernel, or in Node.js, which sometimes waits for its
 * compiler forever while a thread ends (nodejs/node#54918). Replacing the process ends all threads, and keeps the exit
 * code.
 */
function endByForce(exitCode: number): void {
  try {
    flushLog();
    // Windows lacks it.
    process.execve?.(process.execPath, [process.execPath, "--eval", `process.exit(${exitCode})`]);
  } finally {
    process.kill(process.pid, "SIGKILL");
    // The kernel ignores SIGKILL that process 1 sends to itself, but not an abort.
    process.abort();
  }
}
