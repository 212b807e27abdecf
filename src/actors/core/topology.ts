// The channels without their messages, for the ports of the host and the queues of the simulator. A test checks that
// docs/internals/ARCHITECTURE.md shows the same channels.

import { type ActorName, type Channels, channelMessages, type RequestResult } from "./messages.ts";

export const actorNames = Object.keys(channelMessages) as ActorName[];

/** Every channel, as [sender, receiver]. */
export const channels: readonly (readonly [from: ActorName, to: ActorName])[] = actorNames.flatMap((from) =>
  (Object.keys(channelMessages[from]) as ActorName[]).map((to) => [from, to] as const),
);

/** A grant must not overtake its `queued`, so that may be kept back only if the grant is far off. */
const isFarBack = ({ result }: RequestResult): boolean => result.type === "queued" && result.position > 16;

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
  lock: {
    // A hand-over in a long queue: its grant also takes the direct way, and an alarm may always ring late.
    lease: (message: Channels["lock"]["lease"]): boolean =>
      message.type === "addRemainingTime"
        ? message.results.some(isFarBack) &&
          message.results.every((each) => isFarBack(each) || each.result.type === "granted")
        : message.type === "changed" &&
          message.changes.every(({ type }) => type === "alarmSet" || type === "alarmCancelled"),
  },
};
