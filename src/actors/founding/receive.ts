// The founding actor decides which cluster this node belongs to: whether it may help to create one, waits for one,
// joins one, or gives its own up for another. `peers` reports what other nodes say, and whether they can be believed.

import { type Behaviour, type Inbox, send, setTimer } from "../core/actor.ts";
import { startedWithoutTime } from "../core/config.ts";
import type { Contact, FoundingAnswer, FoundingNotice, Stranger } from "../core/messages.ts";
import { millis, type WallTime } from "../core/scalars.ts";
import { counterAt } from "../rules/counters.ts";
import { mustGiveWay, namesThisNode, objectionTo, writtenTo } from "./other-cluster.ts";
import {
  clockUnset,
  type FoundingEffect,
  type FoundingState,
  hasPeers,
  missingPeersRemedy,
  needsAllPeers,
  type Phase,
  restoredWithJoin,
  restoreIdOf,
  start,
  startsAlone,
} from "./state.ts";

type Message<Type extends Inbox<"founding">["type"]> = Extract<Inbox<"founding">, { type: Type }>;

/** How long a node listens before it may create a cluster. Members call every second. */
export const listenMs = millis(1_200);
/** A timer that is later than this shows that the node was paused. */
const lateMsMax = 200;
const ownPort = "REGION_PORT";
const ownClock = "clock";
export const clockCheckMs = millis(1_000);

export const founding: Behaviour<"founding", FoundingState> = {
  start,
  receive,
  inspect: ({ phase }) => ({ phase: phase.type }),
};

/** `receive` for a host with a real clock, which may be set while the node runs. */
export function receiveAt(state: FoundingState, message: Inbox<"founding">, wallNow: WallTime): FoundingEffect[] {
  state.wallNow = wallNow;
  return receive(state, message);
}

function receive(state: FoundingState, message: Inbox<"founding">): FoundingEffect[] {
  if (state.phase.type === "givingWay") return "ticket" in message ? answer(message.ticket, "starting") : [];
  switch (message.type) {
    case "members":
      return onMembers(state, message);
    case "met":
      return onMet(state, message);
    case "asked":
      return onAsked(state, message);
    case "timeout":
      return message.timer === "clock" ? onClockTimeout(state) : onListenTimeout(state, message);
    case "inquired":
      return onInquired(state, message);
    case "logRead":
      return message.isBlank ? answer(message.ticket, "canJoin") : answer(message.ticket, "cannotJoin", writtenTo);
    case "listed":
      return onListed(state, message);
  }
}

const answer = (ticket: number | null, code: FoundingAnswer["code"], reason = ""): FoundingEffect[] =>
  ticket === null ? [] : [send("peers", { type: "answer", ticket, code, reason } as const)];

const note = (notice: FoundingNotice, peer = ""): FoundingEffect => send("peers", { type: "notice", notice, peer });

const allowVoting = (isAllowed: boolean): FoundingEffect => send("raft", { type: "founding", isAllowed });

function onMembers(state: FoundingState, { membership, since }: Message<"members">): FoundingEffect[] {
  const { config, phase: before } = state;
  const wasAlone = (state.membership?.members.length ?? 0) < 2;
  state.membership = membership;
  state.phase = phaseWith(state, since.index > 0);
  const { phase, earlyCaller } = state;
  if (earlyCaller && mustGiveWay(state, earlyCaller)) return giveWay(state, earlyCaller);
  if (phase.type === "member") state.earlyCaller = null;
  const effects = [report(state)];
  if (wasAlone && (membership?.members.length ?? 0) > 1 && startsAlone(config) && !config.node.needsAllFounders)
    effects.push(note("joinedByOthers"));
  if (phase.type === before.type) return effects;
  if (phase.type === "asking") effects.push(setTimer("listen", listenMs));
  if (waitsForClock(state)) effects.push(setTimer("clock", clockCheckMs), note("clockUnset"));
  if (phase.type === "waiting" && membership === null && before.type === "loading") effects.push(note("neverCreates"));
  if (phase.type === "joining" && config.node.isRestored) effects.push(note("restoredWithJoin"));
  if (phase.type === "joining" || before.type === "joining")
    effects.push(send("peers", { type: "joining", isOn: phase.type === "joining" }));
  return effects;
}

/** The phase after a change of the members. */
function phaseWith({ config, phase, membership }: FoundingState, isMember: boolean): Phase {
  if (isMember) return { type: "member" };
  if (phase.type !== "loading" && phase.type !== "joining") return phase;
  const clock = startedWithoutTime(config) ? [ownClock] : [];
  switch (config.node.founding) {
    case "atOnce":
      return clock.length > 0 ? { type: "asking", places: new Set(clock) } : { type: "mayCreate" };
    case "afterAsking":
      return { type: "asking", places: new Set([ownPort, ...clock, ...(config.node.peerAddresses ?? [])]) };
    case "never":
      return { type: "waiting", hasFoundCluster: false };
    case "join":
    case "joinInAnyRegion":
      return membership === null ? { type: "joining" } : { type: "waiting", hasFoundCluster: true };
  }
}

function onAsked(state: FoundingState, { place, hasCluster }: Omit<Message<"asked">, "type">): FoundingEffect[] {
  const { config } = state;
  if (hasCluster && restoreIdOf(config) === null) return onClusterFound(state, place);
  return config.node.needsAllFounders ? [] : onNoClusterAt(state, place);
}

/** A node that was paused has not listened in that time, so it makes up for it, but only once. */
function onListenTimeout(state: FoundingState, { lateBy = millis(0) }: Message<"timeout">): FoundingEffect[] {
  if (lateBy <= lateMsMax || state.listensLonger) return onNoClusterAt(state, ownPort);
  state.listensLonger = true;
  return [setTimer("listen", millis(Math.min(lateBy, listenMs)))];
}

const waitsForClock = ({ phase }: FoundingState): boolean => phase.type === "asking" && phase.places.has(ownClock);

function onClockTimeout(state: FoundingState): FoundingEffect[] {
  if (!waitsForClock(state)) return [];
  return counterAt(state.wallNow) === 0 ? [setTimer("clock", clockCheckMs)] : onNoClusterAt(state, ownClock);
}

function onNoClusterAt(state: FoundingState, place: string): FoundingEffect[] {
  const { config, phase } = state;
  if (phase.type !== "asking" || !phase.places.delete(place)) return [];
  const progress = config.node.needsAllFounders || place === ownClock ? [report(state)] : [];
  // Founders that start together answer while this node listens, so it names only the later ones.
  if (missingFounders(state).length > 0 && !phase.places.has(ownPort))
    progress.push(note("foundersMissing", missingFounders(state).join(", ")));
  if (phase.places.size > 0) return progress;
  state.phase = { type: "mayCreate" };
  return [allowVoting(true), ...progress];
}

/** Whether a node that this one has called has accepted it, and has no cluster. */
const answersAsNew = ({ isCaller, uid }: Contact): boolean => !isCaller && uid === null;

/** One node that has a cluster ends the founding until this process stops, even if it has proved nothing. */
function onClusterFound(state: FoundingState, peer: string): FoundingEffect[] {
  const { config, phase, membership } = state;
  if (config.node.founding === "atOnce" || phase.type === "joining") return [];
  // A founder can be a member before the list records its directory, and votes until now. See `mayVote`.
  if (phase.type === "member") return [allowVoting(false)];
  if (phase.type === "waiting" && phase.hasFoundCluster) return [];
  state.phase = { type: "waiting", hasFoundCluster: true };
  return [allowVoting(false), report(state), ...(membership === null ? [note("clusterFound", peer)] : [])];
}

function onMet(state: FoundingState, { contact: theirs, ticket }: Message<"met">): FoundingEffect[] {
  const { config, phase, membership } = state;
  const mustStop = mustGiveWay(state, theirs);
  if (mustStop && theirs.isProven) return [...giveWay(state, theirs), ...answer(ticket, "starting")];
  if (phase.type !== "member" && theirs.isProven && namesThisNode(theirs, config)) state.earlyCaller = theirs;
  const isStranger = phase.type === "member" && theirs.uid !== null && theirs.uid !== membership?.uid;
  // The caller then applies the same rule to itself, also if no member can call it.
  const isShown = theirs.isProven && theirs.clusterId === config.cluster.clusterId;
  return [
    ...(isStranger ? [send("peers", { type: "stranger", stranger: strangerOf(theirs) })] : []),
    ...(mustStop ? [note("doubtfulCall", theirs.node)] : []),
    ...(hasCluster(state, theirs) ? onClusterFound(state, theirs.node) : []),
    ...(config.node.needsAllFounders && answersAsNew(theirs) ? onNoClusterAt(state, theirs.address) : []),
    ...answer(ticket, isShown ? "showCluster" : "goOn"),
  ];
}

/** Whether the other node has a cluster that this one must not create a second time. */
function hasCluster({ config }: FoundingState, { uid, isMember, clusterId }: Contact): boolean {
  // An unrelated cluster may still call the address of a node that has no peers.
  if (clusterId !== config.cluster.clusterId && !hasPeers(config)) return false;
  // A restore replaces the former cluster on purpose. So only a cluster from the same backup counts.
  const restoreId = restoreIdOf(config);
  return restoreId === null ? uid !== null : uid === restoreId && isMember;
}

const strangerOf = ({ node, address, uid }: Contact): Stranger => ({ node, address, uid: uid ?? "" });

function giveWay(state: FoundingState, theirs: Contact): FoundingEffect[] {
  state.phase = { type: "givingWay" };
  const type = restoreIdOf(state.config) === null ? "otherCluster" : "stillMember";
  const stranger = strangerOf(theirs);
  return [
    // The other cluster may know no other member of this one. They keep serving, so they must raise the alert.
    send("peers", { type: "stranger", stranger }),
    send("peers", { type: "giveWay" }),
    send("supervisor", { type, stranger } as const),
  ];
}

function onInquired(state: FoundingState, { ticket, contact, differing }: Message<"inquired">): FoundingEffect[] {
  const objection = objectionTo(state, contact, differing);
  switch (objection.type) {
    case "none":
      return answer(ticket, "canJoin");
    case "reason":
      return answer(ticket, "cannotJoin", objection.reason);
    case "ifWrittenTo":
      return [send("raft", { type: "readLog", ticket })];
  }
}

/** A node without REGION_ID never adds a region. It starts again, unless it is a member or is in the only region. */
function onListed({ config }: FoundingState, { ticket, members }: Message<"listed">): FoundingEffect[] {
  const regions = [...new Set(members.map(({ region }) => region))].sort();
  const isMember = members.some(({ node }) => node === config.node.nodeId);
  if (isMember || regions.every((region) => region === config.cluster.regionId)) return answer(ticket, "goOn");
  return [send("supervisor", { type: "otherRegions", regions })];
}

const report = (state: FoundingState): FoundingEffect =>
  send("clients", {
    type: "cluster",
    uid: state.membership?.uid ?? null,
    isMember: state.phase.type === "member",
    waitingReason: state.membership === null ? waitingReason(state) : null,
    ...(state.membership !== null && { level: state.membership.level }),
  });

function missingFounders({ config: { node }, phase }: FoundingState): string[] {
  if (phase.type !== "asking" || !node.needsAllFounders) return [];
  const places = [...phase.places].filter((place) => place !== ownPort && place !== ownClock);
  return places.map((place) => (node.peerNames?.[place] ? `${place} (${node.peerNames[place]})` : place));
}

/** What a node whose log defines no members waits for, with the remedy. Null if it may create a cluster. */
function waitingReason(state: FoundingState): string | null {
  const { config, phase } = state;
  if (waitsForClock(state)) return clockUnset;
  const missing = missingFounders(state);
  if (missing.length > 0) return `${needsAllPeers}. It waits for ${missing.join(", ")}. ${missingPeersRemedy}`;
  if (phase.type === "joining" && config.node.isRestored) return restoredWithJoin;
  if (phase.type === "joining")
    return "this node has no data, and waits until the cluster in JOIN adds it. If that takes long, see the log of this node";
  if (phase.type !== "waiting") return null;
  const remedy =
    "If it is a member, start a quorum of the others; if most have lost their data, see docs/operate/ACCIDENTS.md. If it is new, start it with JOIN";
  const data = config.node.isRestored ? "only a backup" : "no data";
  if (phase.hasFoundCluster) return `this node has ${data}, and waits for the cluster that it has found. ${remedy}`;
  return `this node has no data, and waits for a call of its cluster. ${remedy}. Only if no cluster exists yet, start it without CREATE_CLUSTER=false, and delete its CREATED_FILE if it has one`;
}
