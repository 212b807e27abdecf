// What the metrics say about the latency of requests, and about leaders.

import * as assert from "uvu/assert";
import { leaseId, millis, term } from "../../../../../src/actors/core/scalars.ts";
import { lagOf } from "../../../../../src/transport/api/monitoring/process-metrics.ts";
import type { AcquireRequest } from "../../../../../src/transport/generated/lockmgr/v1/lock.ts";
import { suite } from "../../../../support/suite.ts";
import { blocker, granted, requestJson } from "../http/builders.ts";
import { callUnary, clusterStatus, http, startServer, type TestServer } from "../scripted-gateway.ts";
import { acquireRequest } from "../v1/context.ts";
import { openSession } from "../v1/session-client.ts";

const test = suite<{ server: TestServer }>("transport/api/monitoring");
test.before.each(async (context) => {
  context.server = await startServer();
});
test.after.each(({ server }) => server.stop());

/** The sum of all series that begin with `prefix`. */
async function totalOf(server: TestServer, prefix: string): Promise<number> {
  const lines = (await http(server, "GET", "/metrics")).text.split("\n");
  return lines.reduce((total, line) => total + (line.startsWith(prefix) ? Number(line.split(" ")[1]) : 0), 0);
}

const hourMs = 3_600_000;
const request: AcquireRequest = acquireRequest({ under: { $case: "leaseId", value: 7n }, waitMs: 86_400_000n });

/** Each acquires a lock, and resolves when it is granted. */
const clients: Readonly<Record<string, (server: TestServer) => Promise<unknown>>> = {
  "a gRPC call": (server) => callUnary((done) => server.native.acquire(request, done)),
  "an HTTP request": (server) =>
    requestJson(server, "POST /v1/locks/a:acquire", { owner: "me", lease_id: 7, wait_ms: 86_400_000 }),
  "a request in a session": async (server) => {
    const session = openSession(server.native);
    const welcome = session.ask(
      { $case: "hello", value: { leaseId: 7n, open: undefined, afterRevision: 0n } },
      "welcome",
    );
    await server.until((messages) => messages.at(-1)?.type === "watch");
    server.watched(server.messages.at(-1)?.call ?? 0, 1, []);
    await welcome;
    await session.ask({ $case: "acquire", value: request }, "acquired");
    session.stream.end();
    await session.ended;
    assert.ok((await totalOf(server, "lockmgr_stream_seconds_sum")) >= 13 * 3_600);
  },
};

for (const [name, acquire] of Object.entries(clients)) {
  test(`the latency of ${name} ends when it is first queued`, async ({ server }) => {
    server.respondWith(({ type }) =>
      type === "renewLease" ? { type: "leaseRenewed", lease: leaseId(7), ttl: millis(1_000) } : null,
    );
    const done = acquire(server);
    await server.until((messages) => messages.some((one) => one.type === "request" && "demands" in one.operation));
    const { call } = server.lastRequest();
    server.advance(hourMs);
    for (const position of [2, 1]) {
      server.wait(call, { type: "queued", position, blocker: blocker() });
      server.advance(6 * hourMs);
    }
    server.result(call, granted);
    await done;
    assert.is(Math.floor((await totalOf(server, "lockmgr_request_seconds_sum")) / 3_600), 1);
  });
}

test("each leader after the first one counts as a change, and an election without a winner does not", async ({
  server,
}) => {
  const seen: number[][] = [];
  for (const [inTerm, hasLeader] of [
    [1, true],
    [1, false],
    [1, true],
    [2, false],
    [3, true],
  ] as const) {
    const none = { leader: null, leaderReachable: false };
    server.setClusterStatus(clusterStatus({ term: term(inTerm), ...(hasLeader ? {} : none) }));
    seen.push(await Promise.all(["has", "leader_changes"].map((name) => totalOf(server, `lockmgr_raft_${name}`))));
  }
  assert.equal(seen.join(" "), "1,0 0,0 1,0 0,0 1,1");
});

test("the lag of the event loop excludes the interval of its samples, and is 0 without any", async ({ server }) => {
  assert.equal([0.6, 0.1, 0.099, 0, Number.NaN, 2 ** 63 / 1e9].map(lagOf), [0.5, 0, 0, 0, 0, 0]);
  const { text } = await http(server, "GET", "/metrics");
  assert.is(text.match(/^nodejs_eventloop_lag_(min|max|mean|p50|p90|p99)_seconds \d/gm)?.length, 6);
});

test.run();
