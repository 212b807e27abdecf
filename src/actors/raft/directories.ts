// Members that return without what they have acknowledged. Raft relies on every voter's disk, so a member counts only
// with the data directory that the log records for it. Any other directory, and one that has lost entries, is replaced
// in three changes: the others commit that the member is a learner, the leader records the directory and sends it the
// log, and it becomes a voter again. A leader that has been deposed cannot commit the first change, so it never gets a
// quorum with the help of an empty node.

import { send } from "../core/actor.ts";
import type { RaftMessage } from "../core/messages.ts";
import { between, type Instant, type NodeId } from "../core/scalars.ts";
import type { Member, Membership } from "../formats/members.ts";
import { isResuming } from "./pauses.ts";
import type { Progress } from "./progress.ts";
import type { Leader, RaftEffect, RaftState } from "./state.ts";

/** A rejected node connects again within five seconds. After twice that time it counts as gone. */
const returnMsMax = 10_000;
/** How long a member must be silent before another directory replaces it. Its connections have ended by then. */
const silenceMsMin = 3_000;

const memberOf = ({ membership }: RaftState, node: NodeId): Member | undefined =>
  membership?.members.find((member) => member.node === node);

/** Whether a node has connected with another directory than the log records, or the log records none. */
function hasOtherDirectory(state: RaftState, node: NodeId): boolean {
  const presented = state.introductions.get(node);
  const member = memberOf(state, node);
  return (
    node !== state.self && presented !== undefined && member !== undefined && presented.directory !== member.directory
  );
}

/** Whether a leader sends entries to this member, and counts its responses. */
export const isTrusted = (state: RaftState, leader: Leader, node: NodeId): boolean =>
  !hasOtherDirectory(state, node) && !leader.forgetful.has(node);

/** Whether a candidate counts the vote of this node. Founders vote before the log records their directories. */
export const countsAsVoter = (state: RaftState, node: NodeId): boolean =>
  !hasOtherDirectory(state, node) || (state.isFounding && memberOf(state, node)?.directory === null);

/** The members, with the directories of the founders that have connected since the list was made. */
export function withFoundersDirectories({ introductions }: RaftState, membership: Membership): Membership {
  const members = membership.members.map((member) => ({
    ...member,
    directory: member.directory ?? introductions.get(member.node)?.directory ?? null,
  }));
  return { ...membership, members };
}

/**
 * Whether a response shows that the follower lacks entries which it has acknowledged. Only acknowledgements from before
 * its connection count, because a later one may have overtaken this response. A log that has reached the first entry
 * of this leader can be too short, but it has no conflicting entry.
 */
export const hasForgotten = (
  { firstIndex }: Leader,
  { matchIndexAtConnection }: Progress,
  { matchIndex, conflictTerm, conflictIndex }: Extract<RaftMessage, { type: "appendResponse" }>,
): boolean => matchIndex === null && (conflictTerm === 0 ? conflictIndex : firstIndex) <= matchIndexAtConnection;

export function distrust(leader: Leader, node: NodeId): RaftEffect[] {
  leader.forgetful.add(node);
  leader.followers.delete(node);
  return [send("peers", { type: "dataLost", node, problem: "forgotEntries" } as const)];
}

/** Called before `next` becomes the membership. */
export function noteNewDirectories(state: RaftState, next: Membership): void {
  for (const { node, directory } of next.members) {
    const former = memberOf(state, node)?.directory ?? null;
    if (former !== null && former !== directory) state.withNewDirectory.add(node);
  }
}

/** The directory with which a member asks to come back. Undefined if there is none, or if its former self responds. */
function newDirectoryOf(state: RaftState, leader: Leader, member: Member, now: Instant): string | undefined {
  const { node, directory } = member;
  if (directory === null) return state.introductions.get(node)?.directory ?? undefined;
  const returned = state.returned.get(node);
  if (returned === undefined || returned.directory === directory || isResuming(leader, now)) return undefined;
  const lastContactAt = leader.followers.get(node)?.lastContactAt ?? leader.electedAt;
  const isSilent = between(lastContactAt, now) >= Math.max(silenceMsMin, state.config.node.electionMsMax);
  return isSilent && between(returned.at, now) < returnMsMax ? returned.directory : undefined;
}

/** The next step in the replacement of a member: the member after it, and the effects of taking it. */
export interface Replacement {
  readonly member: Member;
  readonly take: () => RaftEffect[];
}

/** The steps that are due. The previous change of the members must be committed. */
export function replacementsDue(state: RaftState, leader: Leader, now: Instant): Replacement[] {
  return (state.membership?.members ?? []).flatMap((member): Replacement[] => {
    const { node } = member;
    if (node === state.self) return [];
    const directory = newDirectoryOf(state, leader, member, now);
    if (directory === undefined && !leader.forgetful.has(node)) return [];
    if (member.isVoter)
      return [{ member: { ...member, isVoter: false }, take: () => countLoss(state, leader, member) }];
    const admit = (): RaftEffect[] => {
      leader.forgetful.delete(node);
      // Its progress begins again.
      leader.followers.delete(node);
      state.returned.delete(node);
      if (member.directory !== null) leader.followsTime = true;
      return [];
    };
    return [{ member: { ...member, directory: directory ?? member.directory }, take: admit }];
  });
}

/** A founder that starts late takes the same steps, but nothing is known to be lost. */
function countLoss(state: RaftState, leader: Leader, { node, directory }: Member): RaftEffect[] {
  if (directory === null) return [];
  state.membersReplaced += 1;
  return leader.forgetful.has(node)
    ? []
    : [send("peers", { type: "dataLost", node, problem: "otherDirectory" } as const)];
}

/** Includes that of the leader, because the log of a node that catches up may list only former members. */
export function knownDirectories({ membership, introductions, leader }: RaftState): string[] {
  const nodes = [...(membership?.members ?? []), leader === null ? undefined : introductions.get(leader)];
  return [...new Set(nodes.flatMap((node) => node?.directory ?? []))];
}
