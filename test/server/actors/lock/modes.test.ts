// The modes of a lock: which grants can hold it together, and in which order waiting requests of different modes are
// granted.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { receive, release, upgradeEntry } from "./build.ts";
import {
  acquireAll,
  applyEntry,
  blockerWithoutHolder,
  busy,
  cancel,
  enqueue,
  exclusive,
  grantAtOnce,
  granted,
  heldBy,
  permits,
  queued,
  releaseAll,
  replicaWithLeases,
  responseTo,
  shared,
} from "./queue-build.ts";
import { holders, type Step, testCases } from "./steps.ts";

const test = suite("actors/lock: modes");

const differs = { type: "limitDiffers", lock: "x", limit: 3 };

const upgrade: Step = (state) =>
  void receive(state, { type: "apply", entries: [upgradeEntry(state)], audience: "none" });

const sharedByThree: readonly Step[] = [1, 2, 3].map((lease) => [acquireAll(lease, shared("x")), "granted"]);

testCases(test, {
  "several owners can share a lock, each with a token of its own": [
    [acquireAll(1, shared("x")), granted(1, 1)],
    [acquireAll(2, shared("x")), granted(2, 2)],
    [acquireAll(2, shared("x")), granted(2, 3)],
    holders("x", "anna 1", "bert 2", "bert 3"),
  ],
  "a shared lock cannot be acquired exclusively, and vice versa": [
    [acquireAll(1, shared("x")), "granted"],
    [acquireAll(1, "y"), "granted"],
    [acquireAll(2, "x", { wait: 0 }), busy(heldBy("x", 1, 1))],
    [acquireAll(2, shared("y"), { wait: 0 }), busy(heldBy("y", 1, 2))],
  ],
  "a shared lock is free when the last holder has released it": [
    ...sharedByThree,
    [acquireAll(4, "x"), "queued"],
    // Not in the order of the grants: the first, then the last.
    [releaseAll(1, 1), "released"],
    holders("x", "bert 2", "carl 3"),
    [releaseAll(3, 3), "released"],
    [releaseAll(2, 2), "released", { q4: granted(4, 4) }],
  ],
  "a waiting exclusive request blocks later shared requests": [
    [acquireAll(1, shared("x")), "granted"],
    [acquireAll(2, "x"), "queued"],
    [acquireAll(3, shared("x"), { wait: 0 }), busy(blockerWithoutHolder("x", { queue: 1 }))],
    [acquireAll(3, shared("x")), queued(2, blockerWithoutHolder("x", { queue: 2 }))],
  ],
  "shared and exclusive requests are granted in phases, in the order of arrival": [
    [acquireAll(1, shared("x")), "granted"],
    [acquireAll(2, "x"), "queued"],
    [acquireAll(3, shared("x")), "queued"],
    [acquireAll(4, shared("x")), "queued"],
    [acquireAll(5, "x"), "queued"],
    [acquireAll(6, shared("x")), "queued"],
    [releaseAll(1, 1), "released", { q2: granted(2, 2) }],
    [
      releaseAll(2, 2),
      "released",
      { q3: granted(3, 3), q4: granted(4, 4) },
      ["released x bert 2 4", "granted x carl 3 3", "granted x dora 4 2"],
    ],
    [releaseAll(4, 4), "released"],
    [releaseAll(3, 3), "released", { q5: granted(5, 5) }],
    [releaseAll(5, 5), "released", { q6: granted(6, 6) }],
  ],
  "when a waiting exclusive request is cancelled, the shared requests behind it are granted at once": [
    [acquireAll(1, shared("x")), "granted"],
    [acquireAll(2, "x"), "queued"],
    [acquireAll(3, shared("x")), "queued"],
    [acquireAll(4, shared("x")), "queued"],
    [cancel("q2", 2), "cancelled", { q2: "requestCancelled", q3: granted(3, 2), q4: granted(4, 3) }],
  ],
  "a shared request passes another shared request that waits for a different lock": [
    [acquireAll(1, "y"), "granted"],
    [acquireAll(2, [shared("x"), "y"]), "queued"],
    [acquireAll(3, shared("x")), granted(3, 2)],
    [acquireAll(4, "x"), "queued"],
    [releaseAll(3, 2), "released"],
    [releaseAll(1, 1), "released", { q2: granted(2, 3) }],
    [releaseAll(2, 3), "released", { q4: granted(4, 4) }],
  ],
  "a shared request of a higher priority precedes a waiting exclusive one": [
    [acquireAll(1, shared("x")), "granted"],
    [acquireAll(2, "x"), "queued"],
    [acquireAll(3, shared("x"), { priority: 1 }), granted(3, 2)],
    [releaseAll(1, 1), "released"],
    [releaseAll(3, 2), "released", { q2: granted(2, 3) }],
  ],
  "one holder of a shared lock releases only its own grant, by token or by lease": [
    ...sharedByThree,
    [release("x", { token: 2 }), { type: "released", token: 2 }],
    [release("x", { lease: 3 }), { type: "released", token: 3 }],
    [release("x", { token: 2 }), { type: "staleToken", holder: heldBy("x", 1, 1).holder }],
    holders("x", "anna 1"),
  ],
  "a semaphore is granted up to its limit": [
    [acquireAll(1, permits("x", 2, 3)), granted(1, 1)],
    [acquireAll(2, permits("x", 1, 3)), granted(2, 2)],
    [acquireAll(3, permits("x", 1, 3), { wait: 0 }), busy(heldBy("x", 1, 1))],
    holders("x", "anna 1", "bert 2"),
  ],
  "released permits go to the next requests in order, as far as they suffice": [
    [acquireAll(1, permits("x", 3, 3)), "granted"],
    [acquireAll(2, permits("x", 1, 3)), "queued"],
    [acquireAll(3, permits("x", 2, 3)), "queued"],
    [acquireAll(4, permits("x", 1, 3)), "queued"],
    [releaseAll(1, 1), "released", { q2: granted(2, 2), q3: granted(3, 3) }],
    [releaseAll(2, 2), "released", { q4: granted(4, 4) }],
  ],
  // One permit is always free. It is reserved for the first request in the queue.
  "a request for few permits does not overtake one that waits for more": [
    [acquireAll(1, permits("x", 2, 3)), "granted"],
    [acquireAll(2, permits("x", 2, 3)), "queued"],
    [acquireAll(3, permits("x", 1, 3)), queued(2, blockerWithoutHolder("x", { queue: 2 }))],
    [cancel("q2", 2), "cancelled", { q2: "requestCancelled", q3: granted(3, 2) }],
  ],
  "before the upgrade, all concurrent holders of a semaphore must agree on its total number of permits": [
    [acquireAll(1, permits("x", 1, 3)), "granted"],
    [acquireAll(2, permits("x", 1, 4), { wait: 0 }), differs],
    [acquireAll(2, permits("x", 1, 4)), differs],
    [acquireAll(2, permits("x", 1, 4), { ttl: 5_000 }), differs],
  ],
  "before the upgrade, a request for a semaphore must agree with the waiting ones on its limit": [
    [acquireAll(1, "x"), "granted"],
    [acquireAll(2, permits("x", 1, 3)), "queued"],
    [acquireAll(3, permits("x", 1, 2)), differs],
    [releaseAll(1, 1), "released", { q2: "granted" }],
  ],
  "a higher limit counts once the holders with the lower one are gone": [
    upgrade,
    [acquireAll(1, permits("x", 1, 4)), granted(1, 1)],
    [acquireAll(2, permits("x", 1, 2)), granted(2, 2)],
    [acquireAll(5, permits("x", 1, 4), { wait: 0 }), { ...differs, limit: 2 }],
    [acquireAll(5, permits("x", 1, 2), { wait: 0 }), "busy"],
    [acquireAll(3, permits("x", 1, 4)), "queued"],
    [acquireAll(4, permits("x", 2, 4)), "queued"],
    [releaseAll(2, 2), "released", { q3: granted(3, 3), q4: granted(4, 4) }],
  ],
  "a request with a lower limit takes its turn, and waits until it fits": [
    upgrade,
    [acquireAll(1, permits("x", 1, 4)), "granted"],
    [acquireAll(2, permits("x", 1, 4)), "granted"],
    [acquireAll(3, permits("x", 1, 2)), "queued"],
    [acquireAll(4, permits("x", 1, 4)), "queued"],
    [releaseAll(1, 1), "released", { q3: granted(3, 3) }],
  ],
  "a holder whose lower limit blocks its own request is in a deadlock": [
    upgrade,
    [acquireAll(1, permits("x", 2, 2)), "granted"],
    [acquireAll(1, permits("x", 1, 9)), "deadlock"],
  ],
  "a lower limit is no deadlock if its holder can continue": [
    upgrade,
    [acquireAll(1, permits("x", 2, 9)), "granted"],
    [acquireAll(2, permits("x", 1, 3)), "granted"],
    [acquireAll(1, permits("x", 5, 9)), "queued"],
  ],
  "an unused semaphore can be acquired with another total number of permits": [
    [acquireAll(1, permits("x", 1, 3)), "granted"],
    [releaseAll(1, 1), "released"],
    [acquireAll(2, permits("x", 5, 5)), granted(2, 2)],
  ],
  "different semaphores have independent limits": [
    [acquireAll(1, permits("x", 1, 3)), "granted"],
    [acquireAll(1, permits("y", 1, 4)), granted(1, 2)],
  ],
  "waiting requests of different modes are granted in order": [
    [acquireAll(1, "x"), "granted"],
    [acquireAll(2, permits("x", 1, 2)), "queued"],
    [acquireAll(3, shared("x")), "queued"],
    [acquireAll(4, shared("x")), "queued"],
    [acquireAll(5, permits("x", 2, 2)), "queued"],
    [acquireAll(6, permits("x", 1, 2)), "queued"],
    [releaseAll(1, 1), "released", { q2: granted(2, 2) }],
    [releaseAll(2, 2), "released", { q3: granted(3, 3), q4: granted(4, 4) }],
    [releaseAll(3, 3), "released"],
    [releaseAll(4, 4), "released", { q5: granted(5, 5) }],
    [releaseAll(5, 5), "released", { q6: granted(6, 6) }],
  ],
});

test("a lock is held in one mode at a time", () => {
  const demands = [exclusive("x"), shared("x"), permits("x", 1, 9)];
  for (const [place, one] of demands.entries()) {
    for (const [otherPlace, other] of demands.entries()) {
      const state = replicaWithLeases();
      grantAtOnce(state, acquireAll(1, one));
      const result = responseTo(state, acquireAll(2, other, { wait: 0 }));
      const isBeside = place === otherPlace && one.mode !== "exclusive";
      assert.is(result?.type, isBeside ? "granted" : "busy", `${other.mode} beside ${one.mode}`);
    }
  }
});

test("a release grants exactly the next requests, and causes no other messages", () => {
  const state = replicaWithLeases(2);
  grantAtOnce(state, acquireAll(1, "x"));
  for (let at = 0; at < 100; at += 1) enqueue(state, acquireAll(2, "x", { context: `task ${at}` }), `q${at}`);
  for (let at = 0; at < 100; at += 1) {
    const effects = applyEntry(state, releaseAll(at === 0 ? 1 : 2, at + 1));
    assert.equal(effects.waitResults, [[`q${at}`, granted(2, at + 2)]]);
    assert.is(effects.events.length, 2);
  }
});

test.run();
