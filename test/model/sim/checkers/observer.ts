// The interface of everything that observes a simulated cluster: the checkers, the trace, and the probes of tests. A
// witness sees a message when it is sent, not when it arrives, because a node is bound by its messages even if it
// crashes at once.

import type { ActorName } from "../../../../src/actors/core/messages.ts";
import type { NodeId } from "../../../../src/actors/core/scalars.ts";
import type { Cargo } from "../machines/network.ts";

export interface Witness {
  readonly started?: (node: NodeId) => void;
  readonly stopped?: (node: NodeId) => void;
  /** An actor has sent a message to another actor of the same node. */
  readonly said?: (node: NodeId, from: ActorName, to: ActorName, message: unknown) => void;
  /** An actor has received a message, or its timer has expired (`from` is then the actor itself). */
  readonly handed?: (node: NodeId, from: ActorName, to: ActorName, message: unknown) => void;
  /** A node has sent a message to another node. */
  readonly transmitted?: (from: NodeId, to: NodeId, cargo: Cargo) => void;
  /** The contents of a disk have changed. */
  readonly flushed?: (node: NodeId) => void;
  /** Something was done to the cluster from outside. The text describes it. */
  readonly befell?: (what: string) => void;
}

/** A broken rule: the run has failed. */
export class Violation extends Error {
  override readonly name = "Violation";
}

/**
 * Fails the run with `rule` and details unless `holds`. `seen` returns the details, and is only called on a failure.
 */
export function check(holds: boolean, rule: string, seen: () => string): asserts holds {
  if (!holds) throw new Violation(`${rule}: ${seen()}`);
}
