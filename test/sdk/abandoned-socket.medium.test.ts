// How the SDK ends a connection. Only a reset makes TCP discard the requests that it has not delivered.

import assert from "node:assert/strict";
import { EventEmitter, once } from "node:events";
import { type AddressInfo, connect as connectTcp, createServer } from "node:net";
import { createServer as createTlsServer } from "node:tls";
import { openStream } from "../../src/client/host/stream.ts";
import { acquire, hello } from "../server/transport/api/v1/session-builders.ts";
import { newAuthority } from "../support/certificates.ts";
import { at } from "../support/nodes/cluster.ts";
import { withNode } from "../support/scripted-node/node.ts";
import { suite } from "../support/suite.ts";

const test = suite("sdk/abandoned-socket");
const authority = newAuthority();
const ignore = () => undefined;

async function listen(server: ReturnType<typeof createServer>): Promise<number> {
  await once(server.listen(0, "127.0.0.1"), "listening");
  return (server.address() as AddressInfo).port;
}

/** Returns how the connection of a stream ends. If `isSilent`, its bytes stop passing before a lock is requested. */
async function endOfConnection(endpoint: string, hasTls: boolean, isSilent: boolean): Promise<string> {
  const nodePort = Number(endpoint.split(":").at(-1));
  const terminator = createTlsServer({ ...authority.issue({ ips: ["127.0.0.1"] }), ALPNProtocols: ["h2"] }, (near) =>
    near.on("error", ignore).pipe(connectTcp(nodePort, "127.0.0.1").on("error", ignore)).pipe(near),
  );
  const port = hasTls ? await listen(terminator) : nodePort;
  const connections: { silence: () => Promise<unknown>; end: Promise<string> }[] = [];
  const relay = createServer({ allowHalfOpen: true }, (near) => {
    const far = connectTcp(port, "127.0.0.1").on("error", ignore);
    near.pipe(far).pipe(near);
    const end = new Promise<string>((resolve) =>
      near.on("error", ({ code }: NodeJS.ErrnoException) => resolve(String(code))).on("end", () => resolve("FIN")),
    );
    void end.then(() => [near.destroy(), far.destroy()]);
    connections.push({ end, silence: () => once(near.unpipe(far).resume(), "data") });
  });
  const route = { endpoint: `127.0.0.1:${await listen(relay)}`, address: "127.0.0.1" };
  const ca = hasTls ? { option: "ca", text: authority.cert } : null;
  const security = { isTlsDefault: hasTls, ca, cert: null, key: null, token: null };
  const events = new EventEmitter();
  const stream = openStream(route, null, security, ({ type }) => void events.emit(type));
  try {
    stream.write({ id: 1n, message: hello() });
    await once(events, "received");
    const first = at(connections, 0);
    if (isSilent) {
      const swallowed = first.silence();
      stream.write({ id: 2n, message: acquire() });
      await swallowed;
    }
    stream.close();
    return await first.end;
  } finally {
    for (const server of [relay, terminator]) server.close();
  }
}

for (const hasTls of [false, true]) {
  const name = hasTls ? "with TLS" : "without TLS";
  test(`a connection that has fallen silent is reset, ${name}`, () =>
    withNode(async ({ endpoint }) => assert.equal(await endOfConnection(endpoint, hasTls, true), "ECONNRESET")));
}

test("a connection whose requests are answered is closed in order", () =>
  withNode(async ({ endpoint }) => assert.equal(await endOfConnection(endpoint, false, false), "FIN")));

test.run();
