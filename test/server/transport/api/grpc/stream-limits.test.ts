// A thread with two connections that may each have 2,000 streams, and the long calls of a thread.

import * as assert from "uvu/assert";
import { instant } from "../../../../../src/actors/core/scalars.ts";
import { newLongCalls } from "../../../../../src/transport/api/admission/long-calls.ts";
import { StreamLimits } from "../../../../../src/transport/api/admission/stream-limits.ts";
import { suite } from "../../../../support/suite.ts";

const test = suite("transport/api/grpc/stream-limits");

function newThread() {
  const thread = { now: 0, isShort: true };
  const limits: StreamLimits = new StreamLimits({
    usualLimit: 2_000,
    isMemoryShort: () => thread.isShort,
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
  return { thread, pass, busy, other };
}

test("no connection is limited while there is memory", () => {
  const { thread, busy, other } = newThread();
  thread.isShort = false;
  for (const connection of [busy, other]) connection.open(2_000);
  assert.equal([busy.sent, other.sent], [[], []]);
});

test("idle sessions that fill the memory do not limit another client's burst", () => {
  const { busy, other } = newThread();
  busy.staying = 2_000;
  busy.open(2_000);
  other.open(1_000);
  assert.equal([busy.sent, other.sent], [[], []]);
});

test("when memory is short, a connection is limited once it has its share, and a quiet one is not", () => {
  const { busy, other } = newThread();
  busy.open(2_000);
  other.open(127);
  assert.equal([busy.count, busy.sent, other.sent], [1_001, [256], []]);
  other.open(2_000);
  assert.equal([other.count, other.sent], [128, [128]]);
});

test("waiting requests never take all streams of a limited connection", () => {
  const { busy, other, pass } = newThread();
  for (const connection of [busy, other]) connection.open(2_000);
  other.staying = 128;
  pass(100);
  other.open(1);
  assert.equal([other.count, other.sent], [129, [128, 256]]);
});

test("the limit stays while the connection reaches it, and ends 10 s afterwards", () => {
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

test("a stalled client keeps its limit until 10 s after it has acknowledged it", () => {
  const { busy, pass } = newThread();
  busy.open(2_000);
  busy.closeAll();
  busy.isStalled = true;
  pass(30_000);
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

test("a long call is refused only while memory is short and many others stay, not counting sessions", () => {
  let isShort = true;
  const longCalls = newLongCalls(10_000, () => isShort);
  const connection = {};
  const refusals: string[] = [];
  const add = (isSession: boolean) => {
    const start = () => undefined;
    const call = isSession
      ? { start }
      : { start, refuse: ({ message }: { message: string }) => refusals.push(message) };
    longCalls.add(connection, call);
    longCalls.stays(connection, call);
    return call;
  };
  for (let count = 0; count < 2_000; count += 1) add(true);
  const waits = Array.from({ length: 1_003 }, () => add(false));
  assert.equal([refusals.length, longCalls.stayingInAll()], [2, 3_001]);
  assert.match(refusals[0] ?? "", "no memory");
  for (const wait of waits.slice(1_000)) longCalls.delete(connection, wait);
  add(false);
  isShort = false;
  add(false);
  assert.equal([refusals.length, longCalls.stayingInAll()], [2, 3_002]);
});

test.run();
