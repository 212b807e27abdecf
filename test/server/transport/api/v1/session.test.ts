// Sessions: the welcome, calls and their ids, and watches.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { leaseId, logIndex, millis, nodeId, term } from "../../../../../src/actors/core/scalars.ts";
import { openMax } from "../../../../../src/transport/api/v1/session/session.ts";
import { identityOf } from "../../../../../src/transport/security/access-file.ts";
import { until } from "../../../../support/patience.ts";
import { anyone } from "../../security/callers.ts";
import { clusterStatus } from "../scripted-gateway.ts";
import { blocker, event, ownCluster } from "./context.ts";
import {
  acquire,
  cases,
  check,
  errors,
  free,
  granted,
  hello,
  newOpenSession,
  newTestSession,
  open,
  opened,
} from "./session-builders.ts";

const test = suite("transport/api/session");

test("hello opens a lease and watches it, and the welcome has the first revision", () => {
  const harness = newTestSession();
  harness.send(hello());
  assert.equal(harness.requests().at(-1)?.operation, { type: "openLease", owner: "me", ttl: 10_000 });
  assert.is(harness.pipe.paused, 1, "the node does not read before the welcome");
  harness.result(opened);
  const watch = harness.messages.at(-1);
  assert.equal(watch, {
    type: "watch",
    call: harness.lastCall("watch"),
    options: { what: { holder: 7 }, after: null, isStreamed: true },
  });
  harness.watched(20);
  const [welcome, ...others] = harness.takeFrames().flat();
  assert.equal(others, []);
  const lease = { leaseId: 7n, ttlMs: 10_000n, usableMs: 9_850n };
  const value = { lease, nodeId: "a", revision: 20n, clusterUid: undefined, term: 0n, leaderId: undefined };
  const { requestBytesMax } = harness.context.settings;
  assert.equal(welcome, {
    id: 1n,
    message: { $case: "welcome", value: { ...value, requestBytesMax, level: undefined } },
  });
  assert.is(harness.pipe.resumed, 1);
  harness.watched(22, [event(21, { kind: "forced", text: "why" })]);
  const [events] = harness.takeFrames().flat();
  assert.ok(events?.id === 1n && events.message?.$case === "events");
  assert.equal([events.message.value.revision, events.message.value.events[0]?.text], [22n, "why"]);
});

test("revoke_unused_lease has its condition, whatever its fields say", () => {
  const harness = newOpenSession();
  harness.send({ $case: "revokeUnusedLease", value: { leaseId: 8n, requestId: "" } });
  assert.equal(harness.requests().at(-1)?.operation, { type: "endUnusedLease", lease: 8 });
});

test("a session regularly gets the current revision, also without events, so that it can resume there", () => {
  const harness = newOpenSession();
  harness.watched(90_000);
  const [events] = harness.takeFrames().flat();
  assert.ok(events?.id === 1n && events.message?.$case === "events");
  assert.equal([events.message.value.revision, events.message.value.events], [90_000n, []]);
});

test("hello with a lease renews it and resumes its events", () => {
  const harness = newTestSession();
  harness.send(hello(7n, 15n));
  assert.equal(harness.requests().at(-1)?.operation, { type: "renewLease", lease: 7 });
  harness.result({ type: "leaseRenewed", lease: leaseId(7), ttl: millis(10_000) });
  assert.equal((harness.messages.at(-1) as { options?: object }).options, {
    what: { holder: 7 },
    after: 15,
    isStreamed: true,
  });
  harness.watched(18, [event(16)]);
  const [welcome, events] = harness.takeFrames().flat();
  assert.ok(welcome?.message?.$case === "welcome" && events?.message?.$case === "events");
  assert.equal([welcome.message.value.lease?.leaseId, welcome.message.value.revision], [7n, 15n]);
  assert.equal([events.message.value.events.length, events.message.value.revision], [1, 18n]);
});

test("the welcome and every renewal name the term, so that a connected client learns of a new leader", () => {
  let current = clusterStatus({ term: term(3) });
  const harness = newTestSession({ clusterStatus: () => current });
  const renewed = { type: "leaseRenewed", lease: leaseId(7), ttl: millis(10_000) } as const;
  harness.send(hello(7n, 0n));
  harness.result(renewed);
  harness.watched(18);
  harness.send({ $case: "renew", value: { leaseId: 0n } });
  current = clusterStatus({ term: term(4) });
  harness.result(renewed);
  const terms = harness
    .takeFrames()
    .flat()
    .map(({ message }) => (message?.value as { term?: bigint } | undefined)?.term);
  assert.equal(terms, [3n, 4n]);
});

test("a welcome names the leader only if that is another node of this region, and can be reached", () => {
  const namedFor = (leader: string, leaderReachable = true) => {
    const harness = newTestSession({ clusterStatus: () => clusterStatus({ leader: nodeId(leader), leaderReachable }) });
    harness.send(hello());
    harness.result(opened);
    harness.watched(20);
    const welcome = harness.takeFrames().flat()[0]?.message;
    return welcome?.$case === "welcome" ? welcome.value.leaderId : "no welcome";
  };
  assert.equal(
    [namedFor("b"), namedFor("a"), namedFor("b", false), namedFor("far/b")],
    ["b", undefined, undefined, undefined],
  );
});

test("neither a welcome nor a renewal names the leader to a principal with a quota that each node counts", () => {
  const namedFor = (limits: Readonly<Record<string, number>>) => {
    const harness = newTestSession({
      caller: { ...anyone(), identity: identityOf("p", { hold: [""], limits }) },
      clusterStatus: () => clusterStatus({ leader: nodeId("b"), leaderReachable: true }),
    });
    harness.send(hello());
    harness.result(opened);
    harness.watched(20);
    harness.send({ $case: "renew", value: { leaseId: 0n } });
    harness.result({ type: "leaseRenewed", lease: leaseId(7), ttl: millis(10_000) });
    const messages = harness.takeFrames().flat();
    return messages.map(({ message }) => (message?.value as { leaderId?: string } | undefined)?.leaderId);
  };
  assert.equal(namedFor({ locks: 5 }), ["b", "b"]);
  assert.equal(namedFor({ watches: 5 }), [undefined, undefined]);
  assert.equal(namedFor({ per_second: 5 }), [undefined, undefined]);
});

test("the welcome and each renewal name the level that the node knows", () => {
  let level = 6;
  const harness = newTestSession({ cluster: () => ({ ...ownCluster, level }) });
  harness.send(hello());
  harness.result(opened);
  harness.watched(20);
  level = 7;
  harness.send({ $case: "renew", value: { leaseId: 0n } });
  harness.result({ type: "leaseRenewed", lease: leaseId(7), ttl: millis(10_000) });
  const messages = harness.takeFrames().flat();
  assert.equal(
    messages.map(({ message }) => (message?.value as { level?: number } | undefined)?.level),
    [6, 7],
  );
});

test("a lease of another cluster is not renewed, also if this node learns of its cluster only later", async () => {
  const begin = async (leaseId: bigint, clusterUid: string, uids: string[]) => {
    const cluster = () => {
      const uid = uids.length > 1 ? uids.shift() : uids[0];
      return { type: "cluster", uid: uid || "of a founder", isMember: uid !== "", waitingReason: null } as const;
    };
    const harness = newTestSession({ cluster });
    harness.send({ $case: "hello", value: { leaseId, open, afterRevision: 0n, clusterUid } });
    await until("the hello is handled", () => harness.requests().length > 0 || harness.pipe.ended !== undefined);
    return harness;
  };
  const first = await begin(0n, "", ["", "ours"]);
  first.result(opened);
  first.watched(20);
  const welcome = first.takeFrames().flat()[0]?.message;
  const uid = (welcome?.$case === "welcome" && welcome.value.clusterUid) || "";
  assert.match(uid, /^[0-9a-f]{32}$/);
  assert.is((await begin(7n, uid, ["ours"])).requests()[0]?.operation.type, "renewLease");
  assert.is((await begin(0n, uid, ["another"])).requests()[0]?.operation.type, "openLease");
  const foreign = await begin(7n, uid, ["", "another"]);
  assert.equal([foreign.pipe.ended?.reason, foreign.requests()], ["leaseUnknown", []]);
});

test("a node that still has no cluster after the wait for a leader ends the session", async () => {
  const harness = newTestSession({ cluster: () => null });
  harness.send({ $case: "hello", value: { leaseId: 7n, open, afterRevision: 0n, clusterUid: "ours" } });
  harness.advance(harness.context.settings.config.node.leaderWaitMs);
  await until("the session ends", () => harness.pipe.ended !== undefined);
  assert.equal([harness.pipe.ended?.reason, harness.requests()], ["no-leader", []]);
});

test("a session that cannot begin ends with an error", () => {
  const cases: [(harness: ReturnType<typeof newTestSession>) => void, string][] = [
    [(harness) => harness.send(check("a")), "invalid"],
    [
      (harness) => harness.send({ $case: "hello", value: { leaseId: 0n, open: undefined, afterRevision: 0n } }),
      "invalid",
    ],
    [
      (harness) => {
        harness.send(hello(7n));
        harness.result({ type: "leaseEnded", lease: leaseId(7) });
      },
      "leaseEnded",
    ],
    [
      (harness) => {
        harness.send(hello(7n, 3n));
        harness.result({ type: "leaseRenewed", lease: leaseId(7), ttl: millis(10_000) });
        harness.context.calls.watched({ type: "watchTooOld", call: harness.lastCall("watch"), oldest: logIndex(9) });
      },
      "revisionGone",
    ],
  ];
  for (const [begin, reason] of cases) {
    const harness = newTestSession();
    begin(harness);
    assert.is(harness.pipe.ended?.reason, reason);
    assert.is(harness.context.calls.inProgress(), 0);
  }
});

test("messages before the welcome are handled after it, and lease_id 0 means the session's lease", () => {
  const harness = newTestSession();
  harness.send(hello(), acquire(5_000n), {
    $case: "release",
    value: { leaseId: 0n, token: 9n, requestId: "", lock: "" },
  });
  harness.send({ $case: "cancel", value: { requestId: "r", under: undefined } });
  assert.is(harness.requests().length, 1);
  harness.result(opened);
  harness.watched(20);
  const [, acquired, released, cancelled] = harness.requests();
  assert.ok(acquired?.operation.type === "acquireAll" && released !== undefined && cancelled !== undefined);
  assert.equal([acquired.operation.under, acquired.budget], [{ lease: 7 }, 10_000]);
  assert.equal(released.operation, { type: "releaseAll", lease: 7, token: 9 });
  assert.equal(cancelled.operation, { type: "cancel", request: acquired.requestId, lease: 7 });
});

test("any id can be used, also if a number cannot represent it", () => {
  const harness = newOpenSession();
  const ids = [0xffff_ffffn, 0x1_0000_0000n, 2n ** 53n, 2n ** 53n + 1n, 2n ** 64n - 1n];
  harness.session.received({ messages: ids.map((id) => ({ id, message: check("a") })) }, 100);
  for (const { call } of harness.requests().slice(-ids.length)) harness.result(free, call);
  const responses = harness.takeFrames().flat();
  assert.equal(
    responses.map(({ id, message }) => [id, message?.$case]),
    ids.map((id) => [id, "checked"]),
  );
});

test("responses have the ids of their requests, and those of one turn share a frame", () => {
  const harness = newOpenSession();
  harness.send(check("a"), acquire(5_000n), { $case: "ping", value: {} });
  const [first = 0, second = 0] = harness
    .requests()
    .slice(-2)
    .map(({ call }) => call);
  harness.context.calls.result(second, { type: "queued", position: 3, blocker });
  harness.context.calls.result(second, { type: "queued", position: 3, blocker });
  harness.context.calls.result(second, { type: "queued", position: 1, blocker });
  const frames = harness.takeFrames();
  assert.is(frames.length, 1);
  assert.equal(cases(frames), [
    [4, "pong"],
    [3, "queued"],
    [3, "queued"],
  ]);
  harness.result(granted, second);
  harness.result(free, first);
  assert.equal(cases(harness.takeFrames()), [
    [3, "acquired"],
    [2, "checked"],
  ]);
  assert.equal(harness.counted.slice(-2), ["lockmgr.v1.LockService/Acquire 0", "lockmgr.v1.LockService/Check 0"]);
});

test("an invalid or unknown request is an error with its id, and the session continues", () => {
  const harness = newOpenSession();
  harness.send(check(""), undefined, hello(), check("a"));
  harness.result({ type: "refused", refusal: "no-leader" });
  const frames = harness.takeFrames();
  assert.equal(errors(frames), [
    [2, "invalid"],
    [3, "unserved"],
    [4, "invalid"],
    [5, "no-leader"],
  ]);
  const [invalid] = frames.flat();
  assert.ok(invalid?.message?.$case === "error");
  assert.equal(
    [invalid.message.value.code, invalid.message.value.message],
    [3, "invalid lock: missing (1 to 512 bytes of UTF-8)"],
  );
  assert.is(harness.pipe.ended, undefined);
});

test("an id that is used twice at the same time ends the session, because its responses would be ambiguous", () => {
  const harness = newOpenSession();
  harness.session.received(
    {
      messages: [
        { id: 9n, message: check("a") },
        { id: 9n, message: check("b") },
      ],
    },
    10,
  );
  assert.is(harness.pipe.ended?.reason, "invalid");
  // A running read ends with its response, even if its call is cancelled.
  harness.result(free);
  assert.is(harness.context.calls.inProgress(), 0, "its calls are cancelled");
});

test("the number of open calls is limited", async () => {
  const harness = newOpenSession();
  // The node has a lower limit for each kind of call.
  const messages = Array.from({ length: openMax }, (_, n) => ({
    id: BigInt(n + 2),
    message: n < openMax / 2 ? check("a") : acquire(),
  }));
  harness.session.received({ messages }, 10);
  let frames = harness.takeFrames();
  for (; errors(frames).length === 0; frames = harness.takeFrames()) await new Promise(setImmediate);
  // The watch of the lease counts as well.
  assert.equal(errors(frames), [[openMax + 1, "overloaded"]]);
  harness.result(free, harness.requests()[5]?.call);
  harness.session.received({ messages: [{ id: 1_000_000n, message: check("a") }] }, 10);
  assert.equal(cases(harness.takeFrames()), [[6, "checked"]]);
});

test("watches send events with their ids until they are cancelled", () => {
  const harness = newOpenSession();
  harness.send({ $case: "watch", value: { what: { $case: "leaseId", value: 0n }, afterRevision: 3n } });
  assert.equal((harness.messages.at(-1) as { options?: object }).options, { what: { lease: 7 }, after: 3 });
  const call = harness.lastCall("watch");
  harness.watched(5, [event(5)]);
  assert.equal(cases(harness.takeFrames()), [[2, "events"]]);
  harness.send({ $case: "forget", value: 2n });
  assert.equal(harness.messages.at(-1), { type: "cancelled", call });
  harness.watched(6, [event(6)], call);
  assert.equal(harness.takeFrames(), []);
  harness.send({ $case: "watch", value: { what: { $case: "prefix", value: "" }, afterRevision: 3n } });
  harness.context.calls.watched({ type: "watchTooOld", call: harness.lastCall("watch"), oldest: logIndex(9) });
  assert.equal(errors(harness.takeFrames()), [[4, "revision-gone"]]);
});

test("a watch gets pages without events, which complete a change or let it resume at a later revision", () => {
  const harness = newOpenSession();
  harness.send({ $case: "watch", value: { what: { $case: "lock", value: "a" }, afterRevision: 0n } });
  const revisionsOf = (revision: number, events = [] as ReturnType<typeof event>[]) => {
    harness.watched(revision, events);
    const messages = harness.takeFrames().flat();
    assert.equal(harness.messages.at(-1), { type: "continueWatch", call: harness.lastCall("watch") });
    return messages.map(({ message }) => message?.$case === "events" && message.value.revision);
  };
  assert.equal(revisionsOf(20), [20n]);
  assert.equal(revisionsOf(20, [event(21)]), [20n]);
  assert.equal(revisionsOf(21), [21n]);
  assert.equal(revisionsOf(90_000), [90_000n]);
});

test("a cancelled call gets no response", () => {
  const harness = newOpenSession();
  harness.send(acquire(5_000n));
  const call = harness.lastCall();
  harness.send({ $case: "forget", value: 2n });
  assert.equal(harness.messages.at(-1), { type: "cancelled", call });
  harness.result(granted, call);
  assert.equal(harness.takeFrames(), []);
});

test("messages wait while connections arrive, also the last ones of a client", async () => {
  const harness = newOpenSession();
  const { acceptPriority } = harness.context.admission.eventLoop;
  const checked = () => harness.requests().flatMap(({ operation }) => ("lock" in operation ? operation.lock : []));
  acceptPriority.accepted();
  harness.send(check("a"), check("b"));
  harness.session.halfClosed();
  assert.equal([checked(), harness.pipe.ended], [[], undefined]);
  await until("the connections are in", () => !acceptPriority.isAccepting);
  assert.equal(checked(), ["a", "b"]);
});

test("a call with the id of the service's pings and an invalid watch fail, and the session continues", () => {
  const harness = newOpenSession();
  harness.session.received({ messages: [{ id: 0n, message: check("a") }] }, 100);
  harness.send({ $case: "watch", value: { what: undefined, afterRevision: 0n, recent: 10_001 } });
  const messages = harness
    .takeFrames()
    .flat()
    .map(({ message }) => message?.$case === "error" && message.value.message);
  assert.equal(messages, [
    "invalid id: missing (0 is reserved for pings of the service)",
    "invalid recent: 10001 (maximum 10000)",
  ]);
  harness.send(check("a"));
  assert.is(harness.requests().at(-1)?.operation.type, "inspect");
});

test("a read that has waited too long for its turn is refused, and one that has waited less is sent", async () => {
  for (const [earlyMs, sent] of [
    [1, 3],
    [0, 2],
  ] as const) {
    const harness = newOpenSession();
    const before = harness.requests().length;
    const list = { $case: "listLeases", value: { owner: "", pageSize: 0, pageToken: "" } } as const;
    harness.send(list, list, list);
    harness.advance(harness.context.settings.requestMsMax - earlyMs);
    harness.result({ type: "refused", refusal: "stopping" });
    await new Promise((resolve) => process.nextTick(resolve));
    const isRefused = harness
      .takeFrames()
      .flat()
      .some(({ message }) => message?.$case === "error" && message.value.message.includes("did not start within"));
    assert.equal([harness.requests().length - before, isRefused], [sent, sent === 2]);
  }
});

test.run();
