import { suite } from "uvu";
import * as assert from "uvu/assert";
import { type Blocker, hasCard, heldMsOf } from "../../../src/console/model/blockers.ts";
import { type Contention, readContention } from "../../../src/console/model/contention.ts";
import type { Queue } from "../../../src/console/model/responses.ts";
import { campaigns, nodeWith, queue, type Table, times, waitsOf } from "./waits.ts";

const test = suite("console/contention");

async function read(
  table: Table,
  isDrawn = false,
  prefix = "",
  isExact = false,
): Promise<Contention & { paths: string[] }> {
  const { get, paths } = nodeWith(table);
  return { ...(await readContention(get, { isDrawn, prefix, isExact })), paths };
}

const election = (lock: string): Queue => queue(lock, 600_000, "a", { candidates: 1 });
/** A queue that has just begun, because its requests time out. */
const young = { waited_ms: 1_000, no_progress_ms: 1_000 };
/** Four permits, a grant every seven seconds, and a long queue. */
const pool = queue("POOL", 27_000, "p0", { holders: 4, waited_ms: 400_000, no_progress_ms: 6_000 });
const poolWaits = waitsOf(...times(60, (job) => times(4, (permit) => `job${job} POOL p${permit}`)).flat());

/** The cards as "owner, blocked clients, ages of its holds", and the stalled locks without a card. */
const cases: Record<string, readonly [Table, cards: string[], stalls: string[]]> = {
  "a stuck lock is found beside a thousand busy ones": [
    {
      queues: [queue("STUCK", 5_000, "a"), ...times(1_000, (index) => queue(`BUSY${index}`, 400, `h${index}`))],
      waits: waitsOf(...times(1_000, (index) => `w${index} BUSY${index} h${index}`), "b STUCK a", "c STUCK b earlier"),
    },
    ["a 2 5000"],
    [],
  ],
  "a chain is followed to a queue that is not among the first": [
    {
      queues: [...times(1_050, (index) => queue(`L${index}`, 9_000, "b")), queue("END", 4_000, "a")],
      waits: waitsOf(...times(1_050, (index) => `w${index} L${index} b`), "b END a"),
    },
    ["a 1001 4000"],
    [],
  ],
  "a slow, healthy pool gets one card": [{ queues: [pool], waits: poolWaits }, ["p0 60 27000"], []],
  "an older hold with one waiter ranks before a pool with sixty": [
    { queues: [queue("L", 30_000, "a"), pool], waits: [...poolWaits, ...waitsOf("b L a")] },
    ["a 1 30000", "p0 60 27000"],
    [],
  ],
  "an old hold gets a card although its waiters time out": [
    { queues: [queue("L", 60_000, "a", young), queue("M", 50_000, "a", young)], waits: waitsOf("b M a#2", "b L a#1") },
    ["a 1 60000,50000"],
    [],
  ],
  "a short hold gets no card, however long its waiters have waited": [
    { queues: [queue("L", 2_999, "a", { waited_ms: 60_000 })], waits: waitsOf("b L a") },
    [],
    [],
  ],
  "of a semaphore that moves, only the holder of the oldest permit gets a card": [
    { queues: [queue("S", 60_000, "a", { no_progress_ms: 200 })], waits: waitsOf("w S a#1", "w S a#2", "w S b") },
    ["a 1 60000"],
    [],
  ],
  "a new holder is not given the age of the previous one": [
    { queues: [queue("L", 60_000, "a", young)], waits: waitsOf("c L b") },
    [],
    [],
  ],
  "a younger task is not given the age of its client's task that waits": [
    {
      queues: [queue("S", 60_000, "b", young), queue("END", 4_000, "a")],
      waits: waitsOf("w S b#1", "w S b#2", "b#1 END a"),
    },
    ["a 2 4000"],
    [],
  ],
  "the leader of an election blocks no candidate": [
    { queues: [election("E")], waits: campaigns("b E a", "c E b earlier") },
    [],
    [],
  ],
  "an ordinary request behind a standby raises a card": [
    {
      queues: [queue("L", 9_000, "a", { election: true, length: 2, candidates: 1 })],
      waits: [...campaigns("b L a"), ...waitsOf("c L a", "c L b earlier")],
    },
    ["a 2 9000"],
    [],
  ],
  "a reader that waits only for a standby raises a card for the holder": [
    { queues: [queue("L", 9_000, "a")], waits: [...campaigns("b L a"), ...waitsOf("c L b earlier")] },
    ["a 2 9000"],
    [],
  ],
  "a candidate that holds a stuck lock gets the card, not its leader": [
    { queues: [queue("L", 5_000, "b"), election("E")], waits: [...waitsOf("c L b"), ...campaigns("b E a")] },
    ["b 1 5000"],
    [],
  ],
  "the age of a hold includes the time in which its holder waited": [
    {
      queues: [queue("L", 135_000, "a")],
      waits: waitsOf("b L a").map((wait) => ({ ...wait, blocker_waited_ago_ms: 6_000 })),
    },
    ["a 1 135000"],
    [],
  ],
  "an old holder that waits only for short holds gets the card": [
    { queues: [queue("L", 60_000, "b"), queue("BUSY", 100, "a")], waits: waitsOf("c L b", "b BUSY a") },
    ["b 1 60000"],
    [],
  ],
  "a chain continues through a short hold to an old one": [
    {
      queues: [queue("L", 60_000, "b"), queue("END", 9_000, "a", young), queue("SHORT", 100, "m")],
      waits: waitsOf("c L b", "b SHORT m", "m END a"),
    },
    ["a 3 9000"],
    [],
  ],
  "a chain continues through a nested request": [
    {
      queues: [queue("LEDGER", 9_000, "b"), queue("INVOICES", 5_000, "a")],
      waits: waitsOf("c LEDGER b#1", "d LEDGER b#1", "b#2,b#1 INVOICES a"),
    },
    ["a 3 5000"],
    [],
  ],
  "a holder that waits behind a lock-delay gets no card": [
    {
      queues: [queue("L", 60_000, "a"), queue("DELAYED", 50_000)],
      waits: waitsOf("b L a").map((wait) => ({ ...wait, blocker_waits: true })),
    },
    [],
    ["L", "DELAYED"],
  ],
  "a client with several stuck tasks is named once": [
    {
      queues: [queue("S", 9_000, "a"), queue("L", 5_000, "b")],
      waits: waitsOf(...times(4, (index) => `w S a#${index}`), "w#2 L b"),
    },
    ["a 1 9000", "b 1 5000"],
    [],
  ],
  "the first request behind a lock-delay gets no card": [
    { queues: [queue("L", 60_000)], waits: waitsOf("b L a earlier") },
    [],
    ["L"],
  ],
};

const textOf = ({ party, blocked, holds }: Blocker): string =>
  `${party.owner} ${blocked.length} ${holds.map(heldMsOf)}`;

for (const [name, [table, cards, stalls]] of Object.entries(cases)) {
  test(name, async () => {
    for (const isDrawn of [false, true]) {
      const found = await read(table, isDrawn);
      assert.equal(found.blockers.filter(hasCard).map(textOf), cards);
      assert.equal(
        found.stalls.map(({ lock }) => lock),
        stalls,
      );
    }
  });
}

test("the card of an old holder names the busy lock that it waits for", async () => {
  const queues = [queue("L", 60_000, "b"), queue("BUSY", 100, "a")];
  const { blockers } = await read({ queues, waits: waitsOf("c L b", "b BUSY a") });
  assert.equal(
    blockers[0]?.otherWaits.map(({ lock, blocker }) => `${lock} ${blocker.owner}`),
    ["BUSY a"],
  );
});

test("a search narrows the cards, but the graph still knows every blocker", async () => {
  const table = { queues: [queue("A", 9_000, "a"), queue("B", 5_000, "b")], waits: waitsOf("x A a", "y B b") };
  const { blockers, soughtBlockers } = await read(table, true, "B");
  assert.equal(
    [blockers, soughtBlockers].map((each) => each.map(({ party }) => party.owner)),
    [["a", "b"], ["b"]],
  );
});

test("a whole name selects no lock whose name only begins with it", async () => {
  const queues = [queue("job/10", 9_000, "a"), queue("job/1", 5_000, "b"), queue("job/11", 5_000)];
  const found = await read({ queues, waits: waitsOf("x job/10 a", "y job/1 b") }, true, "job/1", true);
  assert.equal(
    [found.soughtBlockers.map(({ party }) => party.owner), found.soughtWaits.map(({ lock }) => lock), found.stalls],
    [["b"], ["job/1"], []],
  );
});

test("short holds on the first page rule out old ones", async () => {
  const table = { queues: times(1_001, (index) => queue(`L${index}`, 100, "a")), waits: [] };
  assert.ok((await read(table)).isComplete);
});

test("the graph is not read while all holds are short, unless it is drawn", async () => {
  const table = { queues: [queue("A&B", 100, "a"), election("E")], waits: [] };
  assert.equal((await read(table)).paths.slice(1), []);
  assert.equal((await read(table, true)).paths.slice(1), ["v1/waits?limit=500&locks=A%26B&locks=E"]);
});

test("a graph is incomplete if queues, edges or long names are left out", async () => {
  const stalled = (length: number, name: string) => times(length, (index) => queue(`${name}${index}`, 5_000));
  const long = await read({ queues: stalled(100, "é".repeat(250)), waits: [] });
  const many = await read({ queues: stalled(1_001, "L"), waits: [] });
  const wide = await read({ queues: stalled(1, "L"), waits: waitsOf(...times(501, (index) => `w${index} L0 a`)) });
  const whole = await read({ queues: stalled(1_000, "L"), waits: [] });
  assert.equal(
    [long, many, wide, whole].map(({ isComplete }) => isComplete),
    [false, false, false, true],
  );
  assert.ok(long.paths.every(({ length }) => length < 8_000));
});

test("each of hundreds of blockers gets a card, although the edges fill several pages", async () => {
  const queues = times(300, (index) => queue(`S${index}`, 9_000, `h${index}`));
  const edges = times(300, (index) => times(8, (permit) => `w${index} S${index} h${index}#${permit}`));
  const { blockers } = await read({ queues, waits: waitsOf(...edges.flat()) }, true);
  assert.is(blockers.filter(hasCard).length, 300);
});

test("a search finds the end of a chain, and its card counts the clients of other locks too", async () => {
  const queues = [queue("L", 9_000, "b"), queue("OTHER", 8_000, "x"), queue("END", 5_000, "a")];
  const { soughtBlockers: blockers } = await read(
    { queues, waits: waitsOf("c L b", "y OTHER x", "b END a", "d END a") },
    true,
    "L",
  );
  assert.equal(blockers.filter(hasCard).map(textOf), ["a 3 5000"]);
});

test.run();
