// How the keeper chooses among the addresses of its endpoints.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { settingOf } from "../../src/client/arguments/setting.ts";
import { stillResolving } from "../../src/client/keeper/errors.ts";
import { receive } from "../../src/client/keeper/receive.ts";
import { type Effect, type FromStream, type Inbox, startKeeper } from "../../src/client/keeper/state.ts";

const test = suite("routes");

const resolved = (endpoint: string, ...addresses: string[]): Inbox => ({
  type: "resolved",
  endpoint,
  routes: addresses.map((address) => ({ endpoint, address })),
});
const resolving = (endpoint: string): Inbox => ({
  type: "resolved",
  endpoint,
  routes: [{ endpoint, problem: stillResolving }],
});
const broken = (message: string, code = 14): FromStream => ({ type: "broken", error: { code, message, reason: "" } });
const start: Inbox = { type: "start" };
const next: Inbox = { type: "timeout", timer: "search", id: 0 };
/** Without a stream, an input concerns the latest one. */
type Input = Inbox | FromStream | "timeout";

function newKeeper(endpoints: string): (input: Input, now?: number) => Effect[] {
  const keeper = startKeeper({ ...settingOf(endpoints, {}), incarnation: "i" });
  // By default, so much time passes that an open attempt does not block its route.
  return (input, now = keeper.now + 5_000) => {
    const stream = keeper.lastStream;
    return receive(
      keeper,
      input === "timeout" ? { type: "timeout", timer: "attempt", id: stream } : ({ stream, ...input } as Inbox),
      now,
    );
  };
}

const sent = (effects: Effect[]) => effects.flatMap((each) => (each.type === "send" ? [each.message] : []));
const delayOf = (timer: string, effects: Effect[]): number | undefined =>
  effects.flatMap((each) => (each.type === "setTimer" && each.timer === timer ? each.max : [])).at(-1);

/** The addresses that are tried, and what the program learns. */
function eventsOf(endpoints: string, inputs: readonly Input[]): { tried: string[]; news: string[] } {
  const step = newKeeper(endpoints);
  const messages = sent(inputs.flatMap((input) => step(input)));
  return {
    tried: messages.flatMap((each) => (each.type === "open" ? (each.route.address ?? []) : [])),
    news: messages.flatMap((each) => {
      if (each.type === "disconnected") return `${each.isRefused ? "refused: " : ""}${each.error.message}`;
      return each.type === "rejected" ? "rejected" : [];
    }),
  };
}

test("after a node without a quorum, the next address is tried, however the name server orders them", () => {
  const noQuorum: Input[] = [{ type: "accepted" }, "timeout", next];
  const inputs = [
    resolved("a:1", "x", "y"),
    start,
    resolved("a:1", "x", "y"),
    ...noQuorum,
    resolved("a:1", "y", "x"),
    ...noQuorum,
  ];
  assert.equal(eventsOf("a:1", inputs).tried, ["x", "y", "x"]);
});

test("a new address is tried next, and one that is gone never again", () => {
  const failure = [broken("connection reset"), next];
  const inputs = [resolved("a:1", "x", "y"), start, resolved("a:1", "x", "z"), ...failure, ...failure, ...failure];
  assert.equal(eventsOf("a:1", inputs).tried, ["x", "z", "x", "z"]);
});

test("a slow look-up is the reported cause, and its answer is used", () => {
  const inputs = [resolving("a:1"), start, next, resolved("a:1", "x"), next];
  const slow = `cannot connect to a:1: ${stillResolving}`;
  assert.equal(eventsOf("a:1", inputs), { tried: ["x"], news: [slow, slow] });
});

test("the client does not give up while a name is being resolved", () => {
  for (const failure of [broken("connection refused"), broken("unknown token", 16)]) {
    const inputs = [resolving("a:1"), resolved("b:1", "y"), start, failure, next, next, failure];
    assert.equal(
      eventsOf("a:1,b:1", inputs).news.filter((text) => /^(refused|rejected)/.test(text)),
      [],
    );
  }
});

test("an address at which nothing listens does not hide why another has failed", () => {
  for (const other of ["connection refused", "no route to host"]) {
    const inputs = [resolved("a:1", "x", "y"), start, broken("the server does not use TLS"), next, broken(other)];
    assert.is(eventsOf("a:1", inputs).news.at(-1), "refused: cannot connect to a:1: the server does not use TLS");
  }
});

test("a route that refuses twice does not speak for one whose attempt is open", () => {
  for (const failure of [broken("connection refused"), broken("unknown token", 16)]) {
    const inputs = [resolved("a:1", "x", "y"), start, next, failure, next, next, failure];
    assert.equal(
      eventsOf("a:1", inputs).news.filter((text) => /^(refused|rejected)/.test(text)),
      [],
    );
  }
});

const lease = { leaseId: 7n, ttlMs: 10_000n, usableMs: 9_000n };
const welcome = (stream: number): Inbox => ({
  type: "received",
  stream,
  message: { id: BigInt(stream), message: { $case: "welcome", value: { lease, nodeId: "a", revision: 1n } } },
});
const streamsOf = (type: "open" | "close", effects: Effect[]): number[] =>
  sent(effects).flatMap((each) => (each.type === type ? each.stream : []));

test("a ninth attempt replaces the second oldest that is not accepted, and the first welcome closes the others", () => {
  const step = newKeeper("a:1");
  const inputs: Input[] = [start, next, { type: "accepted" }, ...Array<Inbox>(6).fill(next)];
  const [first, second, third, ...others] = streamsOf(
    "open",
    inputs.flatMap((each) => step(each)),
  );
  const effects = step(next);
  assert.equal(streamsOf("close", effects), [third]);
  step({ type: "accepted" });
  assert.equal(streamsOf("close", step(welcome(streamsOf("open", effects)[0] ?? 0))), [first, second, ...others]);
});

test("gaps double up to the patience, and a route with an open attempt is not dialled before that (C5, C6)", () => {
  const step = newKeeper("a:1,b:1,c:1");
  assert.equal(
    [start, next, next].map((each) => delayOf("search", step(each, 0))),
    [500, 1_000, 10_000 / 6],
  );
  assert.equal(
    [1_666, 1_667].map((now) => streamsOf("open", step(next, now)).length),
    [0, 1],
  );
});

test("a deadline counts from the request that has opened the lease, also if a later attempt has another", () => {
  const step = newKeeper("a:1");
  const [first = 0] = streamsOf("open", step(start, 0));
  step({ type: "accepted" }, 0);
  step(next, 6_000);
  step({ type: "accepted" }, 6_000);
  assert.is(delayOf("deadline", step(welcome(first), 7_000)), 2_000);
});

test.run();
