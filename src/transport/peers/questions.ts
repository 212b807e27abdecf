// What `peers` asks the founding actor, and what it writes to the log for it.

import type { Logger } from "pino";
import type { Channels, FoundingAnswer, FoundingNotice } from "../../actors/core/messages.ts";
import { clockUnset, missingPeersRemedy, needsAllPeers, restoredWithJoin } from "../../actors/founding/state.ts";
import type { ActorContext } from "../../host/io-actor.ts";
import type { Answer, Hello } from "./protocol.ts";

export interface Questions {
  readonly ask: (question: (ticket: number) => Channels["peers"]["founding"]) => Promise<FoundingAnswer>;
  readonly onAnswer: (answer: FoundingAnswer) => void;
}

export function newQuestions({ post }: Pick<ActorContext<"peers">, "post">): Questions {
  const open = new Map<number, (answer: FoundingAnswer) => void>();
  let tickets = 0;
  return {
    ask: (question) =>
      new Promise((resolve) => {
        open.set(++tickets, resolve);
        post("founding", question(tickets));
      }),
    onAnswer: (answer) => {
      open.get(answer.ticket)?.(answer);
      open.delete(answer.ticket);
    },
  };
}

/** What a caller gets instead of a stream. Null: its handshake is treated like any other. */
export function lastAnswer({ code, reason }: FoundingAnswer, ours: Hello): Answer | null {
  switch (code) {
    case "goOn":
      return null;
    case "starting":
      return { type: "rejection", code: "noHandshake", reason: "this node is starting" };
    case "showCluster":
      return { type: "hello", hello: ours };
    case "canJoin":
    case "cannotJoin":
      return { type: "rejection", code, reason };
  }
}

const notices = {
  neverCreates: ["info", "no data, and CREATE_CLUSTER=false: waiting for the log of an existing cluster"],
  foundersMissing: ["info", `${needsAllPeers}. ${missingPeersRemedy}`],
  clockUnset: ["warn", clockUnset],
  clusterFound: ["info", "a cluster exists: waiting for its log"],
  restoredWithJoin: ["warn", restoredWithJoin],
  joinedByOthers: [
    "warn",
    "other nodes have joined this one: set CREATE_CLUSTER=false, so that it creates no second cluster if it loses its data",
  ],
  doubtfulCall: [
    "error",
    "a caller says that another cluster names this node, but it could be a client. If it is a node, stop this one: both clusters can grant the same lock",
  ],
} as const satisfies Record<FoundingNotice, readonly [level: string, text: string]>;

/** Anybody can cause `doubtfulCall`, so it is logged once. */
export function newNotices(log: Logger): (notice: FoundingNotice, peer: string) => void {
  let hasDoubted = false;
  return (notice, peer) => {
    if (notice === "doubtfulCall" && hasDoubted) return;
    hasDoubted ||= notice === "doubtfulCall";
    const [level, text] = notices[notice];
    log[level](peer === "" ? {} : { peer }, text);
  };
}
