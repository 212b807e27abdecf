// Watches outside a session at a node without a leader. The tests rely on the order of timers, not on their precision.

import { once } from "node:events";
import { text } from "node:stream/consumers";
import { setTimeout as pause } from "node:timers/promises";
import { type ServiceError, status } from "@grpc/grpc-js";
import * as assert from "uvu/assert";
import { millis } from "../../../../src/actors/core/scalars.ts";
import { suite } from "../../../support/suite.ts";
import { pauseThread } from "../streams.ts";
import { lockEvent, requestJson, sendEvents, until, watch } from "./http/builders.ts";
import { clusterStatus, startServer, type TestServer } from "./scripted-gateway.ts";

const timeoutMs = 300;
const test = suite<{ server: TestServer }>("transport/api/cut-off");
test.before.each(async (context) => {
  context.server = await startServer({ requestMsMax: millis(timeoutMs) });
  context.server.setClusterStatus(clusterStatus());
});
test.after.each(({ server }) => server.stop());

const paths = ["/v1/events?lock=a", "/v1/elections/a:observe"];
const campaigning = clusterStatus({ role: "candidate", leader: null, leaderReachable: false });
const over = /event: over\ndata: \{[^\n]*"no-leader"[^\n]*\}\n\n$/;

/** An HTTP watch that has received its first page. */
async function openWatch(server: TestServer, path = "/v1/events?lock=a") {
  const { message, response } = await watch(server, path);
  sendEvents(server, message.call, 4, []);
  return { call: message.call, stream: await response };
}

/** Opens both kinds of gRPC streams. Resolves with the codes with which they fail. */
function grpcCodes({ native, election }: TestServer): Promise<status[]> {
  const streams = [
    native.watch({ what: { $case: "lock", value: "a" }, afterRevision: 0n, recent: 0, deadlocks: false }),
    election.observe({ election: "a", afterRevision: 0n }),
  ];
  return Promise.all(streams.map(async (stream) => ((await once(stream.resume(), "error"))[0] as ServiceError).code));
}

async function cutOff(server: TestServer): Promise<void> {
  const { stream } = await openWatch(server);
  server.setClusterStatus(campaigning);
  await text(stream);
}

for (const [name, lost] of [
  ["campaigns", campaigning],
  ["cannot reach its leader", clusterStatus({ leaderReachable: false })],
] as const) {
  test(`all four kinds of streams end with UNAVAILABLE if the node ${name} for the quorum timeout`, async ({
    server,
  }) => {
    const codes = grpcCodes(server);
    await server.until((messages) => messages.length === 2);
    const streams = [await openWatch(server, paths[0]), await openWatch(server, paths[1])];
    // Further rounds of the election do not postpone the end.
    const rounds = setInterval(() => server.setClusterStatus(lost), timeoutMs / 10);
    const texts = await Promise.all(streams.map(({ stream }) => text(stream)));
    clearInterval(rounds);
    for (const received of texts) assert.match(received, over);
    assert.equal(await codes, [status.UNAVAILABLE, status.UNAVAILABLE]);
    assert.is(server.actor.inspect().watches, 0);
  });
}

for (const [name, elect] of [
  ["elections that each end in time", () => pause(0.9 * timeoutMs)],
  [
    "elections during which the node is paused",
    () => {
      const overdue = pause(1.1 * timeoutMs);
      pauseThread(1.2 * timeoutMs);
      return overdue;
    },
  ],
] as const) {
  test(`a stream survives ${name}`, async ({ server }) => {
    const { call, stream } = await openWatch(server);
    for (let round = 0; round < 2; round += 1) {
      server.setClusterStatus(campaigning);
      await elect();
      server.setClusterStatus(clusterStatus());
    }
    await pause(1.5 * timeoutMs);
    sendEvents(server, call, 5, [lockEvent()]);
    assert.not.match(await until(stream, /"granted"/), /event: over/);
    stream.destroy();
  });
}

test("a node that is cut off refuses new streams without any events, until it has a leader", async ({ server }) => {
  await cutOff(server);
  const before = server.messages.length;
  for (const path of paths) {
    const { status: code, json } = await requestJson(server, `GET ${path}`);
    assert.equal([code, json.reason], [503, "no-leader"]);
  }
  assert.equal(await grpcCodes(server), [status.UNAVAILABLE, status.UNAVAILABLE]);
  assert.equal(server.messages.slice(before), []);
  server.setClusterStatus(clusterStatus());
  const { stream } = await openWatch(server);
  assert.match(await until(stream, /data: .*\n/), '"revision":4');
  stream.destroy();
});

test("an EventSource is refused with the status 200, after which it tries again", async ({ server }) => {
  await cutOff(server);
  for (const path of paths) {
    const response = await requestJson(server, `GET ${path}`, undefined, { accept: "text/event-stream" });
    assert.equal([response.status, response.headers["content-type"]], [200, "text/event-stream; charset=utf-8"]);
    assert.match(response.text, new RegExp(`^retry: 1000\n\n${over.source}`));
  }
});

test.run();
