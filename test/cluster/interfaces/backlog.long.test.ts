// A backlog of tickets at the limit of the lock table of a real node.

import * as assert from "uvu/assert";
import { at, withCluster } from "../../support/nodes/cluster.ts";
import { suite } from "../../support/suite.ts";
import { ticketCalls } from "../clients/tickets.ts";

const test = suite("cluster/interfaces/backlog");

test("tickets leave room for the lease of a worker, and a full table allows their use", () =>
  withCluster({ size: 1, env: { LOCK_TABLE_BYTES_MAX: "512Ki" } }, async ({ sites }) => {
    const site = at(sites, 0);
    const calls = ticketCalls(site);
    const detach = async (lock: string) => calls.detach(lock, await calls.acquire(lock));
    const openLease = async (metadata = "") => {
      const body = JSON.stringify({ owner: "worker", ttl_ms: 300_000, metadata });
      return (await fetch(`${site.http}/v1/leases`, { method: "POST", body })).json() as Promise<{ reason?: string }>;
    };
    const [first, second] = [await detach("first"), await detach("second")];
    let last = second;
    for (let job = 0; last.status === 200; job += 1) last = await detach(`job-${job}`);
    assert.match(JSON.stringify(last), "tickets may fill only 15/16");
    assert.is((await openLease()).reason, undefined);

    while ((await openLease("m".repeat(4096))).reason === undefined);
    assert.is((await calls.acquire("new")).reason, "lock-table-full");
    assert.equal([(await calls.takeOver("first", first)).status, (await calls.release(second)).status], [200, 200]);
  }));

test.run();
