// Judges the threads of a node by their health checks. A thread is *silent* during a check if it neither answers it nor
// handles any message, so a thread that works through a backlog is not. Checks are counted instead of time, because a
// suspended process would otherwise blame its threads when it resumes.
//
// A thread that is silent for 1.5 to 2 seconds is hung, even if it is busy with one long step. The node is then not
// ready, and `/readyz` names the thread. If the thread is needed for renewals, a leader transfers its leadership, and
// the node still votes, but does not campaign. While `clients` hangs, no scrape succeeds, so only the counter of hangs
// shows it afterwards. If it hangs until the node exits, Prometheus reports only that the node is down.

import type { Logger } from "pino";
import type { ThreadHealth } from "../actors/core/messages.ts";
import type { HostedActor, PlacedThread } from "./placement.ts";

export const healthMs = 500;
/**
 * A thread is late one check before it is hung. So if the same work blocks all nodes, the followers decline the
 * leadership before the leader offers it. With its defaults, `lockmgr run` survives less than 3 s without a leader.
 */
const silentUntil = { late: 2, hung: 3 };
/** A thread stays late for this many checks, because the leader may need a little longer for the same work. */
const lateChecks = 4;
/** A thread that misses this many checks in a row stops the node, even if it is not silent. */
const missedMax = 60_000 / healthMs;
/** A leader needs these for every renewal. */
const servingActors: readonly HostedActor[] = ["clients", "lock", "lease"];

export interface WatchedThread extends Pick<PlacedThread, "name" | "actors"> {
  readonly ping: (onResponse: () => void) => void;
  /** Changes whenever the thread handles a message. */
  readonly progress: () => number;
}

interface Listener {
  readonly log: Pick<Logger, "warn" | "info">;
  readonly onHealth: (health: ThreadHealth) => void;
  readonly onHungThreads: (names: readonly string[]) => void;
  readonly onStuck: (name: string) => void;
}

interface Watch {
  readonly thread: WatchedThread;
  progress: number;
  missed: number;
  /** The silent checks in a row. */
  silent: number;
  /** For how many checks it still counts as late. */
  late: number;
  isHung: boolean;
}

/** Returns the function to call every `healthMs`. */
export function newHealthCheck(threads: readonly WatchedThread[], listener: Listener): () => void {
  const watches = threads.map(
    (thread): Watch => ({ thread, progress: 0, missed: 0, silent: 0, late: 0, isHung: false }),
  );
  // If the thread of Raft hangs, the other nodes notice that themselves.
  const serving = watches.filter(
    ({ thread: { actors } }) => !actors.includes("raft") && servingActors.some((actor) => actors.includes(actor)),
  );
  let reported: ThreadHealth = "responsive";

  function report(): void {
    const isLate = serving.some(({ late }) => late > 0);
    const health = serving.some(({ isHung }) => isHung) ? "hung" : isLate ? "late" : "responsive";
    if (health !== reported) listener.onHealth(health);
    reported = health;
  }

  function setHung(watch: Watch, isHung: boolean): void {
    if (watch.isHung === isHung) return;
    watch.isHung = isHung;
    report();
    listener.onHungThreads(watches.filter((each) => each.isHung).map(({ thread }) => thread.name));
    if (isHung) listener.log.warn({ thread: watch.thread.name }, "thread does not respond");
    else listener.log.info({ thread: watch.thread.name }, "thread responds again");
  }

  function check(watch: Watch): void {
    const progress = watch.thread.progress();
    watch.silent = watch.missed > 0 && progress === watch.progress ? watch.silent + 1 : 0;
    watch.progress = progress;
    watch.late = watch.silent >= silentUntil.late ? lateChecks : Math.max(0, watch.late - 1);
    if (watch.silent === silentUntil.hung) setHung(watch, true);
    if (watch.missed === missedMax) listener.onStuck(watch.thread.name);
    if (watch.missed++ > 0) return;
    watch.thread.ping(() => {
      watch.missed = 0;
      setHung(watch, false);
    });
  }

  return () => {
    for (const watch of watches) check(watch);
    report();
  };
}
