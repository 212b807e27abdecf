// Watches get all events that match, in order, and no others.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import type { Entry } from "../../../../src/actors/core/messages.ts";
import { leaseId, logIndex } from "../../../../src/actors/core/scalars.ts";
import type { WatchOptions } from "../../../../src/actors/formats/operations.ts";
import { lock } from "../../../../src/actors/lock/receive.ts";
import { pageCharactersMax, pageEventsMax } from "../../../../src/actors/lock/watch/watches.ts";
import { applyNext, expire, nextEntry, noop, receive, writeCommand } from "./build.ts";
import {
  acquireAll,
  alarmEntry,
  askYield,
  cancel,
  enqueue,
  eventOf,
  eventTexts,
  forceRelease,
  grantAtOnce,
  proclaim,
  releaseAll,
  replicaWithLeases,
  shared,
} from "./queue-build.ts";
import { all, eventsOfWrite, newWatchState, read, recordMessages, startWatch, watch } from "./watch-build.ts";

const test = suite("actors/lock: watches");

test("a new watcher gets the locks that are held, and the current revision", () => {
  const state = replicaWithLeases();
  grantAtOnce(state, acquireAll(1, "x", { metadata: "host 7" }));
  grantAtOnce(state, acquireAll(2, shared("y")));
  grantAtOnce(state, acquireAll(3, shared("y")));
  enqueue(state, acquireAll(4, "x"), "q4");
  const responses = recordMessages(newWatchState(), watch(state, all));
  assert.is(responses.revision, 8);
  assert.equal(responses.events[0], eventOf("present", 8, { text: "host 7", queue: 1 }));
  assert.equal(eventTexts(responses.events), ["present x anna 1 1", "present y bert 2 0", "present y carl 3 0"]);
});

test("a watcher of a free lock gets an empty page at once", () => {
  assert.equal(watch(replicaWithLeases(), { lock: "x" }), [
    { type: "send", to: "gateway", message: { type: "watched", call: 1, revision: 4, events: [] } },
  ]);
});

test("all events of an entry are in one message, with its revision", () => {
  const state = replicaWithLeases();
  grantAtOnce(state, acquireAll(1, ["x", "y"]));
  enqueue(state, acquireAll(2, "y"), "q2");
  startWatch(state);
  const responses = recordMessages(newWatchState(), applyNext(state, writeCommand(state, releaseAll(1, 1))));
  assert.equal([responses.messages, responses.revision], [1, 7]);
  assert.equal(eventTexts(responses.events), ["released x anna 1 0", "released y anna 1 1", "granted y bert 2 0"]);
  assert.ok(responses.events.every(({ revision }) => revision === 7));
});

test("the events of several entries can be in one message, which has the last revision", () => {
  const state = replicaWithLeases();
  startWatch(state);
  const first = nextEntry(state, writeCommand(state, acquireAll(1, "x")));
  const entries: Entry[] = [
    first,
    { ...first, index: logIndex(6), command: noop },
    { ...first, index: logIndex(7), command: writeCommand(state, acquireAll(2, "y"), { as: "q7" }) },
    { ...first, index: logIndex(8), command: noop },
  ];
  const responses = recordMessages(newWatchState(), receive(state, { type: "apply", entries, audience: "none" }));
  assert.equal([responses.messages, responses.revision], [1, 8]);
  assert.equal(
    responses.events.map(({ revision }) => revision),
    [5, 7],
  );
});

test("every kind of event is sent when it happens", () => {
  const state = replicaWithLeases();
  startWatch(state);
  const received = [
    eventsOfWrite(state, acquireAll(1, "x", { delay: 5_000 }), "q1"),
    eventsOfWrite(state, proclaim("x", 1, 1, "leader")),
    eventsOfWrite(state, askYield("x")),
    eventsOfWrite(state, acquireAll(2, "x"), "q2"),
    eventsOfWrite(state, acquireAll(3, "x"), "q3"),
    eventsOfWrite(state, cancel("q3", 3)),
    eventsOfWrite(state, forceRelease("x")),
    eventTexts(read(state, applyNext(state, alarmEntry("d:1:x"))).events),
    eventTexts(read(state, applyNext(state, expire(2))).events),
    eventsOfWrite(state, acquireAll(3, "x")),
    eventsOfWrite(state, { type: "endLease", lease: leaseId(3) }),
    eventsOfWrite(state, acquireAll(4, "x")),
    eventsOfWrite(state, releaseAll(4, 4)),
  ];
  assert.equal(received.flat(), [
    "granted x anna 1 0",
    "proclaimed x anna 1 0",
    "yieldAsked x anna 1 0",
    "queued x bert 0 1",
    "queued x carl 0 2",
    "unqueued x carl 0 1",
    "forced x anna 1 1",
    "delayed x anna 1 1",
    "available x anna 1 1",
    "granted x bert 2 0",
    "expired x bert 2 0",
    "granted x carl 3 0",
    "revoked x carl 3 0",
    "granted x dora 4 0",
    "released x dora 4 0",
  ]);
});

test("an entry without changes causes no event", () => {
  const state = replicaWithLeases();
  grantAtOnce(state, acquireAll(1, "x"), "q1");
  startWatch(state);
  for (const write of [acquireAll(2, "x", { wait: 0 }), releaseAll(2, 1), forceRelease("y")]) {
    assert.equal(eventsOfWrite(state, write), []);
  }
  assert.equal(eventsOfWrite(state, acquireAll(1, "x"), "q1"), []);
});

test("a watch of a prefix, a lock or a lease gets only the matching events", () => {
  const state = replicaWithLeases();
  const wishes: readonly WatchOptions["what"][] = [{ prefix: "a/" }, { lock: "a" }, { lease: leaseId(2) }, all];
  for (const [call, what] of wishes.entries()) startWatch(state, what, null, call);
  const writes = [
    acquireAll(1, "a"),
    acquireAll(1, "a/b"),
    acquireAll(2, "a/c"),
    acquireAll(2, "b"),
    acquireAll(3, "c"),
  ];
  const responses = wishes.map(() => newWatchState());
  for (const write of writes) {
    const effects = applyNext(state, writeCommand(state, write));
    for (const [call, received] of responses.entries()) read(state, effects, { received, call });
  }
  assert.equal(
    responses.map(({ events }) => events.map((event) => event.lock)),
    [["a/b", "a/c"], ["a"], ["a/c", "b"], ["a", "a/b", "a/c", "b", "c"]],
  );
});

test("the initial locks match the prefix, lock or lease of the watch", () => {
  const state = replicaWithLeases();
  for (const [lease, name] of [
    [1, "a"],
    [1, "a/b"],
    [2, "a/c"],
    [2, "b"],
  ] as const)
    grantAtOnce(state, acquireAll(lease, name));
  const present = (what: WatchOptions["what"]) =>
    recordMessages(newWatchState(), watch(state, what)).events.map((event) => event.lock);
  assert.equal(present({ prefix: "a/" }), ["a/b", "a/c"]);
  assert.equal(present({ lock: "a" }), ["a"]);
  assert.equal(present({ lease: leaseId(2) }), ["a/c", "b"]);
});

test("a holder that resumes after a revision that the log has lost gets the next events", () => {
  const state = replicaWithLeases();
  grantAtOnce(state, acquireAll(1, "x"));
  startWatch(state, { holder: leaseId(1) }, 1_000);
  assert.is(eventsOfWrite(state, forceRelease("x")).length, 1);
});

test("the holder of a lease gets the ends of its grants, and requests to yield", () => {
  const state = replicaWithLeases();
  grantAtOnce(state, acquireAll(1, "x"));
  const received = startWatch(state, { holder: leaseId(1) });
  assert.equal([received.events, received.revision, received.messages], [[], 5, 1]);
  const writes = [
    acquireAll(1, "y"),
    releaseAll(1, 2),
    askYield("x", { token: 1 }),
    acquireAll(2, "z"),
    forceRelease("x"),
    acquireAll(1, "w"),
  ];
  const expected = [[], ["released y anna 2 0"], ["yieldAsked x anna 1 0"], [], ["forced x anna 1 0"], []];
  assert.equal(
    writes.map((write) => eventsOfWrite(state, write)),
    expected,
  );
  assert.equal(eventTexts(read(state, applyNext(state, expire(1))).events), ["expired w anna 4 0"]);
  assert.equal(eventTexts(startWatch(state, { holder: leaseId(1) }, 5).events), [
    ...expected.flat(),
    "expired w anna 4 0",
  ]);
});

test("a cancelled watch gets nothing, and leaves no state", () => {
  const state = replicaWithLeases();
  for (const [call, what] of [all, { lock: "x" }, { lease: leaseId(1) }, { holder: leaseId(1) }].entries()) {
    startWatch(state, what, null, call);
    assert.equal(receive(state, { type: "unwatch", call }), []);
  }
  assert.equal(receive(state, { type: "unwatch", call: 99 }), []);
  assert.equal(eventsOfWrite(state, acquireAll(1, "x")), []);
  const { watchers, ofLock, ofLease, ofHolder, ofPrefix } = state.watching;
  assert.equal(
    [watchers, ofLock, ofLease, ofHolder, ofPrefix].map(({ size }) => size),
    [0, 0, 0, 0, 0],
  );
  assert.is(lock.inspect(state).watches, 0);
});

test("a watcher that reads nothing gets only one page, however many events there are", () => {
  const state = replicaWithLeases();
  const wishes: readonly WatchOptions["what"][] = [all, { lock: "x" }, { lease: leaseId(1) }];
  // Some watchers have not read their first page, others not their second.
  for (const [place, what] of wishes.entries()) {
    watch(state, what, null, place);
    startWatch(state, what, null, place + 3);
  }
  const sent = [acquireAll(1, "x"), releaseAll(1, 1)].map(
    (write) => applyNext(state, writeCommand(state, write)).length,
  );
  assert.ok((sent[0] ?? 0) > (sent[1] ?? 0));
  for (let token = 2; token <= 100; token += 1) {
    const effects = [acquireAll(1, "x"), releaseAll(1, token)].flatMap((write) =>
      applyNext(state, writeCommand(state, write)),
    );
    assert.not.ok(effects.some((effect) => effect.type === "send" && effect.message.type === "watched"));
  }
  for (const call of [0, 1, 2, 3, 4, 5]) {
    const responses = read(state, receive(state, { type: "continueWatch", call }), { call });
    assert.equal([responses.events.length, responses.revision], [call < 3 ? 200 : 199, state.table.index]);
  }
});

test("initial grants come in pages, and events in between arrive once and in order", () => {
  const state = replicaWithLeases(4);
  const name = (at: number): string => `lock ${String(at).padStart(4, "0")}`;
  for (let at = 0; at < 3 * pageEventsMax; at += 1) grantAtOnce(state, acquireAll(1, name(at)));
  const responses = recordMessages(newWatchState(), watch(state, all));
  assert.equal([responses.events.length, responses.revision], [pageEventsMax, 0]);
  // One grant that was already sent is force-released, one that was not as well, and a new one is added at either end.
  const [early, late] = [state.table.locks.get(name(1)), state.table.locks.get(name(700))];
  for (const [record, lease] of [
    [early, 2],
    [late, 3],
  ] as const) {
    applyNext(state, writeCommand(state, releaseAll(1, record?.token ?? 0)));
    grantAtOnce(state, acquireAll(lease, record?.lock ?? ""));
  }
  grantAtOnce(state, acquireAll(2, "a first"));
  grantAtOnce(state, acquireAll(3, "the last"));
  read(state, receive(state, { type: "continueWatch", call: 1 }), { received: responses });
  assert.is(responses.revision, state.table.index);
  const holders = new Map<string, string>();
  for (const { kind, lock, owner } of responses.events) {
    if (kind === "released") assert.ok(holders.delete(lock), `${lock} was reported as held`);
    else {
      assert.not.ok(holders.has(lock), `${lock} is reported only once`);
      holders.set(lock, owner);
    }
  }
  assert.equal([...holders].sort(), [...state.table.locks.values()].map(({ lock, owner }) => [lock, owner]).sort());
});

test("a page has a limited number of characters, unless one event has more", () => {
  const state = replicaWithLeases();
  const metadata = "m".repeat(pageCharactersMax / 4);
  for (let at = 0; at < 8; at += 1) grantAtOnce(state, acquireAll(1, `lock ${at}`, { metadata }));
  grantAtOnce(state, acquireAll(2, "x", { metadata: "m".repeat(2 * pageCharactersMax) }));
  const [first] = watch(state, all);
  assert.ok(first?.type === "send" && first.message.type === "watched" && first.message.events.length === 3);
  const responses = read(state, receive(state, { type: "continueWatch", call: 1 }));
  assert.equal([responses.events.length, responses.messages], [6, 3]);
});

test.run();
