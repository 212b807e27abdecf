// With several regions, a follower may apply an entry before its leader does. It then responds to the attempts that its
// own gateway has forwarded.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import type { Effect } from "../../../../src/actors/core/actor.ts";
import type { Audience, Command, RequestResult } from "../../../../src/actors/core/messages.ts";
import { leaseId } from "../../../../src/actors/core/scalars.ts";
import type { Write } from "../../../../src/actors/formats/operations.ts";
import { acquire, applyWrite, expire, nextEntry, openLease, receive, release, replica, writeCommand } from "./build.ts";
import { acquireAll, enqueue, grantAtOnce, releaseAll, replicaWithLeases } from "./queue-build.ts";

const test = suite("actors/lock: forwarded requests");

type State = ReturnType<typeof replica>;

/** The gateway of the replica under test has the incarnation "i". */
const from = (gateway: string, state: State, write: Write, as = "r"): Command => ({
  ...(writeCommand(state, write, { as }) as Extract<Command, { type: "write" }>),
  attempt: 7,
  forwarded: { gateway, attempt: 3 },
});

const apply = (state: State, command: Command, audience: Audience): Effect<"lock">[] =>
  receive(state, { type: "apply", entries: [nextEntry(state, command)], audience });

/** The responses, and the actor that they are sent to. */
const responsesOf = (effects: readonly Effect<"lock">[]): (readonly [to: string, result: RequestResult])[] =>
  effects.flatMap((effect) => {
    if (effect.type !== "send" || !("results" in effect.message) || effect.message.type === "leases") return [];
    return effect.message.results.map((given) => [effect.to, given] as const);
  });

test("a follower responds to the attempt of its own gateway, the leader to its own", () => {
  const result = { type: "leaseOpened", lease: 1, ttl: 10_000 };
  for (const [audience, attempt] of [
    ["forwarder", 3],
    ["proposer", 7],
  ] as const) {
    const state = replica();
    const responses = responsesOf(apply(state, from("i", state, openLease("anna")), audience));
    assert.equal(responses, [["gateway", { requestId: "r", result, attempt }]]);
  }
});

test("a follower does not respond to other gateways, to requests that were not forwarded, or for earlier terms", () => {
  const state = replica();
  assert.equal(responsesOf(apply(state, from("earlier start", state, openLease("anna")), "forwarder")), []);
  assert.equal(responsesOf(apply(state, writeCommand(state, openLease("anna")), "forwarder")), []);
  assert.equal(responsesOf(apply(state, from("i", state, openLease("anna"), "last"), "none")), []);
});

test("only the leader sends results that name a holder, because it knows the remaining time", () => {
  const state = replica();
  applyWrite(state, acquire("job", "anna"));
  assert.equal(responsesOf(apply(state, from("i", state, acquire("job", "bert")), "forwarder")), []);
  assert.equal(responsesOf(apply(state, from("i", state, release("job", { token: 9 }), "s"), "forwarder")), []);
});

test("a follower reports the end of a wait to its gateway, whichever node forwarded the request", () => {
  const state = replicaWithLeases();
  grantAtOnce(state, acquireAll(1, "x"));
  enqueue(state, acquireAll(2, "x"), "waits");
  const result = { type: "granted", lease: 2, token: 2, ttl: 10_000 };
  const responses = responsesOf(apply(state, writeCommand(state, releaseAll(1, 1)), "forwarder"));
  const end = { requestId: "waits", result, attempt: null };
  assert.equal(responses, [
    ["gateway", end],
    ["lease", end],
  ]);
});

test("the end of a wait does not overtake its `queued`, even if that names no holder", () => {
  const state = replicaWithLeases();
  grantAtOnce(state, acquireAll(1, "x"));
  enqueue(state, acquireAll(2, ["x", "y"]), "first");
  // Lock y has no holder: the second request waits for the first.
  const [queued] = responsesOf(apply(state, writeCommand(state, acquireAll(3, "y"), { as: "second" }), "proposer"));
  assert.equal([queued?.[0], queued?.[1].result.type], ["lease", "queued"]);
});

test("a confirmation passes through the lock actor, so the lease actor gets all earlier changes before it", () => {
  const state = replica();
  applyWrite(state, openLease("anna"));
  const effects = [
    ...apply(state, expire(1), "proposer"),
    ...receive(state, { type: "read", queries: [{ type: "confirm", ticket: 4 }] }),
  ];
  const toLease = effects.flatMap((effect) =>
    effect.type === "send" && effect.to === "lease" ? [effect.message] : [],
  );
  assert.equal(toLease, [
    { type: "changed", changes: [{ type: "ended", lease: leaseId(1) }] },
    { type: "confirmed", ticket: 4 },
  ]);
});

test.run();
