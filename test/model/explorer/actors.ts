// The actors that are explored: the behaviours that ship, and raft without PreVote. PreVote only prevents needless
// elections. Safety must not depend on it, and without it more situations are reachable in fewer steps.

import type { Behaviour } from "../../../src/actors/core/actor.ts";
import type { ActorName } from "../../../src/actors/core/messages.ts";
import { gateway } from "../../../src/actors/gateway/receive.ts";
import { lease } from "../../../src/actors/lease/receive.ts";
import { lock } from "../../../src/actors/lock/receive.ts";
import { raft } from "../../../src/actors/raft/receive.ts";
import type { RaftState } from "../../../src/actors/raft/state.ts";
import type { AnyEffect } from "../sim/machines/node.ts";
import type { Actor, Actors } from "./node.ts";

/** Hides the type of the state. */
function actor<Self extends ActorName, State>(behaviour: Behaviour<Self, State>): Actor {
  type Message = Parameters<typeof behaviour.receive>[1];
  return {
    start: behaviour.start,
    receive: (state, message, now) =>
      behaviour.receive(state as State, message as Message, now) as unknown as readonly AnyEffect[],
  };
}

export const shipped = {
  raft: actor(raft),
  lock: actor(lock),
  lease: actor(lease),
  gateway: actor(gateway),
} as const satisfies Actors;

const isPreCandidate = ({ role }: RaftState): boolean => role.type === "candidate" && role.pre;

/** Skips PreVote: every other member grants it at once, so that the node campaigns. */
export const campaignAtOnce = (raft: Actor): Actor => ({
  start: raft.start,
  receive: (state, input, now) => {
    const effects = raft.receive(state, input, now);
    const { term, peers } = state as RaftState;
    if (!isPreCandidate(state as RaftState)) return effects;
    const message = { type: "preVoteResponse", term: term + 1, granted: true };
    const campaign = peers.flatMap((from) =>
      isPreCandidate(state as RaftState) ? raft.receive(state, { type: "received", from, message }, now) : [],
    );
    return [...effects.filter((effect) => effect.type !== "send" || effect.to !== "peers"), ...campaign];
  },
});
