import { suite } from "uvu";
import * as assert from "uvu/assert";
import type { Audience } from "../../../../src/actors/core/messages.ts";
import { instant } from "../../../../src/actors/core/scalars.ts";
import {
  acquire,
  acquireUnder,
  applyNext,
  applyWrite,
  effectsOf,
  expire,
  implicitLeaseId,
  nextEntry,
  noop,
  openLease,
  receive,
  release,
  replica,
  writeCommand,
} from "./build.ts";
import { acquireAll } from "./queue-build.ts";

const test = suite("actors/lock: expire");

test("an expiry in its own term ends the lease and frees its locks", () => {
  const state = replica();
  applyWrite(state, openLease("anna"));
  applyWrite(state, acquireUnder(1, "b", "anna"));
  applyWrite(state, acquireUnder(1, "a", "anna"));
  assert.equal(applyNext(state, expire(1)), [
    { type: "send", to: "lease", message: { type: "changed", changes: [{ type: "ended", lease: 1 }] } },
  ]);
  assert.is(state.table.leases.size, 0);
  assert.is(state.table.locks.size, 0);
  // Ordered by name.
  assert.equal(
    state.table.retries.ended.values().map(({ lock, token, how }) => ({ lock, token, how })),
    [
      { lock: "a", token: 2, how: "expired" },
      { lock: "b", token: 1, how: "expired" },
    ],
  );
});

test("an expiry frees only the locks that the lease holds at that entry", () => {
  const state = replica();
  applyWrite(state, openLease("anna"));
  applyWrite(state, openLease("bert"));
  applyWrite(state, acquireUnder(1, "a", "anna"));
  applyWrite(state, release("a", { lease: 1 }));
  applyWrite(state, acquireUnder(2, "a", "bert"));
  applyNext(state, expire(1));
  assert.is(state.table.locks.get("a")?.lease, 2);
});

test("an expiry of an earlier term is void, because a new leader restarts every ttl", () => {
  const state = replica();
  applyWrite(state, acquire("job", "anna"));
  assert.equal(applyNext(state, expire(implicitLeaseId(1), { inTerm: 1 }), 2), []);
  assert.is(state.table.locks.size, 1);
});

test("a retry of the acquire after an expiry was proposed keeps the lease alive", () => {
  const state = replica();
  applyWrite(state, acquire("job", "anna"), { as: "r" });
  const proposed = expire(implicitLeaseId(1), { renewals: 0 });
  applyWrite(state, acquire("job", "anna"), { as: "r" });
  // The lease actor gets no message: it already knows of the renewal, and may have proposed a newer expiry since then.
  assert.equal(applyNext(state, proposed), []);
  assert.is(state.table.locks.size, 1);
  assert.equal(applyNext(state, expire(implicitLeaseId(1), { renewals: 1 })), [
    {
      type: "send",
      to: "lease",
      message: { type: "changed", changes: [{ type: "ended", lease: implicitLeaseId(1) }] },
    },
  ]);
});

test("an expiry of a lease that has ended is void", () => {
  const state = replica();
  applyWrite(state, acquire("job", "anna"));
  applyNext(state, expire(implicitLeaseId(1)));
  applyWrite(state, acquire("job", "bert"));
  assert.equal(applyNext(state, expire(implicitLeaseId(1))), []);
  assert.is(state.table.locks.get("job")?.owner, "bert");
});

test("the first entry of a term tells the lease actor that the table is complete", () => {
  assert.equal(effectsOf(applyNext(replica(), noop, 7)).changes, [{ type: "termBegun", term: 7 }]);
});

test("the same entries give the same state on every replica, whenever they are applied (defects 1 and 11)", () => {
  const [leader, follower] = [replica({ digestEntries: 1 }), replica({ digestEntries: 1 })];
  const writes = [openLease("anna"), openLease("bert"), acquireUnder(1, "job", "anna"), acquire("other", "carl")];
  const commands = [
    ...writes.map((write) => () => writeCommand(leader, write)),
    () => writeCommand(leader, acquireAll(2, "job")),
    () => expire(1),
    () => expire(implicitLeaseId(2)),
  ];
  for (const [place, command] of commands.entries()) {
    const entries = [nextEntry(leader, command())];
    const digests = (state: typeof leader, audience: Audience, now: number) =>
      receive(state, { type: "apply", entries, audience }, instant(now)).filter(
        (effect) => effect.type === "send" && effect.to === "raft",
      );
    const digest = digests(leader, "proposer", place);
    assert.is(digest.length, 1);
    // The follower catches up days later, with its own clock.
    assert.equal(digests(follower, "none", 1e9 + 86_400_000 * place), digest);
  }
  assert.equal(
    [...leader.table.locks.values()].map(({ owner }) => owner),
    ["bert"],
  );
});

test.run();
