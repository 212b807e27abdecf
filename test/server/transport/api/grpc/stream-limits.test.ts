// A thread with two connections that may each have 2,000 streams.

import * as assert from "uvu/assert";
import { instant } from "../../../../../src/actors/core/scalars.ts";
import { StreamLimits } from "../../../../../src/transport/api/admission/stream-limits.ts";
import { suite } from "../../../../support/suite.ts";

const test = suite("transport/api/grpc/stream-limits");

function newThread(ioThreads = 1) {
  const thread = { now: 0, isCritical: true, untilCritical: Number.POSITIVE_INFINITY, room: 0 };
  const limits: StreamLimits = new StreamLimits({
    usualLimit: 2_000,
    ioThreads,
    pressure: {
      isCritical: (garbageBytes = 0) => thread.isCritical || garbageBytes >= thread.untilCritical,
      room: () => thread.room,
    },
    stayingStreams: (): number => busy.staying + other.staying,
    now: () => instant(thread.now),
  });
  const connect = () => {
    const self = {
      count: 0,
      staying: 0,
      acknowledges: true,
      isStalled: false,
      sent: [] as number[],
      streams: () => self.count,
      stayingStreams: () => self.staying,
      hasAcknowledgedLimits: () => !self.isStalled,
      limitStreams: (limit: number) => self.acknowledges && self.sent.push(limit) > 0,
      /** Opens as many of these streams as its limit allows. */
      open(streams: number) {
        for (let left = streams; left > 0 && self.count < (self.sent.at(-1) ?? 2_000); left -= 1) {
          self.count += 1;
          limits.opened(self);
        }
      },
      closeAll() {
        for (; self.count > self.staying; self.count -= 1) limits.closed();
      },
    };
    return self;
  };
  const pass = (ms: number): void => {
    thread.now += ms;
    limits.check();
  };
  const [busy, other] = [connect(), connect()];
  return { thread, pass, busy, other, connect };
}

test("no connection is limited before memory is about to run out", () => {
  const { thread, busy, other } = newThread();
  thread.isCritical = false;
  for (const connection of [busy, other]) connection.open(2_000);
  assert.equal([busy.sent, other.sent], [[], []]);
});

for (const ioThreads of [1, 4]) {
  test(`connections are limited once the open calls of ${ioThreads} threads would make memory critical`, () => {
    const { thread, busy, other } = newThread(ioThreads);
    Object.assign(thread, { isCritical: false, untilCritical: ioThreads * 9e6 });
    busy.open(2_000);
    assert.equal(busy.sent, []);
    other.open(2_000);
    assert.equal([other.count, other.sent], [1_000, [256]]);
  });
}

test("a limit does not rise into the memory that open calls still need", () => {
  const { thread, busy, other, pass } = newThread();
  busy.open(2_000);
  busy.closeAll();
  Object.assign(thread, { isCritical: false, room: 26e6 });
  other.open(2_000);
  pass(100);
  assert.equal(busy.sent, [256]);
  other.closeAll();
  pass(100);
  assert.equal(busy.sent, [256, 512]);
});

test("idle sessions that fill the memory do not limit another client's burst", () => {
  const { busy, other } = newThread();
  busy.staying = 2_000;
  busy.open(2_000);
  other.open(1_000);
  assert.equal([busy.sent, other.sent], [[], []]);
});

test("when memory is about to run out, a busy connection is limited to its share, and a quiet one is not", () => {
  const { busy, other } = newThread();
  busy.open(2_000);
  other.open(15);
  assert.equal([busy.count, busy.sent, other.sent], [1_001, [256], []]);
  other.open(2_000);
  assert.equal([other.count, other.sent], [128, [128]]);
});

test("a flood is limited although none of its connections has the first share", () => {
  const { thread, connect } = newThread();
  const flood = Array.from({ length: 200 }, connect);
  thread.isCritical = false;
  for (const connection of flood) connection.open(20);
  thread.isCritical = true;
  for (const connection of flood) connection.open(230);
  const streams = flood.reduce((sum, { count }) => sum + count, 0);
  assert.ok(streams < 5_000, `${streams} of 50,000 calls have a stream`);
});

test("waiting requests never take all streams of a limited connection", () => {
  const { busy, other, pass } = newThread();
  for (const connection of [busy, other]) connection.open(2_000);
  other.staying = 128;
  pass(100);
  other.open(1);
  assert.equal([other.count, other.sent], [129, [128, 256]]);
});

test("without room, the limit stays while the connection reaches it, and ends 10 s afterwards", () => {
  const { busy, pass } = newThread();
  for (let round = 0; round < 3; round += 1) {
    busy.open(2_000);
    busy.closeAll();
    pass(9_000);
  }
  assert.equal(busy.sent, [256]);
  pass(1_000);
  assert.equal(busy.sent, [256, 2_000]);
});

test("the limit of a steady client rises with the free memory, and ends when there is enough", () => {
  const { thread, busy, pass } = newThread();
  for (const room of [0, 12e6, 25e6, 26e6, 100e6]) {
    busy.open(2_000);
    busy.closeAll();
    Object.assign(thread, { isCritical: room === 0, room });
    pass(100);
  }
  assert.equal(busy.sent, [256, 512, 2_000]);
});

test("a stalled client keeps its limit until 10 s after it has acknowledged it", () => {
  const { thread, busy, pass } = newThread();
  busy.open(2_000);
  busy.closeAll();
  busy.isStalled = true;
  thread.room = 1e9;
  pass(30_000);
  thread.room = 0;
  busy.isStalled = false;
  pass(9_900);
  assert.equal(busy.sent, [256]);
  pass(100);
  assert.equal(busy.sent, [256, 2_000]);
});

test("a limit that could not be sent is sent later", () => {
  const { busy, pass } = newThread();
  busy.open(2_000);
  busy.acknowledges = false;
  pass(10_000);
  busy.acknowledges = true;
  pass(100);
  assert.equal(busy.sent, [256, 2_000]);
});

test.run();
