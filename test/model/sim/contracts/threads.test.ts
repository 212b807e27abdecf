// Compares real threads, mailboxes and timers with what the simulator assumes. Messages on a channel arrive once and in
// order, however many there are and however they are batched. A timer expires once, not early, and not at all if it was
// set again or cancelled before.

import { MessageChannel } from "node:worker_threads";
import { pino } from "pino";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { send, setTimer } from "../../../../src/actors/core/actor.ts";
import { type Instant, instant, logIndex, type Millis, millis } from "../../../../src/actors/core/scalars.ts";
import { emptySlice } from "../../../../src/actors/formats/records.ts";
import { newBatchTimes } from "../../../../src/host/batch-times.ts";
import { channelCodecs } from "../../../../src/host/codec/channels.ts";
import { integer } from "../../../../src/host/codec/schema.ts";
import { openOutbox, type Post, takeMessages } from "../../../../src/host/outbox.ts";
import { type ActorRegistry, type Failure, hostThread, ioActor, pureActor } from "../../../../src/host/thread.ts";
import { type Clockwork, createTimers } from "../../../../src/host/timers.ts";
import { toySettings } from "../../../server/host/toy-settings.ts";
import { createRandom, type Random } from "../plans/random.ts";

const test = suite("sim/contracts/threads");

const seeds = Array.from({ length: 20 }, (_, at) => at + 1);
const names = ["election", "heartbeat", "append"] as const;
type Name = (typeof names)[number];

/**
 * A clock that the test advances. Alarms ring late at times, and also too early, as with spans beyond the limit of a
 * real timer.
 */
function handClock(random: Random) {
  let time = 0;
  const alarms = new Map<object, { at: number; ring: () => void }>();
  const clockwork: Clockwork = {
    now: (): Instant => instant(time),
    random: () => random.next(),
    alarm: (span: Millis, ring) => {
      const key = {};
      const jitter = random.chance(0.2) ? -random.below(span + 1) : random.below(3);
      alarms.set(key, { at: time + Math.max(0, span + jitter), ring });
      return () => alarms.delete(key);
    },
  };
  const moveTo = (target: number): void => {
    for (;;) {
      const [next] = [...alarms].filter(([, { at }]) => at <= target).sort(([, a], [, b]) => a.at - b.at);
      if (next === undefined) break;
      alarms.delete(next[0]);
      time = Math.max(time, next[1].at);
      next[1].ring();
    }
    time = target;
  };
  return { clockwork, moveTo, now: () => time, open: () => alarms.size };
}

for (const seed of seeds) {
  test(`timers expire once, never early, and not after they were cancelled (seed ${seed})`, () => {
    const random = createRandom(seed, "timers");
    const { clockwork, moveTo, now, open } = handClock(random);
    /** The earliest and the latest expiry of each timer; null if it is not set. */
    const due = new Map<Name, { min: number; max: number } | null>();
    /** Expiry messages that have not been read. */
    const unread: Name[] = [];
    const timers = createTimers<Name>(clockwork, (name) => unread.push(name));
    const readAll = (): void => {
      for (const name of unread.splice(0)) {
        const set = due.get(name) ?? null;
        const lateBy = timers.take(name);
        if (lateBy === null) {
          assert.ok(set === null || now() < set.max, `${name} is due but does not expire`);
          continue;
        }
        assert.ok(set !== null, `${name} expires although it is not set`);
        assert.ok(set !== null && now() >= set.min, `${name} expires at ${now()}, before ${set?.min}`);
        assert.ok(set !== null && lateBy <= now() - set.min && lateBy >= now() - set.max, `${name} is ${lateBy} late`);
        due.set(name, null);
      }
    };
    for (let step = 0; step < 400; step += 1) {
      const name = random.pick(names);
      switch (random.below(5)) {
        case 0:
        case 1: {
          const min = random.pick([0, 1, 50, 500, 2 ** 31 + 5]);
          const max = min + random.pick([0, 0, 40]);
          timers.set(name, { min: millis(min), max: millis(max) });
          due.set(name, { min: now() + min, max: now() + max });
          break;
        }
        case 2:
          timers.cancel(name);
          due.set(name, null);
          break;
        case 3:
          readAll();
          break;
        default:
          moveTo(now() + random.pick([1, 10, 49, 50, 1000]));
      }
    }
    // An alarm may ring too early any number of times. Every timer expires in the end.
    for (let span = 0; span < 100; span += 1) {
      moveTo(now() + 100);
      readAll();
    }
    moveTo(now() + 2 ** 33);
    readAll();
    for (const [name, set] of due) assert.is(set, null, `${name} never expires`);
    timers.set("append", { min: millis(5), max: millis(5) });
    timers.close();
    assert.is(open(), 0, "timers that are closed leave no alarm behind");
  });

  test(`messages between threads arrive once and in order, however they are batched (seed ${seed})`, async () => {
    const random = createRandom(seed, "mailboxes");
    const channels = [0, 1, 2].map(() => new MessageChannel());
    const outbox = openOutbox();
    const heard: number[][] = channels.map(() => []);
    const posts: Post<number>[] = channels.map(({ port1 }) => outbox.open(port1, integer));
    for (const [at, { port2 }] of channels.entries()) {
      takeMessages<number>({ port: port2, codec: integer }, (messages) => heard[at]?.push(...messages));
    }
    const written = channels.map(() => 0);
    for (let turn = 0; turn < 20; turn += 1) {
      const messages = random.pick([0, 1, 5, 50, 3000]);
      for (let message = 0; message < messages; message += 1) {
        const at = random.below(channels.length);
        posts[at]?.(written[at] as number);
        (written[at] as number) += 1;
      }
      if (random.chance(0.2)) outbox.flush();
      if (random.chance(0.5)) await new Promise(setImmediate);
    }
    while (heard.some((messages, at) => messages.length < (written[at] as number))) await new Promise(setImmediate);
    await new Promise(setImmediate);
    for (const [at, messages] of heard.entries()) assert.ok(isCounting(messages, written[at] as number));
    for (const { port1 } of channels) port1.close();
  });

  test(`an actor receives its messages once and in order, from its own thread and from others (seed ${seed})`, async () => {
    const random = createRandom(seed, "threads");
    const here = 2000 + random.below(9000);
    const elsewhere = 2000 + random.below(9000);
    const heard: { here: number[]; elsewhere: number[] } = { here: [], elsewhere: [] };
    const failures: Failure[] = [];
    const toStorage = new MessageChannel();
    const toLock = new MessageChannel();
    let opened: () => void = () => undefined;
    const opening = new Promise<void>((resolve) => {
      opened = resolve;
    });
    /** The messages of lock come from this thread, those of raft from another one. */
    const storage = ioActor<"storage">(async () => {
      await opening;
      return {
        receive: (message) => {
          if (message.type === "compact") heard.elsewhere.push(message.through);
          if (message.type === "snapshotTaken") heard.here.push(message.slice.slice);
        },
        inspect: () => ({}),
        stop: async () => undefined,
      };
    });
    const slice = (at: number) => ({ type: "snapshotTaken", slice: { slice: at } }) as never;
    let said = 0;
    const lock = pureActor<"lock", null>({
      start: () => null,
      receive: () => {
        const messages = Math.min(random.pick([0, 1, 7, 700]), here - said);
        return Array.from({ length: messages }, () => send("storage", slice(said++)));
      },
      inspect: () => ({}),
    });
    const idle = async () => pureActor<"region", null>({ start: () => null, receive: () => [], inspect: () => ({}) });
    const others = Object.fromEntries(
      ["clients", "gateway", "peers", "raft", "lease", "region", "founding"].map((name) => [name, idle]),
    );
    const thread = hostThread({
      registry: { ...others, storage: async () => storage, lock: async () => lock } as unknown as ActorRegistry,
      settings: toySettings(),
      actors: ["lock", "storage"],
      instance: 0,
      channels: [
        { from: "raft", to: "storage", isSender: false, port: toStorage.port2 },
        { from: "raft", to: "lock", isSender: false, port: toLock.port2 },
      ],
      clockwork: { now: () => instant(0), random: () => 0, alarm: () => () => undefined },
      log: pino({ enabled: false }),
      fail: (failure) => failures.push(failure),
      inspectNode: async () => ({}),
      nodeStarted: async () => undefined,
      setLogLevel: async () => undefined,
      batchTimes: newBatchTimes(),
    });
    const started = thread.start();
    await new Promise(setImmediate);
    const outbox = openOutbox();
    const tellStorage = outbox.open(toStorage.port1, channelCodecs.raft.storage);
    const tellLock = outbox.open(toLock.port1, channelCodecs.raft.lock);
    for (let at = 0; at < elsewhere; at += 1) tellStorage({ type: "compact", through: logIndex(at) });
    for (let at = 0; at < 3000; at += 1) tellLock({ type: "takeSnapshot" });
    await new Promise(setImmediate);
    opened();
    await started;
    while ((heard.elsewhere.length < elsewhere || heard.here.length < here) && failures.length === 0) {
      await new Promise(setImmediate);
    }
    assert.equal(failures, []);
    assert.ok(isCounting(heard.elsewhere, elsewhere), "messages from another thread");
    assert.ok(isCounting(heard.here, here), "messages of this thread");
    toStorage.port1.close();
    toLock.port1.close();
  });
}

test("an actor that was stopped receives no pending timeout", async () => {
  const { clockwork, moveTo, open } = handClock(createRandom(1, "ended"));
  const heard: string[] = [];
  const raft = pureActor<"raft", null>({
    start: () => null,
    receive: (_, { type }) => {
      heard.push(type);
      return [setTimer("election", millis(100))];
    },
    inspect: () => ({}),
  });
  const channel = new MessageChannel();
  const thread = hostThread({
    registry: { raft: async () => raft } as unknown as ActorRegistry,
    settings: toySettings(),
    actors: ["raft"],
    instance: 0,
    channels: [{ from: "storage", to: "raft", isSender: false, port: channel.port2 }],
    clockwork,
    log: pino({ enabled: false }),
    fail: ({ error }) => assert.unreachable(String(error)),
    inspectNode: async () => ({}),
    nodeStarted: async () => undefined,
    setLogLevel: async () => undefined,
    batchTimes: newBatchTimes(),
  });
  await thread.start();
  const outbox = openOutbox();
  outbox.open(channel.port1, channelCodecs.storage.raft)({ type: "snapshotSaved", position: emptySlice.position });
  while (heard.length === 0) await new Promise(setImmediate);
  assert.is(open(), 1);
  await thread.stop("raft");
  assert.is(open(), 0);
  moveTo(1000);
  assert.equal(heard, ["snapshotSaved"]);
  channel.port1.close();
});

const isCounting = (messages: readonly number[], count: number): boolean =>
  messages.length === count && messages.every((message, at) => message === at);

test.run();
