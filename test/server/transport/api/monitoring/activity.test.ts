// The samples of `GET /v1/activity`.

import { status } from "@grpc/grpc-js";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { millis, wallTime } from "../../../../../src/actors/core/scalars.ts";
import { mergeInspections } from "../../../../../src/host/control.ts";
import { newMetrics } from "../../../../../src/transport/api/metrics.ts";
import { newActivity } from "../../../../../src/transport/api/monitoring/activity.ts";
import { LockStatus } from "../../../../../src/transport/generated/com/geastalt/lock/grpc/lock.ts";

const test = suite("transport/api/monitoring: activity");

const acquire = "lockmgr.v1.LockService/Acquire";

test("a sample has the requests since the previous one, without streams", () => {
  const metrics = newMetrics();
  const activity = newActivity();
  const [grpc, http] = [metrics.meter(acquire, "grpc"), metrics.meter(acquire, "http")];
  for (let count = 0; count < 99; count++) grpc.count(status.OK, 0, millis(1));
  http.count(status.UNAVAILABLE, 0, millis(5_000));
  metrics.meter("lockmgr.v1.LockService/Session", "grpc").count(status.UNAVAILABLE, 0, millis(60_000));
  activity.addSample(metrics.read(), wallTime(5_000));
  activity.addSample(metrics.read(), wallTime(10_000));
  grpc.count(status.FAILED_PRECONDITION, 0, millis(100));
  grpc.count(status.OK, LockStatus.LOCK_STATUS_NOT_LEADER, millis(100));
  activity.addSample(metrics.read(), wallTime(15_000));
  assert.equal(activity.report(), {
    intervalMs: 5_000,
    samples: [
      { atMs: 5_000, requests: 100, errors: 1, p50Ms: 0.771, p99Ms: 1.024, timedOutWaits: 0 },
      { atMs: 10_000, requests: 0, errors: 0, p50Ms: 0, p99Ms: 0, timedOutWaits: 0 },
      { atMs: 15_000, requests: 2, errors: 1, p50Ms: 98.304, p99Ms: 130.417, timedOutWaits: 0 },
    ],
  });
});

test("a request over the limits of its own principal is no error", () => {
  const metrics = newMetrics();
  for (const reason of ["quota", "rateLimited", "overloaded"] as const) {
    metrics.meter(acquire, "grpc").count(status.RESOURCE_EXHAUSTED, 0, millis(1), undefined, reason);
  }
  const activity = newActivity();
  activity.addSample(metrics.read(), wallTime(0));
  assert.equal(
    activity.report().samples.map(({ requests, errors }) => [requests, errors]),
    [[3, 1]],
  );
});

test("a call or a session that is denied access is an error on every thread, and a lifetime is no latency", () => {
  const [first, second] = [newMetrics(), newMetrics()];
  const session = "lockmgr.v1.LockService/Session";
  first.meter(session, "grpc");
  second.meter(session, "grpc").count(status.UNAUTHENTICATED, 0, millis(60_000), undefined, "unauthenticated");
  for (const reason of ["forbidden", "heldByAnotherLease"] as const) {
    first.meter(acquire, "grpc").count(status.PERMISSION_DENIED, 0, millis(1), undefined, reason);
  }
  const { clients } = mergeInspections([{ clients: first.inspect() }, { clients: second.inspect() }]);
  const activity = newActivity();
  activity.addSample(first.read(clients), wallTime(0));
  assert.equal(
    activity.report().samples.map(({ requests, errors, p99Ms }) => [requests, errors, Math.round(p99Ms)]),
    [[3, 2, 1]],
  );
});

test("a sample has the requests of all threads", () => {
  const [first, second] = [newMetrics(), newMetrics()];
  first.meter(acquire, "grpc").count(status.OK, 0, millis(1));
  second.meter(acquire, "grpc").count(status.INTERNAL, 0, millis(1));
  const { clients } = mergeInspections([{ clients: first.inspect() }, { clients: second.inspect() }]);
  const activity = newActivity();
  activity.addSample(first.read(clients), wallTime(0));
  assert.equal(
    activity.report().samples.map(({ requests, errors }) => [requests, errors]),
    [[2, 1]],
  );
});

test("a sample has the waits that have timed out since the previous one", () => {
  const activity = newActivity();
  for (const total of [3, 3, 10]) {
    activity.setTimeouts(total);
    activity.addSample([], wallTime(0));
  }
  assert.equal(
    activity.report().samples.map(({ timedOutWaits }) => timedOutWaits),
    [3, 0, 7],
  );
});

test("the samples of the last ten minutes are kept", () => {
  const activity = newActivity();
  for (let count = 1; count <= 130; count++) activity.addSample([], wallTime(5_000 * count));
  const { samples } = activity.report();
  assert.equal([samples.length, samples[0]?.atMs, samples.at(-1)?.atMs], [120, 55_000, 650_000]);
});

test.run();
