// The region actor: it monitors the members of all regions, and decides whether a quorum can be reached and in which
// region the leader should be. It takes no part in granting locks. With one region it only reports
// the connections on request.

import { type Behaviour, type Inbox, type Inspection, send, setTimer } from "../core/actor.ts";
import type { RegionFacts } from "../core/facts.ts";
import type { RegionMessage, RegionView } from "../core/messages.ts";
import { between, type Instant, type Millis, millis, type NodeId } from "../core/scalars.ts";
import { isMajority, isQuorum } from "../rules/electorate.ts";
import { criticalVoters, toleratedFailures } from "./critical.ts";
import { type RegionEffect, type RegionState, start } from "./state.ts";

type Message<Type extends Inbox<"region">["type"]> = Extract<Inbox<"region">, { type: Type }>;

const pingMs = millis(500);
/**
 * A member that has not responded to this number of pings counts as unreachable even if its connection is up: it may be
 * paused. Pings are counted instead of time, so that a pause of this node does not count against the others.
 */
const unansweredMax = 3;
/**
 * Leadership moves only after this node has led, and the other region has been healthy, for this long, because every
 * change of leader delays expiries. A failed transfer is repeated after the same time.
 */
const steadyMs = millis(30_000);

function receive(state: RegionState, message: Inbox<"region">, now: Instant): RegionEffect[] {
  switch (message.type) {
    case "electorate":
      return onElectorate(state, message, now);
    case "link":
      return onLink(state, message, now);
    case "received":
      return onReceived(state, message, now);
    case "listLinks":
      return onListLinks(state, now);
    case "leading":
      state.leadingSince = now;
      return [];
    case "following":
      state.leadingSince = null;
      return [];
    case "timeout":
      return onTick(state, now);
  }
}

/** The members have changed. Connections to new members may have been established before. */
function onElectorate(state: RegionState, { regions }: Message<"electorate">, now: Instant): RegionEffect[] {
  state.electorate = new Map(regions.map(({ region, voters }) => [region, voters]));
  return observe(state, now);
}

/** Starts to monitor the others if there are several regions. With one region only the number of voters matters. */
function observe(state: RegionState, now: Instant): RegionEffect[] {
  const timer = state.isObserving || state.electorate.size === 1 ? [] : [setTimer("tick", pingMs)];
  state.isObserving ||= timer.length > 0;
  return [...timer, ...assess(state, now)];
}

function onLink(state: RegionState, { node, isUp, httpUrl }: Message<"link">, now: Instant): RegionEffect[] {
  const { contacts } = state;
  const known = contacts.get(node);
  const roundTrip = known?.roundTrip ?? null;
  if (isUp) contacts.set(node, { isUp, lastContactAt: now, unanswered: 0, roundTrip, httpUrl });
  else if (known !== undefined) known.isUp = false;
  return state.electorate.size === 1 ? [] : observe(state, now);
}

function onReceived({ contacts }: RegionState, { from, message }: Message<"received">, now: Instant): RegionEffect[] {
  const contact = contacts.get(from);
  if (contact !== undefined) {
    contact.lastContactAt = now;
    contact.unanswered = 0;
    if (message.type === "pong") contact.roundTrip = between(message.sentAt, now);
  }
  return message.type === "ping" ? [sendMessage(from, { type: "pong", sentAt: message.sentAt })] : [];
}

const sendMessage = (to: NodeId, message: RegionMessage): RegionEffect =>
  send("peers", { type: "sendRegionMessage", to, message });

/** With one region there are no regular pings. So a request starts a measurement, which the next response contains. */
function onListLinks(state: RegionState, now: Instant): RegionEffect[] {
  const { self, electorate, contacts, measuredAt } = state;
  const links = [...electorate].flatMap(([region, voters]) =>
    voters
      .filter((node) => node !== self)
      .map((node) => {
        const { isUp = false, roundTrip = null, httpUrl } = contacts.get(node) ?? {};
        return { node, region, isUp, roundTrip, ...(httpUrl && { httpUrl }) };
      }),
  );
  const response: RegionEffect = send("clients", { type: "links", links });
  if (state.isObserving || (measuredAt !== null && between(measuredAt, now) < pingMs)) return [response];
  state.measuredAt = now;
  const pings = links.filter(({ isUp }) => isUp).map(({ node }) => sendMessage(node, { type: "ping", sentAt: now }));
  return [response, ...pings];
}

function onTick(state: RegionState, now: Instant): RegionEffect[] {
  if (state.electorate.size === 1) {
    state.isObserving = false;
    return [];
  }
  const effects = [setTimer("tick", pingMs), ...assess(state, now)];
  for (const [node, contact] of state.contacts) {
    if (!contact.isUp) continue;
    contact.unanswered += 1;
    effects.push(sendMessage(node, { type: "ping", sentAt: now }));
  }
  return effects;
}

const reachableIn =
  ({ self, contacts }: RegionState) =>
  (member: NodeId): boolean => {
    const contact = contacts.get(member);
    return member === self || (contact?.isUp === true && contact.unanswered < unansweredMax);
  };

/** Evaluates which members can be reached now, and reports the changes. */
function assess(state: RegionState, now: Instant): RegionEffect[] {
  const { electorate, healthySince } = state;
  const isReachable = reachableIn(state);
  for (const [region, members] of electorate) {
    if (!isMajority(members, isReachable)) healthySince.delete(region);
    else if (!healthySince.has(region)) healthySince.set(region, now);
  }
  const voters = [...electorate.values()].flat().length;
  const effects: RegionEffect[] = [send("clients", { type: "regions", regions: viewsOf(state, now), voters })];
  const regions = electorate.size;
  const hasQuorum = regions === 1 || isQuorum(electorate, isReachable);
  if (hasQuorum !== state.hasQuorum || regions !== state.reportedRegions) {
    effects.push(send("gateway", { type: "quorum", isReachable: hasQuorum, regions }));
  }
  state.hasQuorum = hasQuorum;
  state.reportedRegions = regions;
  return [...effects, ...moveLeadership(state, now)];
}

/** Makes raft transfer the leadership to a preferred region. Load plays no role in this. */
function moveLeadership(state: RegionState, now: Instant): RegionEffect[] {
  const { leadingSince, leaderRegions, regionId, electorate, healthySince } = state;
  const isSteady = (since: Instant | null | undefined): boolean => since != null && between(since, now) >= steadyMs;
  if (leaderRegions.includes(regionId) || !isSteady(leadingSince)) return [];
  const to = leaderRegions
    .filter((region) => isSteady(healthySince.get(region)))
    .flatMap((region) => electorate.get(region) ?? []);
  if (to.length === 0) return [];
  state.leadingSince = now;
  return [send("raft", { type: "transfer", to })];
}

/** How this node sees the other regions. */
function viewsOf({ regionId, electorate, contacts, healthySince }: RegionState, now: Instant): RegionView[] {
  const others = [...electorate].filter(([region]) => region !== regionId);
  return others.map(([region, members]) => {
    const known = members.flatMap((member) => contacts.get(member) ?? []);
    return {
      region,
      nodes: members,
      isReachable: healthySince.has(region),
      roundTrip: shortest(known.flatMap(({ roundTrip }) => roundTrip ?? [])),
      sinceLastContact: shortest(known.map(({ lastContactAt }) => between(lastContactAt, now))),
    };
  });
}

const shortest = (spans: readonly Millis[]): Millis | null => (spans.length === 0 ? null : millis(Math.min(...spans)));

function inspect(state: RegionState): RegionFacts & Inspection {
  const { electorate, contacts, hasQuorum, healthySince } = state;
  return {
    regions: electorate.size,
    regionsHealthy: healthySince.size,
    membersUp: [...contacts.values()].filter(({ isUp }) => isUp).length,
    hasQuorum: hasQuorum ? 1 : 0,
    criticalVoters: criticalVoters(electorate, reachableIn(state)) ?? undefined,
    toleratedFailures: toleratedFailures(electorate, reachableIn(state)) ?? undefined,
  };
}

/** The reachability of regions, and the choice of the leader's region. */
export const region: Behaviour<"region", RegionState> = { start, receive, inspect };
