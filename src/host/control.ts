// The control plane between the main thread and the workers, over comlink: start, stop, inspect and health. It is slow
// and used rarely. Actors communicate through channels instead (see outbox.ts).

import type { MessagePort } from "node:worker_threads";
import { type Endpoint, expose, type Remote, wrap } from "comlink";
import type { Inspection } from "../actors/core/actor.ts";
import type { Ports, Settings } from "../config/settings.ts";
import type { HostedActor, PlacedThread } from "./placement.ts";
import type { ChannelEnd } from "./thread.ts";

/** The state that each actor of a node reports for metrics, by actor. */
export type NodeInspection = Readonly<Record<string, Inspection>>;

/** The procedures of a worker that the main thread calls. */
export interface ThreadControl {
  /**
   * Starts the actors of this worker. Returns the ports that they have opened, or the reason why they cannot start.
   * `known` replaces the ports of the settings, which may be 0.
   */
  readonly start: (known: Ports) => Promise<Ports | StartProblem>;
  /** See `IoActor.ready`. */
  readonly ready: () => Promise<void>;
  /** See `IoActor.shed`. */
  readonly shed: (spanMs: number) => Promise<boolean>;
  /** Stops an actor that does I/O. */
  readonly stop: (actor: HostedActor) => Promise<void>;
  /** Ends the thread immediately. The call never returns a result. */
  readonly end: () => void;
  readonly inspect: () => NodeInspection;
  /** Only shows that the thread responds. */
  readonly health: () => void;
  readonly setLogLevel: (level: Settings["logLevel"]) => void;
}

/** The procedures of the main thread that workers call. */
export interface NodeControl {
  /** Collects the state of the actors of all workers, except for the named threads. */
  readonly inspectNode: (except?: readonly string[]) => Promise<NodeInspection>;
  /** Resolves when all actors have started. */
  readonly nodeStarted: () => Promise<void>;
  /** Resolves when all threads use this level. */
  readonly setLogLevel: (level: Settings["logLevel"]) => Promise<void>;
}

/** The contents of a `StartError`. An error would lose its exit code when it is sent to another thread. */
export interface StartProblem {
  readonly message: string;
  readonly exitCode: number;
}

/** The `workerData` of a new worker. */
export interface WorkerInit {
  readonly thread: PlacedThread;
  readonly settings: Settings;
  /** The worker's ends of its channels. They are passed before any actor starts, so no message can be lost. */
  readonly channels: readonly ChannelEnd[];
  readonly batchTimes: SharedArrayBuffer;
  /** Shared memory in which the worker counts its messages. */
  readonly progress: Int32Array;
  /** The port at which the worker serves its `ThreadControl`. */
  readonly threadPort: MessagePort;
  /** The port at which the worker calls the `NodeControl`. */
  readonly nodePort: MessagePort;
}

/** Serves `control` at `port`. */
export const serveControl = (control: ThreadControl | NodeControl, port: MessagePort): void =>
  expose(control, port as unknown as Endpoint);

/** The control served at the other end of `port`. Keep a reference: comlink closes the port when it is collected. */
export const reachControl = <Control extends ThreadControl | NodeControl>(port: MessagePort): Remote<Control> =>
  wrap<Control>(port as unknown as Endpoint);

/**
 * The reports of all threads as one. The numbers of an actor with several instances are added up, except for times,
 * whose keys end with `At`: the latest counts.
 */
export function mergeInspections(parts: readonly NodeInspection[]): NodeInspection {
  const node: Record<string, Record<string, Inspection[string]>> = {};
  for (const [actor, inspection] of parts.flatMap((part) => Object.entries(part))) {
    node[actor] ??= {};
    for (const [key, value] of Object.entries(inspection)) node[actor][key] = merge(key, node[actor][key], value);
  }
  return node;
}

export const isNumbers = (value: Inspection[string]): value is readonly number[] =>
  typeof value === "object" && typeof value[0] === "number";

function merge(key: string, total: Inspection[string], value: Inspection[string]): Inspection[string] {
  if (typeof total === "number" && typeof value === "number")
    return key.endsWith("At") ? Math.max(total, value) : total + value;
  if (isNumbers(total) && isNumbers(value)) return total.map((one, index) => one + (value[index] ?? 0));
  return value;
}
