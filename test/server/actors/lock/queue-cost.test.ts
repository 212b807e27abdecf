// The cost of a queue grows linearly with its length. The tests count work, not time: how often the table reads the
// demands of a waiting request.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import type { AcquireAll, Demand } from "../../../../src/actors/formats/operations.ts";
import type { LockState } from "../../../../src/actors/lock/state.ts";
import {
  acquireAll,
  applyEntry,
  enqueue,
  grantAtOnce,
  permits,
  releaseAll,
  replicaWithLeases,
  shared,
} from "./queue-build.ts";

const test = suite("actors/lock: cost of queues");

interface Count {
  accesses: number;
}

/** The request, with demands that count every access. */
function counted(requests: AcquireAll, count: Count): AcquireAll {
  const demands = new Proxy(requests.demands as Demand[], {
    get: (target, key) => {
      count.accesses += 1;
      return Reflect.get(target, key);
    },
  });
  return { ...requests, demands };
}

/** Adds `size` waiting requests, and grants them all. */
type Scenario = (size: number, count: Count) => void;

function assertNoSquare(scenario: Scenario): void {
  const countAccesses = (size: number): number => {
    const count = { accesses: 0 };
    scenario(size, count);
    return count.accesses;
  };
  const [small, large] = [countAccesses(100), countAccesses(400)];
  // Four times as many requests need four times the work, and slightly more for searching. If every request examined
  // all others, it would be sixteen times.
  assert.ok(large < 6 * small, `${small} looks for 100 waiters, ${large} for 400`);
}

/** Releases the lock, and then each following grant, until the queue is empty. */
function releaseInOrder(state: LockState, token: number): void {
  let [lease, next] = [1, token];
  for (;;) {
    const [responses] = applyEntry(state, releaseAll(lease, next)).waitResults;
    const result = responses?.[1];
    if (result?.type !== "granted") return;
    [lease, next] = [result.lease, result.token];
  }
}

test("the cost of a waiting request does not depend on the length of its queue", () => {
  assertNoSquare((size, count) => {
    const state = replicaWithLeases(size + 1);
    const token = grantAtOnce(state, acquireAll(1, "x"));
    for (let lease = 2; lease <= size + 1; lease += 1)
      enqueue(state, counted(acquireAll(lease, "x"), count), `q${lease}`);
    releaseInOrder(state, token);
    assert.is(state.table.waiters.size, 0);
  });
});

test("this also applies if each request holds another lock", () => {
  assertNoSquare((size, count) => {
    const state = replicaWithLeases(size + 1);
    grantAtOnce(state, acquireAll(1, "x"));
    for (let lease = 2; lease <= size + 1; lease += 1) {
      grantAtOnce(state, acquireAll(lease, `own ${lease}`));
      enqueue(state, counted(acquireAll(lease, "x"), count), `q${lease}`);
    }
  });
});

test("this also applies if all requests are tasks of one lease", () => {
  assertNoSquare((size, count) => {
    const state = replicaWithLeases(2);
    const token = grantAtOnce(state, acquireAll(1, "x"));
    for (let task = 0; task < size; task += 1) {
      enqueue(state, counted(acquireAll(2, "x", { context: `task ${task}` }), count), `q${task}`);
    }
    releaseInOrder(state, token);
    assert.is(state.table.waiters.size, 0);
  });
});

test("this also applies if one party waits for many locks, one after the other", () => {
  assertNoSquare((size, count) => {
    const state = replicaWithLeases(2);
    for (let lock = 0; lock < size; lock += 1) {
      grantAtOnce(state, acquireAll(1, `x${lock}`));
      enqueue(state, counted(acquireAll(2, `x${lock}`), count), `q${lock}`);
    }
  });
});

test("this also applies if that party holds many locks, and others wait for one of them", () => {
  assertNoSquare((size, count) => {
    const state = replicaWithLeases(3);
    grantAtOnce(state, acquireAll(2, "y"));
    enqueue(state, acquireAll(3, "y"), "y");
    for (let lock = 0; lock < size; lock += 1) {
      grantAtOnce(state, acquireAll(2, `own ${lock}`));
      grantAtOnce(state, acquireAll(1, `x${lock}`));
      enqueue(state, counted(acquireAll(2, `x${lock}`), count), `q${lock}`);
    }
  });
});

test("this also applies if the requests wait for a permit of a semaphore", () => {
  assertNoSquare((size, count) => {
    const state = replicaWithLeases(size + 1);
    const token = grantAtOnce(state, acquireAll(1, permits("s", 1, 1)));
    for (let lease = 2; lease <= size + 1; lease += 1) {
      enqueue(state, counted(acquireAll(lease, permits("s", 1, 1)), count), `q${lease}`);
    }
    releaseInOrder(state, token);
    assert.is(state.table.waiters.size, 0);
  });
});

test("this also applies if all shared requests are granted at once", () => {
  assertNoSquare((size, count) => {
    const state = replicaWithLeases(size + 1);
    const token = grantAtOnce(state, acquireAll(1, "x"));
    for (let lease = 2; lease <= size + 1; lease += 1) {
      enqueue(state, counted(acquireAll(lease, shared("x")), count), `q${lease}`);
    }
    assert.is(applyEntry(state, releaseAll(1, token)).waitResults.length, size);
  });
});

test("a search for a deadlock examines a request as often, however many parties it is nested in", () => {
  const countAccesses = (depth: number, closer: number): number => {
    const count = { accesses: 0 };
    const state = replicaWithLeases(67);
    const within = Array.from({ length: depth }, (_, index) => index + 1);
    for (const lease of within) grantAtOnce(state, acquireAll(lease, shared("outer")));
    grantAtOnce(state, acquireAll(65, "x"));
    grantAtOnce(state, acquireAll(66, "y"));
    for (let task = 0; task < 50; task += 1) {
      enqueue(state, counted(acquireAll(67, "x", { context: `task ${task}`, within }), count), `q${task}`);
    }
    enqueue(state, acquireAll(65, "y"), "between");
    count.accesses = 0;
    assert.is(applyEntry(state, acquireAll(closer, "outer")).result?.type, "deadlock");
    return count.accesses;
  };
  for (const closer of [65, 66]) {
    const [shallow, deep] = [countAccesses(1, closer), countAccesses(64, closer)];
    assert.ok(deep < 2 * shallow, `${shallow} looks at depth 1, ${deep} at depth 64`);
  }
});

test.run();
