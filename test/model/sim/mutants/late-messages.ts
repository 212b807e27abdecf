// Delays messages between raft and the lease actor of one node for as long as a story needs: changes of leadership, and
// proposed expiries. Their order is kept.

import type { NodeId } from "../../../../src/actors/core/scalars.ts";
import type { AnyEffect, Hosting } from "../machines/node.ts";

export interface Gate {
  /** The node whose messages are delayed; null for none. */
  node: NodeId | null;
  /** Whether changes of leadership reach the lease actor again. */
  isTold: boolean;
  /** The number of proposed expiries that are delayed. */
  expiries: number;
}

const typeOf = (message: unknown): string => (message as { type: string }).type;

const isOfLeadership = (effect: AnyEffect): boolean =>
  effect.type === "send" && effect.to === "lease" && ["leading", "following"].includes(typeOf(effect.message));

/** A proposed expiry, or a ticket that the lease actor requests with it. */
const isOfLease = (message: unknown): boolean => {
  const { commands = [], queries = [] } = message as Partial<Record<string, readonly { type: string }[]>>;
  return queries.some(({ type }) => type === "confirm") || commands.some(({ type }) => type === "expire");
};

/** Wraps the behaviour of raft. */
export const lateMessages =
  (start: Hosting, gate: Gate): Hosting =>
  (config) => {
    const actor = start(config);
    const unsaid: AnyEffect[] = [];
    const unread: unknown[] = [];
    const { nodeId } = config.node;
    return {
      receive: (message, now) => {
        const isShut = gate.node === nodeId;
        if (isShut && isOfLease(message)) {
          unread.push(message);
          gate.expiries += typeOf(message) === "propose" ? 1 : 0;
          return [];
        }
        const read = isShut ? [message] : [...unread.splice(0), message];
        const effects = read.flatMap((one) => [...actor.receive(one, now)]);
        if (!isShut || gate.isTold) return [...unsaid.splice(0), ...effects];
        unsaid.push(...effects.filter(isOfLeadership));
        return effects.filter((effect) => !isOfLeadership(effect));
      },
    };
  };
