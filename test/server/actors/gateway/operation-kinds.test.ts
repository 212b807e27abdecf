// How the gateway classifies the operations of the native interface: as a write or a read, as new work or a release,
// and as an attempt of the same request or a different one.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { send } from "../../../../src/actors/core/actor.ts";
import { fencingToken, leaseId, millis, requestId } from "../../../../src/actors/core/scalars.ts";
import type { ViewQuery, Write } from "../../../../src/actors/formats/operations.ts";
import { gateway } from "../../../../src/actors/gateway/receive.ts";
import {
  acquireAll,
  at,
  deadlineTimer,
  expect,
  following,
  forward,
  forwardedRequest,
  gatewayAfter,
  leading,
  limit,
  proposed,
  refusal,
  request,
  resendTimer,
  responded,
} from "./builders.ts";

const { receive } = gateway;
const test = suite("actors/gateway: operation kinds");

const lease = leaseId(7);
const token = fencingToken(1);
const views: ViewQuery[] = [
  { type: "inspect", lock: "x", token: null },
  { type: "list", prefix: "a", owner: "", lease: null, grantedBefore: null, after: "", limit: 10 },
  { type: "waiters", lock: "x", after: 0, limit: 10 },
  { type: "leases", owner: "", after: leaseId(0), limit: 10 },
  { type: "waits", limit: 10 },
];
/** Each operation with others that differ from it. */
const writes: readonly (readonly [Write, ...Write[]])[] = [
  [
    { type: "endLease", lease },
    { type: "endLease", lease: leaseId(8) },
  ],
  [
    { type: "releaseAll", lease, token },
    { type: "releaseAll", lease: leaseId(8), token },
    { type: "releaseAll", lease, token: fencingToken(2) },
  ],
  [
    { type: "cancel", request: requestId("q"), lease },
    { type: "cancel", request: requestId("p"), lease },
    { type: "cancel", request: requestId("q"), lease: null },
  ],
  [
    { type: "proclaim", lock: "x", lease, token, metadata: "me" },
    { type: "proclaim", lock: "y", lease, token, metadata: "me" },
    { type: "proclaim", lock: "x", lease: leaseId(8), token, metadata: "me" },
    { type: "proclaim", lock: "x", lease, token: fencingToken(2), metadata: "me" },
    { type: "proclaim", lock: "x", lease, token, metadata: "you" },
  ],
  [
    { type: "askYield", lock: "x", token, reason: "why", grace: millis(5), force: true },
    { type: "askYield", lock: "y", token, reason: "why", grace: millis(5), force: true },
    { type: "askYield", lock: "x", token: null, reason: "why", grace: millis(5), force: true },
    { type: "askYield", lock: "x", token, reason: "so", grace: millis(5), force: true },
    { type: "askYield", lock: "x", token, reason: "why", grace: millis(6), force: true },
    { type: "askYield", lock: "x", token, reason: "why", grace: millis(5), force: false },
  ],
  [
    { type: "forceRelease", lock: "x", token, reason: "why" },
    { type: "forceRelease", lock: "y", token, reason: "why" },
    { type: "forceRelease", lock: "x", token: null, reason: "why" },
    { type: "forceRelease", lock: "x", token, reason: "so" },
  ],
  [
    acquireAll("x"),
    acquireAll("x", { owner: "you" }),
    acquireAll("x", { under: { lease: leaseId(8) } }),
    acquireAll("x", { under: { ttl: millis(9) } }),
  ],
];

test("a view is a confirmed read, and is never deduplicated", () => {
  for (const view of views) {
    const state = gatewayAfter(...leading);
    const query = (id: string) =>
      send("raft", { type: "read", queries: [{ type: "view" as const, requestId: requestId(id), view }] });
    expect(state, 0, request(1, view, { id: "mine" }), [deadlineTimer(5000), query("i.1")]);
    expect(state, 0, request(2, view, { id: "mine" }), [query("i.2")]);
  }
});

test("a follower forwards a view to the leader", () => {
  for (const view of views) {
    expect(gatewayAfter(...following), 0, request(1, view), [
      deadlineTimer(5000),
      forward("b", forwardedRequest("i.1", view)),
      resendTimer(),
    ]);
  }
});

test("every other operation goes through the log, with the request id that its client chose", () => {
  for (const [write] of writes) {
    expect(gatewayAfter(...leading), 0, request(1, write, { id: "mine" }), [
      deadlineTimer(5000),
      proposed({ id: "mine", write }),
    ]);
  }
});

test("a retry joins the request in progress; a different request with the same id gets an id of its own", () => {
  for (const [write, ...others] of writes) {
    const state = gatewayAfter(...leading, request(1, write, { id: "mine" }));
    expect(state, 0, request(2, { ...write }, { id: "mine" }), []);
    for (const other of others) {
      const fresh = gatewayAfter(...leading, request(1, write, { id: "mine" }));
      expect(fresh, 0, request(2, other, { id: "mine" }), [proposed({ id: "i.1", write: other, attempt: 2 })]);
    }
  }
});

test("a retry of acquireAll may differ in everything except owner and lease", () => {
  const state = gatewayAfter(...leading, request(1, acquireAll("x", { wait: millis(9) }), { id: "mine" }));
  const changed = acquireAll("y", { wait: millis(1), priority: 3, metadata: "again", context: "c", delay: millis(1) });
  expect(state, 0, request(2, changed, { id: "mine" }), []);
});

test("at a limit new locks and metadata are rejected, but releases are not", () => {
  for (const [write] of writes) {
    const effects = receive(gatewayAfter(...leading, limit("disk-full")), request(1, write, { id: "mine" }), at(0));
    const isRefused = write.type === "acquireAll" || write.type === "proclaim" || write.type === "askYield";
    assert.equal(
      effects,
      isRefused ? [responded(1, refusal("disk-full"))] : [deadlineTimer(5000), proposed({ id: "mine", write })],
    );
  }
});

test.run();
