// `peers` and the founding actor together, with real connections: a node asks for a cluster, or another one calls it.

import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { type AddressInfo, createServer, type Socket } from "node:net";
import { join } from "node:path";
import { connect as tlsConnect } from "node:tls";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import type { NodeConfig } from "../../../../src/actors/core/config.ts";
import { logIndex, nodeId, regionId, term } from "../../../../src/actors/core/scalars.ts";
import type { Membership } from "../../../../src/actors/formats/members.ts";
import { factsOf } from "../../../../src/transport/node-facts.ts";
import { inquire } from "../../../../src/transport/peers/inquiry.ts";
import { ownHost } from "../../../../src/transport/peers/own-address.ts";
import { isNodeCertificate, trustsEveryCaller } from "../../../../src/transport/peers/proof.ts";
import { encodeAnswer, type Hello } from "../../../../src/transport/peers/protocol.ts";
import { newAuthority, writeCertificates } from "../../../support/certificates.ts";
import { temporaryDirectory } from "../../../support/nodes/node-process.ts";
import { freePort } from "../../../support/nodes/ports.ts";
import { everyMs, patienceMs, until } from "../../../support/patience.ts";
import { membershipOf } from "../../actors/raft/members.ts";
import { freshDirectory, settingsOf } from "../actor-context.ts";
import { configurationDiffers, encodedHello, foreignClient, host, longTimeouts, start } from "../streams.ts";

const test = suite("transport/peers other cluster");

const accessFile = join(temporaryDirectory(), "access.json");
writeFileSync(accessFile, '{"principals":{}}');

const region = regionId("default");
const noEntry = { index: logIndex(0), term: term(0) };
const since = { index: logIndex(1), term: term(1) };

function clusterOf(...nodes: string[]): Membership {
  const { members, ...rest } = membershipOf(nodes);
  return { ...rest, uid: "own", members: members.map((each) => ({ ...each, region, directory: "of a" })) };
}

interface Scene {
  /** Undefined: its log is not loaded yet. */
  readonly membership?: Membership | null | undefined;
  readonly settings?: Parameters<typeof settingsOf>[0];
  readonly node?: Partial<NodeConfig>;
  readonly isBlank?: boolean;
  readonly hasLeader?: boolean;
}

/** The node a, by default as the only member of its cluster. */
async function startA(scene: Scene) {
  const { membership, settings = {}, node, isBlank = true } = { membership: clusterOf("a"), ...scene };
  const own = settingsOf(settings);
  const peerAddresses = own.peers.map(({ port }) => `${host}:${port}`);
  const config = {
    ...own.config,
    node: { ...own.config.node, founding: "afterAsking" as const, peerAddresses, ...node },
  };
  const { room, peers, port } = await start({ ...own, config }, longTimeouts, { isLoaded: false, isBlank });
  const load = (list: Membership | null) =>
    peers.receive({ type: "members", membership: list, since: list ? since : noEntry, directory: "of a" });
  if (membership !== undefined) load(membership);
  peers.receive({ type: "led", hasLeader: scene.hasLeader ?? membership != null });
  const discoveries = () => room.posted.filter(({ to }) => to === "supervisor").map(({ message }) => message);
  return { room, peers, load, port, discoveries };
}

const peer = (node: string, port: number) => ({ regionId: region, nodeId: nodeId(node), host, port });
const founderWith = (...peers: ReturnType<typeof peer>[]) => ({ voters: ["a", "b", "c"], peers });

test("a peer that is still starting is asked again, and its rejection ends the founding", async () => {
  const b = await startA({ settings: { node: "b" }, membership: undefined });
  const a = await startA({ membership: null, settings: founderWith(peer("b", b.port), peer("c", await freePort())) });
  await until("two streams are refused", () => Number(b.peers.inspect().streamsRefused) >= 2, everyMs);
  b.load(clusterOf("b"));
  assert.equal(await a.room.message("raft", "founding"), { type: "founding", isAllowed: false });
  await Promise.all([a.peers.stop(), b.peers.stop()]);
});

test("peers that are empty or cannot be reached allow it", async () => {
  const b = await startA({ membership: null, settings: { node: "b", voters: ["a", "b", "c"] } });
  const a = await startA({ membership: null, settings: founderWith(peer("b", b.port), peer("c", await freePort())) });
  assert.equal(await a.room.message("raft", "founding"), { type: "founding", isAllowed: true });
  await Promise.all([a.peers.stop(), b.peers.stop()]);
});

test("a founder gives way when it calls the first cluster, and no other member does", async () => {
  const b = await startA({ settings: { node: "b" }, membership: { ...clusterOf("a", "b"), uid: "other" } });
  const c = await startA({ settings: { node: "c" }, membership: clusterOf("a", "c") });
  const a = await startA({ settings: founderWith(peer("b", b.port), peer("c", c.port)), membership: withoutB });
  await until("a discovery is reported", () => a.discoveries().length > 0, everyMs);
  await Promise.all([a, b, c].map(({ peers }) => peers.stop()));
  const ofA = [{ type: "otherCluster", stranger: { ...stranger, address: `${host}:${b.port}` } }];
  assert.equal([a.discoveries(), b.discoveries(), c.discoveries()], [ofA, [], []]);
});

test("a lone founder reports a stranger at an address that it calls, and does not give way", async () => {
  const b = await startA({ settings: { node: "b" }, membership: { ...clusterOf("b", "z"), uid: "other" } });
  const settings = { peers: [peer("c", b.port)] };
  const a = await startA({ settings, node: { peerAddresses: [] }, membership: clusterOf("a", "c") });
  await until(
    "a stranger or a discovery is reported",
    () => (factsOf({ peers: a.peers.inspect() }).peers?.strangers?.length ?? 0) + a.discoveries().length > 0,
    everyMs,
  );
  await Promise.all([a, b].map(({ peers }) => peers.stop()));
  assert.equal(a.discoveries(), []);
});

test("the other members learn of a stranger, at the host from which it has called", async () => {
  const c = await startA({ ...founders, settings: { node: "c" } });
  const a = await startA({ ...founders, settings: founderWith(peer("c", c.port)) });
  await until("the link is up", () => a.peers.inspect().linksUp === 1, everyMs);
  await call(a.port, { address: "copied.example:7" });
  await Promise.all([a, c].map(({ room }) => room.message("raft", "strangerMet")));
  await Promise.all([a, c].map(({ peers }) => peers.stop()));
  for (const { peers } of [a, c]) assert.equal(peers.inspect().strangers, [{ ...stranger, address: `${host}:7` }]);
});

const ofOldVersion = { software: "0.10.0" };

test("a member that is too old is told how to upgrade, and raft never hears of it", async () => {
  const a = await startA(asFounded);
  const hello = callOfB({ ...ofOldVersion, nodeId: nodeId("c"), uid: "own", directory: "of a" });
  const rejection = await foreignClient(a.port, hello).ended;
  await a.peers.stop();
  assert.match(rejection?.reason ?? "", /^c has version 0\.10\.0, .*: stop all nodes, then start the new version/);
  assert.not(a.room.posted.some(({ message }) => message.type === "introduced"));
});

test("a stranger that is too old is rejected, and is not shown the handshake", async () => {
  const a = await startA(founders);
  const rejection = await foreignClient(a.port, callOfB(ofOldVersion)).ended;
  await a.peers.stop();
  assert.is(rejection?.code, "hasCluster");
});

test("an empty node creates no second cluster beside one that is too old", async () => {
  const a = await startA({ membership: null });
  await foreignClient(a.port, callOfB(ofOldVersion)).ended;
  await a.peers.stop();
  assert.is(a.room.posted.findLast(({ message }) => message.type === "founding")?.message.isAllowed, false);
});

const callOfB = (changes: Partial<Hello> = {}) =>
  encodedHello(settingsOf({ node: "b" }), "a", { uid: "other", since, ...changes });
const stranger = { node: nodeId("b"), address: host, uid: "other" };
const gaveWay = [{ type: "otherCluster", stranger }];

/** Waits for the response, whatever it is. */
async function call(port: number, changes: Partial<Hello>): Promise<void> {
  const { socket } = foreignClient(port, callOfB(changes));
  await once(socket, "data");
  socket.destroy();
}

const restored: Scene = { settings: { restoreId: "own" }, node: { isRestored: true, newClusterUid: "own" } };
/** A cluster of several nodes, of which b is no member. */
const founders: Scene = { membership: clusterOf("a", "c"), node: { founding: "never" } };
/** b is a founder that has never run. */
const withoutB: Membership = {
  ...clusterOf(),
  members: clusterOf("a", "b", "c").members.map((each) => (each.node === "b" ? { ...each, directory: null } : each)),
};

/** Its settings list exactly its members. */
const asFounded: Scene = { ...founders, settings: { voters: ["a", "c"] }, node: { peerAddresses: ["c:1"] } };
/** A cluster with a leader, and these members beside b. */
const serving = (...members: string[]): Partial<Hello> => ({
  hasLeader: true,
  hosts: members.map((id) => ({ host, nodeId: nodeId(id), regionId: regionId(/^(.*)\//.exec(id)?.[1] ?? region) })),
});
const grown = serving("a", "c", "d", "e");

const calls: [string, Scene, Partial<Hello>, boolean][] = [
  ["a cluster that names its id", {}, {}, true],
  ["a cluster that names its region", {}, { toNodeId: null }, true],
  ["a cluster that expects another node", {}, { toNodeId: nodeId("z") }, false],
  ["a cluster that expects another region", {}, { toNodeId: null, toRegionId: regionId("eu") }, false],
  ["a cluster with another CLUSTER_ID", {}, { clusterId: "staging" }, false],
  ["a node without a cluster", {}, { uid: null }, false],
  ["a restored node without a cluster", {}, { since: noEntry }, false],
  ["a former member", {}, { uid: "own" }, false],
  ["the cluster that its restore replaces", restored, {}, false],
  ["a cluster, although another voter has joined it", { membership: clusterOf("a", "c") }, {}, true],
  ["a leftover of one of its members", { membership: clusterOf("a", "b") }, {}, false],
  ["a cluster, if it never creates one", { membership: clusterOf("a", "c"), node: { founding: "never" } }, {}, false],
  ["a cluster that serves without its founders", asFounded, grown, true],
  ["such a cluster that is too old", asFounded, { ...grown, ...ofOldVersion }, true],
  ["such a cluster, if it never creates one", founders, grown, false],
  ["such a cluster, if it was restored and has served", restored, grown, false],
  ["such a cluster in which it has never run", asFounded, { ...grown, isTargetNew: true }, false],
  ["such a cluster that knows only its region", asFounded, { ...grown, toNodeId: null }, false],
  ["a cluster that serves from other regions", asFounded, serving("a", "c", "us/1", "ap/1"), true],
  ["a cluster that needs namesakes for its quorum", asFounded, serving("a", "c", "d"), false],
  ["a cluster without a leader", asFounded, {}, false],
];
for (const [caller, scene, changes, givesWay] of calls) {
  test(`a node ${givesWay ? "gives" : "does not give"} way to ${caller}`, async () => {
    const a = await startA(scene);
    await call(a.port, changes);
    await a.peers.stop();
    assert.equal(a.discoveries(), givesWay ? gaveWay : []);
  });
}

test("a node gives way to a cluster that has called while it elected itself", async () => {
  const a = await startA({ membership: null });
  const b = foreignClient(a.port, callOfB());
  await b.accepted();
  a.load(clusterOf("a"));
  await a.peers.stop();
  assert.equal(a.discoveries(), gaveWay);
});

for (const [name, restoreId, uid, index, isAllowed] of [
  ["an empty node meets an empty one", null, null, 0, true],
  ["an empty node meets a cluster", null, "x", 1, false],
  ["an empty node meets a restored one", null, "r", 0, false],
  ["a restored node meets another one", "r", "r", 0, true],
  ["a restored node meets the cluster that it replaces", "r", "x", 1, true],
  ["a restored node meets the cluster from its backup", "r", "r", 1, false],
] as const) {
  test(`${name}: it may ${isAllowed ? "" : "not "}create a cluster`, async () => {
    const node = restoreId === null ? {} : ({ isRestored: true, newClusterUid: restoreId } as const);
    const a = await startA({ membership: null, settings: { restoreId }, node });
    const b = foreignClient(a.port, callOfB({ uid, since: index === 0 ? noEntry : since }));
    await Promise.race([
      b.ended,
      until(
        "the stream is open, or the socket is closed",
        () => a.peers.inspect().streamsOpen === 1 || b.socket.destroyed,
        everyMs,
      ),
    ]);
    await a.peers.stop();
    const verdicts = a.room.posted.filter(({ message }) => message.type === "founding");
    assert.is(verdicts.at(-1)?.message.isAllowed, isAllowed);
  });
}

const authority = newAuthority();

test("the certificate of a client does not stop a node", async () => {
  const own = authority.issue({ ips: [host] });
  const tls = writeCertificates(freshDirectory(), own, authority);
  const a = await startA({ settings: { tls, peerTls: tls, accessFile } });
  const callWith = (certificate: typeof own) =>
    foreignClient(a.port, callOfB(), tlsConnect({ port: a.port, host, ca: authority.cert, ...certificate })).ended;
  await callWith(authority.issue({ dns: ["tenant.example"] }));
  const afterClient = a.discoveries();
  await callWith(own);
  await a.peers.stop();
  assert.equal([afterClient, a.discoveries()], [[], gaveWay]);
  assert.ok(a.room.logged.some(({ msg }) => /could be a client/.test(String(msg))));
});

test("while TLS is optional, a caller without it stops a node only if it could stop one without certificates", async () => {
  const tls = writeCertificates(freshDirectory(), authority.issue({ ips: [host] }), authority);
  const settings = { tls, peerTls: tls, isPeerTlsOptional: true, accessFile } as const;
  for (const [listensOn, expected] of [
    ["127.1", []],
    [host, gaveWay],
  ] as const) {
    // The settings do not recognize the first spelling as loopback, so it stands for a port that is open to others.
    const a = await startA({ settings: { ...settings, regionAddress: { host: listensOn, port: 0 } } });
    await foreignClient(a.port, callOfB()).ended;
    await a.peers.stop();
    assert.equal(a.discoveries(), expected);
  }
});

const open = { grpcAddress: { host: "0.0.0.0", port: 1 }, regionAddress: { host: "0.0.0.0", port: 2 } };

test("without TLS, a caller from another machine stops no node that has access rights", () => {
  const local = { ...open, regionAddress: { host, port: 2 } };
  const scenes = [
    { ...open, accessFile: null },
    { ...open, accessFile: "access" },
    { ...local, accessFile: "access" },
  ];
  assert.equal(scenes.map(trustsEveryCaller), [true, false, true]);
});

test("a certificate is that of a node if no restricted client can have it", () => {
  const chain = (...dns: string[]) => [new X509Certificate(authority.issue({ name: "a.example", dns }).cert)];
  const files = (ca: string | null) => ({ cert: "cert", key: "key", ca });
  const [ofTheseNodes, ofOthers] = [authority, newAuthority()].map(
    (each) => writeCertificates(freshDirectory(), each.issue({ ips: [host] }), each).ca,
  ) as [string, string];
  const shared = { ...open, tls: files("ca"), peerTls: files("ca"), accessFile: "access" };
  const own = chain("a.example", "*.nodes.example", "localhost");
  for (const [hosts, settings, expected] of [
    [["*.nodes.example"], shared, true],
    [["b.example", "localhost"], shared, false],
    [["b.example"], { ...shared, tls: files(ofOthers) }, true],
    [["b.example"], { ...shared, tls: files(ofTheseNodes) }, false],
    [["b.example"], { ...shared, accessFile: null, grpcAddress: { host, port: 1 } }, false],
    [["b.example"], { ...shared, accessFile: null }, true],
    [[], { ...shared, accessFile: null }, false],
    [["b.example"], { ...open, tls: files(null), peerTls: files(null), accessFile: null }, false],
  ] as const) {
    assert.is(isNodeCertificate(chain(...hosts), own, settings), expected, JSON.stringify([hosts, settings]));
  }
});

const askAt = (port: number, { node = "a", withinMs = patienceMs } = {}) =>
  inquire(
    { type: "addMember", node: nodeId(node), region, address: `${host}:${port}`, directory: null },
    { settings: settingsOf({ node: "b" }), uid: "other", withinMs },
  );

test("an inquiry says why a node cannot join, and does not stop it", async () => {
  const cases: [Scene, string, RegExp][] = [
    [{}, "a", /^noObjection$/],
    [{ membership: null }, "a", /^noObjection$/],
    [{ membership: { ...clusterOf("a", "c"), uid: "other" }, isBlank: false }, "a", /^noObjection$/],
    [{ isBlank: false }, "a", /a cluster of its own, and that has been written to/],
    [restored, "a", /restored from a backup/],
    [{ membership: clusterOf("a", "c") }, "a", /member of another cluster/],
    [{}, "z", /another NODE_ID/],
  ];
  for (const [scene, node, expected] of cases) {
    const a = await startA(scene);
    const verdict = await askAt(a.port, { node });
    await a.peers.stop();
    assert.match(verdict.type === "cannotJoin" ? verdict.reason : verdict.type, expected);
    assert.equal(a.discoveries(), []);
  }
});

test("an inquiry passes a closed port and a release, but neither another program nor a node that starts", async () => {
  assert.is((await askAt(await freePort())).type, "noObjection");
  const starting = encodeAnswer({ type: "rejection", code: "noHandshake", reason: "this node is starting" });
  for (const [answers, expected] of [
    [[encodeAnswer(configurationDiffers)], "noObjection"],
    [[starting, starting, "HTTP/1.1 400 Bad Request\r\n\r\n"], "cannotJoin"],
  ] as const) {
    const left = [...answers];
    const server = createServer((socket: Socket) => void socket.on("error", () => undefined).write(left.shift() ?? ""));
    await new Promise<void>((resolve) => server.listen(0, host, resolve));
    const { type } = await askAt((server.address() as AddressInfo).port);
    server.close();
    assert.is(type, expected);
  }
});

test("a founder finds a host at which it listens, and for which its certificate is valid", async () => {
  const ends = { localAddress: "::ffff:10.0.0.1", remoteAddress: "::ffff:10.0.0.2" };
  const remote = { listensOn: "0.0.0.0", ends, joinHosts: ["balancer"], isCertified: null };
  const only = (valid: string) => (name: string) => name === valid;
  const resolve = async (name: string) => [name === "first" ? "10.0.0.1" : "10.0.0.9"];
  for (const [changes, expected] of [
    [{}, "10.0.0.1"],
    [{ joinHosts: ["balancer", "first"] }, "first"],
    [{ isCertified: only("10.0.0.1") }, "10.0.0.1"],
    [{ isCertified: only("balancer") }, "balancer"],
    [{ isCertified: only("unknown") }, null],
    [{ listensOn: host }, null],
    [{ listensOn: host, ends: { localAddress: "10.0.0.1", remoteAddress: "10.0.0.1" } }, host],
    [{ ends: { localAddress: "fd00::1", remoteAddress: "fd00::2" } }, null],
  ] as const) {
    assert.is(await ownHost({ ...remote, ...changes }, resolve), expected, JSON.stringify(changes));
  }
});

test.run();
