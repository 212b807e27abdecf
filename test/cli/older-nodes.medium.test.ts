// What commands say to a node that lacks their call. The node is a server with the responses of the releases.

import { once } from "node:events";
import { createServer, type ServerHttp2Stream } from "node:http2";
import type { AddressInfo } from "node:net";
import * as assert from "uvu/assert";
import { failureOf } from "../../src/cli/exit.ts";
import { LockError } from "../../src/client/index.ts";
import { at } from "../support/nodes/cluster.ts";
import { unknownHost, withGateway } from "../support/scripted-node/gateway.ts";
import { suite } from "../support/suite.ts";
import { command } from "./commands.ts";

const test = suite("cli/older-nodes");

for (const [line, details, needsUpgrade] of [
  ["usage", "unknown method: /a", true],
  ["history a", "unknown method: /a", true],
  ["leader transfer", "unknown method: /a", true],
  ["log-level", "The server does not implement the method /a", true],
  ["snapshot save -", "The server does not implement the method /a", true],
  ["usage", "no route", false],
] as const) {
  test(`${line} asks for ${needsUpgrade ? "an" : "no"} upgrade after "${details}"`, async () => {
    const headers = { "content-type": "application/grpc", "grpc-status": "12", "grpc-message": encodeURI(details) };
    const server = createServer().on("stream", (stream: ServerHttp2Stream) =>
      stream.resume().respond(headers, { endStream: true }),
    );
    await once(server.listen(0, "127.0.0.1"), "listening");
    try {
      const endpoint = `127.0.0.1:${(server.address() as AddressInfo).port}`;
      const { code, stdout, stderr } = await command([...line.split(" "), "--endpoints", endpoint]);
      assert.is(code, 70, stderr);
      assert.match(stdout + stderr, details);
      assert.is((stdout + stderr).includes("the nodes need an upgrade"), needsUpgrade, stdout + stderr);
    } finally {
      server.close();
    }
  });
}

for (const [index, line] of ["ls", "snapshot save -", "status"].entries()) {
  test(`${line} names the host that a proxy does not know, and asks for no upgrade`, async () => {
    await withGateway(at(unknownHost, index), async (endpoint) => {
      const { code, stdout, stderr } = await command([...line.split(" "), "--endpoints", endpoint]);
      assert.is(code, 70, stderr);
      assert.match(stdout + stderr, `does not know the host "${endpoint}"`, stdout + stderr);
      assert.not.match(stdout + stderr, "upgrade");
    });
  });
}

test("a command asks for an upgrade if the node does not know a message of its session", () => {
  const { message, exitCode } = failureOf(
    new LockError("UNSUPPORTED", "x", { details: { serviceReason: "unserved" } }),
  );
  assert.equal([message, exitCode], ["x; the nodes need an upgrade for this command", 70]);
  assert.is(failureOf(new LockError("UNSUPPORTED", "x")).message, "x");
});

test.run();
