// A backlog of tickets at the limit of the lock table of a real node.

import * as assert from "uvu/assert";
import { acquireTicket, connect, type LockError } from "../../../src/client/index.ts";
import { patient } from "../../sdk/time.ts";
import { at, withCluster } from "../../support/nodes/cluster.ts";
import { suite } from "../../support/suite.ts";
import { ticketCalls } from "../clients/tickets.ts";

const test = suite("cluster/interfaces/backlog");

test("a worker that starts at a full table gets a lease, and can use tickets", () =>
  withCluster({ size: 1, env: { LOCK_TABLE_BYTES_MAX: "512Ki" } }, async ({ sites }) => {
    const site = at(sites, 0);
    const calls = ticketCalls(site);
    const detach = async (lock: string) => calls.detach(lock, await calls.acquire(lock));
    await using producer = await connect(site.grpc, patient);
    const [ticket, second] = [await acquireTicket(producer, "first", 300_000), await detach("second")];
    let jobs = 0;
    while (await acquireTicket(producer, `job-${++jobs}`, 300_000).catch(() => false));
    while (await producer.acquire(`other-${++jobs}`).catch(() => false));

    await using worker = await connect(site.grpc, patient);
    assert.is(await worker.acquire("new").catch(({ code }: LockError) => code), "OVERLOADED");
    assert.is(await worker.withLock("first", { ticket }, () => "done"), "done");
    assert.is((await calls.release(second)).status, 200);
  }));

test.run();
