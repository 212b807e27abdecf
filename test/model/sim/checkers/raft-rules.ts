// The rules of Raft that the simulator and the explorer both check. Each of the two collects the facts in its own way:
// the simulator as a run goes on (checkers.ts), the explorer as a part of each state (test/model/explorer/rules.ts).

import type { Command, Entry, HardState, RaftMessage } from "../../../../src/actors/core/messages.ts";
import type { NodeId } from "../../../../src/actors/core/scalars.ts";
import type { Membership } from "../../../../src/actors/formats/members.ts";
import { quorumsMeet, votersOf } from "./electorate.ts";
import { check } from "./observer.ts";

/** An entry without its index. */
export type Content = Pick<Entry, "term" | "command" | "membership">;

const membersText = ({ members }: Membership): string =>
  members.map(({ node, isVoter }) => (isVoter ? node : `(${node})`)).join(" ");

function commandText(command: Command): string {
  switch (command.type) {
    case "noop":
      return "noop";
    case "raise":
      return `raise ${command.counter}`;
    case "elapsed":
      return `elapsed ${command.span}`;
    case "write":
      return `${command.write.type} ${command.requestId} after ${command.committedAtArrival}`;
    case "expire":
      return `expire ${command.lease}/${command.renewals} of term ${command.term}`;
    case "leaderTime":
      return `leader time ${command.time} of term ${command.term}`;
    case "renew":
      return `renew ${command.leases.join(" ")}`;
    case "countdown":
      return `countdown ${command.alarm} ${command.left}`;
    case "alarm":
      return `alarm ${command.alarm} of term ${command.term}`;
  }
}

/** A text that differs for different entries of one index and term. */
export const says = ({ command, membership }: Omit<Content, "term">): string =>
  membership === undefined ? commandText(command) : `${commandText(command)}, members ${membersText(membership)}`;

export const isSameEntry = (one: Content, other: Content): boolean =>
  one === other || (one.term === other.term && says(one) === says(other));

/** A message that leaves a node, and the disk of that node at this moment. */
interface Departure {
  readonly from: NodeId;
  readonly to: NodeId;
  readonly message: RaftMessage;
  readonly stored: HardState;
  /** The last index that is durable, in the log or in a snapshot. */
  readonly lastIndex: number;
  /** Whether the node leads the term of the message. */
  readonly isLeader: boolean;
}

export interface Vote {
  /** As `voter/term`. */
  readonly key: string;
  readonly candidate: NodeId;
}

/** Everything that a node promises in a message must be on its disk. Returns the vote that the message casts. */
export function checkDeparture({ from, to, message, stored, lastIndex, isLeader }: Departure): Vote | null {
  const seen = (): string =>
    `${from}→${to} ${JSON.stringify({ ...message, entries: undefined })}, stored ${JSON.stringify({ ...stored, lastIndex })}`;
  const vote = (candidate: NodeId): Vote => {
    const isStored = stored.term > message.term || (stored.term === message.term && stored.votedFor === candidate);
    check(isStored, "a vote is durable before it is sent", seen);
    return { key: `${from}/${message.term}`, candidate };
  };
  const acknowledge = (index: number | null): null => {
    check(stored.term >= message.term, "a term is durable before a response is sent in it", seen);
    // In a later term these entries may have been replaced.
    const isDurable = index === null || stored.term > message.term || lastIndex >= index;
    check(isDurable, "entries are durable before they are acknowledged", seen);
    return null;
  };
  switch (message.type) {
    case "voteRequest":
      return vote(from);
    case "voteResponse":
      return message.granted ? vote(to) : null;
    case "appendRequest":
    case "snapshotRequest":
      check(stored.term >= message.term, "a term is durable before a request is sent in it", seen);
      return null;
    case "appendResponse":
      return acknowledge(message.matchIndex);
    case "flushed":
      // A leader reports for its region, where other nodes may have entries that its own disk lacks.
      return isLeader ? null : acknowledge(message.index);
    case "snapshotResponse": {
      const isDurable = !message.installed || lastIndex >= message.position.index;
      check(isDurable, "a snapshot is durable before it is acknowledged", seen);
      return null;
    }
    default:
      return null;
  }
}

/** `former` is the candidate that got this vote before, if any did. */
export const checkOneVote = ({ key, candidate }: Vote, former: NodeId | undefined): void =>
  check(
    former === undefined || former === candidate,
    "a voter grants one vote per term (Raft §5.2)",
    () => `the vote ${key} went to ${former} and to ${candidate}`,
  );

/** `former` is the node that has led this term before, if any has. */
export const checkOneLeader = (term: number, leader: NodeId, former: NodeId | undefined): void =>
  check(
    former === undefined || former === leader,
    "a term has one leader (Raft §5.2)",
    () => `${former} and ${leader} both lead term ${term}`,
  );

/** Checks an entry that a node applies against those that are committed after `began`. Returns whether it is new. */
export function checkApplied(node: NodeId, entry: Entry, committed: readonly Content[], began = 0): boolean {
  const { index, term } = entry;
  const known = committed[index - 1 - began];
  if (known === undefined) {
    check(index === began + committed.length + 1, "entries are committed in order", () => `${node}: ${index}`);
    return true;
  }
  check(
    isSameEntry(known, entry),
    "every node applies the same entries (Raft §5.4.3)",
    () => `${node} applies ${says(entry)} at ${index}/${term}, where ${says(known)} of term ${known.term} is committed`,
  );
  return false;
}

/** Any two quorums have a node in common: one of the members before a change, and one of the members after it. */
export const checkQuorumsMeet = (place: string, before: Membership, after: Membership): void =>
  check(
    quorumsMeet(votersOf(before), votersOf(after)),
    "quorums before and after a change of the members have a node in common",
    () => `${place}: ${membersText(before)}, then ${membersText(after)}`,
  );
