// The simulated disk by itself: the model that the simulator uses for the storage of a node. Virtual time passes until
// it has processed all messages.

import type { LockToStorage, RaftToStorage } from "../../../../src/actors/core/messages.ts";
import { millis, nodeId, wallTime } from "../../../../src/actors/core/scalars.ts";
import type { Witness } from "../checkers/observer.ts";
import { createClock } from "../machines/clock.ts";
import { createDisk, type Disk, load, loseUnflushed, storageOf } from "../machines/disk.ts";
import { createNode } from "../machines/node.ts";
import { createSchedule, runUntil } from "../machines/schedule.ts";
import { createRandom } from "../plans/random.ts";

/** A message that storage has sent, and its receiver. */
export interface Said {
  readonly to: string;
  // Tests compare whole messages of any type.
  // biome-ignore lint/suspicious/noExplicitAny: a message of any type.
  readonly message: any;
}

interface ModelDisk {
  readonly disk: Disk;
  /** Starts the node. Returns the first messages of storage. */
  readonly start: () => Said[];
  /** Passes messages to it, and returns all messages that it sends in response. */
  readonly give: (messages: readonly (RaftToStorage | LockToStorage)[]) => Said[];
  /** Stops the node after everything was flushed. */
  readonly stop: () => void;
}

const forever = 1e12;

export function modelDisk(seed: number): ModelDisk {
  const said: Said[] = [];
  const witness: Witness = { said: (_node, from, to, message) => from === "storage" && said.push({ to, message }) };
  const timetable = createSchedule();
  const random = createRandom(seed, "model");
  const disk = createDisk({
    pace: { flushMin: 1, flushMax: 2, stallChance: 0, stallMax: 0 },
    random,
    witness,
    wallClock: () => wallTime(1),
    electionMsMin: millis(500),
  });
  const pace = { delayMin: 0.1, delayMax: 0.1, stallChance: 0, stallMax: 0, latenessMax: 0 };
  const clock = createClock({ rate: 1, reading: 0 });
  const node = createNode({ id: nodeId("a"), clock, timetable, random, pace, copying: "plain", witness });
  const settle = (): Said[] => {
    runUntil(timetable, forever, () => timetable.heap.length === 0);
    return said.splice(0);
  };
  return {
    disk,
    start: () => {
      node.epoch += 1;
      node.isRunning = true;
      node.mailboxes = new Map();
      load(disk, node);
      return settle();
    },
    give: (messages) => {
      const { receive } = storageOf(disk, node);
      for (const message of messages) receive(message as never, message.type === "snapshotTaken" ? "lock" : "raft");
      return settle();
    },
    stop: () => {
      node.isRunning = false;
      loseUnflushed(disk);
    },
  };
}
