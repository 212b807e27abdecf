// Leases, grants and requests belong to the principal that has them, and count towards its quotas. The clients are
// connected to nodes in different regions.

import { type ServiceError, status } from "@grpc/grpc-js";
import * as assert from "uvu/assert";
import { LockStatus, type ReleaseLockResponse } from "../../../src/transport/generated/com/geastalt/lock/grpc/lock.ts";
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
import { reasonIn, send } from "./access-calls.ts";
import { authorizationOf, type Client, clientOf, openSessionOf, startWithAccess } from "./access-clients.ts";

const principals = {
  anna: { hold: [""] },
  bert: { hold: [""] },
  operator: { manage: [""] },
  small: { hold: [""], limits: { leases: 2, locks: 3, waiting: 1, watches: 1 } },
  slow: { hold: [""], limits: { per_second: 1 } },
};

interface Context {
  cluster: Cluster;
  clients: Readonly<Record<keyof typeof principals, Client>>;
}

const test = suite<Context>("cluster/access-ownership");
test.before(async (context) => {
  context.cluster = await startWithAccess(principals, "manage");
  const [first, second] = [at(context.cluster.sites, 0), at(context.cluster.sites, 1)];
  context.clients = {
    anna: clientOf(first, "anna"),
    bert: clientOf(second, "bert"),
    operator: clientOf(second, "operator"),
    small: clientOf(second, "small"),
    slow: clientOf(first, "slow"),
  };
});
test.after(async ({ cluster, clients }) => {
  for (const { stub } of Object.values(clients ?? {})) stub.close();
  await cluster?.stop();
});

/** "none", or the reason with which a call fails. In the older interfaces it is the name of the status code. */
const reasonOf = (response: Promise<unknown>): Promise<string> =>
  response.then(
    () => "none",
    (error: ServiceError) => String(reasonIn(error) ?? status[error.code]),
  );

/** The owner of all leases, so that the principal alone decides whether a request succeeds. */
const owner = "same";
const native = "lockmgr.v1.LockService";
const leased = "lowkey.v1.LockService";
const stateless = "com.geastalt.lock.grpc.LockService";

/** Acquires a lock, and returns its lease and token. */
async function hold({ stub }: Client, lock: string) {
  const leaseId = await openLease(stub, owner);
  const { token } = granted(await acquire(stub, acquireRequest([lock], { owner, under: under(leaseId) })));
  return { lease_id: leaseId, token };
}

test("other clients cannot use a lease, a grant or a waiting request", async ({
  clients: { anna, bert, operator },
}) => {
  const { lease_id, token } = await hold(anna, "held");
  await hold(operator, "wanted");
  const request = acquireRequest(["wanted"], { owner, under: under(lease_id), requestId: "1" });
  const waiting = beginToWait(anna.stub, request);
  const queue = async () => (await call(anna.stub, "listWaiters", { lock: "wanted" })).waiters;
  await until("the request waits", async () => (await queue()).length === 1);
  const [listed = { request: "" }] = await queue();

  const own = { lease_id: await openLease(bert.stub, owner) };
  const [lock, lock_name, owner_id] = ["held", "held", owner];
  const attempts: readonly (readonly [call: string, request: object, reason: string])[] = [
    [`${native}/RenewLease`, { lease_id }, "lease-unknown"],
    ["lockmgr.v1.LeaseService/SetLeaseTtl", { lease_id, ttl_ms: 1_000 }, "lease-unknown"],
    [`${native}/RevokeLease`, { lease_id }, "forbidden"],
    [`${native}/Acquire`, { lease_id, owner, demands: [{ lock: "free" }] }, "lease-unknown"],
    [`${native}/Release`, { lease_id, token }, "lease-unknown"],
    [`${native}/Release`, { ...own, token }, "not-held"],
    [`${native}/Release`, { ...own, token, lock }, "held-by-another-lease"],
    [`${native}/Proclaim`, { lease_id, token, lock, metadata: "x" }, "lease-unknown"],
    [`${native}/Proclaim`, { ...own, token, lock, metadata: "x" }, "held-by-another-lease"],
    [`${native}/Cancel`, { request_id: listed.request, listed: true }, "forbidden"],
    // This names a request of bert, which does not exist.
    [`${native}/Cancel`, { request_id: "1", lease_id }, "none"],
    ["lockmgr.v1.ElectionService/Resign", { lease_id, token }, "lease-unknown"],
    ["lockmgr.v1.ElectionService/Campaign", { lease_id, owner, election: "free" }, "lease-unknown"],
    [`${leased}/RenewLease`, { lease_id }, "NOT_FOUND"],
    [`${leased}/Heartbeat`, { lease_id }, "NOT_FOUND"],
    [`${leased}/AcquireLock`, { lease_id, owner_id, lock_name }, "NOT_FOUND"],
    [`${leased}/ReleaseLock`, { lease_id, lock_name }, "NOT_FOUND"],
    [`${leased}/ReleaseLock`, { ...own, lock_name }, "PERMISSION_DENIED"],
  ];
  const reasons = await Promise.all(attempts.map(([name, json]) => reasonOf(send(bert.stub, name, { ...json }))));
  assert.equal(
    reasons,
    attempts.map(([, , reason]) => reason),
  );
  assert.is(await reasonOf(openSessionOf(bert, lease_id)), "lease-unknown");
  const released = await send(bert.stub, `${stateless}/ReleaseLock`, {
    lock_id: lock,
    client_id: owner,
    fencing_token: token,
  });
  assert.is((released as ReleaseLockResponse).status, LockStatus.LOCK_STATUS_ERROR);

  const { holders } = await check(anna.stub, lock);
  assert.equal(
    holders.map((holder) => [holder.token, holder.metadata]),
    [[token, ""]],
  );
  assert.is((await queue()).length, 1);
  await send(operator.stub, `${native}/Cancel`, { request_id: listed.request, listed: true });
  assert.is((await waiting).result?.$case, "waitEnded");
  assert.equal(await call(operator.stub, "revokeLease", { leaseId: lease_id }), { locks: 1 });
});

test("the same request id of two principals identifies two requests", async ({ clients: { anna, bert } }) => {
  const both = async (name: string, json: object, headers = {}) => {
    const responses = await Promise.all([anna, bert].map(({ stub }) => send(stub, name, { ...json }, headers)));
    const again = await Promise.all([anna, bert].map(({ stub }) => send(stub, name, { ...json }, headers)));
    return { responses, again } as { responses: Response[]; again: Response[] };
  };
  type Response = { readonly leaseId: bigint; readonly result?: { readonly $case: string } };
  for (const [name, json, headers] of [
    [`${native}/OpenLease`, { owner, ttl_ms: 60_000, request_id: "7" }, {}],
    [`${leased}/CreateLease`, { owner_id: owner, ttl_seconds: 60 }, { "idempotency-key": "7" }],
  ] as const) {
    const { responses, again } = await both(name, json, headers);
    assert.is(new Set(responses.map(({ leaseId }) => leaseId)).size, 2);
    assert.equal(again, responses, "a retry gets the first response");
  }
  const json = { owner, ttl_ms: 60_000, request_id: "8", demands: [{ lock: "contended" }] };
  const { responses } = await both(`${native}/Acquire`, json);
  assert.equal(responses.map(({ result }) => result?.$case).sort(), ["granted", "held"]);
});

/** Checks that a request exceeds a quota until something is released. */
async function exceeds(quota: string, attempt: () => Promise<unknown>, release: () => unknown): Promise<void> {
  const error = await attempt().then(
    () => null,
    (reason: ServiceError) => reason,
  );
  assert.ok(error, `more ${quota} than allowed`);
  assert.equal([error.code, reasonIn(error)], [status.RESOURCE_EXHAUSTED, "quota"]);
  assert.match(error.details, `quota exceeded: ${quota} (limit `);
  await release();
  await until(`the quota "${quota}" is free again`, () =>
    attempt().then(
      () => true,
      () => false,
    ),
  );
}

test("each quota names itself, and ends when something is released", async ({ clients: { anna, small } }) => {
  const { stub } = small;
  const open = () => openLease(stub, owner);
  const [first, second] = [await open(), await open()];
  await exceeds("leases", open, () => call(stub, "revokeLease", { leaseId: first }));

  const acquireUnder = (lock: string, changes = {}) =>
    acquire(stub, acquireRequest([lock], { owner, under: under(second), ...changes }));
  const { token } = granted(await acquireUnder("s1"));
  await acquireUnder("s2");
  await acquireUnder("s3");
  const release = () => call(stub, "release", { leaseId: second, token });
  await exceeds("locks", () => acquireUnder("s4"), release);
  await call(stub, "revokeLease", { leaseId: second });

  const leaseId = await open();
  await hold(anna, "busy");
  const request = acquireRequest(["busy"], { owner, under: under(leaseId), waitMs: 1n });
  const waiting = beginToWait(stub, { ...request, requestId: "1" });
  await until("a request waits", async () => (await check(stub, "busy")).queueLength === 1);
  const cancel = () => call(stub, "cancel", { requestId: "1", under: under(leaseId) });
  await exceeds("waiting", () => acquire(stub, request), cancel);
  await waiting;

  // Sessions watch their own lease, which does not count.
  const sessions = [await openSessionOf(small, leaseId), await openSessionOf(small, leaseId)];
  for (const session of sessions) session.stream.cancel();
  const watch = stub.watch({ what: { $case: "lock", value: "any" }, afterRevision: 0n });
  watch.on("error", () => undefined);
  await new Promise((resolve) => watch.once("data", resolve));
  await exceeds(
    "watches",
    () => send(stub, `${native}/Watch`, { lock: "any" }),
    () => watch.cancel(),
  );
});

test("a principal has a number of requests per second, and over HTTP gets the status 429", async ({
  clients: { slow },
}) => {
  const { http } = slow.site;
  const request = async () => {
    const response = await fetch(`${http}/v1/locks/any`, { headers: authorizationOf("slow") });
    const { reason, message } = (await response.json()) as { readonly reason?: string; readonly message?: string };
    return response.ok ? "ok" : `${response.status} ${reason} ${message}`;
  };
  const responses = await Promise.all(Array.from({ length: 20 }, request));
  const rejected = responses.filter((response) => response !== "ok");
  assert.ok(rejected.length > 0 && rejected.length < 20, responses.join("\n"));
  assert.match(rejected[0] ?? "", "429 rate-limited quota exceeded: per_second (limit 1)");
  await until("the next request is permitted", async () => (await request()) === "ok");
});

test("above per_second, every node rejects releases of nothing, and accepts real ones", async ({ cluster }) => {
  for (const site of cluster.sites) {
    const post = async (path: string, body: object) => {
      // The node could be closing a connection that was kept as idle.
      const init = {
        method: "POST",
        headers: { ...authorizationOf("slow"), connection: "close" },
        body: JSON.stringify(body),
      };
      const response = await fetch(`${site.http}/v1/${path}`, init);
      return (await response.json()) as { reason?: string; granted?: { lease_id: number; token: number } };
    };
    const acquired: { lease_id: number; token: number }[] = [];
    await until("the lock is granted", async () => {
      const { granted } = await post("locks/real:acquire", { owner, ttl_ms: 300_000 });
      return granted !== undefined && acquired.push(granted) > 0;
    });
    await until("a cancel of nothing is rejected", async () => {
      const cancels = Array.from({ length: 10 }, (_, index) => post(`requests/${index}:cancel`, { owner }));
      return (await Promise.all(cancels)).some(({ reason }) => reason === "rate-limited");
    });
    const { lease_id, token } = at(acquired, 0);
    assert.equal(await post("locks/real:release", { lease_id, token }), { how: "released" });
  }
});

test("a gRPC error has no characters that control a terminal", async ({ clients: { anna } }) => {
  const request = { lock: "a\u009b\u202e\u2028", reason: "why" };
  const details = await send(anna.stub, `${native}/ForceRelease`, request).catch(
    (error: ServiceError) => error.details,
  );
  assert.is(details, 'permission denied: anna may not manage "a\\u009b\\u202e\\u2028"');
});

test("the log says who has exceeded a quota", async ({ cluster: { nodes } }) => {
  for (const line of [
    /"principal":"small".*"operation":"watch".*"outcome":"quota"/,
    /"principal":"small".*"operation":"openLease".*"outcome":"quota"/,
    /"principal":"slow".*"operation":"inspect".*"outcome":"rateLimited"/,
  ]) {
    await until(`the log contains ${line}`, () => nodes.some((node) => line.test(node.stdout())));
  }
});

test.run();
