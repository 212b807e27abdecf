import { suite } from "uvu";
import * as assert from "uvu/assert";
import {
  keepPlaces,
  type QueueRow,
  type QueueSummary,
  readQueueSummary,
} from "../../../src/console/model/queue-rows.ts";
import type { Queue, Wait } from "../../../src/console/model/responses.ts";
import { campaigns, nodeWith, queue, times, waitsOf } from "./waits.ts";

const test = suite("console/queue-rows");

const read = (queues: readonly Queue[], waits: readonly Wait[] = []): Promise<QueueSummary> =>
  readQueueSummary(nodeWith({ queues, waits }).get);
const locksOf = (rows: readonly QueueRow[]): string => rows.map(({ lock }) => lock).join(" ");
const elections = times(60, (index) => queue(`E${index}`, 900_000, "a", { length: 5_000, candidates: 5_000 }));

for (const [length, isComplete] of [
  [300, true],
  [1_200, false],
] as const) {
  test(`the rows are the five oldest holds and the five longest of ${length} queues, without elections`, async () => {
    const queues = times(length, (index) => queue(`L${index}`, 2_000 - index, "a", { length: 1 + index }));
    const summary = await read([...queues, ...elections]);
    assert.is(locksOf(summary.rows), `L0 L1 L2 L3 L4 ${times(5, (index) => `L${length - 5 + index}`).join(" ")}`);
    assert.equal([summary.known.size, summary.isComplete], [length, isComplete]);
  });
}

test("a lock has one row, and a free lock takes no place of an old hold", async () => {
  const held = times(6, (index) => queue(`L${index}`, 2_000 - index, "a", { length: 9 - index }));
  assert.is(locksOf((await read([queue("FREE", 9_000), ...held])).rows), "L0 L1 L2 L3 L4");
});

const held = queue("L", 9_000, "b");
const causes: Record<string, readonly [Queue, readonly Wait[], expected: string | null]> = {
  "a holder that does not wait": [held, waitsOf("c L b"), null],
  "the end of a chain": [held, waitsOf("c L b", "b M m", "m N a"), "a via M"],
  "the oldest holder of a semaphore": [held, waitsOf("c L b", "b S a", "b S x"), "a via S"],
  "a younger holder that waits": [held, waitsOf("c L b", "c L x", "x M a"), null],
  "the reader before a writer": [held, waitsOf("c L b", "b M w earlier", "w M a"), "a via M"],
  "a cycle of semaphores": [held, waitsOf("c L b", "b S a", "a L b"), "a via S"],
  "a holder that is a candidate": [held, [...waitsOf("c L b"), ...campaigns("b E a")], null],
  "another task of the holder": [held, waitsOf("c L b#1", "b#2 STALLED a"), "perhaps a via STALLED"],
  "a queue behind a delay": [held, waitsOf("c L b", "b DELAYED w earlier"), "DELAYED"],
  "a holder behind a delay": [held, waitsOf("c L b").map((wait) => ({ ...wait, blocker_waits: true })), "noEdge"],
  "a holder that has just changed": [held, waitsOf("c L x", "x M a"), null],
  "the other lock of a request for a free lock": [queue("L", 9_000), waitsOf("b M a", "c L b earlier"), "a via M"],
  "a later request for a free lock": [queue("L", 9_000), waitsOf("c M a", "c L b earlier"), null],
};

for (const [name, [first, waits, expected]] of Object.entries(causes)) {
  test(`a row names what blocks it: ${name}`, async () => {
    const { rows } = await read([first, queue("STALLED", 5_000, "a")], waits);
    const { cause } = rows.find(({ lock }) => lock === "L") as QueueRow;
    const text =
      cause?.type === "client"
        ? `${cause.isOtherTask ? "perhaps " : ""}${cause.client.owner} via ${cause.lock}`
        : cause && (cause.type === "lock" ? cause.lock : cause.type);
    assert.is(text, expected);
  });
}

test("the oldest hold comes first, equal ones by name, and free locks last", async () => {
  const queues = [
    queue("FREE", 9_000),
    queue("C", 500, "b", { length: 7 }),
    queue("B", 900, "a"),
    queue("A", 500, "c"),
  ];
  assert.is(locksOf((await read(queues)).rows), "B A C FREE");
});

test("a row counts only the clients behind its own lock", async () => {
  const queues = [queue("L", 9_000, "a"), queue("M", 8_000, "a"), queue("N", 7_000, "c")];
  const { rows } = await read(queues, waitsOf("b L a", "c M a", "d N c"));
  assert.equal(
    rows.map(({ victims }) => victims),
    [{ all: 1, indirect: 0 }, { all: 2, indirect: 1 }, null],
  );
});

test("a row leads to a card only if its chain ends at a client", async () => {
  const queues = [queue("L", 9_000, "b"), queue("END", 8_000, "a"), queue("BEHIND_DELAY", 7_000, "d")];
  const delayed = waitsOf("e BEHIND_DELAY d").map((wait) => ({ ...wait, blocker_waits: true }));
  const { rows } = await read(queues, [...waitsOf("c L b", "b END a"), ...delayed]);
  assert.is(locksOf(rows.filter(({ leadsToCard }) => leadsToCard)), "L END");
});

test("under the pointer, rows keep their places and get new values", async () => {
  const { rows } = await read([queue("ENDS", 900, "a"), queue("GROWS", 500, "b")]);
  const kept = keepPlaces(rows, await read([queue("NEW", 2_000, "c"), queue("GROWS", 700, "b", { length: 7 })]));
  assert.equal(
    kept.map((row) => `${row.lock} ${row.queue?.length ?? "ended"}`),
    ["ENDS ended", "GROWS 7", "NEW 1"],
  );
});

test.run();
