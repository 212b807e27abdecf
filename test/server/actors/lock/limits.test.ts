// The lock table at its limits: a full queue, long lists of tokens, and what a principal over a limit may still free.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { requestId } from "../../../../src/actors/core/scalars.ts";
import type { Write } from "../../../../src/actors/formats/operations.ts";
import { waitersMax } from "../../../../src/actors/lock/rules/commands.ts";
import { freedBy } from "../../../../src/actors/lock/rules/freed.ts";
import { applyWrite, receive, release, upgradeEntry } from "./build.ts";
import { acquireAll, askYield, cancel, endLease, forceRelease, replicaWithLeases, shared } from "./queue-build.ts";
import { holders, play, type Step } from "./steps.ts";

const test = suite("actors/lock: limits");

const by = (name: string, write: Write, manages: string[] = []): Write => ({
  ...write,
  by: { name, holds: [""], manages, quotas: {} },
});

/** So many real waiters would take seconds. */
const countWaitersAs =
  (value: number): Step =>
  ({ table }) =>
    void Object.defineProperty(table.waiters, "size", { value, configurable: true });

test("no principal gets the last place in the queues, and full queues refuse only requests that must wait", () => {
  play([
    (state) => void receive(state, { type: "apply", entries: [upgradeEntry(state)], audience: "proposer" }),
    [acquireAll(1, "x"), "granted"],
    countWaitersAs(waitersMax - 1),
    [by("jobs", acquireAll(2, "x")), { type: "quota", quota: "waiting", limit: 0 }],
    [acquireAll(3, "x"), "queued"],
    countWaitersAs(waitersMax),
    [acquireAll(4, "x"), { type: "queueFull", limit: waitersMax }],
    [acquireAll(4, "y"), "granted"],
  ]);
});

test("a request to yield and a force-release list 1 000 tokens, and the release ends all grants", () => {
  const state = replicaWithLeases();
  for (let count = 0; count < 1_001; count += 1) applyWrite(state, acquireAll(1, shared("x"), { ttl: 5_000 }));
  const tokens = Array.from({ length: 1_000 }, (_, index) => index + 1);
  play(
    [[askYield("x"), { type: "yieldAsked", tokens }], [forceRelease("x"), { type: "forced", tokens }], holders("x")],
    state,
  );
});

test("a write frees something only if it fits a grant, lease or waiter that its principal may end", () => {
  const { table } = play([
    [by("jobs", acquireAll(1, "x")), "granted"],
    [by("jobs", acquireAll(2, "x")), "queued"],
  ]);
  const cases: [Write, freed: string | null][] = [
    [by("jobs", release("x", { token: 1, owner: "anna" })), "grant 1"],
    [by("jobs", release("x", { token: 1, owner: "bert" })), null],
    [by("jobs", release("x", { token: 1, lease: 2 })), null],
    [by("other", endLease(1)), null],
    [by("other", endLease(1), ["x"]), null],
    [by("other", endLease(1), [""]), "lease 1"],
    [by("other", cancel("q2", 2), ["y"]), null],
    [by("other", cancel("q2", 2), ["x"]), "waiter q2"],
    [by("jobs", acquireAll(1, "y")), null],
  ];
  for (const [write, freed] of cases) assert.is(freedBy(table, write, requestId("new")), freed, JSON.stringify(write));
});

test.run();
