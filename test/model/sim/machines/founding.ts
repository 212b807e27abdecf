// What a real node does for its founding actor: it asks the cluster in JOIN to add it, and starts again when it has
// given way. It then gets an empty disk if nothing was written, and otherwise refuses to start. A restored node ends.

import type { Inbox } from "../../../../src/actors/core/actor.ts";
import type { Channels } from "../../../../src/actors/core/messages.ts";
import { logIndex, type NodeId, term } from "../../../../src/actors/core/scalars.ts";
import { hasOnlyFirstEntries } from "../../../../src/actors/raft/log.ts";
import { regionOf } from "../checkers/electorate.ts";
import { submit } from "../clients/clients.ts";
import { type Cluster, crash } from "./cluster.ts";
import { type Disk, replaceDisk } from "./disk.ts";
import { peersOf } from "./network.ts";
import type { IoActor, SimNode } from "./node.ts";
import { scheduleIn } from "./schedule.ts";

const joinAgainMs = 1000;

/** The `peers` actor of a node, with JOIN. */
export function joiningPeersOf({ network, timetable, crowd, electorate, disks }: Cluster, node: SimNode): IoActor {
  const { id } = node;
  const peers = peersOf(network, id);
  let isJoining = false;
  function join(epoch: number): void {
    if (!isJoining || node.epoch !== epoch) return;
    const { directory } = disks.get(id) as Disk;
    const member = { node: id, region: regionOf(electorate, id), address: `${id}:1`, directory };
    submit(crowd, { name: id, clockRate: 1 }, { operation: { type: "addMember", ...member }, isNamed: false }, () => {
      scheduleIn(timetable, joinAgainMs, () => join(epoch));
    });
  }
  return {
    receive: (message: Channels["founding"]["peers"], from) => {
      if (message.type !== "joining") return peers.receive(message as never, from);
      isJoining = message.isOn;
      join(node.epoch);
    },
  };
}

/** `restart` stops the node, and starts it again after `between`. */
export const supervisorOf = (cluster: Cluster, node: SimNode, restart: (between: () => void) => void): IoActor => ({
  receive: (message: Inbox<"supervisor">) => {
    if (message.type !== "otherCluster" && message.type !== "stillMember") return;
    const { epoch } = node;
    cluster.witness.befell?.(`${node.id} gives way to ${message.stranger.node}`);
    scheduleIn(cluster.timetable, cluster.random.between(1, 50), () => {
      if (node.epoch !== epoch) return;
      if (message.type === "stillMember") crash(cluster, node.id);
      else restart(() => leaveCluster(cluster, node.id));
    });
  },
});

function leaveCluster({ disks, losses, timetable }: Cluster, id: NodeId): void {
  const disk = disks.get(id) as Disk;
  const isBlank = hasOnlyFirstEntries({ base: { index: logIndex(0), term: term(0) }, entries: disk.entries });
  if (disk.snapshot !== null || !isBlank) return void losses.refused.add(disk.directory);
  replaceDisk(disk, `disk of ${id} since ${timetable.now}`);
  if (losses.foundings.get(id) !== "join") losses.foundings.set(id, "never");
}
