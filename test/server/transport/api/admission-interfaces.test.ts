// Every interface passes the admission queue.

import * as assert from "uvu/assert";
import { acquireRequest, under } from "../../../cluster/clients/native-calls.ts";
import { until } from "../../../support/patience.ts";
import { suite } from "../../../support/suite.ts";
import { callUnary, http, settings, startServer } from "./scripted-gateway.ts";
import { granted } from "./v1/session-builders.ts";

const test = suite("transport/api/admission-interfaces");

test("unary calls, both compatible APIs and HTTP wait for the same places", async () => {
  const { config } = settings();
  const server = await startServer({ config: { ...config, node: { ...config.node, inflightMax: 8 } } });
  server.respondWith(() => null);
  const requests = () => server.messages.filter((message) => message.type === "request");
  const calls = [
    callUnary((done) => server.native.acquire(acquireRequest(["a"], { under: under(7n) }), done)),
    callUnary((done) => server.stateless.acquireLock({ lockId: "a", clientId: "me", timeoutMs: 0n }, done)),
    callUnary((done) => server.leased.acquireLock({ lockName: "a", ownerId: "me", leaseId: 7n }, done)),
    http(server, "POST", "/v1/locks/a:acquire", '{"lease_id": 7}'),
    http(server, "POST", "/v1/lock/acquire", '{"lock_name": "a", "owner_id": "me", "lease_id": 7}'),
  ];
  try {
    await until("all calls have arrived", () => server.actor.inspect().callsUnderWay === calls.length);
    const started = calls.map((_, number) => {
      const { length } = requests();
      server.result(requests()[number]?.call ?? 0, granted);
      return length;
    });
    assert.equal(started, [2, 3, 4, 5, 5]);
    await Promise.all(calls);
  } finally {
    await server.stop();
  }
});

test.run();
