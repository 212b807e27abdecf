// Invariants. A broken invariant is a defect of this program or a corrupt disk, never the result of a client's input.
// The node then stops and logs the error. Its data stay on disk.

/** Thrown if an invariant is broken. No actor catches it; the supervisor stops the node. */
export class InvariantError extends Error {
  override readonly name = "InvariantError";
}

/** Stops the node if `condition` is false. `rule` says what must hold, in the present tense. */
export function invariant(condition: boolean, rule: string): asserts condition {
  if (!condition) throw new InvariantError(rule);
}
