import { suite } from "uvu";
import * as assert from "uvu/assert";
import { turnMs } from "../../../src/console/model/blockers.ts";
import { type Contention, readContention } from "../../../src/console/model/contention.ts";
import type { Queue, Wait } from "../../../src/console/model/responses.ts";
import { queue, waitsOf } from "./waits.ts";

const test = suite("console/contention");

interface Table {
  /** In the order "no_progress". */
  readonly queues: readonly Queue[];
  readonly waits: readonly Wait[];
}

/** Reads from a node that responds with the edges of the named locks, and those of their blockers before them. */
async function read({ queues, waits }: Table, isDrawn = false): Promise<Contention & { paths: string[] }> {
  const paths: string[] = [];
  const respond = ({ pathname, searchParams: query }: URL): object => {
    const limit = Number(query.get("limit"));
    if (pathname === "/v1/queues") {
      assert.is(query.get("order"), "no_progress");
      const found = queues.filter(({ lock }) => lock.startsWith(query.get("prefix") ?? ""));
      return { queues: found.slice(0, limit), total: found.length, complete: true };
    }
    const own = waits.filter(({ lock }) => query.getAll("locks").includes(lock));
    const onward = waits.filter(({ waiter }) => own.some(({ blocker }) => blocker.owner === waiter.owner));
    const found = [...new Set([...onward, ...own])];
    return { waits: found.slice(0, limit), complete: found.length <= limit };
  };
  const get = async <Body>(path: string): Promise<Body> => {
    paths.push(path);
    return respond(new URL(path, "http://node/")) as Body;
  };
  return { ...(await readContention(get, { isDrawn })), paths };
}

const times = <Item>(length: number, make: (index: number) => Item): Item[] =>
  Array.from({ length }, (_, index) => make(index));
const campaigns = (...edges: string[]): Wait[] => waitsOf(...edges).map((wait) => ({ ...wait, election: true }));
const election = (lock: string): Queue => ({ ...queue(lock, 600_000), election: true });
const afterWaiting = (agoMs: number): Table => ({
  queues: [queue("L", 135_000)],
  waits: waitsOf("b L a").map((wait) => ({ ...wait, blocker_waited_ago_ms: agoMs })),
});

/** The culprits as "owner, blocked clients, stall", and the locks that stall without one. */
const cases: Record<string, readonly [Table, culprits: string[], stalls: string[]]> = {
  "a stuck lock is found beside a thousand busy ones": [
    {
      queues: [queue("STUCK", 5_000), ...times(1_000, (index) => queue(`BUSY${index}`, 400))],
      waits: waitsOf(...times(1_000, (index) => `w${index} BUSY${index} h${index}`), "b STUCK a", "c STUCK b earlier"),
    },
    ["a 2 5000"],
    [],
  ],
  "a chain is followed to a queue that is not among the first": [
    {
      queues: [...times(150, (index) => queue(`L${index}`, 9_000)), queue("END", 4_000)],
      waits: waitsOf(...times(150, (index) => `w${index} L${index} b`), "b END a"),
    },
    ["a 101 4000"],
    [],
  ],
  "the leader of an election blocks no candidate": [
    { queues: [election("E")], waits: campaigns("b E a", "c E b earlier") },
    [],
    [],
  ],
  "a candidate that holds a stuck lock is the culprit, not its leader": [
    { queues: [queue("L", 5_000), election("E")], waits: [...waitsOf("c L b"), ...campaigns("b E a")] },
    ["b 1 5000"],
    [],
  ],
  "a holder that has just stopped waiting is no culprit": [afterWaiting(6_000), [], ["L"]],
  "the stall of a holder counts from when it stopped waiting": [afterWaiting(turnMs), [`a 1 ${turnMs}`], []],
  "a chain that ends at a busy lock has no culprit, but its stall is shown": [
    { queues: [queue("L", 60_000), queue("BUSY", 100)], waits: waitsOf("c L b", "b BUSY a") },
    [],
    ["L"],
  ],
  "a chain continues through a nested request": [
    {
      queues: [queue("LEDGER", 9_000), queue("INVOICES", 5_000)],
      waits: waitsOf("c LEDGER b#1", "d LEDGER b#1", "b#2,b#1 INVOICES a"),
    },
    ["a 3 5000"],
    [],
  ],
  "a holder that waits behind a lock-delay is no culprit": [
    {
      queues: [queue("L", 60_000), queue("DELAYED", 50_000)],
      waits: waitsOf("b L a").map((wait) => ({ ...wait, blocker_waits: true })),
    },
    [],
    ["L", "DELAYED"],
  ],
  "a client with several stuck tasks is named once": [
    {
      queues: [queue("S", 9_000), queue("L", 5_000)],
      waits: waitsOf(...times(4, (index) => `w S a#${index}`), "w#2 L b"),
    },
    ["a 1 9000", "b 1 5000"],
    [],
  ],
  "the first request behind a lock-delay is no culprit": [
    { queues: [queue("L", 60_000)], waits: waitsOf("b L a earlier") },
    [],
    ["L"],
  ],
};

for (const [name, [table, culprits, stalls]] of Object.entries(cases)) {
  test(name, async () => {
    for (const isDrawn of [false, true]) {
      const found = await read(table, isDrawn);
      const named = found.blockers.filter(({ isCulprit }) => isCulprit);
      assert.equal(
        named.map(({ party, blocked, stalledMs }) => `${party.owner} ${blocked} ${stalledMs}`),
        culprits,
      );
      assert.equal(
        found.stalls.map(({ lock }) => lock),
        stalls,
      );
    }
  });
}

test("the graph is not read while no queue has stalled, unless it is drawn", async () => {
  const table = { queues: [queue("A&B", 100), election("E")], waits: [] };
  assert.equal((await read(table)).paths.slice(1), []);
  assert.equal((await read(table, true)).paths.slice(1), ["v1/waits?limit=500&locks=A%26B&locks=E"]);
});

test("a graph is incomplete if queues, edges or long names are left out", async () => {
  const stalled = (length: number, name: string) => times(length, (index) => queue(`${name}${index}`, 5_000));
  const long = await read({ queues: stalled(50, "é".repeat(250)), waits: [] });
  const many = await read({ queues: stalled(101, "L"), waits: [] });
  const wide = await read({ queues: stalled(1, "L"), waits: waitsOf(...times(501, (index) => `w${index} L0 a`)) });
  const whole = await read({ queues: stalled(100, "L"), waits: [] });
  assert.equal(
    [long, many, wide, whole].map(({ isComplete }) => isComplete),
    [false, false, false, true],
  );
  assert.ok(long.paths.every(({ length }) => length < 8_000));
});

test.run();
