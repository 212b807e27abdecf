// The triggers of targeted faults: the message at which a fault strikes, such as a vote that is about to be flushed, an
// entry that was just appended, or a chunk of a snapshot; or any message, chosen by count.

import type {
  ActorName,
  Envelope,
  LeaseToRaft,
  RaftMessage,
  RaftToStorage,
} from "../../../../src/actors/core/messages.ts";
import type { Trigger } from "../plans/plan-shape.ts";

const messagesMax = 2000;

type Condition = (from: ActorName, to: ActorName, message: unknown) => boolean;

/** Whether a message to storage holds back a Raft message of this kind until it is flushed. */
function releases(input: unknown, is: (message: RaftMessage) => boolean): boolean {
  const stored = input as RaftToStorage;
  return stored.type === "append" && stored.release.some(({ message }) => is(message));
}

const typeOf = (message: unknown): string => (message as { type: string }).type;

const conditions: Readonly<Record<Exclude<Trigger, "anyMessage">, Condition>> = {
  appending: (from, to, message) =>
    from === "raft" &&
    to === "storage" &&
    typeOf(message) === "append" &&
    (message as Extract<RaftToStorage, { type: "append" }>).entries.length > 0,
  voting: (from, to, input) =>
    from === "raft" &&
    to === "storage" &&
    releases(input, (message) => message.type === "voteResponse" && message.granted),
  campaigning: (from, to, input) =>
    from === "raft" && to === "storage" && releases(input, (message) => message.type === "voteRequest"),
  leading: (from, to, message) => from === "raft" && to === "lease" && typeOf(message) === "leading",
  transferring: (from, to, message) =>
    from === "raft" && to === "peers" && (message as Envelope).message?.type === "timeoutNow",
  installing: (from, to, message) => from === "raft" && to === "storage" && typeOf(message) === "receiveChunk",
  restoring: (from, to) => from === "storage" && to === "lock",
  saving: (from, to) => from === "lock" && to === "storage",
  granting: (from, to) => from === "lock" && to === "gateway",
  renewing: (from, to) => from === "gateway" && to === "lease",
  expiring: (from, to, message) => from === "lease" && to === "raft" && (message as LeaseToRaft).type === "propose",
};

/** Returns a function that is called with every message of a node, and returns true when the fault must strike. */
export function createTrigger(trigger: Trigger, drawBelow: (bound: number) => number): Condition {
  if (trigger !== "anyMessage") return conditions[trigger];
  let left = 1 + drawBelow(messagesMax);
  return () => {
    left -= 1;
    return left <= 0;
  };
}
