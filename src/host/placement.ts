// The thread of each actor. Actors that exchange messages for every request and never compute for long share a thread.
// Actors that may block, or that must not be delayed, have their own.

import type { ActorName } from "../actors/core/messages.ts";
import type { Settings } from "../config/settings.ts";

/** An actor on a worker thread: every actor except the supervisor, which is the main thread. */
export type HostedActor = Exclude<ActorName, "supervisor">;

/** Actor → thread. */
type Placement = Readonly<Record<HostedActor, string>>;

// Threads and actors start in this order. A node can serve clients only when it has restored its lock table. `peers`
// starts before `storage`, because Raft tells it the members as soon as the log is loaded.
const separate: Placement = {
  peers: "consensus",
  founding: "consensus",
  raft: "consensus",
  storage: "consensus",
  lock: "lock",
  lease: "lease",
  region: "region",
  history: "region",
  clients: "clients",
  gateway: "clients",
};

const shared: Placement = {
  clients: "shared",
  gateway: "shared",
  peers: "shared",
  founding: "shared",
  raft: "shared",
  storage: "shared",
  lock: "shared",
  lease: "shared",
  region: "shared",
  history: "shared",
};

/** `separate` is for machines with several cores. With one core, messages between threads would only add cost. */
export const placements: Readonly<Record<Settings["threads"], Placement>> = { separate, shared };

/** A thread and its actors. */
export interface PlacedThread {
  readonly name: string;
  readonly actors: readonly HostedActor[];
  /** Which instance of its actors the thread hosts, from 0. Only `clients` has several, one for each I/O thread. */
  readonly instance: number;
}

/** The threads of a node. The instances of an actor are in order. */
export function threadsOf({ threads: kind, ioThreads }: Pick<Settings, "threads" | "ioThreads">): PlacedThread[] {
  const threads = new Map<string, HostedActor[]>();
  for (const [actor, thread] of Object.entries(placements[kind]) as [HostedActor, string][]) {
    const actors = threads.get(thread);
    if (actors === undefined) threads.set(thread, [actor]);
    else actors.push(actor);
  }
  const first = [...threads].map(([name, actors]) => ({ name, actors, instance: 0 }));
  const more = Array.from({ length: ioThreads - 1 }, (_, index) => index + 1);
  return [...first, ...more.map(placeClients)];
}

const placeClients = (instance: number): PlacedThread => ({
  name: `clients-${instance + 1}`,
  actors: ["clients"],
  instance,
});
