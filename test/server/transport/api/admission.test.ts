// Admission control: the shares of connections, the deadlines of transfers, and the order of reads.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { instant, millis } from "../../../../src/actors/core/scalars.ts";
import { AcceptPriority, connectionsInRowMax } from "../../../../src/transport/api/admission/accept-priority.ts";
import { newShares } from "../../../../src/transport/api/admission/fair-share.ts";
import { newReadQueue, pages, type Read, unreadBytesMax } from "../../../../src/transport/api/admission/read-queue.ts";
import { newTimeSlicer } from "../../../../src/transport/api/admission/time-slicer.ts";
import { newTransfers } from "../../../../src/transport/api/admission/transfers.ts";

const { runningMax, responseBytes } = pages;
const test = suite("transport/api/admission");

test("a connection gets at most as much as it leaves free, however many are greedy", () => {
  for (const greedy of [1, 2, 9]) {
    const shares = newShares(1_000);
    const connections = Array.from({ length: greedy }, () => ({}));
    for (let isTaking = true; isTaking;) {
      isTaking = false;
      for (const connection of connections) {
        if (!shares.allows(connection, 1)) continue;
        shares.count(connection, 1);
        isTaking = true;
      }
    }
    assert.is(shares.used(), Math.floor(1_000 / (greedy + 1)) * greedy);
    assert.ok(shares.allows({}, 1), "a new connection gets a share");
  }
});

function openTransfers({ bytesMax = 1_000 } = {}) {
  let at = 0;
  const aborted: string[] = [];
  const shares = newShares(bytesMax);
  const transfers = newTransfers({ shares, msMax: millis(100), now: () => instant(at) });
  return {
    shares,
    transfers,
    aborted,
    pass: (ms: number) => {
      at += ms;
      transfers.abortOverdue();
    },
    begin: (name: string, bytes = 10, connection = {}) =>
      transfers.begin(connection, bytes, (reason) => void aborted.push(`${name} ${reason}`)),
  };
}

test("a transfer that takes too long is aborted, even if it makes progress", () => {
  const { shares, transfers, aborted, pass, begin } = openTransfers();
  const slow = begin("slow");
  pass(60);
  begin("later");
  transfers.grow(slow, 1);
  transfers.end(begin("done"));
  pass(40);
  assert.equal(aborted, ["slow overdue"]);
  assert.is(shares.used(), 10);
  pass(60);
  assert.equal([aborted.length, shares.used(), transfers.aborted()], [2, 0, 2]);
});

test("a suspended transfer has no time limit, but its bytes count", () => {
  const { shares, transfers, aborted, pass, begin } = openTransfers();
  const waiting = begin("waiting");
  pass(90);
  transfers.suspend(waiting);
  pass(200);
  transfers.grow(waiting, 5);
  assert.equal([aborted, shares.used()], [[], 15]);
});

test("a suspended transfer can end", () => {
  const { shares, transfers, begin } = openTransfers();
  const waiting = begin("waiting");
  transfers.suspend(waiting);
  transfers.end(waiting);
  transfers.end(waiting);
  assert.is(shares.used(), 0);
});

test("a transfer is aborted when its connection exceeds its share", () => {
  const { shares, transfers, aborted, begin } = openTransfers();
  const connection = {};
  const [one, other] = [begin("one", 0, connection), begin("other", 0, connection)];
  transfers.grow(one, 400);
  transfers.grow(other, 100);
  assert.equal(aborted, []);
  transfers.grow(other, 1);
  assert.equal([aborted, shares.used()], [["other share"], 400]);
  transfers.grow(other, 1_000);
  transfers.end(other);
  assert.is(shares.used(), 400, "ended transfers do not count");
});

function openReads({ bytesMax = 100 * responseBytes, waitingMax = 100 } = {}) {
  const unsent = newShares(bytesMax);
  const clock = { now: 0 };
  const thread = { unsent, waiting: newShares(waitingMax), now: () => instant(clock.now), requestMsMax: 5_000 };
  const reads = newReadQueue(pages, { ...thread, soon: (run) => run() });
  const started: string[] = [];
  const refused: string[] = [];
  const running: Read[] = [];
  const add = (name: string, socket: object, principal?: string): Read => {
    const read: Read = {
      ...{ caller: { socket: socket as never }, client: {}, principal, weight: 0, since: instant(0) },
      start: () => {
        started.push(name);
        running.push(read);
      },
      refuse: ({ message }) => void refused.push(message),
    };
    reads.add(read);
    return read;
  };
  const finish = (): void => {
    if (running.length > 0) reads.complete(running.shift() as Read);
  };
  return { unsent, reads, started, refused, clock, add, finish };
}

test("a read that has waited for QUORUM_TIMEOUT_MS is refused, and takes no place", () => {
  const { reads, started, refused, clock, add, finish } = openReads();
  for (let at = 0; at <= runningMax; at += 1) add(`${at}`, {});
  clock.now = 5_000;
  add("in time", {});
  finish();
  assert.match(refused.join(), /did not start within 5000 ms/);
  assert.equal([started.at(-1), reads.running(), reads.waiting()], ["in time", runningMax, 0]);
});

test("a few reads run at a time, connections alternate, and a cancelled read never starts", () => {
  const { reads, started, add, finish } = openReads();
  const [greedy, modest] = [{}, {}];
  const added = Array.from({ length: 10 }, (_, at) => add(`greedy ${at}`, greedy));
  add("modest", modest);
  assert.is(started.length, runningMax);
  reads.withdraw(added[3] as Read);
  for (let at = 0; at < 3; at += 1) finish();
  assert.equal(started.slice(runningMax), ["greedy 2", "modest", "greedy 4"]);
});

test("a connection with many unread responses starts no reads", () => {
  const { unsent, reads, started, add } = openReads({ bytesMax: 10 * responseBytes });
  const [silent, other] = [{}, {}];
  unsent.count(silent, 5 * responseBytes);
  add("silent", silent);
  add("other", other);
  assert.equal(started, ["other"]);
  unsent.count(silent, -5 * responseBytes);
  reads.startNext();
  assert.equal(started, ["other", "silent"]);
});

test("a connection that reads nothing gets a few pages, however much memory is free", () => {
  const { unsent, started, add, finish } = openReads({ bytesMax: 1_000 * unreadBytesMax });
  const silent = {};
  for (let at = 0; at < 100; at += 1) add(`silent ${at}`, silent);
  for (let done = 0; done < started.length; done += 1) {
    // The response replaces the memory that was reserved for it, and stays unread.
    unsent.count(silent, responseBytes);
    finish();
  }
  assert.is(started.length, Math.ceil(unreadBytesMax / responseBytes));
  add("other", {});
  assert.is(started.at(-1), "other");
});

test("reads are rejected when there is no memory for responses, or when too many reads are waiting", () => {
  const full = openReads({ bytesMax: 3 * responseBytes });
  full.unsent.count({}, 3 * responseBytes);
  full.add("one", {});
  assert.match(full.refused[0] ?? "", /RESPONSE_BYTES_MAX/);
  const busy = openReads({ waitingMax: 20 });
  const greedy = {};
  for (let at = 0; at < runningMax + 11; at += 1) busy.add(`${at}`, greedy);
  assert.equal([busy.refused.length, busy.reads.waiting()], [1, 10]);
  busy.add("other", {});
  assert.is(busy.refused.length, 1, "another connection may still wait");
});

test("many tasks are spread over several turns of the event loop; a few tasks run at once", () => {
  const turns: (() => void)[] = [];
  const scheduler = newTimeSlicer(3, (run) => void turns.push(run));
  const done: string[] = [];
  const [greedy, modest] = [{}, {}];
  const add = (name: string, connection: object): void => scheduler.run(connection, () => void done.push(name));
  for (let at = 0; at < 8; at += 1) add(`greedy ${at}`, greedy);
  add("modest", modest);
  assert.equal(done, ["greedy 0", "greedy 1", "greedy 2"]);
  const perTurn: string[][] = [];
  while (turns.length > 0) {
    assert.is(turns.length, 1, "one turn is scheduled at a time");
    const before = done.length;
    turns.shift()?.();
    perTurn.push(done.slice(before));
  }
  assert.equal(perTurn, [["greedy 3", "modest", "greedy 4"], ["greedy 5", "greedy 6", "greedy 7"], []]);
  add("later", greedy);
  assert.is(done.at(-1), "later");
});

test("a connection runs a few tasks in a row, and then waits for the others", () => {
  const turns: (() => void)[] = [];
  const scheduler = newTimeSlicer(4, (run) => void turns.push(run), 3);
  let done = "";
  for (const name of ["a", "b"]) {
    const connection = {};
    for (let at = 0; at < 8; at += 1) scheduler.run(connection, () => (done += name));
  }
  while (turns.length > 0) {
    done += " ";
    turns.shift()?.();
  }
  assert.is(done, "aaaa aaab abbb bbbb ");
});

test("a connection that continues after its slice waits for all others again", () => {
  const turns: (() => void)[] = [];
  const scheduler = newTimeSlicer(3, (run) => void turns.push(run));
  const done: string[] = [];
  /** Like a connection that reads its next request as soon as one has begun. */
  const readOn = (connection: string, identity: object): void =>
    scheduler.run(identity, () => {
      done.push(connection);
      if (done.length < 12) readOn(connection, identity);
    });
  for (const connection of ["a", "b", "c"]) readOn(connection, {});
  while (turns.length > 0) turns.shift()?.();
  assert.is(done.slice(3, 12).join(""), "abcabcabc");
});

/** A connection in these tests. */
const principalOf = (connection: object): string => (connection as { name: string }).name;

test("all connections of a principal together leave a share to the other principals", () => {
  const shares = newShares(1_000, principalOf);
  const connections = Array.from({ length: 2_000 }, () => ({ name: "greedy" }));
  for (const connection of connections) if (shares.allows(connection, 1)) shares.count(connection, 1);
  assert.is(shares.used(), 750);
  assert.ok(shares.allows({ name: "other" }, 100));
  for (const connection of connections) shares.count(connection, -shares.usedBy(connection));
  assert.ok(shares.allows({ name: "greedy" }, 500));
});

test("principals alternate with reads, however many connections they have", () => {
  const { started, add, finish } = openReads({ waitingMax: 1_000 });
  for (const name of [...Array.from({ length: 50 }, () => "greedy"), "modest"]) add(name, {}, name);
  for (let done = 0; done < started.length; done += 1) finish();
  assert.equal([started.indexOf("modest"), started.length], [runningMax + 1, 51]);
});

test("requests wait until a turn brings no connection, but only for a limited number of connections", () => {
  const turnsWith = (connections: number): number => {
    const ends: (() => void)[] = [];
    const acceptPriority = new AcceptPriority((run) => void ends.push(run));
    const done: number[] = [];
    let turns = 0;
    for (; done.length === 0; turns += 1) {
      const turn = turns;
      if (turn < connections) acceptPriority.accepted();
      acceptPriority.run(() => done.push(turn));
      for (const end of ends.splice(0)) end();
    }
    assert.equal(done, [...Array(turns).keys()]);
    assert.equal([acceptPriority.isAccepting, ends], [false, []]);
    return turns;
  };
  assert.equal([0, 1, 5, 1_000].map(turnsWith), [1, 2, 6, connectionsInRowMax]);
});

test.run();
