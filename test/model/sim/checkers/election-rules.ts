// The rules of elections and leadership that can be checked in the messages of raft when they are sent, before any
// damage is done: votes, commit indexes, and reads. A bug that breaks one of them would damage a cluster only in rare
// cases.

import type {
  ActorName,
  Envelope,
  GatewayToRaft,
  LeaseToRaft,
  PeersToRaft,
  Query,
  RaftMessage,
  RaftToLock,
  RaftToStorage,
  StorageToRaft,
} from "../../../../src/actors/core/messages.ts";
import type { NodeId, Term } from "../../../../src/actors/core/scalars.ts";
import { everWritten, type Ledger } from "./checkers.ts";
import { isQuorum } from "./electorate.ts";
import { check, type Witness } from "./observer.ts";

/** The end of a log. */
interface Tail {
  readonly index: number;
  readonly term: number;
}

/** What one process of a node has sent and received, in the order of its messages. */
interface Life {
  /** The number of messages that raft has sent and received. */
  clock: number;
  /** The end of its log, as it was last written or loaded. */
  tail: Tail;
  hardState: { readonly term: number; readonly votedFor: NodeId | null };
  /** The term in which it leads. */
  leads: number | null;
  /** When each round was first sent, in the term in which it leads. */
  readonly roundsBegun: Map<number, number>;
  /** The latest start of a round that each follower has answered. */
  readonly heard: Map<NodeId, number>;
  /** When each ticket and each query arrived, and how many entries were committed then. */
  readonly asked: Map<number | string, { readonly clock: number; readonly committed: number }[]>;
}

const newLife = (): Life => ({
  clock: 0,
  tail: { index: 0, term: 0 },
  hardState: { term: 0, votedFor: null },
  leads: null,
  roundsBegun: new Map(),
  heard: new Map(),
  asked: new Map(),
});

const isBehind = (one: Tail, other: Tail): boolean =>
  one.term < other.term || (one.term === other.term && one.index < other.index);

interface Elections {
  readonly ledger: Ledger;
  readonly lives: Map<NodeId, Life>;
  /** The longest log that a candidate has claimed in a term, by `kind/candidate/term`. */
  readonly claims: Map<string, Tail>;
}

export function electionRulesOf(ledger: Ledger): Witness {
  const elections: Elections = { ledger, lives: new Map(), claims: new Map() };
  const lifeOf = (node: NodeId): Life => {
    let life = elections.lives.get(node);
    if (life === undefined) {
      life = newLife();
      elections.lives.set(node, life);
    }
    return life;
  };
  const said = (node: NodeId, from: ActorName, to: ActorName, message: unknown): void => {
    if (from !== "raft") return;
    const life = lifeOf(node);
    life.clock += 1;
    if (to === "storage") noteStored(elections, node, life, message as RaftToStorage);
    else if (to === "peers" && (message as Envelope).type === "send")
      noteMessage(elections, node, life, message as Envelope);
    else if (to === "lock") noteRead(elections, node, life, message as RaftToLock);
  };
  const handed = (node: NodeId, from: ActorName, to: ActorName, message: unknown): void => {
    if (to !== "raft") return;
    const life = lifeOf(node);
    life.clock += 1;
    if (from === "peers") noteHeard(life, message as PeersToRaft);
    else if (from === "storage") noteLoaded(life, message as StorageToRaft);
    else if (from === "gateway" || from === "lease") noteAsked(ledger, life, message as GatewayToRaft | LeaseToRaft);
  };
  return { said, handed, stopped: (node) => void elections.lives.delete(node) };
}

function noteLoaded(life: Life, message: StorageToRaft): void {
  if (message.type === "loaded") {
    life.hardState = message.hardState;
    life.tail = message.entries.at(-1) ?? message.snapshot ?? life.tail;
  } else if (message.type === "snapshotInstalled") life.tail = message.position;
}

function noteStored(elections: Elections, node: NodeId, life: Life, message: RaftToStorage): void {
  if (message.type !== "append") return;
  const { hardState: kept } = message;
  if (kept !== null) {
    const former = life.hardState;
    check(
      kept.term > former.term || former.votedFor === null || former.votedFor === kept.votedFor,
      "a voter grants one vote per term and never changes it (Raft §5.2)",
      () => `${node}: ${JSON.stringify({ former, kept })}`,
    );
    life.hardState = kept;
  }
  life.tail = message.entries.at(-1) ?? life.tail;
  for (const envelope of message.release) noteMessage(elections, node, life, envelope);
}

function noteMessage(elections: Elections, node: NodeId, life: Life, { to, message }: Envelope): void {
  switch (message.type) {
    case "preVoteRequest":
    case "voteRequest": {
      const claim = { index: message.lastIndex, term: message.lastTerm };
      const key = `${message.type}/${node}/${message.term}`;
      const former = elections.claims.get(key);
      if (former === undefined || isBehind(former, claim)) elections.claims.set(key, claim);
      return;
    }
    case "preVoteResponse":
      if (message.granted)
        requireUpToDate(elections, life, { voter: node, key: `preVoteRequest/${to}/${message.term}` });
      return;
    case "voteResponse":
      if (message.granted) requireUpToDate(elections, life, { voter: node, key: `voteRequest/${to}/${message.term}` });
      return;
    case "appendRequest":
      return noteAppendRequest(elections, node, life, message);
    default:
      return;
  }
}

function requireUpToDate({ claims }: Elections, { tail }: Life, { voter, key }: { voter: NodeId; key: string }): void {
  const claim = claims.get(key);
  check(
    claim !== undefined && !isBehind(claim, tail),
    "a vote goes to a log that is at least as up to date (Raft §5.4.1)",
    () => `${voter} with ${tail.index}/${tail.term} votes for ${key} with ${JSON.stringify(claim)}`,
  );
}

function noteAppendRequest(
  { ledger }: Elections,
  node: NodeId,
  life: Life,
  { term: at, round, commitIndex }: Extract<RaftMessage, { type: "appendRequest" }>,
): void {
  if (life.leads !== at) {
    life.leads = at;
    life.roundsBegun.clear();
    life.heard.clear();
  }
  if (!life.roundsBegun.has(round)) life.roundsBegun.set(round, life.clock);
  check(
    commitIndex === 0 || everWritten(ledger, commitIndex, at) !== undefined,
    "a leader commits older entries only together with one of its own term (Raft §5.4.2)",
    () => `${node} in term ${at}: ${commitIndex}`,
  );
}

function noteHeard(life: Life, input: PeersToRaft): void {
  if (input.type !== "received") return;
  const { from, message } = input;
  if (message.type !== "appendResponse" || message.term !== life.leads) return;
  const begun = life.roundsBegun.get(message.round) ?? 0;
  if (begun > (life.heard.get(from) ?? 0)) life.heard.set(from, begun);
}

function noteAsked(ledger: Ledger, life: Life, message: GatewayToRaft | LeaseToRaft): void {
  if (message.type !== "read") return;
  for (const question of message.queries.map(nameOf)) {
    const came = { clock: life.clock, committed: ledger.committed.length };
    const former = life.asked.get(question);
    if (former === undefined) life.asked.set(question, [came]);
    else former.push(came);
  }
}

const nameOf = (query: Query): number | string => (query.type === "confirm" ? query.ticket : query.requestId);

function noteRead(elections: Elections, node: NodeId, life: Life, message: RaftToLock): void {
  if (message.type !== "read") return;
  for (const query of message.queries) {
    const committed = requireConfirmed(elections, node, life, nameOf(query));
    const applied = elections.ledger.handed.get(node) ?? 0;
    check(
      applied >= committed,
      "a read waits until all entries that were committed before it are applied (thesis §6.4)",
      () => `${node} has applied ${applied} of ${committed}`,
    );
  }
}

/**
 * Thesis §6.4: a quorum has answered a message that was sent after the query arrived, and the leader knew what was
 * committed. Returns how many entries were committed when the query arrived.
 */
function requireConfirmed({ ledger }: Elections, node: NodeId, life: Life, question: number | string): number {
  // A query that was sent several times is answered in order. Those that an earlier leadership dropped are never
  // answered.
  const { clock: asked, committed } = life.asked.get(question)?.shift() ?? { clock: 0, committed: 0 };
  const hasAnswered = (id: NodeId): boolean => id === node || (life.heard.get(id) ?? 0) > asked;
  check(
    ledger.members.countedBy(node).some((electorate) => isQuorum(electorate, hasAnswered)),
    "a read waits for a confirmation round that began after it arrived (thesis §6.4)",
    () => `${node} in term ${life.leads}: ${question} arrived at ${asked}, ${JSON.stringify([...life.heard])}`,
  );
  const newest: Term | undefined = ledger.committed.at(-1)?.term;
  check(
    newest !== undefined && newest >= life.hardState.term,
    "a leader confirms nothing before it has committed an entry of its own term (thesis §6.4)",
    () => `${node}: ${newest} is the newest term committed, ${life.hardState.term} its own`,
  );
  return committed;
}
