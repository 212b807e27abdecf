// Slow and failing name servers, as nodes meet them. The resolver of this process responds when a test says so.

import dns from "node:dns";
import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { setTimeout as pause } from "node:timers/promises";
import { pino } from "pino";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { logIndex, nodeId, regionId, term } from "../../../src/actors/core/scalars.ts";
import { addressesInTurn, lookUp } from "../../../src/system/names.ts";
import { openLink } from "../../../src/transport/peers/connection.ts";
import { helloTo } from "../../../src/transport/peers/handshake.ts";
import { everyMs, until } from "../../support/patience.ts";
import { settingsOf } from "../transport/actor-context.ts";
import { host, longTimeouts } from "../transport/streams.ts";

const test = suite("system: names");

const questions: { readonly resolve: (found: readonly object[]) => void; readonly reject: (error: Error) => void }[] =
  [];
Object.assign(dns.promises, { lookup: () => new Promise((resolve, reject) => questions.push({ resolve, reject })) });
const answer = (...addresses: string[]): void => questions.shift()?.resolve(addresses.map((address) => ({ address })));

test("attempts share the look-up in progress, and families alternate", async () => {
  const results = [lookUp("a.test"), lookUp("a.test")];
  assert.is(questions.length, 1);
  answer("fd00::1", "fd00::2", "fd00::3", "10.0.0.1", "10.0.0.1");
  for (const result of results) assert.equal(await result, ["fd00::1", "10.0.0.1", "fd00::2", "fd00::3"]);
});

test("the last known addresses take turns while the name server fails or is silent", async () => {
  const next = addressesInTurn("b.test");
  const after = (event: () => void): Promise<readonly string[]> => {
    const addresses = next();
    event();
    return addresses;
  };
  assert.equal(await after(() => answer("10.0.0.1", "10.0.0.2")), ["10.0.0.1", "10.0.0.2"]);
  assert.equal(await after(() => questions.shift()?.reject(new Error("EAI_AGAIN"))), ["10.0.0.2", "10.0.0.1"]);
  assert.equal(await next(), ["10.0.0.1", "10.0.0.2"]);
  assert.equal(await after(() => answer("10.0.0.2", "10.0.0.3")), ["10.0.0.3", "10.0.0.2"]);
});

test("a peer whose name is still being resolved does not count as unreachable", async () => {
  const server = createServer((socket) => socket.destroy()).listen(0, host);
  await once(server, "listening");
  const identity = { membership: null, since: { index: logIndex(0), term: term(0) }, directory: null };
  const settings = settingsOf({ node: "a", voters: ["a", "b"] });
  let asked = 0;
  const ignore = (): void => undefined;
  const link = openLink({
    address: { host: "c.test", port: (server.address() as AddressInfo).port },
    name: "b",
    certificates: null,
    hello: () => helloTo({ regionId: regionId("default"), nodeId: nodeId("b") }, settings, identity),
    check: () => null,
    timeouts: { ...longTimeouts, helloMs: 50 },
    log: pino({ level: "silent" }),
    onAsked: () => asked++,
    onItems: ignore,
    onUp: ignore,
    onDown: ignore,
  });
  try {
    await pause(200);
    assert.equal([asked, questions.length], [0, 1]);
    const connected = once(server, "connection");
    answer(host);
    await connected;
    await until("the name is looked up", () => asked > 0, everyMs);
  } finally {
    await link.close();
    server.close();
  }
});

test.run();
