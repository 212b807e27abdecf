// Connecting through several endpoints, reconnecting, and closing without a session.

import { setTimeout as pause } from "node:timers/promises";
import { status } from "@grpc/grpc-js";
import * as assert from "uvu/assert";
import { connect } from "../../src/client/index.ts";
import { patienceMs } from "../support/patience.ts";
import { rejection } from "../support/promises.ts";
import { withNode } from "../support/scripted-node/node.ts";
import { error, overloaded, unexpected } from "../support/scripted-node/table.ts";
import { despiteStalls } from "../support/stalls.ts";
import { suite } from "../support/suite.ts";
import { patient } from "./time.ts";
import { codeOf, withClient } from "./with-client.ts";

const test = suite("connecting and closing");

const unserved = error(status.UNIMPLEMENTED, "unserved");

/** No process listens on this port. The connection attempt takes its full timeout while the other tests run. */
const closedPort = "127.0.0.1:9";
const timedOut = rejection(connect(closedPort, { ...patient, connectTimeoutMs: 8_000 }));

/** The same for a service with one node that accepts the connection and never opens a session, and one that is down. */
let withoutQuorum: unknown;
const withoutQuorumDone = withNode(async (node) => {
  node.withhold("hello");
  withoutQuorum = await rejection(connect([node.endpoint, closedPort], { ttlMs: 1_600, connectTimeoutMs: 8_000 }));
});

test("a client that is closed without a session still releases its locks if it can reconnect quickly", () =>
  despiteStalls("closing waits 3 s for a session", () =>
    withClient(async (client, node) => {
      await client.acquire("a");
      node.withhold("hello");
      node.endStreams();
      const hello = await node.next("hello");
      const closing = client.close();
      // The worker thread receives `close` before it handles the welcome.
      hello.respond();
      await closing;
      assert.equal([node.all("release").length, node.all("revokeLease").length, node.table.held.length], [1, 1, 0]);
    }),
  ));

test("renewals continue if one became due while there was no session", () =>
  withClient(
    async (client, node) => {
      await client.acquire("a");
      // The second is sent when the first has been acknowledged.
      await node.until("there are two renewals", () => node.all("renew").length >= 2);
      node.on("hello", ({ respond }) => setTimeout(respond, 300));
      node.endStreams();
      const wanted = node.all("renew").length + 2;
      await node.until("there are two more", () => node.all("renew").length >= wanted);
    },
    { ...patient, renewMs: 100 },
  ));

test("an endpoint that does not offer the service is skipped", () =>
  withNode(async (node) => {
    await node.listen();
    const errors = [unserved];
    node.on("hello", ({ respond }) => respond(errors.shift()));
    await (await connect(node.endpoints, patient)).close();
    assert.is(new Set(node.all("hello").map(({ stream }) => stream.node)).size, 2);
  }));

test("connect retries after transient errors, and fails at once after permanent ones", () =>
  withNode(async (node) => {
    const errors = [unexpected, overloaded];
    node.on("hello", ({ respond }) => respond(errors.shift()));
    await (await connect(node.endpoint, patient)).close();
    assert.ok(node.all("hello").length > 2);
    node.on("hello", ({ respond }) => respond(unserved));
    assert.is(codeOf(await rejection(connect(node.endpoint, patient))), "UNSUPPORTED");
  }));

test("connect fails with UNREACHABLE after its timeout", async () => {
  const failure = await timedOut;
  assert.is(codeOf(failure), "UNREACHABLE");
  assert.match(failure.message, /^cannot connect to 127\.0\.0\.1:9: connection refused \(gave up after 8s\)$/);
});

test("connect fails at once if all endpoints refuse the connection, unless a timeout is set", async () => {
  const failure = await rejection(connect([closedPort, "127.0.0.1:7"]));
  assert.is(codeOf(failure), "UNREACHABLE");
  assert.match(
    failure.message,
    /^cannot connect to any of 2 endpoints; last error from 127\.0\.0\.1:\d: connection refused$/,
  );
});

test("if any node responds but opens no session, the service has no quorum", async () => {
  await withoutQuorumDone;
  assert.is(codeOf(withoutQuorum), "NO_QUORUM");
  assert.match((withoutQuorum as Error).message, /responds, but has no leader or no quorum \(gave up after 8s\)$/);
});

test("with the service down an acquire fails as unreachable, not as held", () =>
  withNode(async (node) => {
    const client = await connect(node.endpoint, { ...patient, requestTimeoutMs: 10 * patienceMs });
    node.close();
    assert.is(codeOf(await rejection(client.acquire("a", { waitMs: 100 }))), "UNREACHABLE");
    // The request timeout is much longer than this.
    const late = pause(patienceMs, new Error("the call has not failed"), { ref: false });
    assert.is(codeOf(await Promise.race([rejection(client.tryAcquire("a")), late])), "UNREACHABLE");
    await client.close();
  }));

test("an endpoint that refuses the connection is skipped", () =>
  withNode(async (node) => {
    const client = await connect([closedPort, node.endpoint], patient);
    await client.close();
    assert.ok(node.all("hello").length > 0);
  }));

test("the connections of attempts that have lost are closed", () =>
  withNode(async (node) => {
    node.silentDials = 2;
    await using _ = await connect(node.endpoint, { ...patient, ttlMs: 4_000 });
    await node.until(
      "only the session is open",
      () => node.dials.filter(({ socket }) => !socket.destroyed).length === 1,
    );
  }));

test.run();
