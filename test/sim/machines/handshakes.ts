// Which simulated nodes exchange messages. The handshakes between real nodes decide this, so this uses their code. They
// depend on the members that each node finds in its log. After a change both nodes repeat them.

import type { Config } from "../../../src/actors/core/config.ts";
import type { NodeId, RegionId } from "../../../src/actors/core/scalars.ts";
import type { Introduction } from "../../../src/actors/formats/members.ts";
import { type Founding, newFounding } from "../../../src/transport/peers/founding.ts";
import {
  type HandshakeSettings,
  helloTo,
  type Identity,
  introductionOf,
  newAdmission,
} from "../../../src/transport/peers/handshake.ts";
import type { Hello } from "../../../src/transport/peers/protocol.ts";
import type { Electorate } from "../checkers/electorate.ts";

export interface Handshakes {
  /** A process starts. It accepts no other node before `learn`. */
  readonly start: (node: NodeId, config: Config) => void;
  /** A process ends. Messages that it has sent still arrive, but it takes part in no new handshake. */
  readonly stop: (node: NodeId) => void;
  /** What raft tells the `peers` actor. */
  readonly learn: (node: NodeId, identity: Identity) => void;
  /** Whether two nodes accept each other. */
  readonly agree: (one: NodeId, other: NodeId) => boolean;
  /** Returns whether one of two nodes has a new process by now. A message does not outlast its connection. */
  readonly watch: (one: NodeId, other: NodeId) => () => boolean;
  /** A node opens a connection to another that runs. `failed`: it does not accept the response. */
  readonly call: (from: NodeId, to: NodeId) => "starting" | "accepted" | "rejected" | "failed";
  /** A node cannot reach another. */
  readonly giveUp: (from: NodeId, to: NodeId) => void;
}

/** What a process learns from a handshake. */
export interface HandshakeListener {
  readonly onFounders: (node: NodeId, region: RegionId, members: readonly NodeId[]) => void;
  readonly onReturned: (node: NodeId, member: NodeId, directory: string) => void;
  readonly onIntroduced: (node: NodeId, introduction: Introduction) => void;
  readonly onFounding: (node: NodeId, isAllowed: boolean) => void;
}

interface Process {
  readonly settings: HandshakeSettings;
  readonly check: (theirs: Hello, ours: Hello) => string | null;
  /** Null if it founds a cluster without asking. */
  readonly founding: Founding | null;
  /** The processes that raft has been told of. */
  readonly introduced: Set<Process>;
  identity: Identity | null;
  isRunning: boolean;
  /** The results of the handshakes with the current identities, by process. */
  readonly agreed: Map<Process, { readonly identity: Identity; readonly isAccepted: boolean }>;
}

export function createHandshakes(
  founders: Electorate,
  { onFounders, onFounding, onIntroduced, onReturned }: HandshakeListener,
): Handshakes {
  const processes = new Map<NodeId, Process>();

  const settingsOf = (config: Config): HandshakeSettings => {
    const isFounder = config.cluster.voters.length > 0;
    const peers = [...(isFounder ? founders : [])].flatMap(([regionId, nodes]) =>
      nodes
        .filter((node) => node !== config.node.nodeId)
        .map((nodeId) => ({ regionId, nodeId, host: nodeId, port: 1 })),
    );
    const neverFounds = config.node.founding === "never";
    return { config, peers, join: [], neverFounds, restoreId: null, grpcAddress: { port: 1 } };
  };

  const helloOf = ({ settings }: Process, identity: Identity, { cluster, node }: Config): Hello =>
    helloTo({ regionId: cluster.regionId, nodeId: node.nodeId }, settings, identity);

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
      onIntroduced(one.settings.config.node.nodeId, introductionOf(theirs));
    }
    return isAccepted;
  }

  /** The handshake of `other` arrives on a new connection. */
  function greet(one: Process, other: Process): boolean {
    one.founding?.onHello(helloOf(other, other.identity as Identity, one.settings.config));
    one.agreed.delete(other);
    one.introduced.delete(other);
    return accepts(one, other);
  }

  const foundingOf = ({ peers, config: { node } }: HandshakeSettings): Founding | null =>
    node.founding === "atOnce"
      ? null
      : newFounding({
          places: peers.map(({ host }) => host),
          restoreId: null,
          onAllowed: () => onFounding(node.nodeId, true),
          onClusterFound: () => onFounding(node.nodeId, false),
        });

  return {
    start: (node, config) => {
      const settings = settingsOf(config);
      const identity = (): Identity => (processes.get(node) as Process).identity as Identity;
      const { check } = newAdmission(settings, identity, {
        onFounders: (region, members) => onFounders(node, region, members),
        onReturned: (member, directory) => onReturned(node, member, directory),
      });
      const met = { agreed: new Map(), introduced: new Set<Process>() };
      processes.set(node, { settings, check, founding: foundingOf(settings), identity: null, isRunning: true, ...met });
    },
    stop: (node) => {
      const process = processes.get(node);
      if (process !== undefined) process.isRunning = false;
    },
    learn: (node, identity) => {
      const process = processes.get(node) as Process;
      process.identity = identity;
      process.agreed.clear();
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
      if (caller.identity === null || called.identity === null) return "starting";
      const isRejected = !greet(called, caller);
      if (isRejected && called.identity.membership !== null) caller.founding?.onRejectedByCluster(to);
      const isAccepted = !isRejected && greet(caller, called);
      caller.founding?.onAsked(to);
      if (isRejected) return "rejected";
      return isAccepted ? "accepted" : "failed";
    },
    giveUp: (from, to) => processes.get(from)?.founding?.onAsked(to),
  };
}
