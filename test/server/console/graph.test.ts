import { suite } from "uvu";
import * as assert from "uvu/assert";
import { blockersOf, hasCard, heldMsOf, lastGrantOf, possibleDeadlock } from "../../../src/console/model/blockers.ts";
import { boxesMax, fitInto, layOut, leavesMax } from "../../../src/console/model/graph.ts";
import type { Queue, Wait } from "../../../src/console/model/responses.ts";
import { queue, waitsOf } from "./waits.ts";

const test = suite("console/graph");

const ranking = (waits: readonly Wait[], queues: readonly Queue[] = []): string[] =>
  blockersOf(waits, queues).map(
    (each) => `${each.party.owner} ${each.blocked.length} ${each.locks} [${each.holds.map(heldMsOf)}]`,
  );

test("a blocker is at the end of a chain, and counts each client behind it once", () => {
  assert.equal(ranking(waitsOf("x X y", "b A a", "c A a", "d B b", "d C c")), ["y 1 X []", "a 3 A []"]);
});

test("an old hold ranks before a busy lock with a longer queue", () => {
  const waits = waitsOf("b BUSY a", "c BUSY a", "d BUSY a", "y IDLE x", "y STUCK x");
  const queues = [queue("BUSY", 10, "a"), queue("STUCK", 5_000, "x")];
  assert.equal(ranking(waits, queues), ["x 1 IDLE,STUCK [5000]", "a 3 BUSY []"]);
});

for (const [name, edges, expected] of [
  ["tasks of one client", ["b#1 L a", "b#2 L a", "b#2 L b#1 earlier"], [1, 2]],
  ["its own tasks", ["a#2 L a#1", "a#3 L a#1"], [0, 2]],
  ["a nested request", ["b#2,b#1 L a"], [1, 1]],
  ["a request for several of its locks", ["b L a#1", "b M a#2"], [1, 1]],
] as const) {
  test(`a blocker counts other clients and requests separately: ${name}`, () => {
    assert.equal(
      blockersOf(waitsOf(...edges), []).map(({ blocked, requests }) => [blocked.length, requests]),
      [expected],
    );
  });
}

test("the busy lock of a client is not part of its card", () => {
  const blockers = blockersOf(waitsOf("b STUCK a#1", "c BUSY a#2"), [
    queue("STUCK", 5_000, "a"),
    queue("BUSY", 10, "a"),
  ]);
  assert.equal(
    blockers.map((each) => `${each.locks} ${each.blocked.length} ${hasCard(each)}`),
    ["STUCK 1 true", "BUSY 1 false"],
  );
});

for (const [name, edges, expected] of [
  ["a stalled lock of another client", ["b#2 M a", "b#3 M a"], ["M a"]],
  ["a lock that moves", ["b#2 BUSY a"], []],
  ["the lock that it holds", ["b#2 L b#1", "b#2 L c earlier"], []],
] as const) {
  test(`a blocker has the waits of its other tasks that may be the cause: ${name}`, () => {
    const queues = [queue("L", 9_000), queue("M", 5_000), queue("BUSY", 10)];
    const holder = blockersOf(waitsOf("c L b#1", ...edges), queues).find(({ party }) => party.owner === "b");
    assert.equal(
      holder?.otherWaits.map(({ lock, blocker }) => `${lock} ${blocker.owner}`),
      expected,
    );
  });
}

for (const [name, edges, expected] of [
  ["opposite orders", ["x A a", "a B b", "b A a"], ["B", "A"]],
  ["three clients", ["a B b", "b C c", "c A a"], ["B", "C", "A"]],
  ["a chain", ["a B b", "b C c"], []],
  ["workers of one client", ["a A a", "a B a"], []],
  ["turns at a semaphore", ["a A b", "b A a"], []],
  ["a queue that moves", ["a BUSY b", "b A a"], []],
] as const) {
  test(`a possible deadlock is a stalled cycle between leases: ${name}`, () => {
    const waits = waitsOf(...edges.map((edge) => edge.replace(" ", "#another ")));
    const queues = [queue("BUSY", 10), ...["A", "B", "C"].map((lock) => queue(lock, 5_000))];
    assert.equal(
      possibleDeadlock(waits, queues).map(({ lock }) => lock),
      expected,
    );
  });
}

test("the time of the last grant is a lower bound if other readers may have come and gone", () => {
  const lastGrant = (no_progress_ms: number) =>
    lastGrantOf(queue("L", 60_000, "a", { waited_ms: 2_000, no_progress_ms }));
  assert.equal(
    [lastGrant(500), lastGrant(2_000)],
    [
      { agoMs: 500, isExact: true },
      { agoMs: 2_000, isExact: false },
    ],
  );
});

function drawn(waits: readonly Wait[], refused: readonly Wait[] = []) {
  const first = blockersOf(waits, []).map((each) => each.party);
  const { boxes, arrows, omitted } = layOut(waits, first, refused);
  return {
    boxes: boxes.map((box) => `${box.party.owner} ${box.column},${box.row}${box.omitted ? ` +${box.omitted}` : ""}`),
    arrows: arrows.map(({ from, to, kind }) => `${from.party.owner} ${kind} ${to.party.owner}`),
    omitted,
  };
}

test("waiters are to the right of their blocker, which is in the middle of their rows", () => {
  assert.equal(drawn(waitsOf("b A a", "c A a", "c A b earlier", "d B b"), waitsOf("a B b", "gone B b")), {
    boxes: ["a 0,0.5", "b 1,0", "d 2,0", "c 1,1"],
    arrows: ["b holder a", "c holder a", "d holder b", "a refused b"],
    omitted: 0,
  });
});

test("a client with a nested request is drawn once, and can have a refused deadlock", () => {
  assert.equal(drawn(waitsOf("b#2,b#1 A a#1", "c#2,c#1 B b#1"), waitsOf("a#1 B b#1")), {
    boxes: ["a 0,0", "b 1,0", "c 2,0"],
    arrows: ["b holder a", "c holder b", "a refused b"],
    omitted: 0,
  });
});

test("an earlier request is drawn as a blocker if no holder blocks", () => {
  assert.equal(drawn(waitsOf("b A a earlier")).arrows, ["b queue a"]);
});

test("holders of semaphores that wait for each other are drawn", () => {
  assert.equal(drawn(waitsOf("a S b", "b T a")).boxes, ["b 0,0", "a 1,0"]);
});

test("the holders of a semaphore are drawn next to each other", () => {
  assert.equal(drawn(waitsOf("w S a", "y X x", "w S b")).boxes, ["a 0,0", "w 1,0", "b 0,1", "x 0,2", "y 1,2"]);
});

test("a large graph is cut, and says how much is missing", () => {
  const numbers = Array.from({ length: 500 }, (_, index) => index);
  const wide = drawn(waitsOf(...numbers.map((index) => `w${index} A a`)));
  assert.equal([wide.boxes[0], wide.omitted], [`a 0,3.5 +${500 - leavesMax}`, 500 - leavesMax]);
  const deep = drawn(waitsOf(...numbers.map((index) => `w${index + 1} L${index} w${index}`)));
  assert.equal([deep.boxes.length, deep.omitted], [boxesMax, 501 - boxesMax]);
});

test("the boxes fill the window, and only a narrow one gets the tree", () => {
  const fitted = (clients: number, available: number): string => {
    const chain = waitsOf(...Array.from({ length: clients - 1 }, (_, index) => `w${index + 1} L${index} w${index}`));
    const { shape, boxWidth } = fitInto(layOut(chain, [], []), available);
    return `${shape} ${boxWidth}`;
  };
  assert.equal(
    [fitted(2, 1_230), fitted(5, 1_230), fitted(10, 1_230), fitted(3, 364), fitted(10, 364)],
    ["columns 280", "columns 201", "columns 170", "tree 256", "tree 170"],
  );
});

test.run();
