// Which regions can be reached, whether they are a quorum, and where the leader should be. Time is virtual. There are
// three regions of three nodes, and each test decides which of them respond to pings.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { type Effect, type Inbox, send, setTimer } from "../../../../src/actors/core/actor.ts";
import type { RegionView } from "../../../../src/actors/core/messages.ts";
import { instant, millis, nodeId, regionId, term } from "../../../../src/actors/core/scalars.ts";
import { region } from "../../../../src/actors/region/receive.ts";
import { configOf } from "../config.ts";

const test = suite("actors/region");

type Message = Inbox<"region">;
type Sent = Extract<Effect<"region">, { type: "send" }>;

const regions = ["here", "near", "far"].map(regionId);
const membersOf = (name: string) => ["1", "2", "3"].map((node) => nodeId(`${name}/${node}`));
const others = ["here/2", "here/3", ...membersOf("near"), ...membersOf("far")];
const linked = (node: string, isUp = true): Message => ({ type: "link", node: nodeId(node), isUp });
const leading: Message = { type: "leading", term: term(1) };
const following: Message = { type: "following", term: term(1) };

/** Node 1 of region `here`, connected to all others. `silent` nodes are connected but do not respond. */
function world({ leaderRegions = [] as string[], silent = [] as string[] } = {}) {
  const state = region.start(
    configOf({
      cluster: { regionId: regionId("here"), regions, voters: membersOf("here") },
      node: { nodeId: nodeId("here/1"), leaderRegions: leaderRegions.map(regionId) },
    }),
  );
  const mute = new Set(silent);
  let now = 0;
  let views: readonly RegionView[] = [];
  const receive = (message: Message): Sent[] => {
    const sent = region.receive(state, message, instant(now)).filter((effect) => effect.type === "send");
    const pings = sent.filter((effect) => effect.to === "peers" && effect.message.message.type === "ping");
    for (const { message } of pings as Extract<Sent, { to: "peers" }>[]) {
      if (mute.has(message.to)) continue;
      receive({ type: "received", from: message.to, message: { type: "pong", sentAt: message.message.sentAt } });
    }
    for (const effect of sent) if (effect.message.type === "regions") views = effect.message.regions;
    return sent.filter(({ to }) => to === "gateway" || to === "raft");
  };
  receive({ type: "electorate", regions: regions.map((region) => ({ region, voters: membersOf(region) })) });
  const connected = others.flatMap((node) => receive(linked(node)));
  /** Advances the time, and returns the messages to the gateway and raft with their times. */
  const passTime = (until: number): (readonly [at: number, message: Sent["message"]])[] => {
    const results: (readonly [number, Sent["message"]])[] = [];
    while (now + 500 <= until) {
      now += 500;
      for (const { message } of receive({ type: "timeout", timer: "tick" })) results.push([now, message]);
    }
    return results;
  };
  return {
    mute,
    connected,
    receive,
    passTime,
    /** Pauses this process. */
    pause: (span: number) => {
      now += span;
    },
    reachable: () => views.filter(({ isReachable }) => isReachable).map((view) => view.region),
    views: () => views,
  };
}

const quorum = (isReachable: boolean) => ({ type: "quorum", isReachable, regions: 3 });
const transferTo = (...names: string[]) => ({ type: "transfer", to: names.flatMap(membersOf) });

test("with one region nothing is sent and no timer is set", () => {
  const state = region.start(configOf({ cluster: { voters: ["a", "b"].map(nodeId) } }));
  for (const message of [linked("b"), leading, linked("b", false), following]) {
    assert.equal(region.receive(state, message, instant(0)), []);
  }
});

test("with one region a request for the connections measures their round trips, at most twice a second", () => {
  const state = region.start(
    configOf({ cluster: { voters: ["a", "b", "c"].map(nodeId) }, node: { nodeId: nodeId("a") } }),
  );
  const receive = (message: Message, now: number) => region.receive(state, message, instant(now));
  const links = (roundTrip: number | null) => {
    const other = (node: string, fields: object) => ({ node, region: state.regionId, ...fields });
    const links = [other("b", { isUp: true, roundTrip }), other("c", { isUp: false, roundTrip: null })];
    return { type: "send", to: "clients", message: { type: "links", links } };
  };
  const ping = (now: number) =>
    send("peers", { type: "sendRegionMessage", to: nodeId("b"), message: { type: "ping", sentAt: instant(now) } });
  receive(linked("b"), 0);
  assert.equal(receive({ type: "listLinks" }, 10), [links(null), ping(10)]);
  receive({ type: "received", from: nodeId("b"), message: { type: "pong", sentAt: instant(10) } }, 13);
  assert.equal(receive({ type: "listLinks" }, 509), [links(3)]);
  assert.equal(receive({ type: "listLinks" }, 510), [links(3), ping(510)]);
});

test("the first connection starts the pings, two a second", () => {
  const state = region.start(configOf({ cluster: { regions, regionId: regionId("here"), voters: membersOf("here") } }));
  const timer = setTimer("tick", millis(500));
  const timers = (message: Message) =>
    region.receive(state, message, instant(0)).filter((effect) => effect.type === "setTimer");
  assert.equal(timers(linked("near/1")), [timer]);
  assert.equal(timers(linked("near/2")), []);
  assert.equal(timers({ type: "timeout", timer: "tick" }), [timer]);
});

test("a pong returns the time of its ping, even to a node that is not connected yet", () => {
  const state = region.start(configOf({ cluster: { regions } }));
  const from = nodeId("far/1");
  const effects = region.receive(
    state,
    { type: "received", from, message: { type: "ping", sentAt: instant(77) } },
    instant(5),
  );
  const message = { type: "pong", sentAt: instant(77) } as const;
  assert.equal(effects, [send("peers", { type: "sendRegionMessage", to: from, message })]);
});

test("the gateway is informed once, as soon as a quorum can be reached", () => {
  const { connected, passTime } = world();
  assert.equal(
    connected.map(({ message }) => message),
    [quorum(true)],
  );
  assert.equal(passTime(60_000), []);
});

test("a quorum is a majority of regions with a majority of nodes each, and is lost with the connection", () => {
  const { receive, reachable } = world();
  for (const node of ["near/1", "far/1", "far/2", "far/3"]) assert.equal(receive(linked(node, false)), []);
  assert.equal(reachable(), ["near"]);
  assert.equal(receive(linked("near/2", false)), [send("gateway", quorum(false) as never)]);
  assert.equal(receive(linked("far/1")), []);
  assert.equal(receive(linked("far/3")), [send("gateway", quorum(true) as never)]);
});

test("a region whose members are not known counts as unreachable", () => {
  const state = region.start(configOf({ cluster: { regions, regionId: regionId("here"), voters: membersOf("here") } }));
  const effects = others.flatMap((node) => region.receive(state, linked(node), instant(0)));
  assert.not(effects.some((effect) => effect.type === "send" && effect.to === "gateway"));
});

test("paused nodes count as unreachable within two seconds, until their next message", () => {
  const { mute, passTime, receive, reachable } = world();
  passTime(10_000);
  for (const name of ["near", "far"]) for (const node of membersOf(name)) mute.add(node);
  assert.equal(passTime(20_000), [[12_000, quorum(false)]]);
  assert.equal(reachable(), []);
  mute.clear();
  assert.equal(passTime(21_000), [[21_000, quorum(true)]]);
  receive(linked("near/1"));
  assert.equal(reachable(), ["near", "far"]);
});

test("a pause of this node does not count against the others", () => {
  const { pause, passTime, reachable } = world();
  passTime(1_000);
  pause(60_000);
  assert.equal(passTime(62_000), []);
  assert.equal(reachable(), ["near", "far"]);
});

test("clients see the members, the shortest round trip and the last contact of every other region", () => {
  const { mute, pause, receive, passTime, views } = world({ silent: membersOf("far") });
  pause(40);
  for (const [node, sentAt] of [
    ["near/1", 10],
    ["near/2", 0],
  ] as const) {
    receive({ type: "received", from: nodeId(node), message: { type: "pong", sentAt: instant(sentAt) } });
  }
  mute.add("near/3");
  receive(linked("far/3", false));
  const near = { region: "near", nodes: membersOf("near"), isReachable: true, roundTrip: 30, sinceLastContact: 0 };
  assert.equal(views(), [
    near,
    { region: "far", nodes: membersOf("far"), isReachable: true, roundTrip: null, sinceLastContact: 40 },
  ]);
  passTime(5_040);
  assert.equal(views()[1], {
    region: "far",
    nodes: membersOf("far"),
    isReachable: false,
    roundTrip: null,
    sinceLastContact: 5_040,
  });
});

// Where the leader should be.

test("leadership moves to healthy preferred regions after half a minute without changes", () => {
  const { receive, passTime } = world({ leaderRegions: ["near", "far"] });
  passTime(5_000);
  receive(leading);
  assert.equal(passTime(36_000), [[35_000, transferTo("near", "far")]]);
});

test("leadership stays in a preferred region, and anywhere if none is configured", () => {
  for (const leaderRegions of [[], ["here"], ["near", "here"]]) {
    const { receive, passTime } = world({ leaderRegions });
    receive(leading);
    assert.equal(passTime(300_000), []);
  }
});

test("only the leader starts a transfer", () => {
  const { receive, passTime } = world({ leaderRegions: ["near"] });
  assert.equal(passTime(100_000), []);
  receive(leading);
  receive(following);
  assert.equal(passTime(200_000), []);
});

test("leadership does not move to a region that was unhealthy in the last half minute", () => {
  const { mute, receive, passTime } = world({ leaderRegions: ["near", "far"] });
  receive(leading);
  passTime(20_000);
  for (const node of ["near/1", "near/2"]) mute.add(node);
  assert.equal(passTime(30_000), [[30_000, transferTo("far")]]);
  for (const node of membersOf("far")) receive(linked(node, false));
  mute.clear();
  // The pings at 30 500 are the first that get a response again.
  const transfers = passTime(62_000).filter(([, { type }]) => type === "transfer");
  assert.equal(transfers, [[61_000, transferTo("near")]]);
});

test("a failed or ignored transfer is repeated after half a minute", () => {
  for (const failsAfter of [null, 1_000]) {
    const { receive, passTime } = world({ leaderRegions: ["near"] });
    receive(leading);
    assert.is(passTime(30_000).length, 1);
    if (failsAfter !== null) {
      receive(following);
      passTime(30_000 + failsAfter);
      receive(leading);
    }
    const next = 60_000 + (failsAfter ?? 0);
    assert.equal(passTime(next), [[next, transferTo("near")]]);
  }
});

test.run();
