// Which simulated nodes exchange messages. The handshakes between real nodes decide this, so this uses their code. They
// depend on the members that each node finds in its log. After a change both nodes repeat them.

import type { Config } from "../../../../src/actors/core/config.ts";
import type { Channels, FoundingAnswer } from "../../../../src/actors/core/messages.ts";
import type { NodeId } from "../../../../src/actors/core/scalars.ts";
import { restoreIdOf } from "../../../../src/actors/founding/state.ts";
import {
  areOfTwoClusters,
  contactOf,
  type HandshakeSettings,
  helloTo,
  introductionOf,
  newVetting,
  type PeerIdentity,
} from "../../../../src/transport/peers/handshake.ts";
import type { Hello } from "../../../../src/transport/peers/protocol.ts";
import { post, type SimNode } from "./node.ts";

export interface Handshakes {
  /** A process starts. It accepts no other node before `learn`. */
  readonly start: (node: NodeId, config: Config, peers: HandshakeSettings["peers"]) => void;
  /** A process ends. Messages that it has sent still arrive, but it takes part in no new handshake. */
  readonly stop: (node: NodeId) => void;
  /** What raft tells the `peers` actor. */
  readonly learn: (node: NodeId, members: Extract<Channels["raft"]["peers"], { type: "members" }>) => void;
  readonly setLed: (node: NodeId, hasLeader: boolean) => void;
  /** Whether a node has the address of another, from its settings or its log. */
  readonly knows: (node: NodeId, other: NodeId) => boolean;
  readonly onAnswer: (answer: FoundingAnswer) => void;
  /** Whether two nodes accept each other. */
  readonly agree: (one: NodeId, other: NodeId) => boolean;
  /** Returns whether one of two nodes has a new process by now. A message does not outlast its connection. */
  readonly watch: (one: NodeId, other: NodeId) => () => boolean;
  /** A node opens a connection to another that runs. `failed`: it does not accept the response. */
  readonly call: (from: NodeId, to: NodeId) => "starting" | "accepted" | "rejected" | "failed";
  /** A node opens a connection to what it takes for its peer `to`, but reaches the namesake in another simulation. */
  readonly callNeighbour: (from: NodeId, to: NodeId, neighbour: Handshakes) => void;
  /** The other end of that. `onShown` receives the handshake of the node, if it responds with one. */
  readonly hear: (node: NodeId, theirs: Hello, onShown: (response: Hello) => void) => void;
  /** A node cannot reach another. */
  readonly giveUp: (from: NodeId, to: NodeId) => void;
}

interface Process {
  readonly settings: HandshakeSettings;
  readonly check: (theirs: Hello, ours: Hello) => string | null;
  /** The processes that raft has been told of. */
  readonly introduced: Set<Process>;
  identity: PeerIdentity | null;
  hasLeader: boolean;
  isRunning: boolean;
  /** The results of the handshakes with the current identities, by process. */
  readonly agreed: Map<Process, { readonly identity: PeerIdentity; readonly isAccepted: boolean }>;
}

export function createHandshakes(nodes: ReadonlyMap<NodeId, SimNode>): Handshakes {
  const processes = new Map<NodeId, Process>();
  /** What happens if a founding actor shows its cluster to a caller, by ticket. */
  const shows = new Map<number, () => void>();
  let tickets = 0;

  const tell = <To extends "raft" | "founding">(node: NodeId, to: To, message: Channels["peers"][To]): void =>
    post(nodes.get(node) as SimNode, "peers", to, message);

  const helloOf = ({ settings, hasLeader }: Process, identity: PeerIdentity, { cluster, node }: Config): Hello =>
    helloTo({ regionId: cluster.regionId, nodeId: node.nodeId }, settings, { ...identity, hasLeader });

  function accepts(one: Process, other: Process): boolean {
    if (one.identity === null || other.identity === null) return false;
    const known = one.agreed.get(other);
    if (known?.identity === other.identity) return known.isAccepted;
    if (!one.isRunning || !other.isRunning) return false;
    const theirs = helloOf(other, other.identity, one.settings.config);
    const isAccepted = one.check(theirs, helloOf(one, one.identity, other.settings.config)) === null;
    one.agreed.set(other, { identity: other.identity, isAccepted });
    if (isAccepted && !one.introduced.has(other)) {
      one.introduced.add(other);
      tell(one.settings.config.node.nodeId, "raft", { type: "introduced", introduction: introductionOf(theirs) });
    }
    return isAccepted;
  }

  /** `show` is null if `theirs` is a response. */
  function meet(ours: Hello, theirs: Hello, show: (() => void) | null): void {
    const ticket = show !== null && areOfTwoClusters(theirs, ours) ? ++tickets : null;
    if (show !== null && ticket !== null) shows.set(ticket, show);
    const contact = contactOf(theirs, { address: theirs.nodeId, isCaller: show !== null, isProven: true });
    tell(ours.nodeId, "founding", { type: "met", contact, ticket });
  }

  /** For a node of the same region. Null unless `node` runs, and has loaded its log. */
  function helloFrom(node: NodeId, to: NodeId): Hello | null {
    const process = processes.get(node);
    if (!process?.isRunning || process.identity === null) return null;
    const { settings, identity, hasLeader } = process;
    return helloTo({ regionId: settings.config.cluster.regionId, nodeId: to }, settings, { ...identity, hasLeader });
  }

  /** The handshake of `other` arrives on a new connection. No simulated caller lies. */
  function greet(one: Process, other: Process, isCalled = false): boolean {
    const theirs = helloOf(other, other.identity as PeerIdentity, one.settings.config);
    const ours = helloOf(one, one.identity as PeerIdentity, other.settings.config);
    meet(ours, theirs, isCalled ? () => other.isRunning && greet(other, one) : null);
    one.agreed.delete(other);
    one.introduced.delete(other);
    return accepts(one, other);
  }

  return {
    start: (node, config, peers) => {
      const neverFounds = config.node.founding === "never" || config.node.founding === "join";
      const settings = {
        config,
        peers,
        join: [],
        neverFounds,
        restoreId: restoreIdOf(config),
        grpcAddress: { port: 1 },
      };
      const identity = (): PeerIdentity => (processes.get(node) as Process).identity as PeerIdentity;
      const { check } = newVetting(settings, identity, {
        onFounders: (region, members) => tell(node, "raft", { type: "founders", region, members }),
        onReturned: (member, directory) => tell(node, "raft", { type: "returned", node: member, directory }),
      });
      const met = { agreed: new Map(), introduced: new Set<Process>() };
      processes.set(node, { settings, check, identity: null, hasLeader: false, isRunning: true, ...met });
    },
    knows: (node, other) => {
      const { settings, identity } = processes.get(node) as Process;
      // A real node keeps calling its REGION_PEERS, which is how it reaches an awaited region.
      const awaited = identity?.membership?.awaited ?? [];
      if (settings.peers.some(({ nodeId, regionId }) => nodeId === other && awaited.includes(regionId))) return true;
      const members = identity?.membership?.members.map((member) => member.node);
      return (members ?? settings.peers.map(({ nodeId }) => nodeId)).includes(other);
    },
    onAnswer: ({ ticket, code }) => {
      if (code === "showCluster") shows.get(ticket)?.();
      shows.delete(ticket);
    },
    stop: (node) => {
      const process = processes.get(node);
      if (process !== undefined) process.isRunning = false;
    },
    learn: (node, members) => {
      const process = processes.get(node) as Process;
      tell(node, "founding", members);
      process.identity = members;
      process.agreed.clear();
    },
    setLed: (node, hasLeader) => {
      (processes.get(node) as Process).hasLeader = hasLeader;
    },
    agree: (one, other) => {
      const [a, b] = [processes.get(one), processes.get(other)];
      return a !== undefined && b !== undefined && accepts(a, b) && accepts(b, a);
    },
    watch: (one, other) => {
      const [a, b] = [processes.get(one), processes.get(other)];
      return () => processes.get(one) !== a || processes.get(other) !== b;
    },
    call: (from, to) => {
      const [caller, called] = [processes.get(from) as Process, processes.get(to) as Process];
      if (caller.identity === null || called.identity === null || !called.isRunning) return "starting";
      const isRejected = !greet(called, caller, true);
      const isAccepted = !isRejected && greet(caller, called);
      tell(from, "founding", {
        type: "asked",
        place: to,
        hasCluster: isRejected && called.identity.membership !== null,
      });
      if (isRejected) return "rejected";
      return isAccepted ? "accepted" : "failed";
    },
    callNeighbour: (from, to, neighbour) => {
      const ours = helloFrom(from, to);
      if (ours !== null) neighbour.hear(to, ours, (response) => meet(ours, response, null));
    },
    hear: (node, theirs, onShown) => {
      const ours = helloFrom(node, theirs.nodeId);
      if (ours !== null) meet(ours, theirs, () => onShown(ours));
    },
    giveUp: (from, to) => tell(from, "founding", { type: "asked", place: to, hasCluster: false }),
  };
}
