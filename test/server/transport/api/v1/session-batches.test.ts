// Renewals and comparisons wait for a batch, but only under load. The time is virtual.

import assert from "node:assert/strict";
import { suite } from "uvu";
import { instant, leaseId, millis } from "../../../../../src/actors/core/scalars.ts";
import {
  batchMsMax,
  listsPerBatch,
  RenewalBatches,
  singleRenewalsMax,
} from "../../../../../src/transport/api/admission/renewal-batches.ts";
import { acquire, newOpenSession } from "./session-builders.ts";
import type { ClientPayload } from "./session-client.ts";

const test = suite("transport/api/session-batches");

const renew = (leaseId = 7n): ClientPayload => ({ $case: "renew", value: { leaseId } });
const list: ClientPayload = { $case: "listLeaseWaiters", value: { leaseId: 7n, pageSize: 10, pageToken: "" } };

function newThread({ isBusy = true } = {}) {
  let time = 0;
  const timers = new Map<() => void, number>();
  const renewals = new RenewalBatches(
    () => instant(time),
    (delayMs, run) => {
      timers.set(run, time + delayMs);
      return () => timers.delete(run);
    },
  );
  for (let count = 0; isBusy && count < singleRenewalsMax; count++) renewals.holdsRenewal(10_000, assert.fail);
  const open = () => {
    const session = newOpenSession();
    Object.assign(session.context.admission.eventLoop, { renewals });
    return {
      ...session,
      sent: () =>
        session
          .requests()
          .slice(1)
          .map(({ operation }) => operation.type),
    };
  };
  const pass = (spanMs: number) => {
    time += spanMs;
    for (const [run, dueAt] of timers) if (dueAt <= time && timers.delete(run)) run();
  };
  return { open, pass };
}

test("a thread with few renewals delays nothing", () => {
  const { open, pass } = newThread({ isBusy: false });
  const { send, sent } = open();
  for (let count = 1; count < 20; count++) {
    send(count % 5 === 0 ? list : renew());
    assert.equal(sent().length, count);
    pass(50);
  }
});

test("80 clients that renew at the same moment are not delayed, so they stay quick to leave a silent node", () => {
  const { open, pass } = newThread({ isBusy: false });
  const sessions = Array.from({ length: 80 }, open);
  for (let round = 1; round <= 3; round++) {
    for (const { send, sent } of sessions) {
      send(renew());
      assert.equal(sent().length, round);
    }
    pass(3_100);
  }
});

test("under load, renewals reach the gateway together, and none is answered before that", () => {
  const { open, pass } = newThread();
  const sessions = [open(), open()];
  for (const { send } of sessions) {
    send(renew());
    pass(50);
  }
  assert.deepEqual(
    sessions.flatMap(({ sent }) => sent()),
    [],
  );
  pass(batchMsMax - 100);
  for (const { sent, takeFrames } of sessions) assert.deepEqual([sent(), takeFrames()], [["renewLease"], []]);
});

test("a renewal waits for at most 2 % of its TTL, also behind one with a longer TTL", () => {
  const { open, pass } = newThread();
  const [long, short] = [open(), open()];
  short.send(renew(), renew());
  short.result({ type: "leaseRenewed", lease: leaseId(7), ttl: millis(1_000) });
  long.send(renew());
  short.send(renew());
  assert.equal(short.sent().length, 2);
  pass(20);
  assert.equal(short.sent().length, 3);
});

test("an acquire, a release, and the renewal of a lease with an unknown TTL never wait", () => {
  const release: ClientPayload = { $case: "release", value: { leaseId: 7n, token: 9n, requestId: "", lock: "" } };
  for (const request of [acquire(), release, renew(8n)]) {
    const { open, pass } = newThread();
    const { send, sent } = open();
    send(renew());
    send(request);
    assert.deepEqual([sent()[0], sent().length], ["renewLease", 2]);
    pass(batchMsMax);
    assert.equal(sent().length, 2);
  }
});

test("a batch takes all renewals but few lists, and no list waits forever", () => {
  const { open, pass } = newThread();
  const comparing = Array.from({ length: 3 * listsPerBatch }, open);
  const renewing = open();
  for (const { send } of [...comparing, renewing]) send(list);
  renewing.send(renew());
  for (const batches of [1, 2, 3]) {
    pass(batchMsMax);
    assert.deepEqual(renewing.sent(), ["leaseWaiters", "renewLease"]);
    assert.equal(comparing.flatMap(({ sent }) => sent()).length, batches * listsPerBatch);
  }
});

test("a held renewal is dropped with its stream, but not when the client only ends its side", () => {
  const { open, pass } = newThread();
  const [cancelled, ending] = [open(), open()];
  for (const { send } of [cancelled, ending]) send(renew());
  cancelled.session.cancel();
  ending.session.halfClosed();
  pass(batchMsMax);
  assert.deepEqual([cancelled.sent(), ending.sent(), ending.pipe.ended], [[], ["renewLease"], undefined]);
});

test.run();
