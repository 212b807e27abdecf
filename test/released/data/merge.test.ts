// How the migration merges old nodes that disagree, in the cases that are too rare for a fixture of real nodes.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import type { DelayRecord, LeaseRecord, LockRecord } from "../../../src/actors/formats/records.ts";
import { merge } from "../../../tools/migrate/merge.ts";
import type { Replica } from "../../../tools/migrate/replica.ts";

const test = suite("released/data/merge");

const implicit = 2 ** 52;

type Grant = readonly [lock: string, lease: number, token: number];

/** The node `region/node` with these grants and their leases. */
function replica(path: string, grants: readonly Grant[], fields: Partial<Replica> = {}): Replica {
  const [regionId = "", nodeId = ""] = path.split("/");
  return {
    directory: { path, regionId, nodeId, databasePath: "", stamp: "", clusterId: "", regions: [], voters: [] },
    index: 10,
    term: 1,
    lastToken: 50,
    lastLeaseIds: [17, 18, 19],
    leases: new Map(grants.map(([, id]) => [id, { id, owner: `of ${id}`, ttl: 1000, renewals: 0 } as LeaseRecord])),
    locks: grants.map(([lock, lease, token]) => ({ lock, lease, token, requestId: `${token}` }) as LockRecord),
    delays: [],
    ended: [],
    checksums: new Map(),
    ...fields,
  };
}

const cases: Readonly<Record<string, { replicas: Replica[]; grants: Grant[]; leases: number[] }>> = {
  "the holder of a majority of the regions wins against a higher token, whose implicit lease ends": {
    replicas: [
      replica("a/1", [["x", implicit + 33, 6]], { lastLeaseIds: [33, 18, 19] }),
      replica("b/1", [["x", 2, 5]]),
      replica("c/1", [["x", 2, 5]]),
    ],
    grants: [["x", 2, 5]],
    leases: [2],
  },
  "without a majority, the highest token wins": {
    replicas: [replica("a/1", [["x", 1, 5]]), replica("b/1", [["x", 2, 6]]), replica("c/1", [])],
    grants: [["x", 20, 6]],
    leases: [20],
  },
  "a lease that the other regions have not seen yet keeps its id": {
    replicas: [replica("a/1", [["x", 33, 5]], { lastLeaseIds: [33, 18, 19] }), replica("b/1", []), replica("c/1", [])],
    grants: [["x", 33, 5]],
    leases: [33],
  },
  "a lease of a majority keeps its id, although it has ended in one region": {
    replicas: [replica("a/1", [["x", 1, 5]]), replica("b/1", [["x", 1, 5]]), replica("c/1", [])],
    grants: [["x", 1, 5]],
    leases: [1],
  },
  "two locks of one lease with the same token, from different requests, become two grants": {
    replicas: ["a/1", "b/1"].map((path) => {
      const shown = replica(path, [
        ["x", 1, 5],
        ["y", 1, 5],
      ]);
      return { ...shown, locks: shown.locks.map((lock) => ({ ...lock, requestId: lock.lock }) as LockRecord) };
    }),
    grants: [
      ["x", 1, 5],
      ["y", 1, 51],
    ],
    leases: [1],
  },
  "the longer log of a deposed leader is outdated, and its numbers are not shared with the real grants (§5.4.1)": {
    replicas: [replica("a/1", [["x", 1, 5]], { index: 99 }), replica("a/2", [["y", 1, 5]], { term: 2 })],
    grants: [
      ["y", 1, 5],
      ["x", 20, 51],
    ],
    leases: [1, 20],
  },
  "a lock-delay replaces the grant that an outdated log shows": {
    replicas: [
      replica("a/1", [["x", 1, 5]]),
      replica("a/2", [], { index: 11, delays: [{ lock: "x", token: 5 } as DelayRecord] }),
    ],
    grants: [],
    leases: [],
  },
};

for (const [name, { replicas, grants, leases }] of Object.entries(cases)) {
  test(name, () => {
    const { slice } = merge(replicas);
    const { records, counters } = slice;
    assert.equal(
      records.locks.map(({ lock, lease, token }) => [lock, lease, token]),
      grants,
    );
    assert.equal(
      records.leases.map(({ id }) => id),
      leases,
    );
    assert.ok(grants.every(([, lease, token]) => lease <= counters.leaseId && token <= counters.fencingToken));
    assert.equal(merge([...replicas].reverse()).slice, slice, "the order of the arguments does not matter");
  });
}

test("the counters are above those of every node, and tokens above the numbers of implicit leases", () => {
  const outdated = replica("a/2", [], { index: 1, lastToken: 70, lastLeaseIds: [17, 18, 83] });
  const countersOf = (other: Replica) => {
    const { fencingToken, leaseId } = merge([replica("a/1", []), outdated, other]).slice.counters;
    return [fencingToken, leaseId];
  };
  assert.equal(countersOf(replica("a/3", [])), [70, 83]);
  assert.equal(countersOf(replica("b/1", [])), [83, 83]);
});

test("two clusters with the same names are told apart by their logs or their leases", () => {
  const logs = [1, 2].map((node) => replica(`a/${node}`, [], { checksums: new Map([["2/1", node]]) }));
  assert.throws(() => merge(logs), /not belong to the same cluster: their logs differ at index\/term 2\/1/);
  const other = replica("b/1", [], { leases: new Map([[1, { id: 1, owner: "other" } as LeaseRecord]]) });
  assert.throws(() => merge([replica("a/1", [["x", 1, 5]]), other]), /same cluster: lease 1 has two owners/);
});

test.run();
