// The native interface on real nodes: grants, elections and sessions, without a client library.

import { credentials } from "@grpc/grpc-js";
import * as assert from "uvu/assert";
import { ElectionServiceClient, type ObserveResponse } from "../../../src/transport/generated/lockmgr/v1/election.ts";
import { type AcquireResponse, LockServiceClient } from "../../../src/transport/generated/lockmgr/v1/lock.ts";
import { Ending, type Event, EventKind } from "../../../src/transport/generated/lockmgr/v1/types.ts";
import { openSession, type SessionClient } from "../../server/transport/api/v1/session-client.ts";
import { at, type Cluster, leaderOf, others, startCluster } from "../../support/nodes/cluster.ts";
import { until } from "../../support/patience.ts";
import { suite } from "../../support/suite.ts";
import { channelOptions, unary } from "../clients/clients.ts";
import { acquire, acquireRequest, call, check, granted, openLease, release, under } from "../clients/native-calls.ts";

const test = suite<{ cluster: Cluster; stubs: LockServiceClient[]; elections: ElectionServiceClient[] }>(
  "cluster/native",
);
test.before(async (context) => {
  context.cluster = await startCluster({ size: 3 });
  const open = <Stub>(Client: new (...given: ConstructorParameters<typeof LockServiceClient>) => Stub) =>
    context.cluster.sites.map((site) => new Client(site.grpc, credentials.createInsecure(), channelOptions));
  context.stubs = open(LockServiceClient);
  context.elections = open(ElectionServiceClient as never);
});
test.after(async ({ cluster, stubs, elections }) => {
  for (const stub of [...(stubs ?? []), ...(elections ?? [])]) stub.close();
  await cluster?.stop();
});

test("a lock can be acquired, verified and released, and a rejection contains its holder", async ({ stubs }) => {
  const [a, b] = [at(stubs, 0), at(stubs, 1)];
  const lease = await openLease(a);
  const request = acquireRequest(["own"], { under: under(lease), metadata: "about it", lockDelayMs: 5n });
  const grant = granted(await acquire(a, request));
  assert.ok(grant.usableMs < grant.ttlMs && grant.leaseId === lease);
  const refused = await acquire(
    b,
    acquireRequest(["own"], { owner: "else", under: { $case: "ttlMs", value: 5_000n } }),
  );
  assert.is(refused.result?.$case, "held");
  if (refused.result?.$case !== "held") return;
  const { holder } = refused.result.value;
  assert.equal([holder?.owner, holder?.token, holder?.metadata], ["client", grant.token, "about it"]);
  const verified = await call(b, "verify", { lock: "own", token: grant.token });
  assert.equal([verified.current, verified.holder?.lockDelayMs], [true, 5n]);
  assert.is((await release(b, lease, grant.token)).how, Ending.ENDING_RELEASED);
  assert.is((await release(a, lease, grant.token)).how, Ending.ENDING_RELEASED);
  assert.equal((await call(a, "verify", { lock: "own", token: grant.token })).current, false);
});

test("a grant with its own ttl is released by its lease and token", async ({ stubs }) => {
  const stub = at(stubs, 2);
  const request = acquireRequest(["short"], { under: { $case: "ttlMs", value: 60_000n }, requestId: "r" });
  const grant = granted(await acquire(stub, request));
  assert.is(granted(await acquire(at(stubs, 0), request)).token, grant.token, "a retry returns the same grant");
  assert.is((await release(stub, grant.leaseId, grant.token)).how, Ending.ENDING_RELEASED);
  const afterRelease = await acquire(stub, request);
  assert.equal(afterRelease.result, {
    $case: "grantEnded",
    value: { token: grant.token, how: Ending.ENDING_RELEASED },
  });
});

test("an election has one leader, and observers see its value and its end", async ({ stubs, elections }) => {
  const [one, two] = [await openLease(at(stubs, 0), "one"), await openLease(at(stubs, 1), "two")];
  const campaign = (node: number, owner: string, leaseId: bigint) => {
    const stub = at(elections, node);
    const value = `at ${owner}`;
    return unary(stub.campaign.bind(stub), {
      election: "e",
      owner,
      leaseId,
      value,
      waitMs: 600_000n,
      requestId: "c",
      lockDelayMs: 0n,
    });
  };
  const first = granted((await campaign(0, "one", one)).result as AcquireResponse);
  const responses: ObserveResponse[] = [];
  const observer = at(elections, 2).observe({ election: "e", afterRevision: 0n });
  observer.on("error", () => {});
  observer.on("data", (response: ObserveResponse) => responses.push(response));
  await until("the leader is observed", () => responses.at(-1)?.leader !== undefined);
  // A node that lags behind may report first that there is no leader.
  responses.splice(0, responses.length - 1);
  const second = campaign(1, "two", two);
  await until("two waits", async () => (await check(at(stubs, 1), "e")).queueLength === 1);
  const stub = at(elections, 0);
  await unary(stub.proclaimLeader.bind(stub), {
    election: "e",
    leaseId: one,
    token: first.token,
    value: "moved",
    requestId: "",
  });
  await unary(stub.resign.bind(stub), { leaseId: one, token: first.token, requestId: "" });
  const grant = granted((await second).result as AcquireResponse);
  await until("the next leader is observed", () => responses.length === 3);
  assert.equal(
    responses.map(({ leader }) => [leader?.owner, leader?.value, leader?.token]),
    [
      ["one", "at one", first.token],
      ["one", "moved", first.token],
      ["two", "at two", grant.token],
    ],
  );
  observer.cancel();
});

const hello = (leaseId: bigint, afterRevision = 0n, owner = "session") =>
  ({
    $case: "hello",
    value: { leaseId, open: { owner, ttlMs: 600_000n, metadata: "", requestId: "" }, afterRevision },
  }) as const;

const wants = (lock: string, requestId: string) =>
  ({ $case: "acquire", value: acquireRequest([lock], { owner: "session", waitMs: 600_000n, requestId }) }) as const;

// This test is the last, because it kills a node.
test("a session resumes at another node when the leader dies, and every request is executed once", async ({
  cluster,
  stubs,
}) => {
  const leader = await leaderOf(cluster);
  const [survivor = 0, third = 0] = others(cluster, leader);
  const session: SessionClient = openSession(at(stubs, leader));
  const welcome = await session.ask(hello(0n), "welcome");
  const lease = welcome.lease?.leaseId as bigint;
  const held = await session.ask(wants("s-held", "1"), "acquired");
  const token = granted(held).token;
  const blocker = await openLease(at(stubs, third), "blocker");
  const blocking = granted(
    await acquire(at(stubs, third), acquireRequest(["s-wait"], { owner: "blocker", under: under(blocker) })),
  );
  const [waitId = 0n] = session.say(wants("s-wait", "2"));
  assert.is((await session.hear(waitId, "queued")).position, 1);
  await cluster.kill(leader);
  assert.ok(await session.ended);

  const resumed = openSession(at(stubs, survivor));
  const resumedWelcome = await resumed.ask(hello(lease, welcome.revision), "welcome");
  assert.equal([resumedWelcome.lease?.leaseId, resumedWelcome.nodeId], [lease, at(cluster.sites, survivor).nodeId]);
  assert.is(granted(await resumed.ask(wants("s-held", "1"), "acquired")).token, token);
  const [again = 0n] = resumed.say(wants("s-wait", "2"));
  await resumed.hear(again, "queued");
  await release(at(stubs, third), blocker, blocking.token);
  await resumed.hear(again, "acquired");
  const receivedEvents = (): Event[] =>
    resumed.messages.flatMap(({ message }) => (message?.$case === "events" ? message.value.events : []));
  const forced = await call(at(stubs, third), "forceRelease", { lock: "s-held", reason: "maintenance" });
  assert.equal(forced.tokens, [token]);
  await until("the session has received the event of its loss", () => receivedEvents().length > 0);
  assert.equal(
    receivedEvents().map(({ kind, lock, text }) => [kind, lock, text]),
    [[EventKind.EVENT_KIND_FORCED, "s-held", "maintenance"]],
  );
  assert.equal(await resumed.ask({ $case: "revokeLease", value: { leaseId: 0n, requestId: "" } }, "revoked"), {
    locks: 1,
  });
  resumed.stream.end();
  assert.is(await resumed.ended, null);
  await cluster.restart(leader);
});

test.run();
