// What the lock actor records, and what its history says after replays and gaps.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { leaseId, requestId, term, wallTime } from "../../../../../src/actors/core/scalars.ts";
import { openHoldsMax, rankedStepsMax } from "../../../../../src/actors/lock/history/lasting-holds.ts";
import { waitAlarm } from "../../../../../src/actors/rules/alarms.ts";
import { acquire, acquireUnder, applyWrite, nextEntry, noop, receive, snapshotOf, writeCommand } from "../build.ts";
import {
  acquireAll,
  alarmEntry,
  cancel,
  detach,
  endLease,
  forceRelease,
  releaseAll,
  shared,
  takeOver,
} from "../queue-build.ts";
import { queryOf, RecordingNode, textOf, withStore } from "./build.ts";

const test = suite("the recorder of the history");

/** Anna holds x since second 10. `restart` makes a node with an empty table and the same file. */
function scenario(name: string, body: (node: RecordingNode, restart: () => RecordingNode) => void): void {
  test(name, () =>
    withStore((store) => {
      const node = new RecordingNode(store).openLeases();
      node.write(10, acquireAll(1, "x"));
      node.flush();
      body(node, () => new RecordingNode(store));
    }),
  );
}

const by = { name: "ops", manages: [""], quotas: {} };
const tryX = acquireAll(2, "x", { wait: 0, owner: "" });

scenario("a hold has its wait, its times, its end and the principal that has ended it", (node) => {
  for (const lease of [2, 3, 4, 5]) node.write(11, acquireAll(lease, "x"));
  node.write(20, releaseAll(1, 1));
  node.write(30, { ...forceRelease("x"), by });
  node.write(40, { ...endLease(3), by });
  node.apply(50, { type: "expire", lease: leaseId(4), term: term(1), renewals: 0 });
  assert.equal(node.lines(), [
    "x eve 50- waited 39",
    "x dora 40-50 waited 29 expired",
    "x carl 30-40 waited 19 revoked ops",
    "x bert 20-30 waited 9 forced ops stuck",
    "x anna 10-20 released",
  ]);
});

scenario("the ranking has a wait once, at the time of its grant, while the hold lasts and afterwards", (node) => {
  const waited = (fields = {}) => node.ranking(fields).locks.map(({ lock, waitedMs }) => `${lock} ${waitedMs}`);
  const figures = () => [waited(), waited({ until: 60_000 }), waited({ since: 3_600_000 }), waited({ prefix: "y" })];
  node.write(11, acquireAll(2, "x"));
  assert.equal(waited(), []);
  node.write(20, releaseAll(1, 1));
  assert.equal(figures(), [["x 9000"], ["x 9000"], [], []]);
  node.write(4_000, releaseAll(2, 2));
  assert.equal(figures(), [["x 9000"], ["x 9000"], [], []]);
});

scenario(
  "a past period has the same ranking while its hold lasts, after a restart, and after its end",
  (node, restart) => {
    const waited = (of: RecordingNode) => of.ranking({ until: wallTime(60_000) }).locks.map(({ waitedMs }) => waitedMs);
    node.write(11, acquireAll(2, "x"));
    node.write(20, releaseAll(1, 1));
    node.write(4_000, acquireAll(2, "y"));
    node.flush();
    const next = restart();
    const withoutLeader = waited(next);
    next.replay(node.log);
    const before = [waited(node), withoutLeader, waited(next)];
    next.write(5_000, releaseAll(2, 2));
    assert.equal([...before, waited(next)], [[9000], [9000], [9000], [9000]]);
  },
);

test("the wait of a hold that is only counted stays at its grant, and is part of the gap", () =>
  withStore((store) => {
    const node = new RecordingNode(store).openLeases();
    node.write(10, acquireAll(1, "x"));
    node.write(11, acquireAll(2, "x"));
    node.write(20, releaseAll(1, 1));
    node.flush();
    const budget = node.state.recorder?.budget;
    assert.ok(budget);
    budget.admit = () => "byLock";
    node.write(4_000, releaseAll(2, 2));
    const waited = (fields: object) => node.ranking(fields).locks.map(({ waitedMs }) => waitedMs);
    assert.equal([waited({ until: 60_000 }), waited({ since: 3_600_000 })], [[9000], []]);
    assert.equal(node.lines({ until: wallTime(15_000) }), ["x anna 10-20 released", "counted 11-4000"]);
  }));

scenario("the ranking has a gap if it has not examined all lasting holds", (node) => {
  const kinds = (prefix: string) => node.ranking({ prefix, since: wallTime(3_600_000) }).gaps.map(({ kind }) => kind);
  for (let index = 0; index < rankedStepsMax; index += 1) node.write(11, acquireAll(2, `many/${index}`));
  assert.equal([kinds(""), kinds("many/")], [["counted"], []]);
});

scenario("each hold of a hand-over names the token of the next one", (node) => {
  node.write(11, detach(1, 1));
  node.write(12, takeOver(2, acquireAll(2, "x")));
  assert.equal(node.lines(), [
    "x bert 12-",
    "x anna 11-12 released taken over as token 3",
    "x anna 10-11 released detached as token 2",
  ]);
});

scenario("the hand-over of a busy lock is notable, and its plain release is routine", (node) => {
  for (let token = 1; token < 200; token += 1) {
    node.write(11, releaseAll(1, token));
    node.write(11, acquireAll(1, "x"));
  }
  node.write(12, detach(1, 200));
  const { records } = node.page({ limit: 1000 });
  const tierOf = (token: number) => records.find((each) => each.type === "hold" && each.token === token)?.tier;
  assert.equal([199, 200].map(tierOf), ["routine", "notable"]);
});

scenario("holds and attempts name their principal", (node) => {
  node.write(11, { ...acquire("y", "job"), by });
  node.write(12, { ...acquire("y", "job"), by });
  node.write(13, forceRelease("y"));
  assert.equal(
    node.page({ lock: "y" }).records.map(({ principal }) => principal),
    ["ops", "ops"],
  );
});

scenario("repeats are counted in one record, and a retry is no repeat", (node) => {
  for (const id of ["a", "a", "b"]) node.write(11, tryX, id);
  node.write(12, acquire("x", "bert"));
  node.write(13, acquireUnder(1, "x", "anna"));
  assert.equal(node.lines(), ["x anna 10-", "x bert 11-12 refused 3x holder anna 1"]);
});

scenario("a wait that fails names its blocker", (node) => {
  for (const lease of [2, 3, 4]) node.write(11, acquireAll(lease, "x"), `q${lease}`);
  node.apply(12, alarmEntry(waitAlarm(requestId("q2"))));
  node.write(13, cancel("q3", 3));
  node.write(14, endLease(4));
  node.write(15, acquireAll(1, "x"));
  assert.equal(node.lines(), [
    "x anna 10-",
    "x anna 15-15 deadlock 1x holder anna 1",
    "x dora 11-14 waited 3 givenUp 1x holder anna 1",
    "x carl 11-13 waited 2 givenUp 1x holder anna 1",
    "x bert 11-12 waited 1 timedOut 1x holder anna 1",
  ]);
});

scenario("a request for several locks names what blocks it at each", (node) => {
  node.write(11, acquireAll(2, "delayed", { hold: 60_000 }));
  node.write(12, releaseAll(2, 2));
  node.write(13, acquireAll(3, ["x", "queued"]));
  node.write(14, acquireAll(4, ["delayed", "queued", "free"], { wait: 0 }));
  assert.equal(
    node.lines({ since: wallTime(14_000) }).sort(),
    [
      "delayed dora 14-14 refused 1x delay bert 2",
      "free dora 14-14 refused 1x none",
      "queued dora 14-14 refused 1x waiter carl",
      "queued carl 13- waits 1x none",
      "x anna 10-",
      "x carl 13- waits 1x holder anna 1",
    ].sort(),
  );
});

scenario("a clock that goes back makes no negative span", (node) => {
  node.write(11, acquireAll(2, "x"), "q");
  node.write(5, cancel("q", 2));
  node.write(6, releaseAll(1, 1));
  assert.equal(node.lines(), ["x anna 10-10 released", "x bert 5-5 givenUp 1x holder anna 1"]);
});

scenario("only news set the timer for a batch, and only once", ({ state }) => {
  const timers = [null, acquireAll(1, "y"), tryX].map((write) => {
    const entry = { ...nextEntry(state, write ? writeCommand(state, write) : noop), loggedAt: wallTime(11_000) };
    return receive(state, { type: "apply", entries: [entry], audience: "none" }).some(
      ({ type }) => type === "setTimer",
    );
  });
  assert.equal(timers, [false, true, false]);
});

for (const size of [1, 3, 100]) {
  scenario(`a replay in batches of ${size} entries adds only what is new`, (node, restart) => {
    node.write(11, tryX);
    node.flush();
    node.write(12, tryX);
    node.write(13, releaseAll(1, 1));
    const next = restart();
    for (let from = 0; from < node.log.length; from += size) {
      next.replay(node.log.slice(from, from + size));
      next.flush();
    }
    assert.equal(next.lines().sort(), ["x anna 10-13 released", "x bert 11-12 refused 2x holder anna 1"]);
  });
}

scenario("a sum of which a part is stored becomes a gap, and is not counted twice", (node, restart) => {
  node.write(11, tryX);
  node.flush();
  node.write(11.5, tryX);
  const next = restart();
  next.replay(node.log);
  assert.equal(next.lines(), ["x anna 10-", "x bert 11-11 refused 1x holder anna 1", "away 11-11.5"]);
});

scenario("a clean stop stores the rest of a sum", (node, restart) => {
  node.write(11, tryX);
  node.flush();
  node.write(11.5, tryX);
  node.receive({ type: "flush" });
  const next = restart();
  next.replay(node.log);
  assert.equal(next.lines(), ["x anna 10-", "x bert 11-11.5 refused 2x holder anna 1"]);
});

scenario("a restart from the node's own snapshot leaves no gap", (node, restart) => {
  node.write(20, releaseAll(1, 1));
  node.receive({ type: "takeSnapshot" });
  const [twin, next] = [restart(), restart()];
  twin.replay(node.log);
  for (const slice of snapshotOf(twin.state)) next.receive({ type: "restore", slice });
  assert.equal(next.lines(), ["x anna 10-20 released"]);
});

scenario("a hold that ends while the node is away stays known, and one that lasts is listed once", (node, restart) => {
  node.write(20, acquireAll(2, "y"));
  const leader = restart();
  leader.replay(node.log);
  leader.write(30, releaseAll(1, 1));
  for (const slice of snapshotOf(leader.state)) node.receive({ type: "restore", slice });
  node.apply(40, noop);
  assert.equal(node.lines(), ["y bert 20-", "x anna 10-40", "away 20-40"]);
});

for (const held of [openHoldsMax, 2500]) {
  scenario(`with ${held} more holds, a lost batch is a gap from the oldest hold on`, (node) => {
    for (let lock = 0; lock < held; lock += 1) node.write(20, acquireAll(2, `many/${lock}`));
    for (const second of [21, 22, 23]) {
      node.apply(second, noop);
      node.flush();
    }
    node.losesBatches = true;
    node.write(30, releaseAll(1, 1));
    assert.equal(node.lines({ lock: "x" }), ["notKept 10-1000"]);
    node.losesBatches = false;
    node.apply(40, noop);
    assert.equal(node.lines({ lock: "x" }), ["notKept 10-40"]);
  });
}

scenario("entries without a time are a gap", (node) => {
  applyWrite(node.state, tryX);
  node.apply(40, noop);
  assert.equal(node.lines(), ["x anna 10-", "notKept 10-40"]);
});

scenario("the file of a longer log hides no new record", (_, restart) => {
  const other = restart();
  other.write(50, acquire("z", "new"));
  other.write(60, forceRelease("z"));
  assert.equal(other.lines(), ["z new 50-60 forced stuck", "x anna 10-50", "notKept 10-50"]);
});

for (const limit of [1, 2, 3, 6]) {
  scenario(`pages of ${limit} list each hold once while holds begin and end`, (node) => {
    node.write(11, releaseAll(1, 1));
    for (const lease of [1, 2, 3, 4, 5, 6]) node.write(12, acquireAll(lease, shared(lease < 4 ? "a.b" : "🔒")));
    let page = node.page({ limit });
    const records = [...page.records];
    for (const lease of [1, 3, 6]) node.write(13, releaseAll(lease, lease + 1));
    node.write(14, acquireAll(1, "new"));
    while (page.next !== "") {
      page = node.page({ limit, after: page.next });
      assert.ok(page.records.length <= limit);
      records.push(...page.records);
    }
    assert.equal(
      records.map((record) => record.type === "hold" && record.token),
      [2, 3, 4, 5, 6, 7, 1],
    );
  });
}

scenario("a file that is ahead of the table says which holds last", (node, restart) => {
  const [behind, restoring] = [restart(), restart()];
  behind.replay(node.log);
  for (const slice of snapshotOf(behind.state).slice(0, -1)) restoring.receive({ type: "restore", slice });
  assert.equal(behind.lines(), ["x anna 10-"]);
  node.write(20, releaseAll(1, 1));
  node.write(30, acquireAll(2, "x"));
  node.flush();
  for (const each of [behind, restoring]) {
    assert.equal(each.page().records.map(textOf), ["x bert 30-", "x anna 10-20 released"]);
  }
  assert.equal(behind.lines({ since: wallTime(21_000), until: wallTime(29_000) }), []);
});

scenario("the file of a longer log hides no holder while it cannot be written", (_, restart) => {
  const other = restart();
  other.losesBatches = true;
  other.write(50, acquire("z", "new"));
  assert.equal(other.page().records.map(textOf), ["z new 50-"]);
});

for (const others of [0, openHoldsMax]) {
  for (const lagging of ["first", "later", "first and later"]) {
    scenario(`a hold is listed once if the table is behind at ${lagging} pages (${others} more)`, (node, restart) => {
      for (let lock = 0; lock < others; lock += 1) node.write(11, acquireAll(2, `many/${lock}`));
      for (const lock of ["a1", "a2", "a3", "a4", "a5"]) node.write(12, acquire(lock, "job"));
      const behind = restart();
      behind.replay(node.log);
      const pageOf = (which: string, after: string) => {
        node.flush();
        return (lagging.includes(which) ? behind : node).page({ prefix: "a", limit: 2, after });
      };
      for (const lock of ["a1", "a3"]) node.write(13, forceRelease(lock));
      let page = pageOf("first", "");
      const records = [...page.records];
      for (const lock of ["a2", "a5"]) node.write(14, forceRelease(lock));
      node.write(15, acquire("a6", "job"));
      while (page.next !== "") {
        page = pageOf("later", page.next);
        records.push(...page.records);
      }
      assert.equal(
        records.map(({ lock, endedAt }) => `${lock} ${endedAt}`),
        ["a2 null", "a4 null", "a5 14000", "a3 13000", "a1 13000"],
      );
    });
  }
}

scenario("lasting holds of the table and the file are selected by name, prefix, rights and time", (node, restart) => {
  for (const lock of ["w", "x1", "x2", "y"]) node.write(20, acquireAll(2, lock));
  const queries = [
    { lock: "x" },
    { prefix: "x" },
    { visible: ["w", "x2"] },
    { lock: "x", visible: ["y"] },
    { until: wallTime(19_999) },
  ];
  for (const each of [node, restart()]) {
    const locks = queries.map((query) => each.page(query).records.map(({ lock }) => lock));
    assert.equal(locks.map(String), ["x", "x,x1,x2", "w,x2", "", "x"]);
  }
});

scenario("a gap covers the missed time even if the clock of a former leader was ahead", (node) => {
  node.write(5000, releaseAll(1, 1));
  node.write(20, acquire("other", "job"));
  node.flush();
  node.losesBatches = true;
  node.write(30, acquire("y", "job"));
  node.write(40, forceRelease("y"));
  node.flush();
  node.losesBatches = false;
  node.write(50, forceRelease("other"));
  assert.equal(node.lines({ lock: "y" }), ["notKept 20-50"]);
});

test("waits across a clock's jump from 1970 have sums that can be encoded", () =>
  withStore((store) => {
    const node = new RecordingNode(store).openLeases();
    const waiters = Array.from({ length: 100 }, (_, n) => `waiter-${n}`);
    node.write(10, acquireAll(1, "x"));
    for (const as of waiters) node.write(11, acquireAll(2, "x", { context: as }), as);
    // With today's date it takes 5,000 waiters. These sums grow in a batch, in the file, and in the ranking.
    const second = 250e9;
    for (const [n, as] of waiters.entries()) node.write(second + Math.max(0, n - 50) * 60, cancel(as, 2));
    node.flush();
    const { locks } = store.rank({ ...queryOf({ until: wallTime(second * 1001) }), order: "waited" });
    assert.equal(locks, [{ lock: "x", waitedMs: Number.MAX_SAFE_INTEGER, refusals: 100, losses: 0 }]);
  }));

test.run();
