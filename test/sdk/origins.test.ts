// The tokens, lease ids and revisions that a program passes itself reach only the cluster that has given them.

import * as assert from "uvu/assert";
import { type Client, connect, type DetachedGrant, type LockError } from "../../src/client/index.ts";
import { Origins, rememberedMin } from "../../src/client/queries/origins.ts";
import type { FromKeeper } from "../../src/client/threads/messages.ts";
import { EventKind, Holder, Waiter } from "../../src/transport/generated/lockmgr/v1/types.ts";
import { suite } from "../support/suite.ts";
import { type FakeService, rejection } from "./fake-service.ts";
import { patient } from "./time.ts";
import { codeOf, type Use, withClient } from "./with-client.ts";

const test = suite("ids of another cluster");

const inCluster = (use: Use) => withClient(use, patient, { clusterUid: "first" });
const detach = (client: Client, name = "a") => client.acquireDetached(name, { ttlMs: 60_000 });
const first = <Item>(items: AsyncIterable<Item>) => items[Symbol.asyncIterator]().next();
const reconnected = (client: Client) => new Promise((resolve) => client.on("reconnected", resolve));

async function wipe(client: Client, fake: FakeService, clusterUid = "second"): Promise<void> {
  const isBack = reconnected(client);
  fake.wipe(clusterUid);
  await isBack;
}

/** Lets `check` report this holder. */
function report(fake: FakeService, token: bigint, leaseId: bigint): void {
  const holders = [{ ...Holder.decode(Buffer.of()), token, leaseId }];
  fake.rule = ({ $case }, reply) => {
    if ($case !== "check") return false;
    reply({ $case: "checked", value: { lock: { name: "a", holders, delays: [], queueLength: 0, limit: 0 } } });
    return true;
  };
}

const outcomeOf = (call: Promise<unknown>) => call.catch((error: LockError) => error.code);

type Numbers = Pick<DetachedGrant, "token" | "leaseId">;

async function assertAllRefused(client: Client, fake: FakeService, { token, leaseId }: Numbers): Promise<void> {
  const sent: string[] = [];
  fake.rule = ({ $case }, reply) => {
    if ($case === "renew" || $case === "ping") return false;
    sent.push($case);
    reply({ $case: "error", value: { code: 13, message: "sent to another cluster", reason: "" } });
    return true;
  };
  const calls = [
    client.verify("a", token),
    first(client.watch({ leaseId })),
    client.releaseGrant({ token, leaseId }),
    client.revokeLease(leaseId),
    client.forceRelease("a", { token, reason: "stuck" }),
    client.askYield("a", { token, reason: "stuck" }),
    client.cancel({ leaseId, requestId: "r" }),
    client.list({ leaseId }),
  ];
  const outcomes = await Promise.all(calls.map(outcomeOf));
  fake.rule = () => false;
  assert.equal(sent, []);
  assert.equal(outcomes, [{ current: false, holder: null }, "REVISION_GONE", ...Array(6).fill("NOT_FOUND")]);
}

test("the numbers of own grants stay foreign, also after the program has seen them on another holder", () =>
  inCluster(async (client, fake) => {
    const [detached, { token: held, leaseId }] = [await detach(client), await client.acquire("b", { ttlMs: 61_000 })];
    await wipe(client, fake);
    for (const token of [detached.token, held]) {
      fake.holders.set("a", token);
      report(fake, BigInt(token), BigInt(leaseId));
      await client.check("a");
      await assertAllRefused(client, fake, { token, leaseId });
    }
  }));

test("the numbers in a report are foreign until the new cluster reports them", () =>
  inCluster(async (client, fake) => {
    report(fake, 5n, 6n);
    await client.check("a");
    await wipe(client, fake);
    await assertAllRefused(client, fake, { token: 5, leaseId: 6 });
    report(fake, 5n, 6n);
    await client.check("a");
    assert.is(await client.releaseGrant({ token: 5, leaseId: 6 }), "released");
  }));

test("a new grant works although it has the numbers of an old one, which no client releases", () =>
  inCluster(async (client, fake) => {
    const old = await detach(client);
    await wipe(client, fake);
    const fresh = await detach(client);
    assert.equal(fresh, old);
    await using other = await connect(fake.endpoint, patient);
    for (const each of [client, other]) assert.is(codeOf(await rejection(each.releaseGrant(old))), "NOT_FOUND");
    assert.ok((await client.verify("a", fresh.token)).current);
    assert.is(await client.releaseGrant({ ...fresh }), "released");
    assert.is(fake.holders.size, 0);
  }));

test("a token from elsewhere belongs to the cluster at the time of the call", () =>
  inCluster(async (client, fake) => {
    fake.rule = ({ $case }) => $case === "verify";
    const verdict = client.verify("a", 9);
    await fake.until(({ $case }) => $case === "verify");
    fake.rule = () => false;
    const isBack = wipe(client, fake);
    fake.holders.set("a", 9);
    await isBack;
    assert.equal([(await verdict).current, (await client.verify("a", 9)).current], [false, true]);
  }));

test("a watch does not resume after a revision of another cluster", () =>
  inCluster(async (client, fake) => {
    const events = client.watch({ lock: "a" })[Symbol.asyncIterator]();
    const next = events.next();
    await fake.until(({ $case }) => $case === "watch");
    fake.sendWatchEvents([{ kind: EventKind.EVENT_KIND_GRANTED, lock: "a", token: 1n, revision: 8n }], 8);
    const afterRevision = (await next).value.resumeAfter;
    await events.return?.();
    await wipe(client, fake);
    const stop = new AbortController();
    const options = { afterRevision, signal: stop.signal, onBegun: () => stop.abort() };
    assert.is(await outcomeOf(first(client.watch({ lock: "a" }, options))), "REVISION_GONE");
    assert.is(await outcomeOf(first(client.observe("a", options))), "REVISION_GONE");
  }));

test("a watch that has paused for a slow program does not continue in another cluster", () =>
  inCluster(async (client, fake) => {
    const stop = new AbortController();
    const events = client.watch({ lock: "a" }, { signal: stop.signal })[Symbol.asyncIterator]();
    const next = events.next();
    await fake.until(({ $case }) => $case === "watch");
    fake.sendWatchEvents(Array(10_001).fill({ kind: EventKind.EVENT_KIND_GRANTED }), 1);
    await next;
    await fake.until(({ $case }) => $case === "forget");
    await wipe(client, fake);
    // The new cluster reports the same revision to another watch.
    await new Promise((onBegun) => void outcomeOf(first(client.watch({ lock: "b" }, { onBegun }))));
    fake.rule = ({ $case }) => {
      if ($case === "watch") stop.abort();
      return false;
    };
    for (let count = 0; count < 10_000; count++) await events.next();
    assert.is(await outcomeOf(events.next()), "REVISION_GONE");
  }));

test("a grant of a node that does not name its cluster is released after the upgrade", () =>
  withClient(async (client, fake) => {
    const grant = await detach(client);
    const isBack = reconnected(client);
    fake.clusterUid = "upgraded";
    fake.breakStreams();
    await isBack;
    assert.is(await client.releaseGrant(grant), "released");
    await wipe(client, fake);
    assert.is(codeOf(await rejection(client.releaseGrant(grant))), "NOT_FOUND");
  }));

const connected = (clusterUid: string): FromKeeper => ({ type: "connected", endpoint: "", leaseId: 1, clusterUid });

test("the id of a listed request belongs to its cluster", () => {
  const origins = new Origins();
  origins.note(connected("first"));
  const value = { waiters: [{ ...Waiter.decode(Buffer.of()), request: "r" }], nextPageToken: "", total: 1 };
  origins.note({ type: "responded", call: 1, response: { $case: "waiters", value } });
  origins.note(connected("second"));
  const rest = { under: { $case: "listed", value: true }, lock: "", leaseOwner: "" } as const;
  const originOf = (requestId: string) => origins.of({ $case: "cancel", value: { requestId, ...rest } });
  assert.equal(["r", "s"].map(originOf), ["first", "second"]);
});

test("memory is bounded, and other locks do not displace a detached grant", () => {
  const origins = new Origins();
  origins.note(connected("first"));
  const result = { $case: "granted", value: { token: 1n, leaseId: 1n, ttlMs: 0n, usableMs: 0n } } as const;
  origins.note({ type: "responded", call: 1, response: { $case: "acquired", value: { result } } });
  const lease = { key: 1, id: 1, deadline: 0, atRiskMs: 0, expectedLoss: "expired" } as const;
  const last = 2 * rememberedMin + 2;
  for (let token = 2; token <= last; token++) origins.note({ type: "granted", call: token, token, lease });
  origins.note(connected("second"));
  const tokens = [1, 2, last - rememberedMin + 1, last];
  assert.equal(
    tokens.map((token) => origins.ofToken(token)),
    ["first", "second", "first", "first"],
  );
});

test.run();
