// The simulated `storage` actor and its disk. Writes become durable in groups after a random time. Only then are they
// acknowledged and their messages released. A crash loses exactly what was not flushed. Of the group that was being
// flushed, any first part may be on disk, even a part of an append. A failed flush stops the node.

import type { ActorName, LockToStorage, RaftToStorage } from "../../../../src/actors/core/messages.ts";
import { instant, type Millis, type WallTime } from "../../../../src/actors/core/scalars.ts";
import { type DiskSpeed, newDiskSpeed, recordFlush } from "../../../../src/actors/rules/slow-disk.ts";
import type { Witness } from "../checkers/observer.ts";
import type { Random } from "../plans/random.ts";
import {
  type DiskContents,
  emptyContents,
  type FromStorage,
  load as loadContents,
  readChunk,
  type Write,
  writeAll,
} from "./disk-contents.ts";
import { bring, post, type SimNode } from "./node.ts";
import type { IoActor } from "./node-shape.ts";
import { scheduleIn } from "./schedule.ts";

/** How long a flush takes, in milliseconds; may be changed at any time. */
export interface DiskPace {
  flushMin: number;
  flushMax: number;
  /** How often a flush takes up to `stallMax` instead. */
  stallChance: number;
  stallMax: number;
}

/** The parts that can be damaged. */
type Rot = "log" | "vote" | "snapshot";

/** The parts of this disk that can be damaged. The record of term and vote always exists. */
export function perishable({ entries, snapshot }: Disk): Rot[] {
  const parts: Rot[] = ["vote"];
  if (entries.length > 0) parts.push("log");
  if (snapshot !== null) parts.push("snapshot");
  return parts;
}

/** The faults of a disk. */
interface Ailments {
  /** The next flush fails. */
  failing: boolean;
  /** Disk space is low: the node starts nothing new. */
  spaceLow: boolean;
  /** There is no disk space left: every flush fails. */
  full: boolean;
  /** The damaged part. A node reads everything when it starts, and refuses to start if something is damaged. */
  rotten: Rot | null;
}

export interface Disk extends DiskContents {
  readonly ailments: Ailments;
  /** Stops the node. */
  onFailure: (why: string) => void;
  readonly pace: DiskPace;
  readonly random: Random;
  readonly witness: Witness;
  /** The time of day on this machine. Null: storage reports none, so no leader raises the counters. */
  readonly wallClock: (() => WallTime) | null;
  readonly electionMsMin: Millis;
  // Lost in a crash:
  speed: DiskSpeed;
  flushing: Write[];
  queued: Write[];
  /** The slices and chunks to compress or verify, and the share of `flushMax` that each takes. */
  compressing: { readonly message: Write; readonly share: number }[];
}

export const createDisk = (parts: Pick<Disk, "pace" | "random" | "witness" | "wallClock" | "electionMsMin">): Disk => ({
  ...parts,
  ailments: { failing: false, spaceLow: false, full: false, rotten: null },
  onFailure: () => undefined,
  speed: newDiskSpeed(),
  ...blank(),
});

const blank = (directory?: string) => ({ ...emptyContents(directory), flushing: [], queued: [], compressing: [] });

/** Replaces the disk by an empty one. */
export const replaceDisk = (disk: Disk, directory = disk.directory): void => void Object.assign(disk, blank(directory));

/** The process dies: what was not flushed is lost. */
export function loseUnflushed(disk: Disk): void {
  const group = disk.flushing;
  disk.flushing = [];
  disk.queued = [];
  disk.compressing = [];
  disk.speed = newDiskSpeed();
  const { random } = disk;
  const whole = random.pick([0, group.length, random.below(group.length + 1)]);
  writeAll(disk, group.slice(0, whole));
  const torn = group[whole];
  if (torn?.type === "append" && torn.entries.length > 1 && random.chance(0.5)) {
    writeAll(disk, [{ ...torn, entries: torn.entries.slice(0, random.below(torn.entries.length)) }]);
  }
  if (torn?.type === "receiveChunk" && random.chance(0.5)) installWithoutRestart(disk, torn);
  disk.taking = null;
}

/**
 * The process dies after it has stored a snapshot of the leader, and before it has restarted its log. The next start
 * keeps the entries after the snapshot if the log also has the entry at which the snapshot was taken.
 */
function installWithoutRestart(disk: Disk, write: Write): void {
  const { entries } = disk;
  writeAll(disk, [write]);
  const { base } = disk;
  if (disk.entries === entries) return;
  const isContinued = entries.some(({ index, term }) => index === base.index && term === base.term);
  if (isContinued) disk.entries = entries.filter(({ index }) => index > base.index);
}

/** The `storage` actor of a node. */
export function storageOf(disk: Disk, node: SimNode): IoActor {
  const receive = (message: RaftToStorage | LockToStorage, _from: ActorName): void => {
    if (message.type === "readChunk") {
      return send(node, readChunk(disk, message));
    }
    if (message.type === "snapshotTaken" || message.type === "receiveChunk") compress(disk, node, message);
    else enqueue(disk, node, message);
  };
  return { receive };
}

function enqueue(disk: Disk, node: SimNode, message: Write): void {
  disk.queued.push(message);
  if (disk.flushing.length === 0) flush(disk, node);
}

/**
 * Slices and chunks are compressed and verified one after the other, and appends may overtake them. So a snapshot that
 * the node took and one that it received may become durable in one flush, in either order.
 */
function compress(disk: Disk, node: SimNode, message: Write): void {
  disk.compressing.push({ message, share: disk.random.next() });
  if (disk.compressing.length === 1) compressFirst(disk, node);
}

/** Each takes its time at the pace that the disk has by then, so a backlog does not prolong a fault. */
function compressFirst(disk: Disk, node: SimNode): void {
  const [first] = disk.compressing;
  if (first === undefined) return;
  scheduleIn(node.timetable, Math.round(first.share * disk.pace.flushMax * 1000) / 1000, () => {
    // The node has crashed.
    if (disk.compressing[0] !== first) return;
    disk.compressing.shift();
    compressFirst(disk, node);
    enqueue(disk, node, first.message);
  });
}

/** The first messages of a node that starts. */
export function load(disk: Disk, node: SimNode): void {
  for (const loaded of loadContents(disk, disk.wallClock?.())) send(node, loaded);
  if (disk.ailments.spaceLow) post(node, "storage", "gateway", { type: "limit", limit: "disk-full", isReached: true });
}

/** Sends a message of the `storage` actor. */
export function send(node: SimNode, { to, message }: FromStorage): void {
  if (to === "peers") bring(node, "storage", to, message);
  else if (to === "lock") post(node, "storage", to, message);
  else if (message.type === "persisted") bring(node, "storage", to, message);
  else post(node, "storage", to, message);
}

function flush(disk: Disk, node: SimNode): void {
  const { pace, random, witness } = disk;
  disk.flushing = disk.queued;
  disk.queued = [];
  const { epoch } = node;
  const startedAt = instant(node.timetable.now);
  const span = random.chance(pace.stallChance)
    ? random.between(pace.flushMax, pace.stallMax)
    : random.between(pace.flushMin, pace.flushMax);
  scheduleIn(node.timetable, span, () => {
    if (node.epoch !== epoch) return;
    const { ailments } = disk;
    if (ailments.failing || ailments.full) {
      ailments.failing = false;
      return disk.onFailure(ailments.full ? "no space left" : "a flush failed");
    }
    const group = disk.flushing;
    disk.flushing = [];
    const responses = writeAll(disk, group, disk.wallClock?.());
    witness.flushed?.(node.id);
    if (recordFlush(disk.speed, startedAt, instant(node.timetable.now), disk.electionMsMin)) {
      post(node, "storage", "raft", { type: "diskSpeed", isSlow: disk.speed.isSlow });
    }
    // What was queued in the meantime is flushed next. Writes that the responses cause come after it.
    if (disk.queued.length > 0) flush(disk, node);
    for (const response of responses) send(node, response);
  });
}
