// Two tenants of one cluster, which are connected to nodes in different regions, and what they see of each other.

import * as assert from "uvu/assert";
import type { WatchResponse } from "../../../src/transport/generated/lockmgr/v1/lock.ts";
import type { Event } from "../../../src/transport/generated/lockmgr/v1/types.ts";
import { at, type Cluster } from "../../support/nodes/cluster.ts";
import { until } from "../../support/patience.ts";
import { suite } from "../../support/suite.ts";
import {
  acquire,
  acquireRequest,
  beginToWait,
  call,
  check,
  granted,
  openLease,
  under,
} from "../clients/native-calls.ts";
import { authorizationOf, type Client, clientOf, openSessionOf, startWithAccess } from "./access-clients.ts";

const principals = {
  billing: { see: ["shared/x"], hold: ["billing/", "common/"] },
  orders: { hold: ["orders/", "shared/", "common/"] },
  operator: { manage: [""] },
};

interface Context {
  cluster: Cluster;
  billing: Client;
  orders: Client;
  operator: Client;
}

const test = suite<Context>("cluster/access-tenants");
test.before(async (context) => {
  context.cluster = await startWithAccess(principals);
  const { sites } = context.cluster;
  context.billing = clientOf(at(sites, 0), "billing");
  context.orders = clientOf(at(sites, 1), "orders");
  context.operator = clientOf(at(sites, 0), "operator");
});
test.after(async ({ cluster, billing, orders, operator }) => {
  for (const client of [billing, orders, operator]) client?.stub.close();
  await cluster?.stop();
});

/** Acquires locks under a new lease. */
async function hold({ stub, name }: Client, ...locks: readonly string[]) {
  const lease = await openLease(stub, name);
  const { token } = granted(await acquire(stub, acquireRequest(locks, { owner: name, under: under(lease) })));
  return { lease, token };
}

/** Requests a lock that is held, and waits for it. */
const waitFor = ({ stub, name }: Client, lease: bigint, ...locks: readonly string[]) =>
  beginToWait(stub, acquireRequest(locks, { owner: name, under: under(lease) }));

/** Waits until this many requests are in the queue of a lock. */
const untilQueued = ({ stub }: Client, lock: string, length = 1) =>
  until(`requests wait for ${lock}`, async () => (await check(stub, lock)).queueLength === length);

const http = async <Body>({ site, name }: Client, path: string): Promise<Body> =>
  (await (await fetch(`${site.http}${path}`, { headers: authorizationOf(name) })).json()) as Body;

test("lists have only the locks that the client may see, and its own leases", async ({ billing, orders, operator }) => {
  const own = await hold(billing, "billing/1", "billing/2");
  await hold(orders, "orders/1", "shared/x1", "shared/y1");
  await hold(operator, "a", "z");
  const visible = ["billing/1", "billing/2", "shared/x1"];
  const namesOf = (locks: readonly { readonly name: string }[]): string[] => locks.map(({ name }) => name);
  assert.equal(namesOf((await call(billing.stub, "listLocks", {})).locks), visible);
  assert.equal(namesOf((await http<{ locks: { name: string }[] }>(billing, "/v1/locks")).locks), visible);
  assert.equal(namesOf((await call(billing.stub, "listLocks", { prefix: "s" })).locks), ["shared/x1"]);
  const session = await openSessionOf(billing);
  const value = { prefix: "", owner: "", leaseId: 0n, minAgeMs: 0n, pageSize: 0, pageToken: "" };
  assert.equal(namesOf((await session.ask({ $case: "listLocks", value }, "locks")).locks), visible);
  session.stream.cancel();

  const pages: string[] = [];
  let pageToken = "";
  do {
    const page = await call(billing.stub, "listLocks", { pageSize: 1, pageToken });
    pages.push(...namesOf(page.locks));
    pageToken = page.nextPageToken;
  } while (pageToken !== "");
  assert.equal(pages, visible);

  const leases = (await call(billing.stub, "listLeases", {})).leases;
  assert.ok(leases.some(({ leaseId }) => leaseId === own.lease));
  assert.equal([...new Set(leases.map(({ owner }) => owner))], ["billing"]);
  const all = (await call(operator.stub, "listLeases", {})).leases;
  assert.equal([...new Set(all.map(({ owner }) => owner))].sort(), ["billing", "operator", "orders"]);
});

test("waiting requests and the wait graph show only visible locks", async ({ billing, orders, operator }) => {
  await hold(operator, "shared/x2", "orders/2");
  const lease = await openLease(orders.stub, "orders");
  const ended = waitFor(orders, lease, "orders/2", "shared/x2");
  await untilQueued(billing, "shared/x2");
  const locksFor = async ({ stub }: Client) => {
    const { waiters } = await call(stub, "listWaiters", { lock: "shared/x2" });
    const { waits } = await call(stub, "getWaitGraph", {});
    return [waiters.map(({ demands }) => demands.map(({ lock }) => lock)), waits.map(({ lock }) => lock).sort()];
  };
  assert.equal(await locksFor(billing), [[["shared/x2"]], ["shared/x2"]]);
  assert.equal(await locksFor(operator), [[["orders/2", "shared/x2"]], ["orders/2", "shared/x2"]]);
  const queuesFor = async ({ stub }: Client) => {
    const { queues, total } = await call(stub, "listQueues", {});
    const { waiters } = await call(stub, "listLeaseWaiters", { leaseId: lease });
    return [queues.map(({ lock }) => lock), total, waiters.length];
  };
  for (const client of [operator, orders]) {
    await until("the node has the queues", async () => (await call(client.stub, "listQueues", {})).total === 2);
    assert.equal(await queuesFor(client), [["orders/2", "shared/x2"], 2, 1]);
  }
  assert.equal(await queuesFor(billing), [["shared/x2"], 1, 0]);
  await call(orders.stub, "revokeLease", { leaseId: lease });
  await ended;
});

test("a watch has only the events of visible locks", async ({ billing, orders }) => {
  const before = await hold(orders, "orders/3", "shared/x3");
  const seen = { grpc: [] as string[], http: "", session: [] as string[] };
  const add = (list: string[]) => (events: readonly Event[]) => void list.push(...events.map(({ lock }) => lock));
  const stream = billing.stub.watch({ what: { $case: "prefix", value: "" }, afterRevision: 0n });
  stream.on("data", ({ events }: WatchResponse) => add(seen.grpc)(events));
  stream.on("error", () => undefined);
  const ended = new AbortController();
  const response = await fetch(`${billing.site.http}/v1/events?lease_id=${before.lease}`, {
    headers: authorizationOf("billing"),
    signal: ended.signal,
  });
  const reading = (async () => {
    for await (const chunk of response.body ?? []) seen.http += Buffer.from(chunk).toString();
  })().catch(() => undefined);
  const session = await openSessionOf(billing);
  session.say({ $case: "watch", value: { what: { $case: "prefix", value: "" }, afterRevision: 0n } });
  session.stream.on("data", ({ messages }: { messages: typeof session.messages }) => {
    for (const { message } of messages) if (message?.$case === "events") add(seen.session)(message.value.events);
  });

  await call(orders.stub, "acquire", acquireRequest(["orders/4"], { under: under(before.lease), owner: "orders" }));
  await call(orders.stub, "acquire", acquireRequest(["shared/x4"], { under: under(before.lease), owner: "orders" }));
  await until("all watches have the last event", () =>
    [seen.grpc, seen.http, seen.session].every((events) => events.includes("shared/x4")),
  );
  stream.cancel();
  session.stream.cancel();
  ended.abort();
  await reading;
  for (const events of [seen.grpc.join(), seen.http, seen.session.join()]) {
    assert.match(events, "shared/x3");
    assert.not.match(events, "orders/");
  }
});

test("the error and the event of a deadlock name only visible locks and their holders", async ({ billing, orders }) => {
  const first = await hold(orders, "common/a");
  const second = await hold(orders, "orders/5");
  const own = await hold(billing, "common/b");
  const waiting = [waitFor(orders, first.lease, "orders/5"), waitFor(orders, second.lease, "common/b")];
  for (const lock of ["orders/5", "common/b"]) await untilQueued(orders, lock);
  const { result } = await acquire(
    billing.stub,
    acquireRequest(["common/a"], { owner: "billing", under: under(own.lease), waitMs: 1_000n }),
  );
  const cycle = result?.$case === "deadlock" ? result.value.cycle : [];
  assert.equal(cycle.map(({ lock, waiter, blocker }) => [lock, waiter?.owner, blocker?.owner]).sort(), [
    ["(hidden)", "(hidden)", "(hidden)"],
    ["common/a", "billing", "orders"],
    ["common/b", "orders", "billing"],
  ]);
  const what = { $case: "lock", value: "common/a" } as const;
  const stream = billing.stub.watch({ what, afterRevision: 0n, recent: 1, deadlocks: true });
  const watched: Event[] = [];
  stream.on("data", ({ events }: WatchResponse) => watched.push(...events));
  stream.on("error", () => undefined);
  await until("the watch has the deadlock", () => watched.at(-1)?.deadlock !== undefined);
  stream.cancel();
  const [listed] = (await call(billing.stub, "listDeadlocks", {})).events;
  assert.equal([watched.at(-1)?.deadlock, listed?.deadlock], [{ cycle }, { cycle }]);
  for (const { lease } of [first, second]) await call(orders.stub, "revokeLease", { leaseId: lease });
  await Promise.all(waiting);
});

test.run();
