// Mutual TLS between nodes: each proves its host with a certificate, and others are rejected.

import { writeFileSync } from "node:fs";
import { type AddressInfo, connect } from "node:net";
import { join } from "node:path";
import { type ConnectionOptions, createServer, connect as tlsConnect } from "node:tls";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { logIndex, nodeId, regionId, term } from "../../../../src/actors/core/scalars.ts";
import type { Membership } from "../../../../src/actors/formats/members.ts";
import type { Peer, Settings } from "../../../../src/config/settings.ts";
import { type Certificate, newAuthority, writeCertificates } from "../../../support/certificates.ts";
import { temporaryDirectory } from "../../../support/nodes/node-process.ts";
import { freePort } from "../../../support/nodes/ports.ts";
import { everyMs, until } from "../../../support/patience.ts";
import { membershipOf } from "../../actors/raft/members.ts";
import { freshDirectory, settingsOf } from "../actor-context.ts";
import { configurationDiffers, encodedHello, foreignClient, host, rejections, start } from "../streams.ts";

const test = suite("transport/peers tls");

const region = regionId("default");
const voters = ["a", "b"];
const authority = newAuthority();
// The two nodes have the same address, but different hosts.
const ofA = authority.issue({ ips: [host] });
const ofB = authority.issue({ dns: ["localhost"] });
const ofTenant = authority.issue({ name: "b", uris: ["spiffe://example/b"] });
const foreign = newAuthority().issue({ dns: ["localhost"], ips: [host] });

const peer = (node: string, at: string, port = 1): Peer => ({ nodeId: nodeId(node), regionId: region, host: at, port });

function settings(node: string, certificate: Certificate, changes: Partial<Settings> = {}): Settings {
  const peerTls = writeCertificates(freshDirectory(), certificate, authority);
  return settingsOf({ node, voters, regionAddress: { host, port: 0 }, peerTls, ...changes });
}

/** A client that greets as `b`, with this certificate. */
function greet(port: number, options: ConnectionOptions, changes: Parameters<typeof encodedHello>[2] = {}) {
  const socket = tlsConnect({ port, host, ca: authority.cert, ...options });
  return foreignClient(port, encodedHello(settingsOf({ node: "b", voters }), "a", changes), socket);
}

test("two nodes with certificates for their hosts exchange messages", async () => {
  const port = await freePort();
  const a = await start(settings("a", ofA, { peers: [peer("b", "localhost", port)] }));
  const b = await start(settings("b", ofB, { peers: [peer("a", host, a.port)], regionAddress: { host, port } }));
  await Promise.all([a.room.message("gateway", "link"), b.room.message("gateway", "link")]);
  const message = { type: "flushed", term: term(1), index: logIndex(7) } as const;
  b.peers.receive({ type: "send", to: nodeId("a"), message });
  assert.equal((await a.room.message("raft", "received")).message, message);
  await Promise.all([a.peers.stop(), b.peers.stop()]);
});

test("a node accepts no one who greets as another node, and does not tell which host it expects", async () => {
  const a = await start(settings("a", ofA, { peers: [peer("b", "localhost")] }));
  const b = greet(a.port, ofB);
  await b.accepted();
  b.close();
  for (const certificate of [ofA, ofTenant]) {
    const other = greet(a.port, certificate);
    assert.equal(await other.ended, configurationDiffers);
    assert.match(rejections(a).at(-1) ?? "", /^the certificate of b must be valid for localhost, but it is for /);
  }
  // Another name would not be known, and a newer list of members does not help.
  const since = { index: logIndex(1e9), term: term(1e9) };
  const unknown = greet(a.port, ofTenant, { nodeId: nodeId("z"), since, uid: "1" });
  assert.equal(await unknown.ended, configurationDiffers);
  assert.match(rejections(a).at(-1) ?? "", /^z is unknown/);
  assert.is(a.peers.inspect().streamsOpen, 0);
  await a.peers.stop();
});

test("connections without a certificate, with a foreign one or without TLS end before the handshake of nodes", async () => {
  const a = await start(settings("a", ofA, { peers: [peer("b", "localhost")] }));
  const hello = encodedHello(settingsOf({ node: "b", voters }), "a");
  const clients = [greet(a.port, {}), greet(a.port, foreign), foreignClient(a.port, hello, connect(a.port, host))];
  assert.equal(await Promise.all(clients.map(({ ended }) => ended)), [null, null, null]);
  await until(
    "three failed handshakes are logged",
    () => a.room.logged.filter(({ msg }) => msg === "TLS handshake failed").length === 3,
    everyMs,
  );
  assert.equal(rejections(a), []);
  await a.peers.stop();
});

test("a node sends nothing to a server that does not prove the host of the other node", async () => {
  for (const [certificate, reason] of [
    [ofB, /does not match certificate's altnames/],
    [foreign, /certificate/],
  ] as const) {
    const received: Buffer[] = [];
    const impostor = createServer(certificate, (socket) => {
      socket.on("error", () => undefined).on("data", (bytes: Buffer) => received.push(bytes));
    });
    await new Promise<void>((resolve) => impostor.listen(0, host, resolve));
    const { port } = impostor.address() as AddressInfo;
    const a = await start(settings("a", ofA, { peers: [peer("b", host, port)] }));
    const failed = () => a.room.logged.find(({ msg }) => msg === "peer handshake failed");
    await until("the failure is logged", () => failed() !== undefined, everyMs);
    assert.match(String(failed()?.reason), reason);
    await a.peers.stop();
    await new Promise((resolve) => impostor.close(resolve));
    assert.equal(received, []);
  }
});

test("a node neither answers nor calls a revoked certificate, although it has the host of a member", async () => {
  const accessFile = join(temporaryDirectory(), "access.json");
  writeFileSync(accessFile, JSON.stringify({ principals: { gone: { certificates: ["revoked:localhost"] } } }));
  const revoked = authority.issue({ name: "localhost", dns: ["localhost"], ips: [host] });
  const received: Buffer[] = [];
  const impostor = createServer(revoked, (socket) => {
    socket.on("error", () => undefined).on("data", (bytes: Buffer) => received.push(bytes));
  });
  await new Promise<void>((resolve) => impostor.listen(0, host, resolve));
  const { port } = impostor.address() as AddressInfo;
  const a = await start(settings("a", ofA, { peers: [peer("b", "localhost", port)], accessFile }));
  const isEnded = () => a.room.logged.some(({ reason }) => reason === "the certificate of localhost is revoked");
  await until("the call has ended", () => isEnded() || received.length > 0, everyMs);
  const poser = greet(a.port, revoked);
  const outcome = await Promise.race([poser.ended, new Promise((resolve) => poser.socket.once("data", resolve))]);
  // Only a common name is revoked, not a host with the same spelling.
  const b = greet(a.port, authority.issue({ name: "b", dns: ["localhost"] }));
  await b.accepted();
  b.close();
  await a.peers.stop();
  await new Promise((resolve) => impostor.close(resolve));
  assert.equal([outcome, received], [null, []]);
});

test("a node that was away learns from a member which host a new member has", async () => {
  const membersOf = (addresses: Readonly<Record<string, string>>): Membership => {
    const { members, ...rest } = membershipOf(Object.keys(addresses));
    return { ...rest, members: members.map((each) => ({ ...each, region, address: addresses[each.node] ?? null })) };
  };
  const a = await start(settings("a", ofA));
  const known = membersOf({ a: `${host}:1`, b: "localhost:1" });
  a.peers.receive({ type: "members", membership: known, since: { index: logIndex(1), term: term(1) }, directory: "a" });
  const newer = { since: { index: logIndex(9), term: term(2) }, uid: known.uid };
  const ofNew = authority.issue({ dns: ["new.example"] });
  const early = greet(a.port, ofNew, { ...newer, nodeId: nodeId("c") });
  assert.equal(
    await early.ended,
    { ...configurationDiffers, code: "hasCluster" },
    "it knows the id of the cluster, but has not proved its own",
  );
  assert.match(rejections(a).at(-1) ?? "", /^c is unknown/);
  const hosts = [{ host: "new.example", regionId: region, nodeId: nodeId("c") }];
  const b = greet(a.port, ofB, { ...newer, hosts });
  await b.accepted();
  const late = greet(a.port, ofNew, { ...newer, nodeId: nodeId("c") });
  await late.accepted();
  b.close();
  late.close();
  await a.peers.stop();
});

test("connections that do not complete the TLS handshake are limited", async () => {
  const a = await start(settings("a", ofA, { peers: [peer("b", "localhost")] }));
  const idle = Array.from({ length: 70 }, () => connect(a.port, host).on("error", () => undefined));
  await until("six idle connections are closed", () => idle.filter(({ closed }) => closed).length === 6, everyMs);
  const b = greet(a.port, ofB);
  await b.accepted();
  b.close();
  for (const socket of idle) socket.destroy();
  await a.peers.stop();
});

type Mode = "off" | "optional" | "required";

/** Starts `a` and `b`, which call each other. */
async function pair(ofFirst: Mode, ofSecond: Mode, certificateOfB = ofB) {
  const inMode = (mode: Mode): Partial<Settings> =>
    ({ off: { peerTls: null }, optional: { isPeerTlsOptional: true as const }, required: {} })[mode];
  const port = await freePort();
  const a = await start(settings("a", ofA, { peers: [peer("b", "localhost", port)], ...inMode(ofFirst) }));
  const ofOther = { peers: [peer("a", host, a.port)], regionAddress: { host, port }, ...inMode(ofSecond) };
  const b = await start(settings("b", certificateOfB, ofOther));
  return { a, b, stop: () => Promise.all([a.peers.stop(), b.peers.stop()]) };
}

const hasLogged = ({ room }: Awaited<ReturnType<typeof start>>, message: string, reason = /./): boolean =>
  room.logged.some((line) => line.msg === message && reason.test(String(line.reason)));

test("a node with optional TLS uses it with every node that has it, and counts the other connections", async () => {
  for (const [mode, cleartext] of [
    ["off", 2],
    ["optional", 0],
    ["required", 0],
  ] as const) {
    const { a, b, stop } = await pair("optional", mode);
    await until(
      "both nodes are connected",
      () => hasLogged(a, "peer connected") && hasLogged(b, "peer connected"),
      everyMs,
    );
    const { cleartextAllowed, cleartextConnections } = a.peers.inspect();
    await stop();
    assert.equal([cleartextAllowed, cleartextConnections], [1, cleartext], mode);
    assert.is(hasLogged(a, "peer has no TLS: the traffic with it is in clear text"), cleartext > 0, mode);
  }
});

test("with optional TLS, a wrong certificate is rejected, and never leads to clear text", async () => {
  for (const certificate of [foreign, ofTenant]) {
    const { a, stop } = await pair("optional", "optional", certificate);
    await until("the certificate error is logged", () => hasLogged(a, "peer handshake failed", /certificate/), everyMs);
    await until("the rejection is logged", () => rejections(a).length > 0 || certificate === foreign, everyMs);
    const { linksUp } = a.peers.inspect();
    await stop();
    assert.is(linksUp, 0);
  }
});

test("a connection without TLS does not tell which host a node has", async () => {
  const a = await start(settings("a", ofA, { peers: [peer("b", "localhost")], isPeerTlsOptional: true }));
  const since = { index: logIndex(9), term: term(2) };
  const hosts = [{ host: "new.example", regionId: region, nodeId: nodeId("c") }];
  const b = foreignClient(a.port, encodedHello(settingsOf({ node: "b", voters }), "a", { since, hosts }));
  await b.accepted();
  const c = greet(a.port, authority.issue({ dns: ["new.example"] }), { since, nodeId: nodeId("c") });
  assert.equal(await c.ended, configurationDiffers);
  b.close();
  await a.peers.stop();
});

test("a node that requires TLS and a node without it both name TLS in their logs", async () => {
  const { a, b, stop } = await pair("required", "off");
  await until(
    "the failed peer handshake is logged",
    () => hasLogged(a, "peer handshake failed", /does not use TLS/),
    everyMs,
  );
  await until(
    "the failed TLS handshake is logged",
    () => hasLogged(a, "TLS handshake failed", /does not use TLS/),
    everyMs,
  );
  await until("the rejection is logged", () => hasLogged(b, "peer connection rejected", /uses TLS/), everyMs);
  const { cleartextAllowed, linksUp } = a.peers.inspect();
  await stop();
  assert.equal([cleartextAllowed, linksUp], [0, 0]);
});

test.run();
