import { suite } from "uvu";
import * as assert from "uvu/assert";
import { logIndex, nodeId, regionId, term } from "../../../../src/actors/core/scalars.ts";
import type { Settings } from "../../../../src/config/settings.ts";
import { helloTo, httpUrlOf, introductionOf } from "../../../../src/transport/peers/handshake.ts";
import {
  decodeHello,
  encodeHello,
  messageBytesMax,
  newPeerMessages,
} from "../../../../src/transport/peers/protocol.ts";
import { protocolName } from "../../../../src/transport/peers/stream.ts";
import { membershipOf } from "../../actors/raft/members.ts";
import { settingsOf, tracingOn } from "../actor-context.ts";

const test = suite("transport/peers protocol");

test("many items are divided into messages of limited size, and an item above the maximum is rejected", () => {
  const messages = newPeerMessages();
  const position = { index: logIndex(1), term: term(1) };
  const add = (size: number): boolean => {
    const chunk = { position, chunk: 0, chunks: 1, bytes: new Uint8Array(size), checksum: 0 };
    return messages.add({ type: "raft", message: { type: "snapshotRequest", term: term(1), chunk } });
  };
  for (const size of [600_000, 600_000, 600_000, 2_000_000, 10]) assert.ok(add(size));
  assert.not(add(messageBytesMax));
  const sizes = messages.take().map(({ length }) => Math.round(length / 100_000));
  assert.equal(sizes, [12, 26, 0]);
  assert.equal(messages.take(), []);
});

test("a handshake that ends before `neverFounds` or `isTracing` is read, so that it can be rejected", () => {
  const identity = { membership: null, since: { index: logIndex(0), term: term(0) }, directory: null };
  const hello = helloTo({ regionId: regionId("default"), nodeId: null }, settingsOf({ tracing: tracingOn }), identity);
  // Without the name of the protocol, and the length.
  const bytes = encodeHello(hello).subarray(protocolName.length + 4);
  assert.equal(decodeHello(bytes), { ...hello, isTracing: true });
  const { neverFounds: _, ...earlier } = hello;
  assert.equal(decodeHello(bytes.subarray(0, -1)), earlier);
  assert.equal(decodeHello(bytes.subarray(0, -2)), { ...earlier, isTracing: false });
});

test("a handshake has the HTTP port, from which the other node makes an address", () => {
  const identity = { membership: null, since: { index: logIndex(0), term: term(0) }, directory: null };
  const bytesFor = (port: number, tls: Settings["tls"]): Uint8Array => {
    const settings = { ...settingsOf(), httpAddress: { port }, tls };
    const hello = helloTo({ regionId: regionId("default"), nodeId: null }, settings, identity);
    return encodeHello(hello).subarray(protocolName.length + 4);
  };
  const [none, plain, secure] = [bytesFor(0, null), bytesFor(8080, null), bytesFor(8443, {} as Settings["tls"])];
  assert.is(httpUrlOf(decodeHello(none), "b"), undefined);
  assert.is(httpUrlOf(decodeHello(plain), "b"), "http://b:8080");
  assert.is(httpUrlOf(decodeHello(secure), "::1"), "https://[::1]:8443");
});

test("a node says in its handshake if its LEADER_REGIONS name only other regions", () => {
  const identity = { membership: null, since: { index: logIndex(0), term: term(0) }, directory: null };
  const said = [[], ["default"], ["other"]].map((regions) => {
    const { config, ...settings } = settingsOf();
    const node = { ...config.node, leaderRegions: regions.map(regionId) };
    const hello = helloTo(
      { regionId: regionId("default"), nodeId: null },
      { ...settings, config: { ...config, node } },
      identity,
    );
    return introductionOf(decodeHello(encodeHello(hello).subarray(protocolName.length + 4))).avoidsLeading;
  });
  assert.equal(said, [undefined, undefined, true]);
});

test("a member says in its handshake if the node that it calls has never run in its cluster", () => {
  const region = regionId("default");
  const { members, ...rest } = membershipOf(["a", "b", "c"]);
  const recorded = members.map((each) => ({ ...each, region, directory: each.node === "c" ? null : "disk" }));
  const since = { index: logIndex(1), term: term(1) };
  const identity = { membership: { ...rest, members: recorded }, since, directory: "disk" };
  const targets = [
    { regionId: region, nodeId: nodeId("b") },
    { regionId: region, nodeId: nodeId("c") },
    { regionId: region, nodeId: null },
    { regionId: regionId("removed"), nodeId: null },
  ];
  const said = targets.map((target) => {
    const bytes = encodeHello(helloTo(target, { ...settingsOf(), httpAddress: { port: 8080 } }, identity));
    return decodeHello(bytes.subarray(protocolName.length + 4)).isTargetNew;
  });
  assert.equal(said, [undefined, true, undefined, true]);
});

test.run();
