// Logs that contradict each other. Raft rules this out, unless a member has voted with a disk that had forgotten
// entries or a vote. The node that notices it may well be the intact one. It stops, because the others have gone on
// without its entries.

import { invariant } from "../core/invariant.ts";
import type { Command, Entry, RaftMessage } from "../core/messages.ts";
import type { LogIndex, Term } from "../core/scalars.ts";
import { type Log, termAt } from "./log.ts";
import type { RaftState } from "./state.ts";

const damage =
  "The data of a member are damaged: it may have been restored from a copy, or its disk has lost flushed writes. Start this node again. If it stops again, empty its DATA_DIR, and the cluster replaces it";

/** An invariant that the disk of another member can break. */
export function invariantOfDisks(condition: boolean, rule: string): void {
  if (!condition) invariant(false, `${rule}. ${damage}`);
}

/** Stops this node if the leader of its term has other entries than those that are committed here. */
export function compareCommitted(
  { log, commitIndex }: RaftState,
  { previousIndex, previousTerm, entries }: Extract<RaftMessage, { type: "appendRequest" }>,
): void {
  // Of a compacted entry, only the highest term that it can have is known.
  const fits = (index: LogIndex, term: Term): boolean =>
    index > commitIndex || (index < log.base.index ? term <= log.base.term : term === termAt(log, index));
  invariantOfDisks(
    fits(previousIndex, previousTerm) && entries.every(({ index, term }) => fits(index, term)),
    "a committed entry is never replaced (Raft §5.4.3)",
  );
}

/**
 * Whether the log contains this entry. Index and term are not enough for the first entry of a leader: a member that has
 * forgotten its vote can elect a second leader in the same term, which differs in the time of its election.
 */
export function contains(log: Log, { index, term, command, membership }: Entry): boolean {
  if (termAt(log, index) !== term) return false;
  const own = log.entries[index - log.base.index - 1];
  if (own === undefined || (membership === undefined && command.type !== "noop")) return true;
  return own.membership?.uid === membership?.uid && !differ(own.command, command);
}

/**
 * Commands from other nodes and from the disk are their bytes if this thread keeps them sealed. Only the entries that
 * this node has appended itself are open then, and these cannot be compared.
 */
function differ(one: Command | string, other: Command | string): boolean {
  if (typeof one === "string" || typeof other === "string") return typeof one === typeof other && one !== other;
  return one.type !== other.type || (one.type === "noop" && other.type === "noop" && one.counter !== other.counter);
}
