// Creates the worker threads of a node and connects them. Every channel of the topology between two threads becomes one
// MessageChannel whose ends are given to the two workers, so the main thread gets only its own messages.

import { getHeapStatistics, setFlagsFromString } from "node:v8";
import { MessageChannel, type MessagePort, Worker } from "node:worker_threads";
import type { Remote } from "comlink";
import type { Logger } from "pino";
import type { Inbox } from "../actors/core/actor.ts";
import type { ActorName, Channels } from "../actors/core/messages.ts";
import { channels } from "../actors/core/topology.ts";
import type { Ports, Settings } from "../config/settings.ts";
import { newBatchTimes } from "./batch-times.ts";
import { codecOf } from "./codec/channels.ts";
import {
  mergeInspections,
  type NodeControl,
  type NodeInspection,
  reachControl,
  type StartProblem,
  serveControl,
  type ThreadControl,
  type WorkerInit,
} from "./control.ts";
import type { WatchedThread } from "./health-watch.ts";
import { collectorFlags, youngHeapMebibytes } from "./heaps.ts";
import { StartError } from "./io-actor.ts";
import { compilerFlag } from "./late-optimization.ts";
import { problemWith, type ReservedPort, reservePort } from "./listen.ts";
import { shareFileBudget } from "./open-files.ts";
import { openOutbox, type Post, takeMessages } from "./outbox.ts";
import { type HostedActor, type PlacedThread, threadsOf } from "./placement.ts";
import type { ChannelEnd } from "./thread.ts";

interface Thread extends PlacedThread, WatchedThread {
  readonly worker: Worker;
  readonly control: Remote<ThreadControl>;
  readonly ended: Promise<void>;
}

/** The unexpected end of a thread. */
export interface WorkerExit {
  readonly thread: string;
  readonly exitCode: number;
  /** The uncaught error, if the thread itself could not log it. */
  readonly error: Error | null;
}

/** The supervisor has no timers. */
export type SupervisorMessage = Exclude<Inbox<"supervisor">, { type: "timeout" }>;

export interface Threads {
  readonly all: readonly Thread[];
  /** Starts the actors. Resolves with the problems that prevent it, and the real ports if there are none. */
  readonly start: () => Promise<{ readonly problems: readonly StartProblem[]; readonly ports: Ports }>;
  /** Resolves when the node can serve clients for the first time. */
  readonly ready: () => Promise<unknown>;
  /** See `IoActor.shed`. */
  readonly shed: (spanMs: number) => Promise<boolean>;
  /** Stops all instances of an I/O actor. */
  readonly stop: (actor: HostedActor) => Promise<void>;
  /** Sends a message from the supervisor to all instances of an actor. */
  readonly post: <To extends keyof Channels["supervisor"]>(to: To, message: Channels["supervisor"][To]) => void;
  readonly inspect: () => Promise<NodeInspection>;
  /** Ends all threads, even if they are busy. */
  readonly end: () => Promise<void>;
}

interface SpawnOptions {
  readonly settings: Settings;
  /** The file that the worker of a thread runs; it calls `serveThread`. */
  readonly entry: (thread: string) => URL;
  /** The log of the main thread. */
  readonly log: Logger;
  readonly onExit: (exit: WorkerExit) => void;
  /** Receives the messages to the supervisor, until `end` is called. */
  readonly onMessage: (message: SupervisorMessage) => void;
  /** How long a thread may take to end by itself before it is terminated. */
  readonly exitMsMax: number;
}

/** Creates the threads. Their actors do not run before `start` is called. */
export function spawnThreads(options: SpawnOptions): Threads {
  const { settings, entry, log, onExit, onMessage, exitMsMax } = options;
  let ending = false;
  const started = Promise.withResolvers<void>();
  const nodeControl: NodeControl = {
    inspectNode: inspect,
    nodeStarted: () => started.promise,
    setLogLevel,
  };
  const batchTimes = newBatchTimes();
  const placed = threadsOf(settings);
  const { ends, own } = connectThreads(placed);
  shareFileBudget(settings);
  const all = placed.map(spawnWorker);

  function spawnWorker(thread: PlacedThread): Thread {
    const { name } = thread;
    const ownEnds = ends.get(name) as ChannelEnd[];
    const toThread = new MessageChannel();
    const toNode = new MessageChannel();
    const controlPorts = { threadPort: toThread.port2, nodePort: toNode.port2 };
    const progress = new Int32Array(new SharedArrayBuffer(4));
    const init: WorkerInit = { thread, settings, channels: ownEnds, batchTimes, progress, ...controlPorts };
    const transferList = [...Object.values(controlPorts), ...ownEnds.map((end) => end.port)];
    const maxYoungGenerationSizeMb = youngHeapMebibytes(thread.actors, settings.memory.heapBytes);
    // Node.js sizes a heap by the limit that it has detected. Its option --max-old-space-size overrides this one.
    const isHeapLowered = settings.memory.heapBytes < getHeapStatistics().heap_size_limit;
    const maxOldGenerationSizeMb = Math.floor(settings.memory.heapBytes / 2 ** 20);
    const resourceLimits = { maxYoungGenerationSizeMb, ...(isHeapLowered && { maxOldGenerationSizeMb }) };
    const worker = new Worker(entry(thread.instance === 0 ? name : "clients"), {
      name,
      workerData: init,
      transferList,
      resourceLimits,
      // Node.js crashes when it makes this copy itself, and the name of a variable is not UTF-8.
      env: { ...process.env },
    });
    let error: Error | null = null;
    worker.on("error", (cause) => {
      error = cause as Error;
    });
    const ended = new Promise<void>((resolve) => {
      worker.on("exit", (exitCode) => {
        resolve();
        if (!ending) onExit({ thread: name, exitCode, error });
      });
    });
    serveControl(nodeControl, toNode.port1);
    const control = reachControl<ThreadControl>(toThread.port1);
    const ping: Thread["ping"] = (onResponse) => void control.health().then(onResponse);
    return { ...thread, worker, control, ended, ping, progress: () => Atomics.load(progress, 0) };
  }

  async function inspect(except: readonly string[] = []): Promise<NodeInspection> {
    const parts = await Promise.all(all.map(({ name, control }) => (except.includes(name) ? {} : control.inspect())));
    return mergeInspections(parts);
  }

  async function setLogLevel(level: Settings["logLevel"]): Promise<void> {
    log.level = level;
    await Promise.all(all.map(({ control }) => control.setLogLevel(level)));
  }

  const outbox = openOutbox();
  const routes: { readonly to: ActorName; readonly post: Post<{ readonly type: string }> }[] = [];
  for (const { from, to, isSender, port } of own) {
    const codec = codecOf(from, to);
    if (isSender) routes.push({ to, post: outbox.open(port, codec) });
    else takeMessages({ port, codec }, receive);
  }

  function receive(messages: readonly unknown[]): void {
    for (const message of messages) if (!ending) onMessage(message as SupervisorMessage);
  }

  async function start(): ReturnType<Threads["start"]> {
    const problems: StartProblem[] = [...(await portProblems(settings))];
    if (problems.length > 0) return { problems, ports: {} };
    const grpc = await reserveGrpcPort(settings);
    if (grpc instanceof StartError) return { problems: [grpc], ports: {} };
    // After a change of its flags, V8 rejects the bytecode of Node's own modules. So the threads load them first.
    await Promise.all(all.map(({ control }) => control.health()));
    setFlagsFromString(`${collectorFlags} ${compilerFlag}`);
    let ports: Ports = { grpc: grpc.port };
    const startAll = async (threads: readonly Thread[]): Promise<void> => {
      for (const result of await Promise.all(threads.map(({ control }) => control.start(ports)))) {
        if ("exitCode" in result) problems.push(result);
        else ports = { ...ports, ...result };
      }
    };
    const serving = all.filter(({ actors }) => actors.includes("clients"));
    const listening = startAll(serving).finally(grpc.release);
    // `peers` tells these ports to other nodes.
    if (grpc.port === 0 || settings.httpAddress.port === 0) await listening;
    await Promise.all([listening, startAll(all.filter((thread) => !serving.includes(thread)))]);
    if (problems.length === 0) started.resolve();
    return { problems, ports };
  }

  return {
    all,
    start,
    ready: () => Promise.all(all.map(({ control }) => control.ready())),
    shed: async (spanMs) => {
      const hosts = all.filter(({ actors }) => actors.includes("clients"));
      return (await Promise.all(hosts.map(({ control }) => control.shed(spanMs)))).includes(true);
    },
    stop: async (actor) => {
      const hosts = all.filter(({ actors }) => actors.includes(actor));
      await Promise.all(hosts.map(({ control }) => control.stop(actor)));
    },
    post: (to, message) => {
      for (const route of routes) if (route.to === to) route.post(message);
    },
    inspect,
    end: async () => {
      ending = true;
      // A thread that does not react is terminated below.
      for (const { control } of all) void control.end();
      let timer: NodeJS.Timeout | undefined;
      const late = new Promise<void>((resolve) => {
        timer = setTimeout(resolve, exitMsMax);
      });
      await Promise.race([Promise.all(all.map(({ ended }) => ended)), late]);
      clearTimeout(timer);
      await Promise.all(all.map((thread) => thread.worker.terminate()));
    },
  };
}

/** Checked first, so that a node whose port is in use does not change its data. */
async function portProblems({ grpcAddress, httpAddress, regionAddress }: Settings): Promise<readonly StartError[]> {
  const problems = await Promise.all([
    problemWith(grpcAddress, "GRPC_PORT"),
    problemWith(httpAddress, "HTTP_PORT"),
    problemWith(regionAddress, "REGION_PORT"),
  ]);
  return problems.filter((problem) => problem !== null);
}

/** Only several I/O threads need a reservation: a single one opens the port itself. */
async function reserveGrpcPort({ grpcAddress, ioThreads }: Settings): Promise<ReservedPort | StartError> {
  if (ioThreads === 1) return { port: grpcAddress.port, release: () => undefined };
  return reservePort(grpcAddress, "GRPC_PORT").catch((error: StartError) => error);
}

/** Creates the channels between threads. Returns the ends for each thread, and those that the main thread keeps. */
export function connectThreads(threads: readonly PlacedThread[]): {
  ends: Map<string, ChannelEnd[]>;
  own: ChannelEnd[];
} {
  const ends = new Map(threads.map(({ name }) => [name, [] as ChannelEnd[]]));
  const own: ChannelEnd[] = [];
  /** The ends of each thread that hosts an instance of the actor. */
  const endsOf = (actor: ActorName): ChannelEnd[][] =>
    actor === "supervisor"
      ? [own]
      : threads.flatMap(({ name, actors }) => (actors.includes(actor) ? [ends.get(name) as ChannelEnd[]] : []));
  for (const [from, to] of channels) {
    for (const sender of endsOf(from)) {
      for (const receiver of endsOf(to)) {
        if (sender === receiver) continue;
        const { port1, port2 }: { port1: MessagePort; port2: MessagePort } = new MessageChannel();
        sender.push({ from, to, isSender: true, port: port1 });
        receiver.push({ from, to, isSender: false, port: port2 });
      }
    }
  }
  return { ends, own };
}
