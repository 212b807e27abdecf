// The store of the history, on real files.

import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { fencingToken, logIndex, type Term, wallTime } from "../../../src/actors/core/scalars.ts";
import type {
  AttemptsRecord,
  HistoryBatch,
  HistoryQuery,
  HistoryRecord,
  HistoryTally,
  HoldRecord,
  RankQuery,
} from "../../../src/actors/formats/history.ts";
import { MalformedError } from "../../../src/host/codec/errors.ts";
import { readHeader, tiers, timelinesOf } from "../../../src/storage/history/contents.ts";
import { HistoryFile, type TableName } from "../../../src/storage/history/file.ts";
import { list, PageTokenError } from "../../../src/storage/history/queries.ts";
import { type HistoryLimits, type HistoryStore, openHistoryStore } from "../../../src/storage/history/store.ts";
import { fc } from "../../support/fast-check.ts";

const test = suite("storage/history-store");

const [minute, hour, day, mebibyte] = [60_000, 3_600_000, 86_400_000, 1 << 20];
const at = (ms: number) => wallTime(Date.UTC(2026, 0, 1) + ms);
const times = <Item>(length: number, item: (n: number) => Item): Item[] => Array.from({ length }, (_, n) => item(n));

const index = logIndex(0);
const subject = (lock: string, since: number, until: number) =>
  ({
    lock,
    mode: "exclusive",
    owner: "job",
    principal: "",
    beganAt: at(since),
    endedAt: at(until),
    waitedMs: 0,
    index,
    tier: "routine",
  }) as const;
let lastToken = 0;
const hold = (lock: string, since: number, until: number, rest: Partial<HoldRecord> = {}): HoldRecord => ({
  type: "hold",
  ...subject(lock, since, until),
  token: fencingToken(++lastToken),
  how: "released",
  forcedBy: "",
  reason: "",
  ...rest,
});
const refusal = (lock: string, time: number, rest: Partial<AttemptsRecord> = {}): AttemptsRecord => ({
  type: "attempts",
  ...subject(lock, time, time),
  firstIndex: index,
  how: "refused",
  count: 1,
  blockerKind: "holder",
  blockerOwner: "other",
  blockerToken: fencingToken(1),
  ...rest,
});
const tally = (name: string, since: number, until: number, rest: Partial<HistoryTally> = {}): HistoryTally => ({
  name,
  isPrefix: false,
  since: at(since),
  until: at(until),
  firstIndex: index,
  index,
  holds: 1,
  attempts: 0,
  waitedMs: 0,
  losses: 0,
  ...rest,
});

const everything = { lock: "", prefix: "", since: at(0), until: at(10_000 * day), limit: 1000, after: "" };
const moment = (ms: number) => ({ since: at(ms), until: at(ms) });
const opened: History[] = [];

/** A store, and a log with one entry for each batch. The history begins just before the time 0. */
class History {
  readonly directory = mkdtempSync(join(tmpdir(), "lockmgr-test-"));
  readonly path = join(this.directory, "history.mdb");
  limits: HistoryLimits;
  store: HistoryStore;
  #entries = 0;

  constructor(limits: Partial<HistoryLimits> = {}) {
    this.limits = { bytesMax: 256 * mebibyte, ageMsMax: 7 * day, ...limits };
    this.store = openHistoryStore(this.path, this.limits);
    opened.push(this);
    this.write(-1, []);
  }

  batch(time: number, items: readonly (HistoryRecord | HistoryTally)[], open: HoldRecord[] = []): HistoryBatch {
    const index = logIndex(++this.#entries);
    const all = items.map((item) => ({ ...item, index, firstIndex: index }));
    return {
      after: logIndex(index - 1),
      wasAway: false,
      since: at(time),
      position: { index, term: 1 as Term, at: at(time), lastAt: at(time), open, othersSince: null },
      records: all.filter((item) => "lock" in item),
      tallies: all.filter((item) => "name" in item),
    };
  }

  write(...given: Parameters<History["batch"]>): void {
    this.store.write(this.batch(...given), at(given[0]));
  }

  async reopen(limits: Partial<HistoryLimits> = {}): Promise<void> {
    await this.store.close();
    this.store = openHistoryStore(this.path, { ...this.limits, ...limits });
  }

  /** All pages. */
  list(query: Partial<HistoryQuery> = {}) {
    const pages = [];
    let after = query.after ?? "";
    do {
      const page = this.store.list({ ...everything, ...query, after });
      pages.push(page);
      after = page.next;
    } while (after !== "");
    return { records: pages.flatMap(({ records }) => records), gaps: pages.flatMap(({ gaps }) => gaps) };
  }

  rank(query: Partial<RankQuery> = {}) {
    return this.store.rank({ ...everything, order: "waited", ...query });
  }
}

test.after.each(async () => {
  for (const { store, directory } of opened.splice(0)) {
    await store.close();
    rmSync(directory, { recursive: true });
  }
});

const locksOf = (rows: readonly { lock: string }[]) => rows.map(({ lock }) => lock);
const tokensOf = (records: readonly HistoryRecord[]) =>
  records.flatMap((each) => (each.type === "hold" ? [each.token] : []));
const countsOf = (records: readonly HistoryRecord[]) =>
  records.flatMap((each) => (each.type === "attempts" ? [each.count] : []));
const anyName = fc.constantFrom("a", "a/1", "a/2", "b\0", "🔒".repeat(64));
const anySpan = fc.oneof(fc.constantFrom(0, 1, 1023, 1024, 4095, 4096), fc.nat(minute), fc.nat(2 * day));

test("the pages have exactly the selected holds that last or wait in the period, the latest first", async () => {
  const history = new History();
  const drawn = await fc.sample(fc.tuple(anyName, anySpan, anySpan, fc.constantFrom(...tiers), anySpan), {
    numRuns: 200,
  });
  const holds = drawn.map(([lock, since, span, tier, wait], n) =>
    hold(lock, since, since + span, { tier, waitedMs: n % 8 === 0 ? Math.min(wait, since) : 0 }),
  );
  history.write(4 * day, holds);
  const ordered = holds.toReversed().sort((one, other) => other.beganAt - one.beganAt);
  const edges = fc.constantFrom(
    ...holds.flatMap(({ beganAt, endedAt, waitedMs }) => [
      beganAt - waitedMs,
      beganAt,
      Number(endedAt),
      Number(endedAt) + 1,
    ]),
  );
  await fc.assert(
    fc.property(
      anyName,
      fc.boolean(),
      edges,
      anySpan,
      fc.integer({ min: 1, max: 30 }),
      fc.boolean(),
      (name, isPrefix, since, span, limit, withWaits) => {
        const query = {
          ...(withWaits && { withWaits }),
          [isPrefix ? "prefix" : "lock"]: name,
          since: wallTime(since),
          until: wallTime(since + span),
          limit,
        };
        const expected = ordered
          .filter(({ lock }) => (isPrefix ? lock.startsWith(name) : lock === name))
          .filter(({ beganAt, waitedMs }) => beganAt - (withWaits ? waitedMs : 0) <= since + span)
          .filter(({ endedAt }) => Number(endedAt) >= since);
        const { records, gaps } = history.list(query);
        assert.equal([tokensOf(records), gaps], [tokensOf(expected), []]);
      },
    ),
  );
});

test("every moment of a hold has its record or a gap, whatever is counted, dropped, replayed or removed", async () => {
  const step = fc.record({
    pause: anySpan,
    grants: fc.array(
      fc.record({ lock: anyName, steps: fc.nat(6), fate: fc.constantFrom(...tiers, "name", "prefix") }),
      { maxLength: 4 },
    ),
    event: fc.constantFrom("none", "none", "none", "drop", "replay", "restart", "flood"),
  });
  const property = fc.property(
    fc.array(step, { minLength: 12, maxLength: 20 }),
    fc.constantFrom(day, 100 * day),
    async (steps, ageMsMax) => {
      const history = new History({ bytesMax: mebibyte, ageMsMax });
      const timeOf = (n: number) => steps.slice(0, n + 1).reduce((sum, { pause }) => sum + pause, 0);
      const model = steps.flatMap(({ grants }, first) =>
        grants.map(({ lock, steps: length, fate }) => {
          const [since, until] = [timeOf(first), timeOf(first + length)];
          const record = hold(lock, since, until);
          const counted = tally(fate === "name" ? lock : String([...lock][0]), since, until, {
            isPrefix: fate === "prefix",
          });
          const item = fate === "name" || fate === "prefix" ? counted : { ...record, tier: fate };
          return { first, last: first + length, since, until, record, item };
        }),
      );
      const batches: HistoryBatch[] = [];
      for (const [n, { event }] of steps.entries()) {
        const now = timeOf(n);
        const flood = times(event === "flood" ? 80 : 0, () => hold("flood", now, now, { reason: "x".repeat(3000) }));
        const open = model
          .filter(({ first, last }) => first <= n && n < last)
          .map(({ record }) => ({ ...record, endedAt: null, how: null }));
        batches.push(
          history.batch(now, [...model.filter(({ last }) => last === n).map(({ item }) => item), ...flood], open),
        );
        if (event === "drop") continue;
        if (event === "restart") await history.reopen();
        for (const batch of batches.slice(event === "replay" ? 0 : -1)) history.store.write(batch, at(now));
        if (n % 4 !== 3) continue;
        for (const { record, since, until } of model.filter(({ last }) => last <= n)) {
          for (const time of [since, Math.floor((since + until) / 2), until]) {
            const { records, gaps } = history.list({
              [time % 2 ? "lock" : "prefix"]: record.lock,
              ...(time % 3 ? moment(time) : {}),
              limit: 3,
            });
            const found = tokensOf(records).filter((token) => token === record.token).length;
            const isDoubted = gaps.some((gap) => gap.since <= at(time) && at(time) <= gap.until);
            assert.ok(found === 1 || (found === 0 && isDoubted), `${found} records of ${record.lock} at ${time}`);
          }
        }
      }
    },
  );
  await fc.assert(property, { numRuns: 20, endOnFailure: true });
});

test("a wait is found by its record if its sum was removed, and makes no failed run of the period", () => {
  const history = new History({ bytesMax: mebibyte });
  const result = { type: "exited", code: 1 } as const;
  history.write(hour, [hold("job", hour, hour, { waitedMs: hour, tier: "rare", result })]);
  assert.equal(history.list({ lock: "job", ...moment(1), onlyFailed: true }).records, []);
  const later = 2 * hour;
  for (let batch = 0; batch < 10; batch += 1)
    history.write(
      later,
      times(300, (n) => hold(`${batch}/${n}`, later, later, { waitedMs: 1 })),
    );
  assert.equal(history.rank({ prefix: "job" }).locks, []);
  assert.equal(locksOf(history.list({ lock: "job", ...moment(1), withWaits: true }).records), ["job"]);
});

test("repeats are counted in one record, unless another grant has blocked them or a waiter did much later", () => {
  const history = new History();
  const byWaiter = { blockerKind: "waiter", blockerToken: fencingToken(0) } as const;
  history.write(0, [refusal("a", 0, { tier: "rare" }), refusal("b", 0, byWaiter)]);
  history.write(minute, [refusal("a", minute), refusal("b", minute, byWaiter)]);
  history.write(day, [
    refusal("a", day),
    refusal("a", day, { blockerToken: fencingToken(2) }),
    refusal("b", day, byWaiter),
  ]);
  assert.equal(countsOf(history.list({ lock: "a", ...moment(day) }).records), [1, 3]);
  assert.equal(countsOf(history.list({ lock: "b" }).records), [1, 2]);
});

test("later pages have a record that has grown since the first page, but no new record", () => {
  const history = new History();
  history.write(9, [refusal("a", 1), hold("b", 5, 9)]);
  const { next } = history.store.list({ ...everything, limit: 0 });
  history.write(day, [refusal("a", day), hold("new", 0, day)]);
  assert.equal(locksOf(history.list({ after: next, limit: 1 }).records), ["b", "a"]);
});

test("a page token of another file or another call is rejected", () => {
  const [history, other] = [new History(), new History()];
  const { next } = other.store.list({ ...everything, limit: 0 });
  const isRejection = (error: Error) => error instanceof PageTokenError;
  for (const after of [next, "x", "0.1.1.1.-1", `0.1.1.1.${2 ** 48}`])
    assert.throws(() => history.list({ after }), isRejection);
  assert.throws(() => other.rank({ after: next }), isRejection);
});

test("a tally casts doubt only on its own locks, and has counts only if all of them are selected and visible", () => {
  const history = new History();
  for (const time of [0, minute])
    history.write(time, [tally("order/", time, time, { isPrefix: true }), tally("hot", time, time, { holds: 5 })]);
  history.write(minute, [hold("hot", 1, 1), hold("hot", 2, 2)]);
  const cases: [Partial<HistoryQuery>, (number | undefined)[]][] = [
    [{}, [12]],
    [{ lock: "hot" }, [10]],
    [{ lock: "hot", limit: 1 }, [10, undefined]],
    [{ lock: "hotter" }, []],
    [{ lock: "hot", since: at(minute + 1) }, []],
    [{ lock: "order/" }, [undefined]],
    [{ lock: "order/1" }, [undefined]],
    [{ prefix: "order/1" }, [undefined]],
    [{ prefix: "order/" }, [2]],
    [{ visible: ["order/1"] }, [undefined]],
    [{ visible: ["nightly"] }, []],
  ];
  for (const [query, counts] of cases)
    assert.equal(
      history.list(query).gaps.map(({ holds }) => holds),
      counts,
      JSON.stringify(query),
    );
  assert.equal(history.list({ visible: ["nightly"] }).records, []);
});

test("the ranking sums records and tallies once, and reports what was counted by prefix", () => {
  const history = new History();
  const batch = history.batch(hour, [
    hold("slow", 0, 1, { waitedMs: 7 }),
    tally("slow", hour, hour, { waitedMs: 3 }),
    refusal("busy", 1, { count: 4 }),
    hold("lost", 0, 1, { how: "expired" }),
    hold("calm", 0, 1),
    tally("order/", 0, 1, { isPrefix: true, attempts: 9 }),
  ]);
  times(2, () => history.store.write(batch, at(hour)));
  const { locks, gaps, next } = history.rank({ limit: 2 });
  assert.equal(locks, [
    { lock: "slow", waitedMs: 10, refusals: 0, losses: 0 },
    { lock: "busy", waitedMs: 0, refusals: 4, losses: 0 },
  ]);
  assert.equal(gaps, [{ kind: "counted", since: at(0), until: at(15 * minute - 1) }]);
  assert.equal(locksOf(history.rank({ after: next }).locks), ["lost"]);
  assert.equal(locksOf(history.rank({ order: "losses", visible: ["b", "l"] }).locks), ["lost", "busy"]);
  const late = history.rank({ since: at(hour + minute) });
  assert.equal([late.since, late.locks.map(({ waitedMs }) => waitedMs), late.gaps], [at(hour), [3], []]);
});

test("a record is removed by the age of its end, but not because the leader's clock is ahead", () => {
  const history = new History();
  history.write(2 * day, [hold("old", 0, 5, { waitedMs: 1 }), hold("long", 0, 2 * day)]);
  history.store.write(history.batch(365 * day, []), at(2 * day));
  assert.is(history.list().records.length, 2);
  history.store.trim(at(8 * day));
  const { records, gaps } = history.list();
  assert.equal([locksOf(records), gaps], [["long"], [{ kind: "removed", since: 0, until: at(5) }]]);
  assert.equal([history.rank().locks, history.rank().gaps[0]?.kind], [[], "removed"]);
});

for (const [mebibytes, reasonBytes, perBatch] of [
  [1, 0, 100],
  [8, 0, 1000],
  [4, 5000, 60],
] as const) {
  test(`a flood with reasons of ${reasonBytes} bytes stays within ${mebibytes} MiB, and displaces no rare record`, () => {
    const history = new History({ bytesMax: mebibytes * mebibyte });
    const { ino } = statSync(history.path);
    history.write(0, [hold("nightly", 0, 0, { tier: "rare" })]);
    for (let time = 1; time <= 40; time++) {
      const flood = times(perBatch, (n) =>
        hold(`order/${time}/${n}`, time, time, { waitedMs: 1, reason: "x".repeat((n * 997) % (reasonBytes + 1)) }),
      );
      history.write(time, flood, flood);
      history.store.list({ ...everything, limit: 1 });
      assert.ok(statSync(history.path).size <= history.limits.bytesMax);
      assert.is(statSync(history.path).ino, ino, "the file had to be compacted");
    }
    assert.equal(
      ["nightly", "order/1/0", "order/40/0"].map((lock) => history.list({ lock }).records.length),
      [1, 0, 1],
    );
    assert.is(history.list({ lock: "order/1/0", ...moment(1) }).gaps[0]?.kind, "removed");
  });
}

test("the file shrinks to a lowered size, and keeps the newest records", async () => {
  const history = new History();
  history.write(
    3000,
    times(3000, (n) => hold(`${n}`, n, n, { reason: "x".repeat(500) })),
  );
  await history.reopen({ bytesMax: mebibyte });
  history.store.trim(at(3000));
  assert.ok(statSync(history.path).size <= mebibyte);
  history.write(3000, [hold("3000", 3000, 3000)]);
  await history.reopen();
  assert.equal(locksOf(history.list().records).slice(0, 2), ["3000", "2999"]);
  assert.equal(readdirSync(history.directory), ["history.mdb", "history.mdb-lock"]);
});

test("a batch that fails between its transactions leaves a gap, and its replay adds no duplicates", () => {
  const history = new History({ bytesMax: mebibyte });
  const batch = history.batch(
    50,
    times(50, (n) => hold("a", n, n)),
  );
  const unwritable = batch.records.map((record, n) => (n === 40 ? { ...record, lock: null as never } : record));
  assert.throws(() => history.store.write({ ...batch, records: unwritable }, at(50)));
  const partial = history.list();
  assert.equal(partial.gaps, [{ kind: "notKept", since: at(0), until: at(49) }]);
  history.store.write(batch, at(50));
  history.write(51, []);
  assert.equal(history.list(), partial);
});

test("a changed byte in a record is reported as damage", async () => {
  const history = new History();
  history.write(1, [hold("nightly", 0, 1)]);
  await history.store.close();
  writeFileSync(history.path, readFileSync(history.path, "latin1").replaceAll("nightly", "rightly"), "latin1");
  history.store = openHistoryStore(history.path, history.limits);
  assert.throws(
    () => history.list(),
    (error: Error) => error instanceof MalformedError,
  );
});

test("a page of one lock takes as many reads in a history ten times as large, also inside a hold of days", async () => {
  let reads = 0;
  class CountingFile extends HistoryFile {
    override table(name: TableName) {
      reads++;
      return super.table(name);
    }
  }
  const readsWith = async (count: number) => {
    const history = new History();
    const traffic = times(count, (n) => n * minute).flatMap((time) => [
      hold("a", time, time),
      hold(`${time}`, time, time),
      tally("a", time, time),
    ]);
    history.write(5 * day, [...traffic, hold("a", 0, 3 * day)]);
    await history.store.close();
    const file = new CountingFile(history.path);
    reads = 0;
    const pages = [{ limit: 20 }, moment((count / 2) * minute)].map((query) =>
      list(timelinesOf(file), readHeader(file), { ...everything, lock: "a", withWaits: true, ...query }),
    );
    await file.close();
    assert.equal(
      pages.map(({ records }) => records.length),
      [20, 2],
    );
    return reads;
  };
  assert.is(await readsWith(3000), await readsWith(300));
});

test("a search by prefix ends its page after a limited number of records of other locks", () => {
  const history = new History();
  history.write(1, [hold("nightly", 0, 0), ...times(20_000, () => hold("other", 1, 1))]);
  assert.equal(history.store.list({ ...everything, prefix: "n" }).records, []);
  assert.equal(locksOf(history.list({ prefix: "n" }).records), ["nightly"]);
});

test.run();
