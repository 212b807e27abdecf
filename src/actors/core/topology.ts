// The channels without their messages, for the ports of the host and the queues of the simulator. A test checks that
// docs/internals/ARCHITECTURE.md shows the same channels.

import { type ActorName, type Channels, channelMessages } from "./messages.ts";

export const actorNames = Object.keys(channelMessages) as ActorName[];

/** Every channel, as [sender, receiver]. */
export const channels: readonly (readonly [from: ActorName, to: ActorName])[] = actorNames.flatMap((from) =>
  (Object.keys(channelMessages[from]) as ActorName[]).map((to) => [from, to] as const),
);

/**
 * The messages that no client is waiting for, by sender and receiver. A host may keep them back for a moment, so that
 * they share a wake-up and a flush with later ones.
 */
export const mayLinger = {
  gateway: {
    raft: (message: Channels["gateway"]["raft"]): boolean => message.type === "propose" && message.joinsQueue === true,
  },
  raft: {
    lock: (message: Channels["raft"]["lock"]): boolean => message.type === "apply" && message.audience === "none",
  },
};
