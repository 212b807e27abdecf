// A process calls the other nodes until it is connected to them, at the pace of src/transport/peers/connection.ts. This
// is how an empty node asks for a cluster, and how a leader learns that a member wants to come back.

import type { NodeId } from "../../../../src/actors/core/scalars.ts";
import { defaultTimeouts } from "../../../../src/transport/peers/stream.ts";
import type { Handshakes } from "./handshakes.ts";
import { isCut, isUp, type Network } from "./network.ts";
import { isPaused, type SimNode } from "./node.ts";
import { scheduleIn } from "./schedule.ts";

const redialMs = { unknown: 100, waiting: 100, starting: 50, accepted: 200, failed: 1000, rejected: 5000 } as const;

/** Calls the nodes of its settings and its log, as long as the current process of `node` runs. */
export function keepCalling(network: Network, handshakes: Handshakes, node: SimNode): void {
  for (const far of network.nodes.values()) if (far !== node) callOne(network, handshakes, node, far);
}

function callOne(network: Network, handshakes: Handshakes, node: SimNode, far: SimNode): void {
  const { timetable, random, distanceOf, moved } = network;
  const { epoch } = node;
  const [from, to]: [NodeId, NodeId] = [node.id, far.id];
  let connectedEpoch: number | null = null;
  let waitedMs = 0;
  const knowsNewAddress = moved.has(to);

  function call(): keyof typeof redialMs {
    if (!handshakes.knows(from, to)) return "unknown";
    if (isPaused(node, "peers")) return "waiting";
    if (connectedEpoch === far.epoch && isUp(network, from, to)) return "accepted";
    const isSilent = isCut(network, from, to) || isPaused(far, "peers");
    if (isSilent && waitedMs < defaultTimeouts.helloMs) return "waiting";
    if (!isSilent && far.isRunning && (knowsNewAddress || !moved.has(to))) return handshakes.call(from, to);
    handshakes.giveUp(from, to);
    return "failed";
  }

  function callAfter(span: number): void {
    scheduleIn(timetable, span + 2 * distanceOf(from, to) + random.between(1, 20), () => {
      if (node.epoch !== epoch) return;
      const outcome = call();
      connectedEpoch = outcome === "accepted" ? far.epoch : null;
      waitedMs = outcome === "waiting" ? waitedMs + redialMs.waiting : 0;
      callAfter(redialMs[outcome]);
    });
  }

  callAfter(0);
}
