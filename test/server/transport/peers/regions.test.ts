// Nodes of different regions on real sockets: which nodes accept each other, and how they learn the members of a
// region.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { logIndex, millis, nodeId, regionId, term } from "../../../../src/actors/core/scalars.ts";
import type { Settings } from "../../../../src/config/settings.ts";
import type { Hello } from "../../../../src/transport/peers/protocol.ts";
import { freePort } from "../../../support/nodes/ports.ts";
import { everyMs, until } from "../../../support/patience.ts";
import { settingsOf } from "../actor-context.ts";
import { configurationDiffers, encodedHello, foreignClient, host, openTunnel, rejections, start } from "../streams.ts";

const test = suite("transport/peers between regions");

const eu = regionId("eu");
const us = regionId("us");

type Node = Awaited<ReturnType<typeof start>>;

/** A node of eu or us, called eu/1, us/2 and so on, that is configured with these ports of the other region. */
function settings(node: string, ports: readonly number[], changes: Parameters<typeof settingsOf>[0] = {}): Settings {
  const region = node.slice(0, 2);
  const peers = ports.map((port) => ({ regionId: region === "eu" ? us : eu, nodeId: null, host, port }));
  return settingsOf({ region, regions: ["eu", "us"], node, peers, ...changes });
}

const listeningOn = (port: number): Partial<Settings> => ({ regionAddress: { host, port } });

/** Node eu/1 and node us/1, which are configured with each other's address. */
async function startPair() {
  const portOfUs = await freePort();
  const inEu = await start(settings("eu/1", [portOfUs]));
  const inUs = await start(settings("us/1", [inEu.port], listeningOn(portOfUs)));
  return { inEu, inUs, stop: () => Promise.all([inEu.peers.stop(), inUs.peers.stop()]) };
}

const messageOf = (index: number) => ({ type: "flushed", term: term(1), index: logIndex(index) }) as const;
const send = ({ peers }: Node, to: string, index: number): void =>
  peers.receive({ type: "send", to: nodeId(to), message: messageOf(index) });

/** The next change of a link to another node. */
async function linkOf({ room }: Node): Promise<readonly [string, boolean]> {
  const { node, isUp } = await room.message("region", "link");
  return [node, isUp];
}

/** The types of the messages that an actor has received. */
/** What a node has learned from others. Whether it may create a cluster is a matter of founding.test.ts. */
const learned = ({ room }: Node) => room.posted.filter(({ message }) => message.type !== "founding");
const posted = (node: Node, to: string): string[] =>
  learned(node).flatMap((each) => (each.to === to ? [each.message.type] : []));

/** A stream to a node of eu that starts with this handshake of us/1. */
const connectWith = (port: number, changes: Partial<Hello> = {}) =>
  foreignClient(port, encodedHello(settings("us/1", []), "eu/1", { toRegionId: eu, toNodeId: null, ...changes }));

test("nodes that know only addresses learn the members of the other region before anything else", async () => {
  const { inEu, inUs, stop } = await startPair();
  assert.equal(await linkOf(inEu), ["us/1", true]);
  assert.equal(await linkOf(inUs), ["eu/1", true]);
  for (let index = 1; index <= 50; index++) send(inUs, "eu/1", index);
  for (let index = 1; index <= 50; index++) {
    const { from, message } = await inEu.room.message("raft", "received");
    assert.equal([from, message], ["us/1", messageOf(index)]);
  }
  const founders = { type: "founders", region: "us", members: ["us/1"] };
  assert.equal(await inEu.room.message("raft", "founders"), founders);
  assert.equal(posted(inEu, "raft").slice(0, 2), ["founders", "introduced"]);
  assert.equal(posted(inEu, "region"), ["link"]);
  await stop();
});

test("a node learns the members of a region from a node that connects to it", async () => {
  const inEu = await start(settings("eu/1", [await freePort()]));
  const { accepted, close } = connectWith(inEu.port);
  await accepted();
  assert.equal(await inEu.room.message("raft", "founders"), { type: "founders", region: "us", members: ["us/1"] });
  close();
  await inEu.peers.stop();
});

test("a node rejects a handshake with different settings, learns nothing from it, and logs the difference", async () => {
  const inEu = await start(settings("eu/1", [await freePort()]));
  const cases: [string, Partial<Hello>][] = [
    ['clusterId is "other" on us/1 and "test" on eu/1', { clusterId: "other" }],
    ['regions is ["asia","eu","us"] on us/1 and ["eu","us"] on eu/1', { regions: [regionId("asia"), eu, us] }],
    ["clockRateErrorMax is 0.02 on us/1 and 0.01 on eu/1", { clockRateErrorMax: 0.02 }],
    ["clockAllowanceMs is 51 on us/1 and 50 on eu/1", { clockAllowanceMs: millis(51) }],
    ["digestEntries is 7 on us/1 and 100 on eu/1", { digestEntries: 7 }],
    ["version is 1 on us/1 and 7 on eu/1", { version: 1 }],
    ["us/1 expected region us, but this is region eu: correct REGION_PEERS of us/1", { toRegionId: us }],
    ["us/1 expected eu/9, but this is eu/1: correct RAFT_PEERS of us/1", { toNodeId: nodeId("eu/9") }],
    ["unknown region asia; the configured regions are eu, us", { regionId: regionId("asia") }],
    ["us/1 is not a member of region us: us/2", { voters: [nodeId("us/2")] }],
    ["eu/1 is also the id of this node; node ids must be unique", { nodeId: nodeId("eu/1"), regionId: eu }],
  ];
  for (const [expected, changes] of cases) {
    const { ended, close } = connectWith(inEu.port, changes);
    assert.equal(await ended, configurationDiffers);
    assert.is(rejections(inEu).at(-1), expected);
    close();
  }
  assert.equal(learned(inEu), []);
  await inEu.peers.stop();
});

test("the first handshake determines the members of a region; a node with other members is rejected", async () => {
  const inEu = await start(settings("eu/1", [await freePort()]));
  const voters = ["us/1", "us/2"].map(nodeId);
  const first = connectWith(inEu.port, { voters });
  await first.accepted();
  const other = connectWith(inEu.port, { nodeId: nodeId("us/2"), voters: [...voters, nodeId("us/3")] });
  assert.equal(await other.ended, configurationDiffers);
  const reason = "the members of region us are us/1, us/2, us/3 on us/2 and us/1, us/2 on others";
  assert.equal(rejections(inEu), [reason]);
  assert.equal(posted(inEu, "raft"), ["founders", "introduced"]);
  first.close();
  other.close();
  await inEu.peers.stop();
});

test("a node warns if REGION_PEERS does not list all nodes of a region", async () => {
  const inEu = await start(settings("eu/1", [await freePort()]));
  const { accepted, close } = connectWith(inEu.port, { voters: ["us/1", "us/2"].map(nodeId) });
  await accepted();
  const [warning] = inEu.room.logged.filter(({ msg }) => String(msg).startsWith("REGION_PEERS lists only some nodes"));
  assert.equal([warning?.otherRegion, warning?.addresses, warning?.members], ["us", 1, ["us/1", "us/2"]]);
  close();
  await inEu.peers.stop();
});

test("a node is rejected if its region has fewer members than REGION_PEERS lists, because it could form a separate group", async () => {
  const inEu = await start(settings("eu/1", [await freePort(), await freePort()]));
  const { ended, close } = connectWith(inEu.port);
  assert.equal(await ended, configurationDiffers);
  const reason =
    "the members of region us are us/1 on us/1, but REGION_PEERS lists 2 nodes here: correct RAFT_PEERS there, or list each node once";
  assert.equal(rejections(inEu), [reason]);
  assert.equal(learned(inEu), []);
  close();
  await inEu.peers.stop();
});

test("a node does not use an address that leads to another region than configured, or to itself", async () => {
  const own = await freePort();
  const regions = ["asia", "eu", "us"];
  const elsewhere = await start(settingsOf({ region: "asia", regions, node: "asia/1" }));
  const astray = await start(settings("eu/1", [elsewhere.port, own], { regions, ...listeningOn(own) }));
  const refused = ({ peers }: Node): number => Number(peers.inspect().streamsRefused);
  await until("both nodes have refused a stream", () => refused(elsewhere) > 0 && refused(astray) > 0, everyMs);
  assert.equal([...learned(astray), ...learned(elsewhere)], []);
  await Promise.all([astray.peers.stop(), elsewhere.peers.stop()]);
});

test("if two addresses lead to one node, one link is used, and the other replaces it when it breaks", async () => {
  const inUs = await start(settings("us/1", [], { voters: ["us/1", "us/2"] }));
  const portOfTunnel = await freePort();
  const inEu = await start(settings("eu/1", [inUs.port, portOfTunnel]));
  assert.equal(await linkOf(inEu), ["us/1", true]);
  const tunnel = await openTunnel(inUs.port, portOfTunnel);
  await until("the link is resting", () => inEu.peers.inspect().linksResting === 1, everyMs);
  for (let index = 1; index <= 3; index++) send(inEu, "us/1", index);
  for (let index = 1; index <= 3; index++) {
    assert.equal((await inUs.room.message("raft", "received")).message, messageOf(index), "each arrives once");
  }
  assert.equal([inEu.peers.inspect().linksUp, inUs.peers.inspect().streamsOpen], [1, 1]);
  assert.equal(posted(inEu, "region"), ["link"]);
  tunnel.close();
  const repeated = setInterval(() => send(inEu, "us/1", 4), 20);
  assert.equal((await inUs.room.message("raft", "received")).message, messageOf(4));
  clearInterval(repeated);
  await Promise.all([inEu.peers.stop(), inUs.peers.stop()]);
});

test("a node that restarts at the same address under another id is another member", async () => {
  const voters = ["us/1", "us/2"];
  const port = await freePort();
  const inEu = await start(settings("eu/1", [port]));
  const first = await start(settings("us/1", [], { voters, ...listeningOn(port) }));
  assert.equal(await linkOf(inEu), ["us/1", true]);
  await first.peers.stop();
  assert.equal(await linkOf(inEu), ["us/1", false]);
  const second = await start(settings("us/2", [], { voters, ...listeningOn(port) }));
  assert.equal(await linkOf(inEu), ["us/2", true]);
  send(inEu, "us/1", 1);
  send(inEu, "us/2", 2);
  assert.equal((await second.room.message("raft", "received")).message, messageOf(2));
  await Promise.all([inEu.peers.stop(), second.peers.stop()]);
});

test.run();
