// Watches and elections deliver every event exactly once, also across reconnects.

import * as assert from "uvu/assert";
import { connect, type LockError } from "../../src/client/index.ts";
import { type Event, EventKind } from "../../src/transport/generated/lockmgr/v1/types.ts";
import { suite } from "../support/suite.ts";
import { blank, type FakeService, rejection, withFake } from "./fake-service.ts";
import { patient } from "./time.ts";
import { withClient } from "./with-client.ts";

const test = suite("watching");

const eventOf = (kind: EventKind, token: number, revision: number, text = ""): Partial<Event> => ({
  kind,
  lock: "a",
  token: BigInt(token),
  revision: BigInt(revision),
  owner: `owner-${token}`,
  text,
});
const { EVENT_KIND_GRANTED: granted, EVENT_KIND_RELEASED: released, EVENT_KIND_PROCLAIMED: proclaimed } = EventKind;
const watchesOf = (fake: FakeService) => fake.requestsOf("watch").map(({ afterRevision }) => Number(afterRevision));

test("events arrive in order, with the revision to resume after", () =>
  withClient(async (client, fake) => {
    const events = client.watch({ prefix: "" })[Symbol.asyncIterator]();
    const first = events.next();
    await fake.until(({ $case }) => $case === "watch");
    fake.sendWatchEvents([eventOf(granted, 1, 5), eventOf(released, 1, 6), eventOf(granted, 2, 6)], 6);
    const received = [await first, await events.next(), await events.next()].map(({ value }) => value);
    assert.equal(
      received.map(({ kind, token, resumeAfter }) => [kind, token, resumeAfter]),
      [
        ["granted", 1, 5],
        ["released", 1, 5],
        ["granted", 2, 6],
      ],
    );
    await events.return?.();
    await fake.until(({ $case }) => $case === "forget");
  }));

test("a change between the initial grants is no place to resume", () =>
  withClient(async (client, fake) => {
    const present = EventKind.EVENT_KIND_PRESENT;
    const page = [eventOf(present, 1, 5), eventOf(released, 1, 6), eventOf(present, 2, 7)];
    fake.rule = (request, reply) => {
      if (request.$case !== "watch") return false;
      reply({ $case: "events", value: { events: page.map((event) => ({ ...blank, ...event })), revision: 7n } });
      return true;
    };
    const events = client.watch({ prefix: "" })[Symbol.asyncIterator]();
    const received = [await events.next(), await events.next(), await events.next()];
    assert.equal(
      received.map(({ value }) => value.resumeAfter),
      [0, 0, 7],
    );
    await events.return?.();
  }));

test("an event of an incomplete revision is delivered again after a resume", () =>
  withClient(async (client, fake) => {
    const events = client.watch({ lock: "a" }, { afterRevision: 4 })[Symbol.asyncIterator]();
    const first = events.next();
    await fake.until(({ $case }) => $case === "watch");
    fake.sendWatchEvents([eventOf(granted, 1, 7)], 6);
    assert.is((await first).value.resumeAfter, 6);
    await events.return?.();
    assert.equal(watchesOf(fake), [4]);
  }));

test("after a reconnect a watch resumes after the last event", () =>
  withClient(async (client, fake) => {
    const events = client.watch({ prefix: "" })[Symbol.asyncIterator]();
    const first = events.next();
    await fake.until(({ $case }) => $case === "watch");
    fake.sendWatchEvents([eventOf(granted, 1, 5)], 8);
    await first;
    const second = events.next();
    fake.breakStreams();
    await fake.until((request) => request.$case === "watch" && request.value.afterRevision === 8n);
    fake.sendWatchEvents([eventOf(released, 1, 9)], 9);
    assert.is((await second).value.kind, "released");
    assert.equal(watchesOf(fake), [0, 8]);
    await events.return?.();
  }));

const interruptions = {
  "a revision": {
    afterRevision: 4,
    attempts: [
      [{ tokens: [1, 2], revision: 6 }],
      [{ tokens: [1], revision: 6 }],
      [
        { tokens: [1], revision: 6 },
        { tokens: [2, 3], revision: 7 },
      ],
    ],
  },
  "the initial grants": {
    afterRevision: 0,
    attempts: [
      [{ tokens: [9, 1], revision: 0 }],
      [
        { tokens: [1, 2], revision: 0 },
        { tokens: [3], revision: 7 },
      ],
    ],
  },
};
for (const [where, { afterRevision, attempts }] of Object.entries(interruptions)) {
  test(`a watch that is interrupted inside ${where} repeats no event`, () =>
    withClient(async (client, fake) => {
      const kind = afterRevision === 0 ? EventKind.EVENT_KIND_PRESENT : granted;
      let attempt = 0;
      fake.rule = (request, reply) => {
        if (request.$case !== "watch") return false;
        for (const { tokens, revision } of attempts[attempt++] ?? []) {
          const events = tokens.map((token) => ({ ...blank, ...eventOf(kind, token, 7) }));
          reply({ $case: "events", value: { events, revision: BigInt(revision) } });
        }
        if (attempt < attempts.length) reply({ $case: "error", value: { code: 14, message: "", reason: "no-leader" } });
        return true;
      };
      const tokens: number[] = [];
      for await (const { token } of client.watch({ prefix: "" }, { afterRevision })) {
        tokens.push(token);
        if (token === 3) break;
      }
      assert.equal(tokens, [1, 2, 3]);
    }));
}

test("a watch that the service ended for reading too slowly resumes after the last event", () =>
  withClient(async (client, fake) => {
    let times = 0;
    fake.rule = (request, reply) => {
      if (request.$case !== "watch" || ++times > 1) return false;
      reply({ $case: "events", value: { events: [{ ...blank, ...eventOf(granted, 1, 5) }], revision: 5n } });
      reply({ $case: "error", value: { code: 8, message: "go on behind 5", reason: "unread" } });
      return true;
    };
    const events = client.watch({ prefix: "" })[Symbol.asyncIterator]();
    assert.is((await events.next()).value.token, 1);
    const second = events.next();
    await fake.until((request) => request.$case === "watch" && request.value.afterRevision === 5n);
    fake.sendWatchEvents([eventOf(released, 1, 6)], 6);
    assert.is((await second).value.kind, "released");
    await events.return?.();
  }));

test("a watch fails with REVISION_GONE if the service no longer has the events", () =>
  withClient(async (client, fake) => {
    fake.rule = (request, reply) => {
      if (request.$case !== "watch") return false;
      reply({ $case: "error", value: { code: 11, message: "start again", reason: "revision-gone" } });
      return true;
    };
    const error = await rejection(client.watch({ prefix: "" }, { afterRevision: 3 })[Symbol.asyncIterator]().next());
    assert.is((error as LockError).code, "REVISION_GONE");
  }));

test("a watch stops while the program does not read, and no event is lost", () =>
  withClient(async (client, fake) => {
    const events = client.watch({ prefix: "" })[Symbol.asyncIterator]();
    const first = events.next();
    await fake.until(({ $case }) => $case === "watch");
    const many = Array.from({ length: 10_002 }, (_, place) => eventOf(granted, place + 1, place + 1));
    fake.sendWatchEvents(many, 10_002);
    await first;
    await fake.until(({ $case }) => $case === "forget");
    for (let token = 2; token <= 10_002; token += 1) assert.is((await events.next()).value.token, token);
    const next = events.next();
    await fake.until((request) => request.$case === "watch" && request.value.afterRevision === 10_002n);
    fake.sendWatchEvents([eventOf(released, 10_002, 10_003)], 10_003);
    assert.is((await next).value.kind, "released");
    await events.return?.();
  }));

test("the current holders are delivered once, even if they exceed the buffer", () =>
  withClient(async (client, fake) => {
    const events = client.watch({ prefix: "" })[Symbol.asyncIterator]();
    const first = events.next();
    await fake.until(({ $case }) => $case === "watch");
    const present = (from: number) =>
      Array.from({ length: 6_000 }, (_, place) => eventOf(EventKind.EVENT_KIND_PRESENT, from + place, 9));
    fake.sendWatchEvents(present(1), 0);
    await first;
    fake.sendWatchEvents(present(6_001), 0);
    fake.sendWatchEvents(present(12_001), 9);
    // The response to this call arrives after the events, so all of them are buffered now.
    await client.check("a");
    for (let token = 2; token <= 18_000; token += 1) assert.is((await events.next()).value.token, token);
    const next = events.next();
    await fake.until((request) => request.$case === "watch" && request.value.afterRevision === 9n);
    fake.sendWatchEvents([eventOf(released, 18_000, 10)], 10);
    assert.is((await next).value.kind, "released");
    assert.equal(watchesOf(fake), [0, 9]);
    await events.return?.();
  }));

test("a watch ends with ABORTED by its signal, and without an error when the client is closed", () =>
  withFake(async (fake) => {
    const client = await connect(fake.endpoint, patient);
    const controller = new AbortController();
    const first = rejection(client.watch({ prefix: "" }, { signal: controller.signal })[Symbol.asyncIterator]().next());
    const second = client.watch({ prefix: "" })[Symbol.asyncIterator]().next();
    controller.abort("enough");
    const error = (await first) as LockError;
    assert.equal([error.code, error.cause], ["ABORTED", "enough"]);
    await client.close();
    assert.is((await second).done, true);
  }));

test("onBegun is called once, with the revision at which the watch starts", () =>
  withClient(async (client, fake) => {
    const begun: number[] = [];
    const received = new Promise<void>((resolve) => {
      const onBegun = (revision: number) => resolve(void begun.push(revision));
      void client.watch({ prefix: "" }, { afterRevision: 7, onBegun })[Symbol.asyncIterator]().next();
    });
    await received;
    fake.breakStreams();
    await fake.until((request) => request.$case === "watch" && fake.requestsOf("watch").length === 2);
    await client.check("a");
    assert.equal(begun, [7]);
  }));

test("`return` ends a loop that waits for an event", () =>
  withClient(async (client, fake) => {
    for (const loop of [client.watch({ prefix: "" }), client.observe("b", { afterRevision: 1 })]) {
      const events = loop[Symbol.asyncIterator]();
      const next = events.next();
      await fake.until(({ $case }) => $case === "watch");
      assert.equal(await events.return?.(), { done: true, value: undefined });
      assert.is((await next).done, true);
    }
    await client.check("a");
    assert.is(fake.requestsOf("forget").length, 2);
  }));

test("an invalid filter is rejected, and does not affect held locks", () =>
  withClient(async (client) => {
    const lock = await client.acquire("a");
    for (const filter of [{}, { prefix: 5 }, { leaseId: "x" }]) {
      const error = await rejection(Promise.resolve().then(() => client.watch(filter as never)));
      assert.is((error as LockError).code, "INVALID");
    }
    assert.is(((await rejection(client.list({ prefix: 5 as never }))) as LockError).code, "INVALID");
    assert.is(await lock.release(), "released");
  }));

test("watch throws CLOSED on a closed client", () =>
  withFake(async (fake) => {
    const client = await connect(fake.endpoint, patient);
    await client.close();
    const error = await rejection(Promise.resolve().then(() => client.watch({ prefix: "" })));
    assert.is((error as LockError).code, "CLOSED");
  }));

test("observe yields the current leader first, and then every change", () =>
  withClient(async (client, fake) => {
    const leaders = client.observe("a")[Symbol.asyncIterator]();
    const next = async () => {
      const { value } = await leaders.next();
      return value === null ? null : (value as { value: string }).value;
    };
    assert.is(await next(), null);
    const received = [next(), next(), next(), next()];
    fake.sendWatchEvents([eventOf(granted, 1, 2, "one")], 2);
    fake.sendWatchEvents([eventOf(proclaimed, 1, 3, "uno")], 3);
    // Events of one revision are reported as one change.
    fake.sendWatchEvents([eventOf(released, 1, 4), eventOf(granted, 2, 4, "two")], 4);
    fake.sendWatchEvents([eventOf(released, 2, 5)], 5);
    assert.equal(await Promise.all(received), ["one", "uno", "two", null]);
    await leaders.return?.();
  }));

test("observe yields no vacancy if a page ends inside a handover, and asks again if the rest does not come", () =>
  withClient(async (client, fake) => {
    const leaders = client.observe("a")[Symbol.asyncIterator]();
    const next = async () => (await leaders.next()).value?.value;
    assert.is(await next(), undefined);
    fake.sendWatchEvents([eventOf(granted, 1, 2, "one"), eventOf(released, 1, 4)], 3);
    fake.sendWatchEvents([eventOf(granted, 2, 4, "two"), eventOf(released, 2, 5)], 4);
    assert.equal([await next(), await next()], ["one", "two"]);
    const last = leaders.next();
    await fake.until((request) => request.$case === "watch" && request.value.afterRevision === 4n);
    fake.sendWatchEvents([eventOf(released, 2, 5)], 5);
    assert.is((await last).value, null);
    await leaders.return?.();
  }));

test("an observer that waits for the current leader outlasts the request timeout, and `return` ends it", () =>
  withClient(
    async (client, fake) => {
      let isStalled = true;
      const stalled: (() => void)[] = [];
      fake.rule = ({ $case }, _reply, proceed) => $case === "check" && isStalled && stalled.push(proceed) > 0;
      const start = async (lock: string) => {
        const leaders = client.observe(lock)[Symbol.asyncIterator]();
        const first = leaders.next();
        await Promise.race([first, fake.until((request) => request.$case === "check" && request.value.lock === lock)]);
        return { leaders, first };
      };
      const [kept, ended] = [await start("a"), await start("b")];
      const outcomes = Promise.all([kept.first, ended.first]);
      // This call has begun later, so its timeout shows that the time has passed for the observers, too.
      await Promise.race([outcomes, rejection(client.check("later"))]);
      await ended.leaders.return?.();
      isStalled = false;
      for (const proceed of stalled) proceed();
      assert.equal(await outcomes, [
        { done: false, value: null },
        { done: true, value: undefined },
      ]);
    },
    { ...patient, requestTimeoutMs: 50 },
  ));

test("a leader can change its value, and resign", () =>
  withClient(async (client, fake) => {
    const leadership = await client.elect("a", { value: "one" });
    assert.is(fake.requestsOf("acquire")[0]?.metadata, "one");
    await leadership.proclaim("two");
    assert.equal([leadership.value, fake.requestsOf("proclaim")[0]?.metadata], ["two", "two"]);
    assert.is(await leadership.resign(), "released");
    assert.is(fake.holders.size, 0);
  }));

test("elect calls onQueued, and passes priority and context on", () =>
  withClient(async (client, fake) => {
    const leadership = await client.elect("a");
    let onQueued: () => void = () => undefined;
    const started = new Promise<void>((resolve) => {
      onQueued = resolve;
    });
    const second = client.elect("a", { priority: 3, context: "second", onQueued: () => onQueued() });
    await started;
    const { priority, context } = fake.requestsOf("acquire")[1] ?? {};
    assert.equal([priority, context], [3, "second"]);
    await leadership.resign();
    assert.is(await (await second).resign(), "released");
  }));

test.run();
