// Compares the responses of the lock actors with the reference. Each responds to every entry that its node has
// proposed, or has forwarded to another region, exactly as the log says, and to nothing else.

import type { ActorName, LockToLease, LockToRaft, RaftToLock } from "../../../../src/actors/core/messages.ts";
import type { NodeId } from "../../../../src/actors/core/scalars.ts";
import { needsRemainingTime } from "../../../../src/actors/formats/operations.ts";
import { check, type Witness } from "../checkers/observer.ts";
import type { Reference } from "./reference.ts";
import type { TableResult } from "./twin.ts";

/** The work of a lock actor since its process started. */
interface Life {
  /** The first and last entry that it is applying. */
  range: readonly [number, number] | null;
  /** The responses that are due, in any order. */
  owed: Owed[];
  /** The number of messages that the lock actor has received. */
  messages: number;
  restored: number;
}

interface Owed {
  readonly text: string;
  /** The value of `messages` when the response became due. */
  readonly since: number;
}

/** A large entry is applied in slices, while further messages arrive. */
const messagesMax = 100;

const text = (told: TableResult): string => JSON.stringify([told.requestId, told.result]);

/** `gatewayOf` returns the incarnation of a node that runs now. */
export function messageRulesOf(reference: Reference, gatewayOf: (node: NodeId) => string): Witness {
  const lives = new Map<NodeId, Life>();
  const lifeOf = (node: NodeId): Life => {
    const life = lives.get(node) ?? { range: null, owed: [], messages: 0, restored: 0 };
    lives.set(node, life);
    return life;
  };
  const handed = (node: NodeId, from: ActorName, to: ActorName, message: unknown): void => {
    if (to !== "lock") return;
    const life = lifeOf(node);
    life.messages += 1;
    const [oldest] = life.owed;
    const isLate = oldest !== undefined && life.messages - oldest.since > messagesMax;
    check(!isLate, "every proposed entry gets a response", () => `${node}: ${oldest?.text}`);
    begin(reference, life, { message: from === "raft" ? (message as RaftToLock) : null, gateway: gatewayOf(node) });
  };
  const said = (node: NodeId, from: ActorName, to: ActorName, message: unknown): void => {
    if (from !== "lock") return;
    const life = lifeOf(node);
    const { type } = message as { type: string };
    if (to === "raft" && type === "restored")
      life.restored = (message as Extract<LockToRaft, { type: "restored" }>).index;
    const isResult = (to === "gateway" && type === "results") || (to === "lease" && type === "addRemainingTime");
    if (!isResult) return;
    const { results } = message as Extract<LockToLease, { type: "addRemainingTime" }>;
    for (const result of results) checkResponse(node, { life, told: result as TableResult });
  };
  return { handed, said, stopped: (node) => void lives.delete(node) };
}

function begin(
  reference: Reference,
  life: Life,
  { message, gateway }: { message: RaftToLock | null; gateway: string },
): void {
  life.range = null;
  if (message?.type !== "apply") return;
  const entries = message.entries.filter(({ index }) => index > life.restored);
  const [first, last] = [entries[0], entries.at(-1)];
  if (first === undefined || last === undefined) return;
  life.range = [first.index, last.index];
  const { audience } = message;
  if (audience === "none") return;
  for (const { index, command } of entries) {
    const isForwarded = command.type === "write" && command.forwarded?.gateway === gateway;
    for (const told of reference.results.get(index) ?? []) {
      const { result, attempt } = told;
      // Only the leader knows how much time a holder has left.
      const isOwed = attempt === null || audience === "proposer" || (isForwarded && !needsRemainingTime(result));
      if (isOwed) life.owed.push({ text: text(told), since: life.messages });
    }
  }
}

function checkResponse(node: NodeId, { life, told }: { life: Life; told: TableResult }): void {
  const result = text(told);
  const at = life.owed.findIndex((owed) => owed.text === result);
  if (at >= 0) life.owed.splice(at, 1);
  // Otherwise it is the response to a read.
  else
    check(
      life.range === null,
      "the responses of a node match the log",
      () => `${node}, ${life.range?.join(" to ")}: ${result}`,
    );
}
