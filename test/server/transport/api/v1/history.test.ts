// The history over HTTP, with a scripted gateway: invalid requests, errors, open periods, and a disk that is slow.

import * as assert from "uvu/assert";
import { wallTime } from "../../../../../src/actors/core/scalars.ts";
import { pages } from "../../../../../src/transport/api/admission/read-queue.ts";
import { suite } from "../../../../support/suite.ts";
import { startServer, type TestServer } from "../scripted-gateway.ts";

const test = suite<{ server: TestServer }>("api/v1/history");
test.before.each(async (context) => {
  context.server = await startServer();
});
test.after.each(({ server }) => server.stop());

async function get({ httpPort }: TestServer, path: string) {
  const response = await fetch(`http://127.0.0.1:${httpPort}/v1/${path}`);
  const body = (await response.json()) as { message: string; reason: string; gaps: { until_ms: number }[] };
  return { status: response.status, ...body };
}

test("an invalid request names its field, and does not reach the gateway", async ({ server }) => {
  const messages = {
    "history?lock=a&prefix=a": "invalid prefix: must be empty if there is a lock",
    [`history?lock=${"a".repeat(513)}`]: "invalid lock: 513 bytes (maximum 512)",
    "history?since_ms=-1": "invalid since_ms: -1 (minimum 0)",
    "history?since_ms=5&until_ms=4": "invalid until_ms: 4 (before since_ms, which is 5)",
    "history?until_ms=1767225600000000": "invalid until_ms: 1767225600000000 (maximum 253402300799999)",
    "history?page_token=a%20b": "invalid page_token: not the next_page_token of an earlier page",
    "ranking?since_ms=5&until_ms=4": "invalid until_ms: 4 (before since_ms, which is 5)",
    "ranking?page_size=1001": "invalid page_size: 1001 (maximum 1000)",
    "ranking?order=name": 'order must be one of "waited", "refusals", "losses"',
  };
  for (const [path, expected] of Object.entries(messages)) {
    const { status, message } = await get(server, path);
    assert.equal([status, message], [400, expected]);
  }
  assert.not.ok(server.lastRequest());
});

test("a history that cannot be read is an error with its cause", async ({ server }) => {
  server.respondWith(() => ({ type: "historyUnavailable", problem: "permission denied" }));
  const { status, reason, message } = await get(server, "history");
  assert.equal([status, reason], [503, "history-unavailable"]);
  assert.match(message, "permission denied");
});

test("an open period covers a leader whose clock is ahead, but its gap ends now", async ({ server }) => {
  const before = Date.now();
  let until = wallTime(0);
  server.respondWith((query) => {
    if (query.type === "history") until = query.until;
    return { type: "historyPage", records: [], gaps: [{ kind: "away", since: wallTime(1), until }], next: "" };
  });
  const end = Number((await get(server, "history")).gaps[0]?.until_ms);
  assert.ok(until > before + 86_400_000);
  assert.ok(before <= end && end <= Date.now());
});

test("queries that wait for the history delay no other read", async ({ server }) => {
  const calls: number[] = [];
  server.respondWith(({ type }, { call }) => {
    if (type === "deadlocks") return { type: "deadlockList", events: [] };
    calls.push(call);
    return null;
  });
  const slow = Array.from({ length: pages.runningMax }, () => get(server, "history"));
  await server.until((messages) => messages.filter(({ type }) => type === "request").length === slow.length);
  assert.is((await get(server, "deadlocks")).status, 200);
  for (const call of calls) server.result(call, { type: "historyOff" });
  await Promise.all(slow);
});

test.run();
