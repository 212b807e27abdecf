// Runs a worker thread: hosts its actors and serves the control interface to the main thread. An error is logged here,
// because only this thread knows which actor failed. Then the thread ends, and the supervisor stops the node.

import { workerData } from "node:worker_threads";
import type { Remote } from "comlink";
import { withPorts } from "../config/addresses.ts";
import type { Ports, Settings } from "../config/settings.ts";
import { type NodeControl, reachControl, type StartProblem, serveControl, type WorkerInit } from "./control.ts";
import { giveBackMemory } from "./give-back.ts";
import { exitCodes, StartError } from "./io-actor.ts";
import { openLog } from "./logger.ts";
import { type ActorRegistry, type Failure, type HostedThread, hostThread } from "./thread.ts";
import { machineClockwork } from "./timers.ts";

/** Called once, by the entry point of a worker. */
export function serveThread(offered: Partial<ActorRegistry>): void {
  const { thread: placed, settings: configured, threadPort, nodePort, ...shared } = workerData as WorkerInit;
  const { name: thread, actors, instance } = placed;
  const missing = actors.find((actor) => offered[actor] === undefined);
  if (missing !== undefined) throw new Error(`the entry point of the thread ${thread} lacks the actor ${missing}`);
  const registry = offered as ActorRegistry;
  const log = openLog(configured);
  const node: Remote<NodeControl> = reachControl<NodeControl>(nodePort);
  let host: HostedThread | null = null;
  // Loads the modules while the other threads start.
  for (const actor of actors) void registry[actor]();

  const fail = ({ actor, error, cause }: Failure): void => {
    log.fatal({ actor, thread, err: error }, "node stops: an actor failed");
    process.exit(cause === "io" ? exitCodes.io : exitCodes.broken);
  };
  // Errors outside of message processing come from callbacks of an I/O actor of this thread.
  process.on("uncaughtException", (error) => {
    log.fatal({ actors, thread, err: error }, "node stops: uncaught exception");
    process.exit(exitCodes.broken);
  });

  async function start(known: Ports): Promise<Ports | StartProblem> {
    const settings = withPorts(configured, known);
    const ofNode = {
      inspectNode: (except?: readonly string[]) => node.inspectNode(except),
      nodeStarted: () => node.nodeStarted(),
      setLogLevel: (level: Settings["logLevel"]) => node.setLogLevel(level),
    };
    const own = { registry, settings, actors, instance, ...shared };
    host = hostThread({ ...own, clockwork: machineClockwork, log, fail, ...ofNode });
    try {
      const ports = await host.start();
      giveBackMemory(actors, settings.config.node.electionMsMin);
      return ports;
    } catch (error) {
      if (error instanceof StartError) return { message: error.message, exitCode: error.exitCode };
      throw error;
    }
  }

  serveControl(
    {
      start,
      ready: async () => host?.ready(),
      shed: async (spanMs) => host?.shed(spanMs) ?? false,
      stop: async (actor) => host?.stop(actor),
      end: () => process.exit(0),
      inspect: () => host?.inspect() ?? {},
      setLogLevel: (level) => {
        log.level = level;
      },
      health: () => undefined,
    },
    threadPort,
  );
}
