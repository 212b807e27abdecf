import assert from "node:assert/strict";
import { suite } from "uvu";
import { LineQueue, newQueueMemory, queueBytes, stalledSteps } from "../../../src/host/line-queue.ts";

const test = suite("host/line-queue");
const lineBytes = queueBytes / 16;
const lines = Array.from({ length: 40 }, (_, number) => `${String(number).padEnd(lineBytes - 1, ".")}\n`);

/** Two threads and a reader, which makes room for a part of a line after every `period` sleeps. */
function scene(period: number) {
  const [reader, memory] = [{ room: 100, text: "", sleeps: 0 }, newQueueMemory()];
  const sink = {
    write: (bytes: Buffer) => {
      const taken = bytes.subarray(0, reader.room);
      reader.room -= taken.length;
      reader.text += taken;
      return taken.length;
    },
    sleep: () => {
      if (++reader.sleeps % period === 0) reader.room += 60_000;
    },
  };
  const queues = [new LineQueue(memory, sink), new LineQueue(memory, sink)] as const;
  const add = (line: string, thread = 0) => queues[thread % 2]?.add(Buffer.from(line));
  return { reader, add, flush: () => queues[0].flush() };
}

test("a slow reader gets all lines of all threads, whole and in order", () => {
  const { reader, add, flush } = scene(stalledSteps - 1);
  assert.ok(lines.every(add));
  flush();
  assert.ok(reader.text === lines.join(""));
});

test("a stalled reader costs one wait, and then whole lines until it reads again", () => {
  const { reader, add, flush } = scene(Number.POSITIVE_INFINITY);
  const kept = lines.filter(add);
  flush();
  assert.deepEqual([kept.length, reader.sleeps], [16, stalledSteps]);
  reader.room = 2 * queueBytes;
  add("again\n");
  assert.ok(reader.text === `${kept.join("")}again\n`);
});

test("the exit waits a limited time, for a stalled reader and for a very slow one", () => {
  for (const [period, sleeps] of [
    [Number.POSITIVE_INFINITY, 200],
    [150, 2_000],
  ] as const) {
    const { reader, add, flush } = scene(period);
    assert.ok(lines.slice(0, 16).every(add));
    flush();
    assert.equal(reader.sleeps, sleeps);
  }
});

test.run();
