// Rules that hold for any sequence of requests. They are checked after every entry of random histories.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { itemsFrom } from "../../../../src/actors/collections/sorted-list.ts";
import type { Command, SnapshotSlice, WaiterRecord } from "../../../../src/actors/core/messages.ts";
import { termsOf } from "../../../../src/actors/lock/rules/apply-context.ts";
import { blockingLock, conflictOf, isCompatible, permitsTaken } from "../../../../src/actors/lock/rules/grant-rules.ts";
import type { LockState } from "../../../../src/actors/lock/state.ts";
import { allOutcomes } from "../../../../src/actors/lock/table/deduplication.ts";
import { compareWaiters, demandOn, park, putWaiter } from "../../../../src/actors/lock/table/queue-table.ts";
import { grantOfRequest, holdersOf } from "../../../../src/actors/lock/table/table.ts";
import { delayAlarm, holdAlarm } from "../../../../src/actors/rules/alarms.ts";
import { fc } from "../../../support/fast-check.ts";
import { keepForSeconds, nextEntry, receive, replica, slicesIn } from "./build.ts";
import {
  alarmEntry,
  applyEntry,
  completeStateOf,
  countdown,
  releaseAll,
  replicaWithLeases,
  restoredFrom,
} from "./queue-build.ts";
import { entryOf, steps } from "./random-build.ts";

const test = suite("actors/lock: invariants");

const options = { ...keepForSeconds(3), sliceRecords: 4 };

/** Runs random histories. `look` is called before and after every entry. */
async function always(
  check: (state: LockState, command: Command) => (effects: ReturnType<typeof applyEntry>) => void,
  numRuns = 150,
): Promise<void> {
  await fc.assert(
    fc.property(plainOrNested(60), (history) => {
      const state = replicaWithLeases(4, options);
      for (const step of history) {
        const command = entryOf(state, step);
        const then = check(state, command);
        then(applyEntry(state, command));
      }
    }),
    { numRuns },
  );
}

test("concurrent holders of a lock are compatible, and permits never exceed the limit", async () => {
  await always((state) => () => {
    for (const lock of state.table.locks.keys()) {
      const terms = [...holdersOf(state.table, lock)].map(termsOf);
      for (const [place, one] of terms.entries()) {
        for (const other of terms.slice(place + 1)) assert.ok(isCompatible(one.mode, other.mode), `${lock} is shared`);
      }
      const delays = [...state.table.delays.values()].filter((delay) => delay.lock === lock);
      const taken = [...terms, ...delays].reduce((sum, { permits }) => sum + permits, 0);
      assert.is(permitsTaken(state.table, lock).permits, taken);
      if (terms[0]?.mode === "semaphore") assert.ok(taken <= terms[0].limit, `${lock} is overfull`);
    }
    // The derived numbers match the holders.
    const { locks, permitsOfSharers, grantsBy } = state.table;
    for (const lock of permitsOfSharers.keys()) assert.ok([...holdersOf(state.table, lock)].length > 1);
    const records = [...locks.keys()].flatMap((lock) => [...holdersOf(state.table, lock)]);
    assert.equal(new Map(grantsBy), new Map(records.map(({ requestId, token }) => [requestId, token])));
    for (const record of records) {
      assert.is(grantOfRequest(state.table, record.requestId)?.token, record.token);
    }
  });
});

test("every grant has the next token and a live lease, and no ended grant holds a lock", async () => {
  await always((state) => {
    const { table } = state;
    const before = new Set(table.grants.keys());
    const counter = table.fencingToken;
    return () => {
      const fresh = [...table.grants.keys()].filter((token) => !before.has(token)).sort((a, b) => a - b);
      assert.equal(
        fresh,
        fresh.map((_, place) => counter + 1 + place),
      );
      assert.is(table.fencingToken, counter + fresh.length);
      for (const record of [...table.grants.values()].flat()) {
        assert.ok(table.leases.has(record.lease), "a lock is held under an ended lease");
        assert.not(table.retries.ended.get(record.token), "a lock is held by an ended grant");
      }
      assert.not(allOutcomes(table.retries).some(({ index }) => index <= table.time.briefThrough));
    };
  });
});

test("the result does not depend on how entries are grouped into messages", async () => {
  await fc.assert(
    fc.property(steps(), (history) => {
      const [single, batch] = [replicaWithLeases(4, options), replicaWithLeases(4, options)];
      const entries = history.map((step) => {
        const entry = nextEntry(single, entryOf(single, step));
        receive(single, { type: "apply", entries: [entry], audience: "none" });
        return entry;
      });
      receive(batch, { type: "apply", entries, audience: "proposer" });
      assert.equal(completeStateOf(batch), completeStateOf(single));
    }),
    { numRuns: 100 },
  );
});

test("a waiting request is always blocked by something", async () => {
  await always((state) => () => {
    for (const waiter of state.table.waiters.values()) {
      const isBlocked = waiter.demands.some((demand) => conflictOf(state.table, demand, waiter) !== null);
      assert.ok(isBlocked, `${waiter.requestId} could be granted`);
    }
  });
});

test("no request is granted ahead of an earlier conflicting one", async () => {
  await always((state) => {
    const before = [...state.table.waiters.values()];
    return ({ waitResults: responses }) => {
      for (const [request, result] of responses) {
        if (result.type !== "granted") continue;
        const winner = before.find(({ requestId }) => requestId === request) as WaiterRecord;
        for (const other of state.table.waiters.values()) {
          if (compareWaiters(other, winner) > 0) continue;
          for (const { lock, mode } of winner.demands) {
            const passed = other.demands.find((demand) => demand.lock === lock);
            assert.ok(passed === undefined || (passed.mode === "shared" && mode === "shared"), `${request} overtook`);
          }
        }
      }
    };
  });
});

test("a grant has all of its locks from its start to its end", async () => {
  await always((state, command) => {
    const sizes = (): [number, number][] =>
      [...state.table.grants].map(([token, records]) => [token, [records].flat().length]);
    const before = new Map(sizes());
    const wanted = new Map<string, number>();
    for (const { requestId, demands } of state.table.waiters.values()) wanted.set(requestId, demands.length);
    if (command.type === "write" && command.write.type === "acquireAll" && !wanted.has(command.requestId)) {
      wanted.set(command.requestId, command.write.demands.length);
    }
    return () => {
      for (const [token, size] of sizes()) {
        const [first] = [state.table.grants.get(token as never) ?? []].flat();
        assert.is(size, before.get(token) ?? wanted.get(first?.requestId ?? "") ?? 1);
      }
    };
  });
});

/** A party occurs once for each of its requests, including the nested ones. */
const partiesThatWait = ({ table }: LockState): readonly string[] =>
  [...table.waiters.values()]
    .flatMap((waiter) => [waiter, ...(waiter.within ?? [])])
    .map(({ lease, context }) => `${lease} ${context}`);

/** Histories without nested requests, and with them. */
const plainOrNested = (lengthMax: number) => fc.oneof(steps(lengthMax), steps(lengthMax, true));

/**
 * Releases the locks of all parties that do not wait, and ends lock-delays, until nothing changes. Returns the number
 * of requests that still wait.
 */
function leftWaiting(state: LockState): number {
  for (;;) {
    const { table } = state;
    const delay = [...table.delays.values()].flat()[0];
    const waits = (lease: number, context: string) => partiesThatWait(state).includes(`${lease} ${context}`);
    const grant = [...table.grants.values()].flat().find((record) => !waits(record.lease, termsOf(record).context));
    if (grant !== undefined) applyEntry(state, releaseAll(grant.lease, grant.token));
    else if (delay?.hold) applyEntry(state, countdown(holdAlarm(delay.lock, delay.token), 0));
    else if (delay !== undefined) applyEntry(state, alarmEntry(delayAlarm(delay.lock, delay.token)));
    else return table.waiters.size;
  }
}

test("every waiting request is granted once all parties that do not wait release their locks", async () => {
  await fc.assert(
    fc.property(plainOrNested(40), (history) => {
      const state = replicaWithLeases(4, options);
      for (const step of history) applyEntry(state, entryOf(state, step));
      assert.is(leftWaiting(state), 0);
    }),
    { numRuns: 500 },
  );
});

test("a request is rejected for a deadlock only if it would never be granted, and the reported cycle exists", async () => {
  let judged = 0;
  await fc.assert(
    fc.property(plainOrNested(40), (history) => {
      const state = replicaWithLeases(4, options);
      for (const step of history) {
        const command = entryOf(state, step);
        const { result } = applyEntry(state, command);
        if (result?.type !== "deadlock" || command.type !== "write" || command.write.type !== "acquireAll") continue;
        // A retry gets the response that was right at the time of the first request.
        if (command.requestId !== `request-${state.table.index}`) continue;
        const { cycle } = result;
        for (const [place, { blocker }] of cycle.entries()) {
          assert.equal(blocker, cycle[(place + 1) % cycle.length]?.waiter);
        }
        const copy = restoredFrom(state, options);
        const { type: _, under, ...requests } = command.write;
        assert.ok("lease" in under);
        const stuck = { ...requests, lease: under.lease, requestId: "stuck" as never, index: copy.table.index };
        putWaiter(copy.table, stuck);
        park(copy.table, stuck, blockingLock(copy.table, stuck) ?? (requests.demands[0]?.lock as string));
        // A party with several waiting requests is defined to need all of them, although it might continue without
        // some.
        const parties = partiesThatWait(copy);
        const own = [...copy.table.waiters.values()].map(({ lease, context }) => `${lease} ${context}`);
        if (own.some((party) => parties.indexOf(party) !== parties.lastIndexOf(party))) continue;
        judged += 1;
        assert.ok(leftWaiting(copy) > 0);
      }
    }),
    { numRuns: 500 },
  );
  assert.ok(judged > 20, `only ${judged} judged`);
});

test("derived indexes match the records: queues, grants by token, locks and waiters by lease", async () => {
  await always(
    (state) => () => assert.equal(completeStateOf(restoredFrom(state, options)), completeStateOf(state)),
    100,
  );
});

test("a snapshot contains the table at the time of the request, whatever is applied between its slices", async () => {
  await fc.assert(
    fc.property(steps(), fc.integer({ min: 0, max: 59 }), (history, cut) => {
      const state = replicaWithLeases(4, options);
      const begun = Math.min(cut, history.length - 1);
      const slices: SnapshotSlice[] = [];
      let then: ReturnType<typeof completeStateOf> | null = null;
      for (const [place, step] of history.entries()) {
        if (place === begun) {
          then = completeStateOf(restoredFrom(state, options));
          slices.push(...slicesIn(receive(state, { type: "takeSnapshot" })));
        } else if (place > begun && slices.at(-1)?.last === false) {
          slices.push(...slicesIn(receive(state, { type: "readyForSlice" })));
        }
        applyEntry(state, entryOf(state, step));
      }
      while (slices.at(-1)?.last === false) slices.push(...slicesIn(receive(state, { type: "readyForSlice" })));
      const restored = replica(options);
      for (const slice of slices) receive(restored, { type: "restore", slice });
      assert.equal(completeStateOf(restored), then);
      assert.is(state.table.captured.size, 0);
    }),
    { numRuns: 200 },
  );
});

test("a replica that was restored midway gives the same responses, alarms and events as the original", async () => {
  await fc.assert(
    fc.property(plainOrNested(60), fc.integer({ min: 0, max: 59 }), (history, cut) => {
      const state = replicaWithLeases(4, options);
      let other: LockState | null = null;
      for (const [place, step] of history.entries()) {
        if (place === Math.min(cut, history.length - 1)) other = restoredFrom(state, options);
        const command = entryOf(state, step);
        const effects = applyEntry(state, command);
        if (other === null) continue;
        assert.equal(applyEntry(other, command), effects);
        assert.equal(other.table.digest, state.table.digest);
      }
      assert.equal(completeStateOf(other as LockState), completeStateOf(state));
    }),
    { numRuns: 300 },
  );
});

/** For each lock, its requests that also wait for something else. */
const linksOf = ({ table }: LockState): readonly string[] =>
  [...table.links]
    .flatMap(([lock, links]) =>
      [...links].map(([text, waiters]) => `${lock} ${text} ${[...itemsFrom(waiters)].map(({ index }) => index)}`),
    )
    .sort();

test("queues are sorted, and every request is parked at one of its locks, which blocks it", async () => {
  await always((state) => () => {
    const { table } = state;
    const parked: string[] = [];
    for (const [lock, queue] of table.queues) {
      const waiters = [...itemsFrom(queue.waiters)];
      const wanting = [...table.waiters.values()].filter(({ demands }) => demands.some((each) => each.lock === lock));
      assert.equal(waiters, wanting.sort(compareWaiters));
      const barriers = waiters.filter((waiter) => demandOn(waiter, lock).mode !== "shared");
      assert.equal([...itemsFrom(queue.barriers)], barriers);
      for (const waiter of itemsFrom(queue.parked)) {
        assert.not.equal(conflictOf(table, demandOn(waiter, lock), waiter), null);
        parked.push(waiter.requestId);
      }
    }
    assert.equal(parked.sort(), [...table.waiters.keys()].sort());
    assert.equal(linksOf(state), linksOf(restoredFrom(state, options)));
  });
});

test.run();
