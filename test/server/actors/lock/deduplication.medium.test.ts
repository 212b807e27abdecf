// Which outcomes are stored, for how long, and in how much memory, also at 20,000 writes a second.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { retention } from "../../../../src/actors/core/config.ts";
import { gatewayRequestId, millis } from "../../../../src/actors/core/scalars.ts";
import type { Write } from "../../../../src/actors/formats/operations.ts";
import type { LockState } from "../../../../src/actors/lock/state.ts";
import {
  acquire,
  acquireUnder,
  applyNext,
  applyWrite,
  expire,
  implicitLeaseId,
  openLease,
  release,
  replica,
} from "./build.ts";
import { acquireAll, askYield, forceRelease, releaseAll, replicaWithLeases } from "./queue-build.ts";

const test = suite("actors/lock: deduplication");

const pass = (state: LockState, seconds: number): void =>
  void applyNext(state, { type: "elapsed", span: millis(seconds * 1000) });

const outcomes = ({ table: { retries: past } }: LockState) => past.lasting.size + past.brief.size;

const [minute, tenMinutes] = [60, 600];

test("at 20,000 writes a second a client's request is known after 9 min 59 s, and memory stays bounded", () => {
  const bytesMax = 10 * 1024 * 1024;
  const state = replica({ retention: { bytesMax } });
  const lost = { as: "lost", committedAtArrival: 0 };
  applyWrite(state, acquire("job", "anna"), lost);
  applyNext(state, expire(implicitLeaseId(1)));
  const bytes: number[] = [];
  for (let passed = 0; passed < 10; passed += 1) {
    for (let pair = 0; pair < 10_000; pair += 1) {
      const token = state.table.fencingToken + 1;
      applyWrite(state, acquire(`lock ${pair}`, "bert"), { as: `acquire ${token}` });
      applyWrite(state, release(`lock ${pair}`, { token, owner: "bert" }), { as: `release ${token}` });
    }
    pass(state, 1);
    bytes.push(state.table.digest.bytes + state.table.digestOfRetries.bytes);
  }
  assert.ok(Math.max(...bytes) < 1.01 * bytesMax, `${bytes.at(-1)} bytes`);
  assert.is(state.table.retries.lasting.size, 1, "all others have been acknowledged");
  // The memory limit in production is enough for more than the 5 seconds in which a gateway resends.
  const perSecond = (20_000 * bytesMax) / outcomes(state);
  assert.ok(retention.bytesMax / perSecond > 10, `${retention.bytesMax / perSecond} s`);
  pass(state, tenMinutes - 1 - 10);
  assert.equal(applyWrite(state, acquire("job", "anna"), { as: "lost" }).result, {
    type: "grantEnded",
    token: 1,
    how: "expired",
  });
  pass(state, 2);
  assert.is(
    applyWrite(state, acquire("job", "anna"), lost).result?.type,
    "forgotten",
    "a copy that a gateway has kept",
  );
  assert.is(applyWrite(state, acquire("job", "anna"), { as: "lost" }).result?.type, "granted", "a new request");
});

test("the outcome of a grant that the client knows expires after a minute, and a late retry does nothing", () => {
  for (const given of [(token: number): Write => release("job", { token }), (token: number) => releaseAll(1, token)]) {
    const state = replica();
    applyWrite(state, openLease("anna"), { as: gatewayRequestId("n", 1) });
    applyWrite(state, acquireUnder(1, "job", "anna"), { as: "r", committedAtArrival: 1 });
    for (let passed = 0; passed < 2; passed += 1) pass(state, minute + 1);
    assert.is(
      applyWrite(state, acquireUnder(1, "job", "anna"), { as: "r", committedAtArrival: 1 }).result?.type,
      "granted",
    );
    applyWrite(state, given(1), { as: "s" });
    assert.is(state.table.retries.lasting.size, 0);
    assert.is(
      applyWrite(state, acquireUnder(1, "job", "anna"), { as: "r", committedAtArrival: 1 }).result?.type,
      "grantEnded",
    );
    for (let passed = 0; passed < 2; passed += 1) pass(state, minute);
    assert.is(
      applyWrite(state, acquireUnder(1, "job", "anna"), { as: "r", committedAtArrival: 1 }).result?.type,
      "forgotten",
    );
    assert.is(state.table.locks.size, 0);
  }
});

test("a grant identifies its request, and for 10 minutes after an end that the client may not know, a retry does nothing", () => {
  const state = replica();
  applyWrite(state, openLease("anna"), { as: gatewayRequestId("n", 1) });
  const acquired = () => applyWrite(state, acquireUnder(1, "job", "anna"), { as: "r" }).result?.type;
  acquired();
  assert.is(state.table.retries.lasting.size, 0, "the grant needs no outcome");
  for (let passed = 0; passed < 12; passed += 1) pass(state, minute);
  assert.is(acquired(), "granted");
  applyWrite(state, forceRelease("job"), { as: gatewayRequestId("n", 2) });
  pass(state, tenMinutes - 1);
  assert.is(acquired(), "grantEnded");
  pass(state, 2);
  pass(state, tenMinutes);
  assert.is(acquired(), "granted", "a new request");
});

test("grants that end with their lease leave nothing that counts towards the limit of the lock table", () => {
  const state = replica();
  applyWrite(state, openLease("anna"), { as: gatewayRequestId("n", 1) });
  const empty = state.table.digest.bytes;
  for (const lock of ["a", "b", "c"]) applyWrite(state, acquireUnder(1, lock, "anna"), { as: lock });
  applyNext(state, expire(1));
  assert.equal([state.table.locks.size, state.table.retries.lasting.size], [0, 0]);
  assert.ok(state.table.digest.bytes < empty);
  const retry = applyWrite(state, acquireUnder(1, "a", "anna"), { as: "a" });
  assert.is(retry.result?.type, "grantEnded");
});

test("for 10 minutes, a late release or force-release without a token does not end a newer grant", () => {
  for (const write of [release("job", { lease: 1 }), forceRelease("job")]) {
    const state = replica();
    applyWrite(state, openLease("anna"));
    applyWrite(state, acquireUnder(1, "job", "anna"));
    const first = applyWrite(state, write, { as: "r" }).result;
    applyWrite(state, acquireUnder(1, "job", "anna"));
    pass(state, tenMinutes - 1);
    assert.equal(applyWrite(state, write, { as: "r" }).result, first);
    assert.is(state.table.locks.get("job")?.token, 2);
  }
});

test("a retry whose outcome was dropped is never executed, even if older outcomes are dropped after it", () => {
  const state = replica();
  applyWrite(state, openLease("anna"), { as: "kept for 10 minutes" });
  const copied = { as: gatewayRequestId("n", 1), committedAtArrival: 1 };
  applyWrite(state, acquire("job", "bert"), copied);
  applyNext(state, expire(implicitLeaseId(1)));
  for (let passed = 0; passed < 12; passed += 1) pass(state, minute);
  assert.is(outcomes(state), 0);
  assert.is(applyWrite(state, acquire("job", "bert"), copied).result?.type, "forgotten");
});

test("for 10 minutes, a late retry of a forced yield does not take the lock from a newer holder", () => {
  const state = replicaWithLeases(2);
  applyWrite(state, acquireAll(1, "job"));
  const write = askYield("job", { force: true });
  const first = applyWrite(state, write, { as: "r" });
  applyWrite(state, releaseAll(1, 1));
  applyWrite(state, acquireAll(2, "job"));
  pass(state, tenMinutes - 1);
  assert.equal(applyWrite(state, write, { as: "r" }), { result: first.result, changes: [] });
});

test("outcomes of requests that only a gateway can resend expire after a minute, and so do rejections", () => {
  const state = replica();
  applyWrite(state, acquire("job", "anna"));
  applyWrite(state, openLease("anna"), { as: gatewayRequestId("n", 1) });
  applyWrite(state, acquire("job", "bert"), { as: "refused" });
  pass(state, minute);
  assert.is(outcomes(state), 2);
  pass(state, 1);
  pass(state, minute);
  assert.is(outcomes(state), 0);
  assert.is(state.table.retries.forgottenThrough, 3);
});

test("an entry that only changes the members does not make earlier outcomes older", () => {
  const state = replica();
  pass(state, 1);
  applyWrite(state, openLease("anna"), { as: "r" });
  applyWrite(state, openLease("bert"), { as: "s" });
  applyNext(state, { type: "elapsed", span: millis(0) });
  // This span may have begun before the requests.
  pass(state, minute);
  assert.is(outcomes(state), 2);
});

test("one entry drops at most 8192 outcomes, and the next entries drop the rest", () => {
  const state = replica();
  for (let count = 1; count <= 20_000; count += 1)
    applyWrite(state, openLease("anna"), { as: gatewayRequestId("n", count) });
  pass(state, 1);
  const left: number[] = [];
  for (let entry = 0; entry < 3; entry += 1) {
    pass(state, minute);
    left.push(outcomes(state));
  }
  assert.equal(left, [11_808, 3616, 0]);
});

test("long rejections stay within their memory limit", () => {
  const state = replica({ retention: { bytesMax: 100_000 } });
  const owner = "o".repeat(500);
  applyWrite(state, acquire("job", owner), { as: "holder" });
  for (let count = 0; count < 1000; count += 1) applyWrite(state, acquire("job", "bert"), { as: `r${count}` });
  assert.ok(state.table.digestOfRetries.bytes <= 100_000);
  assert.ok(outcomes(state) > 50);
  assert.is(applyWrite(state, acquire("job", "bert"), { as: "r0", committedAtArrival: 1 }).result?.type, "forgotten");
});

test.run();
