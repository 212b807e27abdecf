// Leases, grants and waiting requests belong to the principal that opened the lease, and count towards its quotas.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { fencingToken, requestId } from "../../../../src/actors/core/scalars.ts";
import type { Outcome, Write } from "../../../../src/actors/formats/operations.ts";
import type { Principal } from "../../../../src/actors/formats/principals.ts";
import type { LockState } from "../../../../src/actors/lock/state.ts";
import { delayAlarm } from "../../../../src/actors/rules/alarms.ts";
import { acquire, acquireUnder, expire, openLease, release, replica } from "./build.ts";
import {
  acquireAll,
  alarmEntry,
  askYield,
  cancel,
  endLease,
  proclaim,
  releaseAll,
  restoredFrom,
} from "./queue-build.ts";
import { as, holders, play, type Step, testCases } from "./steps.ts";

const test = suite("actors/lock: principals");

/** A request of a principal. Without `by`, the node has no access file. */
const from =
  (name: string, rights: Partial<Principal> = {}) =>
  (write: Write): Write =>
    ({ ...write, by: { name, manages: [], quotas: {}, ...rights } }) as Write;

const anna = from("anna");
const bert = from("bert");
const manager = from("manager", { manages: ["x"] });
const otherManager = from("manager", { manages: ["y"] });
const operator = from("operator", { manages: [""] });

const leaseUnknown = (lease: number) => ({ type: "leaseUnknown", lease });
const forbidden = (lock: string) => ({ type: "forbidden", lock });
const quota = (name: string, limit: number) => ({ type: "quota", quota: name, limit });

/** Anna holds x under lease 1, and waits for y. Bert holds y under lease 2. All leases have the same owner. */
const start: readonly Step[] = [
  [anna(openLease("same")), "leaseOpened"],
  [bert(openLease("same")), "leaseOpened"],
  [anna(acquireAll(1, "x", { owner: "same" })), "granted"],
  [bert(acquireAll(2, "y", { owner: "same" })), "granted"],
  [as("waiting", anna(acquireAll(1, "y", { owner: "same" }))), "queued"],
];

test("a request that is nested in a party of another principal can cause no rejection but its own", () => {
  const inAnna = { owner: "same", within: [1] };
  play(
    [
      ...start.slice(0, 4),
      [bert(openLease("same")), "leaseOpened"],
      [bert(acquireAll(3, "x", inAnna)), "deadlock"],
      [bert(acquireAll(3, "y", inAnna)), "queued"],
      [bert(acquireAll(2, "x", { owner: "same" })), "queued"],
    ],
    replica(),
  );
});

/** Whether the holder of x loses it after the grace period. */
const isForced = (expected: boolean) => (state: LockState) =>
  assert.is(state.table.locks.get("x")?.terms?.yielding?.force, expected);

/** As `cancel`, with a request id from a list of waiting requests. */
const cancelListed: Write = { type: "cancel", request: requestId("waiting"), lease: null, onlyWaiting: true };

testCases(
  test,
  {
    "the lease of another principal does not exist": [
      ...start,
      [bert(acquireAll(1, "z", { owner: "same" })), leaseUnknown(1)],
      [bert(acquireUnder(1, "z", "same")), leaseUnknown(1)],
      [bert(release("x", { lease: 1 })), leaseUnknown(1)],
      [bert(releaseAll(1, 1)), leaseUnknown(1)],
      [bert(proclaim("x", 1, 1, "text")), leaseUnknown(1)],
      holders("x", "same 1"),
    ],
    "a token gives no right to the grant of another principal": [
      [anna(acquire("x", "same")), "granted"],
      [bert(release("x", { token: 1, owner: "same" })), "heldByAnotherOwner"],
      [bert(openLease("same")), "leaseOpened"],
      [bert(releaseAll(1, 1)), { type: "notHeld" }],
      [bert(releaseAll(1, 1, "x")), "heldByAnotherLease"],
      [anna(release("x", { token: 1, owner: "same" })), "released"],
    ],
    "only its principal, or one that manages all locks, can end a lease": [
      ...start,
      [bert(endLease(1)), forbidden("")],
      [manager(endLease(1)), forbidden("")],
      [operator(endLease(1)), { type: "leaseClosed", locks: 1 }, { waiting: "leaseEnded" }],
    ],
    "a waiting request can be cancelled by its principal, or by one that manages its locks": [
      ...start,
      [bert(cancelListed), forbidden("y")],
      [manager(cancelListed), forbidden("y")],
      [otherManager(cancelListed), "cancelled", { waiting: "requestCancelled" }],
      [as("again", anna(acquireAll(1, "y", { owner: "same" }))), "queued"],
      [anna(cancel("again", 1)), "cancelled", { again: "requestCancelled" }],
    ],
    "only a principal that manages a lock can withdraw a yield request that ends with a force-release": [
      ...start,
      [manager(askYield("x", { force: true, grace: 1000 })), "yieldAsked"],
      [anna(askYield("x")), "yieldAsked"],
      isForced(true),
      [manager(askYield("x")), "yieldAsked"],
      isForced(false),
    ],
    "without access files, everyone can use every lease": [
      ...start,
      [releaseAll(1, 1), "released"],
      [openLease("same"), "leaseOpened"],
      [bert(acquireAll(3, "z", { owner: "same" })), "granted"],
      [endLease(1), "leaseClosed", { waiting: "leaseEnded" }],
    ],
  },
  replica,
);

const small = from("small", { quotas: { leases: 1, locks: 2, waiting: 1 } });

/** What the principals have. */
const usage = (state: LockState) => Object.fromEntries(state.table.usage);

testCases(
  test,
  {
    "a quota is exceeded until something ends": [
      [small(openLease("small")), "leaseOpened"],
      [small(openLease("small")), quota("leases", 1)],
      [small(acquireAll(1, ["a", "b"], { owner: "small" })), "granted"],
      [small(acquireUnder(1, "c", "small")), quota("locks", 2)],
      [small(acquire("c", "small")), quota("locks", 2)],
      [small(acquireAll(1, "c", { owner: "small" })), quota("locks", 2)],
      [small(releaseAll(1, 1)), "released"],
      [small(acquireUnder(1, "c", "small")), "granted"],
      [small(endLease(1)), "leaseClosed"],
      [small(openLease("small")), "leaseOpened"],
    ],
    "a waiting request counts with its locks": [
      [anna(acquire("a", "anna")), "granted"],
      [small(openLease("small")), "leaseOpened"],
      [as("first", small(acquireAll(1, "a", { owner: "small" }))), "queued"],
      [small(acquireAll(1, "a", { owner: "small" })), quota("waiting", 1)],
      [small(acquireAll(1, ["b", "c"], { owner: "small" })), quota("locks", 2)],
      [anna(release("a", { token: 1, owner: "anna" })), "released", { first: "granted" }],
      (state) => assert.equal(usage(state), { small: { leases: 1, locks: 1, waiting: 0 } }),
    ],
    "a lock counts until its lock-delay is over": [
      [small(openLease("small")), "leaseOpened"],
      [small(acquireAll(1, ["a", "b"], { owner: "small", delay: 1000 })), "granted"],
      [small(endLease(1)), "leaseClosed"],
      [small(acquire("c", "small")), quota("locks", 2)],
      [alarmEntry(delayAlarm("a", fencingToken(1))), null],
      [small(acquire("c", "small")), "granted"],
    ],
    "the request decides which quotas apply, and requests without a principal have none": [
      [small(acquireAll(0, ["a", "b"], { owner: "small", ttl: 10_000 })), "granted"],
      [small(acquire("c", "small")), quota("locks", 2)],
      [acquire("c", "small"), "granted"],
      [from("small", { quotas: { locks: 3 } })(acquire("d", "small")), "granted"],
    ],
    "nothing counts after the lease has expired": [
      ...start,
      [expire(1), null, { waiting: "leaseEnded" }],
      [expire(2), null],
      (state) => assert.equal(usage(state), {}),
    ],
  },
  replica,
);

test("a replica that was restored from a snapshot has the same principals and counts", () => {
  const original = play(start, replica());
  const copy = restoredFrom(original);
  assert.equal(usage(copy), usage(original));
  assert.equal(usage(copy), {
    anna: { leases: 1, locks: 2, waiting: 1 },
    bert: { leases: 1, locks: 1, waiting: 0 },
  });
  play([[bert(releaseAll(1, 1)), leaseUnknown(1) as Outcome]], copy);
});

test.run();
