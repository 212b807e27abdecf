// A thread with memory for 400 streams, and two connections that may each have 1,000.

import * as assert from "uvu/assert";
import { instant } from "../../../../../src/actors/core/scalars.ts";
import { StreamLimits } from "../../../../../src/transport/api/admission/stream-limits.ts";
import { suite } from "../../../../support/suite.ts";

const test = suite("transport/api/grpc/stream-limits");

function newThread() {
  const thread = { now: 0, streamsMax: 400 };
  const limits = new StreamLimits(
    1_000,
    () => thread.streamsMax,
    () => instant(thread.now),
  );
  const connect = () => {
    const self = {
      count: 0,
      staying: 0,
      acknowledges: true,
      sent: [] as number[],
      streams: () => self.count,
      stayingStreams: () => self.staying,
      limitStreams: (limit: number) => self.acknowledges && self.sent.push(limit) > 0,
      /** Opens as many of these streams as its limit allows. */
      open(streams: number) {
        for (let left = streams; left > 0 && self.count < (self.sent.at(-1) ?? 1_000); left -= 1) {
          self.count += 1;
          limits.opened(self);
        }
      },
      closeAll() {
        for (; self.count > self.staying; self.count -= 1) limits.closed();
      },
    };
    limits.connected();
    return self;
  };
  const pass = (ms: number): void => {
    thread.now += ms;
    limits.check();
  };
  return { thread, pass, busy: connect(), other: connect() };
}

test("a connection may use all streams that the thread has memory for, again and again", () => {
  const { busy, pass } = newThread();
  for (let round = 0; round < 3; round += 1) {
    busy.open(400);
    busy.closeAll();
    pass(100);
  }
  assert.equal(busy.sent, []);
});

test("beyond that, a connection is limited once it has its share, and a quiet one is not", () => {
  const { busy, other } = newThread();
  busy.open(1_000);
  other.open(49);
  assert.equal([busy.count, busy.sent, other.sent], [401, [50], []]);
  other.open(1_000);
  assert.equal([other.count, other.sent], [50, [50]]);
});

test("waiting requests never take all streams of a limited connection", () => {
  const { busy, other, pass } = newThread();
  busy.open(1_000);
  other.open(1_000);
  other.staying = 50;
  pass(100);
  other.open(1);
  assert.equal([other.count, other.sent], [51, [50, 100]]);
});

test("the limit stays while the connection reaches it, and ends 10 s afterwards", () => {
  const { busy, pass } = newThread();
  for (let round = 0; round < 3; round += 1) {
    busy.open(1_000);
    busy.closeAll();
    pass(9_000);
  }
  assert.equal(busy.sent, [50]);
  pass(1_000);
  assert.equal(busy.sent, [50, 1_000]);
});

test("a limit that could not be sent is sent later", () => {
  const { busy, pass } = newThread();
  busy.open(1_000);
  busy.acknowledges = false;
  pass(10_000);
  busy.acknowledges = true;
  pass(100);
  assert.equal(busy.sent, [50, 1_000]);
});

test("when memory becomes short, the limit falls again, but only by half or more", () => {
  const { thread, busy, other } = newThread();
  busy.open(1_000);
  for (const streamsMax of [400, 300, 200]) {
    thread.streamsMax = streamsMax;
    other.open(1_000);
    other.closeAll();
  }
  assert.equal(other.sent, [50, 25]);
});

test.run();
