// Slow is not dead: the keeper on virtual time, against nodes that respond late or never.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { reserveMs } from "../../src/cli/run/deadline.ts";
import type { ConnectOptions, LockOptions } from "../../src/client/api/options.ts";
import { settingOf } from "../../src/client/arguments/setting.ts";
import { demandsOf, specOf } from "../../src/client/arguments/validation.ts";
import { receive } from "../../src/client/keeper/receive.ts";
import { type Effect, type Inbox, type Keeper, startKeeper, type ToStream } from "../../src/client/keeper/state.ts";
import type { ClientPayload, ServerPayload } from "../../src/client/threads/messages.ts";

const test = suite("slow and silent nodes");

const never = Number.POSITIVE_INFINITY;
/** Where each timer expires in its range. */
const jitters = [0, 0.5, 1];

/** The id of a lease is its ttl. */
const leaseOf = (ttlMs: bigint) => ({ leaseId: ttlMs, ttlMs, usableMs: (ttlMs * 99n) / 100n - 50n });

function responseTo({ $case, value }: ClientPayload): ServerPayload | null {
  switch ($case) {
    case "hello": {
      const lease = value.withoutLease ? undefined : leaseOf(value.open?.ttlMs ?? value.leaseId);
      return { $case: "welcome", value: { lease, nodeId: "a", revision: 1n } };
    }
    case "openLease":
      return { $case: "leaseOpened", value: leaseOf(value.ttlMs) };
    case "renew":
      return { $case: "renewed", value: leaseOf(value.leaseId) };
    case "acquire":
      return { $case: "acquired", value: { result: { $case: "granted", value: { ...leaseOf(0n), token: 1n } } } };
    case "ping":
      return { $case: "pong", value: {} };
    default:
      return null;
  }
}

/** A client that asks for one lock, if it has a lease. */
class Scene {
  readonly keeper: Keeper;
  readonly streams: number[] = [];
  /** What the program learns, without repetitions. `stopped`: only its reserve is left. */
  readonly news: string[] = [];
  /** The times that the service takes, by the number of the connection. */
  acceptMs = (_connection: number): number => 1;
  responseMs = (_connection: number, _kind: string): number => 1;
  readonly #jitter: number;
  readonly #due = new Map<unknown, { readonly at: number; readonly message: Inbox }>();
  #stopAt = never;
  #now = 0;

  constructor(endpoints: string, { client, lock = {} }: User, jitter: number) {
    this.keeper = startKeeper({ ...settingOf(endpoints, client), incarnation: "i" });
    this.#jitter = jitter;
    this.send(0, { type: "start" });
    if (client.lease !== false) this.send(0, { type: "acquire", call: 1, spec: specOf(demandsOf("a"), lock, "") });
  }

  send(delayMs: number, message: Inbox, key: unknown = message): void {
    if (delayMs < never) this.#due.set(key, { at: this.#now + delayMs, message });
  }

  pass(spanMs: number): this {
    const endAt = this.#now + spanMs;
    for (;;) {
      const [key, { at, message }] = [...this.#due].reduce((a, b) => (b[1].at < a[1].at ? b : a));
      this.#now = Math.min(at, endAt);
      if (this.#now >= this.#stopAt) this.#note("stopped");
      if (at > endAt) return this;
      this.#due.delete(key);
      for (const effect of receive(this.keeper, message, at)) this.#perform(effect);
    }
  }

  assertKept(): void {
    assert.equal(
      this.news.filter((each) => !each.endsWith("connected")),
      ["granted"],
      `ttl ${this.keeper.config.ttlMs}, jitter ${this.#jitter}`,
    );
  }

  #note(news: string): void {
    if (this.news.at(-1) !== news) this.news.push(news);
  }

  #perform(effect: Effect): void {
    if (effect.type !== "send") {
      const key = `${effect.timer} ${effect.id}`;
      if (effect.type === "cancelTimer") return void this.#due.delete(key);
      return this.send(effect.min + this.#jitter * (effect.max - effect.min), { ...effect, type: "timeout" }, key);
    }
    if (effect.to === "stream") return this.#serve(effect.message);
    const { message } = effect;
    if ("lease" in message) this.#stopAt = message.lease.deadline - this.keeper.config.reserveMs;
    if (message.type !== "leaseChanged") this.#note(message.type);
  }

  #serve(sent: ToStream): void {
    const { stream } = sent;
    if (sent.type === "open") this.send(this.acceptMs(this.streams.push(stream) - 1), { type: "accepted", stream });
    if (sent.type === "close") {
      for (const [key, { message }] of this.#due)
        if ("stream" in message && message.stream === stream) this.#due.delete(key);
    }
    if (sent.type !== "write") return;
    const message = responseTo(sent.message.message as ClientPayload);
    if (message === null) return;
    const delayMs = this.responseMs(this.streams.indexOf(stream), message.$case);
    this.send(delayMs, { type: "received", stream, message: { id: sent.message.id, message } });
  }
}

interface User {
  readonly client: ConnectOptions;
  readonly lock?: LockOptions;
}

const ttls = [1_000, 2_000, 10_000, 30_000, 300_000, 3_600_000];
/** The argument is the shortest ttl of the client. */
const users: Readonly<Record<string, (ttlMs: number) => User>> = {
  "the lease of the session": (ttlMs) => ({ client: { ttlMs } }),
  "a shorter lease": (ttlMs) => ({ client: { ttlMs: 3 * ttlMs }, lock: { ttlMs } }),
  "a longer lease": (ttlMs) => ({ client: { ttlMs }, lock: { ttlMs: 1.3 * ttlMs } }),
  "lockmgr run": (ttlMs) => ({ client: { ttlMs, reserveMs: reserveMs(ttlMs, ttlMs < 10_000 ? 100 : 5_000) } }),
};

for (const [name, userOf] of Object.entries(users)) {
  const scenes = (endpoints: string) =>
    ttls.flatMap((ttlMs) => jitters.map((jitter) => ({ ttlMs, scene: new Scene(endpoints, userOf(ttlMs), jitter) })));

  test(`a lock under ${name} is kept if every response takes a quarter of the ttl`, () => {
    for (const { ttlMs, scene } of [...scenes("a:1"), ...scenes("a:1,b:1,c:1")]) {
      scene.pass(100).responseMs = () => ttlMs / 4;
      scene.pass(Math.min(10 * ttlMs, ttlMs + 1e6)).assertKept();
    }
  });

  test(`a lock under ${name} is kept behind one address whose next six connections are silent, accepted or not`, () => {
    for (const acceptMs of [1, never]) {
      for (const { ttlMs, scene } of scenes("a:1")) {
        scene.pass(100).responseMs = (connection) => (connection <= 6 ? never : 1);
        scene.acceptMs = (connection) => (connection <= 6 ? acceptMs : 1);
        scene.pass(1.5 * ttlMs).assertKept();
      }
    }
  });
}

test("a service that is slow from the start grants a lock, which outlasts the end of the session", () => {
  for (const ttlMs of ttls) {
    const scene = new Scene("a:1", { client: { ttlMs } }, 1);
    scene.responseMs = () => ttlMs / 4;
    const [stream = 0] = scene.pass(1.2 * ttlMs).streams;
    scene.send(0, { type: "broken", stream, error: { code: 14, message: "connection reset", reason: "" } });
    scene.pass(3 * ttlMs).assertKept();
  }
});

test("a client that reconnects to slow nodes dials once, and a silent node among them costs no lock (C5, C8)", () => {
  for (const silent of [0, 1]) {
    const scene = new Scene("a:1,b:1,c:1", { client: {} }, 0).pass(100);
    scene.acceptMs = (connection) => (connection <= silent ? never : 1_500);
    scene.responseMs = (_, kind) => (kind === "welcome" ? 2_000 : 1);
    const error = { code: 14, message: "connection reset", reason: "" };
    scene.send(0, { type: "broken", stream: scene.streams[0] ?? 0, error });
    scene.pass(20_000).assertKept();
    if (silent === 0) assert.is(scene.streams.length, 2);
  }
});

test("welcomes alone keep a lock, and nothing else does when they end (L2)", () => {
  const scene = new Scene("a:1", { client: {} }, 1).pass(100);
  scene.responseMs = (_, kind) => (kind === "welcome" ? 1_000 : never);
  scene.pass(60_000).assertKept();
  scene.responseMs = () => never;
  assert.ok(scene.pass(10_000).news.includes("lost"));
});

for (const lease of [true, false]) {
  test(`a slow session ${lease ? "with" : "without"} a lease stays, a silent one is replaced, each after one search`, () => {
    for (const [firstMs, winner] of [
      [3_000, 0],
      [never, 1],
    ] as const) {
      const scene = new Scene("a:1", { client: { lease } }, 1).pass(100);
      scene.news.length = 0;
      scene.responseMs = (connection) => (connection === 0 ? firstMs : 1_400);
      const {
        news,
        streams,
        keeper: { session },
      } = scene.pass(60_000);
      assert.equal([news, streams.length], [["disconnected", "connected"], 2]);
      assert.is(session.type === "up" && session.stream, streams[winner]);
    }
  });
}

test("a connection may take longer than the ttl", () => {
  const scene = new Scene("a:1", { client: { ttlMs: 1_000 } }, 1);
  scene.acceptMs = () => 20_000;
  scene.pass(25_000).assertKept();
});

test.run();
