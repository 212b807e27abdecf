import { suite } from "uvu";
import * as assert from "uvu/assert";
import {
  describeGaps,
  describeOutages,
  fitted,
  type Gap,
  type LockHistory,
  lanesOf,
  nodesThatKnowMore,
  outcomeOf,
  pagesMax,
  readHistory,
  recordsMax,
} from "../../../src/console/model/history.ts";
import type { Cluster, HistoryGap, HistoryPage, HistoryRecord } from "../../../src/console/model/responses.ts";
import { lanesMax } from "../../../src/console/model/timeline.ts";

const test = suite("console/history");

const holdOf = (owner: string, how = "released") =>
  ({ owner, mode: "exclusive", began_at_ms: 700, ended_at_ms: 800, hold: { how } }) as HistoryRecord;

/** Reads the period from 100 to 1,000. The token of a page is its index. */
function read(pages: readonly Partial<HistoryPage>[]) {
  const get = async (path: string): Promise<HistoryPage> => {
    const index = Number(new URLSearchParams(path).get("page_token"));
    const next = index + 1 < pages.length ? String(index + 1) : "";
    return { records: [], gaps: [], node_id: "node-1", next_page_token: next, ...pages[index] };
  };
  return readHistory(get, { lock: "L", period: { spanMs: 900, untilMs: 0 }, nowMs: 1_000 });
}

test("reading continues after an empty page, and keeps each gap once", async () => {
  const gaps: HistoryGap[] = [{ kind: "away", since_ms: 200, until_ms: 300 }];
  const records = [holdOf("a")];
  assert.equal(await read([{ gaps }, { gaps }, { records }]), { sinceMs: 100, untilMs: 1_000, records, gaps });
});

test("a period that ends in the future is shown up to now", async () => {
  const get = async (): Promise<HistoryPage> => ({ records: [], gaps: [], node_id: "node-1", next_page_token: "" });
  const history = await readHistory(get, { lock: "L", period: { spanMs: 900, untilMs: 1_500 }, nowMs: 1_000 });
  assert.equal([history.sinceMs, history.untilMs], [600, 1_000]);
});

test("a page of another node is never used, and reading fails if the first node stays away", async () => {
  const failure = await read([{}, { node_id: "node-2", records: [holdOf("a")] }]).catch(
    (error: Error) => error.message,
  );
  assert.is(failure, "no request has reached node-1");
});

test("pages that are not read become a gap, and a full last page does not", async () => {
  const full = { records: Array(recordsMax).fill(holdOf("a")) };
  assert.equal((await read([full])).gaps, []);
  assert.equal((await read([full, full])).gaps, [{ kind: "unread", since_ms: 100, until_ms: 700 }]);
  assert.equal((await read(Array(pagesMax + 1).fill({}))).gaps, [{ kind: "unread", since_ms: 100, until_ms: 1_000 }]);
});

test("an unread hold can last beside all shared holds that were read", async () => {
  const full = { records: Array(recordsMax).fill({ ...holdOf("a"), mode: "shared" }) };
  assert.equal((await read([full, full])).gaps, [{ kind: "unread", since_ms: 100, until_ms: 1_000 }]);
});

test("every record is in a lane, however many owners there are", () => {
  const records = Array.from({ length: 50 }, (_, index) => holdOf(`run-${index}`));
  const lanes = lanesOf(records);
  assert.equal([lanes.length, lanes.flatMap((lane) => lane.records)], [lanesMax, records]);
});

test("a hold whose end the node has missed is neither released nor lost", () => {
  const kinds = ["released", "expired", "unspecified"].map((how) => outcomeOf(holdOf("a", how)).kind);
  assert.equal(kinds, ["held", "lost", "unsure"]);
});

test("only a recorded result fails a run, and only a refusal during a delay is a skip", () => {
  for (const [change, expected] of [
    [{ hold: { how: "released", exit_code: 0 } }, "held: succeeded"],
    [{ hold: { how: "released", returned: true } }, "held: succeeded"],
    [{ hold: { how: "released", exit_code: 3 } }, "failed: failed"],
    [{ hold: { how: "released", signal: "SIGKILL" } }, "failed: failed"],
    [{ hold: { how: "released", error_type: "TypeError" } }, "failed: failed"],
    [{ hold: { how: "unspecified", hand_over: "queued" }, ended_at_ms: undefined }, "holds: queued"],
    [{ attempts: { how: "unspecified", blocker_kind: "delay" }, ended_at_ms: undefined }, "waited: still waits"],
    [{ attempts: { how: "refused", blocker_kind: "delay" } }, "skipped: skipped"],
    [{ attempts: { how: "timed_out", blocker_kind: "delay" } }, "refused: timed out"],
    [{ attempts: { how: "refused", blocker_kind: "holder" } }, "refused: refused"],
  ] as const) {
    const { kind, text } = outcomeOf({ ...holdOf("a"), ...change } as HistoryRecord);
    assert.is(`${kind}: ${text}`, expected);
  }
});

test("counted holds are summed, and are a minimum if a gap has no count", () => {
  const unknown: Gap = { kind: "counted", since_ms: 1, until_ms: 2 };
  const known = { ...unknown, holds: 5, attempts: 1 };
  assert.match(describeGaps([known, known]).join(), /in 2 periods, .*counted\. 10 holds and 2 failed attempts have/);
  assert.match(describeGaps([known, unknown]).join(), /At least 5 holds/);
  assert.match(describeGaps([unknown]).join(), /only counted\.$/);
});

const seconds = (since: number, until: number) => ({ since_ms: 1_000 * since, until_ms: 1_000 * until });
const empty: LockHistory = { sinceMs: 0, untilMs: 1_000_000, records: [], gaps: [] };
const presence = { since_ms: 0, members: 3, absences: [seconds(500, 600)], rejections: [] };

test("the timeline opens just before its first record or outage", () => {
  const records = [{ ...holdOf("a"), began_at_ms: 900_000, waited_ms: 0 }];
  const histories = [empty, { ...empty, records }, { ...empty, records, presence }];
  assert.equal(
    histories.map((each) => fitted(each).sinceMs),
    [0, 890_000, 450_000],
  );
});

test("outages name their cause, and those that are left out are counted", () => {
  for (const [change, expected] of [
    [{}, /this node had no leader or did not run\.$/],
    [{ members: 1 }, /the service was down\.$/],
    [{ rejections: [{ ...seconds(700, 800), reason: "disk-full" }] }, /rejected all new locks \(disk-full\)\.$/],
    [{ absences: Array(7).fill(seconds(1, 9)) }, /to see 2 more\.$/],
  ] as const)
    assert.match(describeOutages({ ...empty, presence: { ...presence, ...change } }).join(), expected);
});

test("a node knows more only if it kept a history while this one was away", () => {
  const spans = {
    always: [seconds(0, 999)],
    awayToo: [seconds(0, 501), seconds(599, 999)],
    late: [seconds(700, 999)],
    older: undefined,
  };
  const links = Object.entries(spans).map(([node_id, history_spans]) => ({
    node_id,
    history_spans,
    http_url: "http://x",
  }));
  const cluster = { node: { node_id: "own" }, members: [], links } as unknown as Cluster;
  const idsFor = (change: Partial<LockHistory>) =>
    nodesThatKnowMore({ ...empty, ...change }, cluster).map(({ id }) => id);
  assert.equal(idsFor({ presence }), ["always"]);
  assert.equal(idsFor({ gaps: [{ kind: "not_kept", ...seconds(0, 100) }] }), ["always", "awayToo"]);
  assert.equal(idsFor({ gaps: [{ kind: "counted", ...seconds(0, 100) }] }), []);
});

test.run();
