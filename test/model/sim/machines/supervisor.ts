// The real health checks for the simulated nodes. A thread responds unless one of its actors is stalled.

import { healthMs, newHealthCheck } from "../../../../src/host/health-watch.ts";
import { threadsOf } from "../../../../src/host/placement.ts";
import type { Cluster } from "./cluster.ts";
import { isPaused, post, type SimNode } from "./node.ts";
import { scheduleIn } from "./schedule.ts";

const responseMs = 10;
const ignore = (): void => undefined;

/** Watches each node until it crashes. */
export function superviseAll({ nodes }: Cluster): void {
  for (const node of nodes.values()) supervise(node);
}

function supervise(node: SimNode): void {
  const { epoch, timetable, random } = node;
  const later = (span: number, run: () => void): void =>
    void scheduleIn(timetable, span, () => {
      if (node.epoch !== epoch) return;
      if (isPaused(node, "supervisor")) later(responseMs, run);
      else run();
    });
  const threads = threadsOf({ threads: "separate", ioThreads: 1 }).map((thread) => {
    const ping = (respond: () => void): void =>
      later(responseMs, () => (thread.actors.some((actor) => isPaused(node, actor)) ? ping(respond) : respond()));
    return { ...thread, ping, progress: () => 0 };
  });
  const check = newHealthCheck(threads, {
    log: { warn: ignore, info: ignore },
    onHealth: (health) => post(node, "supervisor", "raft", { type: "threadHealth", health }),
    onHungThreads: ignore,
    onStuck: (name) => {
      throw new Error(`the thread ${name} has stopped ${node.id}`);
    },
  });
  const tick = (): void => {
    check();
    later(healthMs, tick);
  };
  later(random.between(0, healthMs), tick);
}
