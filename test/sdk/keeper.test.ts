// The keeper on virtual time, in situations that the simulator rarely or never reaches.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import type { LockOptions } from "../../src/client/api/options.ts";
import { settingOf } from "../../src/client/arguments/setting.ts";
import { demandsOf, specOf } from "../../src/client/arguments/validation.ts";
import { endings, eventKinds, modes, waitEnds } from "../../src/client/enums.ts";
import { receive } from "../../src/client/keeper/receive.ts";
import { type FromStream, type Inbox, startKeeper } from "../../src/client/keeper/state.ts";
import { urgency } from "../../src/client/keeper/timing.ts";
import {
  type ClientPayload,
  type FromKeeper,
  type ServerPayload,
  unverifiable,
} from "../../src/client/threads/messages.ts";
import { type ClientMessage, WaitEnd } from "../../src/transport/generated/lockmgr/v1/lock.ts";
import {
  Ending,
  Event,
  EventKind,
  Holder,
  Lease,
  Lock,
  Mode,
  Waiter,
} from "../../src/transport/generated/lockmgr/v1/types.ts";

const test = suite("keeper");

const lease = { leaseId: 7n, ttlMs: 60_000n, usableMs: 59_000n };
const further = { leaseId: 8n, ttlMs: 10_000n, usableMs: 9_000n };
const welcome: ServerPayload = { $case: "welcome", value: { lease, nodeId: "a", revision: 1n, clusterUid: "ours" } };
const welcomeBy = (clusterUid: string): ServerPayload => ({
  $case: "welcome",
  value: { lease, nodeId: "a", revision: 1n, clusterUid },
});
const released: ServerPayload = {
  $case: "events",
  value: { revision: 2n, events: [{ ...Event.decode(Buffer.of()), kind: EventKind.EVENT_KIND_RELEASED, token: 3n }] },
};
const granted: ServerPayload = {
  $case: "acquired",
  value: { result: { $case: "granted", value: { ...lease, token: 3n } } },
};
const queued: ServerPayload = { $case: "queued", value: { position: 1, obstacle: undefined } };
const error = (code: number, reason: string): ServerPayload => ({
  $case: "error",
  value: { code, reason, message: reason },
});
const broken: FromStream = { type: "broken", error: { code: 14, message: "connection reset", reason: "" } };

/** A keeper that has sent its hello at time 0, has a session since time 100, and has been asked for a lock. */
function acquiring(options: LockOptions = {}, block?: number) {
  const keeper = startKeeper({ ...settingOf("a:1", { ttlMs: 60_000 }), incarnation: "i" });
  const written: ClientMessage[] = [];
  const news: FromKeeper[] = [];
  /**
   * Returns the kinds of all messages to the service and to the program; of a failure, its code. Connections are
   * accepted at once, and comparisons have no delay.
   */
  const step = (input: Inbox | FromStream, now = keeper.now): string[] =>
    receive(keeper, { stream: keeper.lastStream, ...input } as Inbox, now).flatMap((effect) => {
      if (effect.type === "setTimer" && effect.timer === "comparison") return step({ ...effect, type: "timeout" });
      if (effect.type !== "send") return [];
      const { to, message } = effect;
      if (message.type === "open") return ["open", ...step({ type: "accepted", stream: message.stream })];
      if (to === "program") news.push(message);
      if (message.type !== "write") return message.type === "failed" ? message.error.code : message.type;
      written.push(message.message);
      return `${message.message.message?.$case}`;
    });
  const last = (kind: string) => written.findLast(({ message }) => message?.$case === kind) as ClientMessage;
  const respond = (kind: string, message: ServerPayload, now?: number) =>
    step({ type: "received", message: { id: last(kind).id, message } }, now);
  const reconnect = () => {
    step({ type: "timeout", timer: "search", id: 0 });
    return respond("hello", welcome);
  };
  const leaseOfGrant = () => news.find((message) => message.type === "granted")?.lease;
  step({ type: "start" }, 0);
  respond("hello", welcome, 100);
  step({ type: "acquire", call: 1, spec: { ...specOf(demandsOf("a"), options, ""), ...(block && { block }) } });
  return { keeper, news, written, step, last, respond, reconnect, leaseOfGrant };
}

type Client = ReturnType<typeof acquiring>;

test("a client without a lease has one ttl to replace a token that the service has revoked", () => {
  const keeper = startKeeper({ ...settingOf("a:1", { ttlMs: 60_000, lease: false }), incarnation: "i" });
  const newsOf = (input: Inbox | FromStream, now: number): string[] =>
    receive(keeper, { stream: keeper.lastStream, ...input } as Inbox, now).flatMap((each) =>
      each.type === "send" && each.to === "program" ? each.message.type : [],
    );
  const rejectedAt = (now: number): string[] => {
    if (keeper.session.type === "down") newsOf({ type: "timeout", timer: "search", id: 0 }, now);
    return newsOf({ type: "broken", error: { code: 16, message: "unknown token", reason: "" } }, now);
  };
  newsOf({ type: "start" }, 0);
  newsOf({ type: "accepted" }, 0);
  const message = { $case: "welcome", value: { lease: undefined, nodeId: "a", revision: 0n } } as const;
  assert.equal(newsOf({ type: "received", message: { id: BigInt(keeper.lastStream), message } }, 1), ["connected"]);
  assert.equal([100, 60_099, 60_100].map(rejectedAt), [
    ["disconnected"],
    ["disconnected"],
    ["disconnected", "rejected"],
  ]);
});

test("a short wait outlasts the first attempt to connect, but not its failure (C11)", () => {
  const keeper = startKeeper({ ...settingOf("a:1", {}), incarnation: "i" });
  receive(keeper, { type: "start" }, 0);
  receive(keeper, { type: "acquire", call: 1, spec: specOf(demandsOf("a"), { waitMs: 1 }, "") }, 0);
  receive(keeper, { type: "timeout", timer: "request", id: 1 }, 251);
  assert.is(keeper.requests.size, 1);
  receive(keeper, { ...broken, stream: keeper.lastStream }, 300);
  receive(keeper, { type: "timeout", timer: "request", id: 1 }, 501);
  assert.is(keeper.requests.size, 0);
});

test("the deadline of the session's lease counts from its hello", () => {
  const { respond, leaseOfGrant } = acquiring();
  respond("acquire", granted, 500);
  assert.is(leaseOfGrant()?.deadline, 59_000);
});

test("the deadline of another lease counts from the first attempt to open it", () => {
  const { step, respond, reconnect, leaseOfGrant } = acquiring({ ttlMs: 61_000 });
  step(broken, 1_000);
  reconnect();
  respond("openLease", { $case: "leaseOpened", value: lease }, 2_000);
  respond("acquire", granted);
  assert.is(leaseOfGrant()?.deadline, 59_100);
});

test("a first welcome begins a session only before the deadline of its lease", () => {
  for (const [now, phase] of [
    [58_999, "up"],
    [59_000, "down"],
  ] as const) {
    const keeper = startKeeper({ ...settingOf("a:1", { ttlMs: 60_000 }), incarnation: "i" });
    receive(keeper, { type: "start" }, 0);
    const stream = keeper.lastStream;
    receive(keeper, { type: "accepted", stream }, 0);
    receive(keeper, { type: "received", stream, message: { id: BigInt(stream), message: welcome } }, now);
    assert.equal([keeper.session.type, keeper.leases.size], [phase, phase === "up" ? 1 : 0]);
  }
});

test("a welcome after the deadline does not restore the lease", () => {
  const { step, respond } = acquiring();
  respond("acquire", granted);
  step(broken);
  step({ type: "timeout", timer: "search", id: 0 });
  assert.equal(respond("hello", welcome, 59_000), ["disconnected", "close", "lost"]);
});

test("a lease whose deadline has passed for the program is no longer renewed", () => {
  const { step, respond, leaseOfGrant } = acquiring();
  respond("acquire", granted);
  const id = leaseOfGrant()?.key ?? 0;
  assert.equal(step({ type: "expired", lease: id }), ["close", "disconnected", "lost"]);
  assert.equal(step({ type: "timeout", timer: "renewal", id: 60_000 }), []);
});

/** A keeper whose queued request has had no renewal until the deadline, and whose next hello is sent at that time. */
function lapsed(): Client {
  const client = acquiring();
  client.respond("acquire", queued);
  assert.equal(client.respond("acquire", granted, 59_000), ["close", "disconnected"]);
  client.step({ type: "timeout", timer: "search", id: 0 });
  return client;
}

test("a lease without a lock is resumed after its deadline, and the grant has the deadline of that hello (L10)", () => {
  const { respond, last, leaseOfGrant } = lapsed();
  const first = last("acquire");
  assert.equal(respond("hello", welcome, 88_500), ["acquire", "connected", "listLeaseWaiters"]);
  assert.equal(last("acquire"), first);
  assert.equal(respond("acquire", granted), ["granted", "verify"]);
  assert.equal([leaseOfGrant()?.id, leaseOfGrant()?.deadline], [7, 118_000]);
});

test("a welcome with less than half of its time left does not end a lapse (L10)", () => {
  const { respond, reconnect } = lapsed();
  assert.equal(respond("hello", welcome, 88_501), ["disconnected", "close"]);
  assert.equal(reconnect(), ["acquire", "connected", "listLeaseWaiters"]);
});

test("a request loses its position if the service has ended its lapsed lease, and only if it had one (L10)", () => {
  const { step, respond, reconnect } = lapsed();
  const hasLostPosition = () => respond("hello", error(5, "lease-unknown")).includes("positionLost");
  assert.is(hasLostPosition(), true);
  assert.ok(reconnect().includes("acquire"));
  step(broken);
  step({ type: "timeout", timer: "search", id: 0 });
  assert.is(hasLostPosition(), false);
});

test("a request loses its position with a lock of its lease, and the next hello opens another lease (L4)", () => {
  const { step, respond, last } = acquiring();
  respond("acquire", granted);
  step({ type: "acquire", call: 2, spec: specOf(demandsOf("b"), {}, "") });
  respond("acquire", queued);
  const atDeadline = step({ type: "timeout", timer: "deadline", id: 60_000 }, 59_000);
  assert.equal(atDeadline, ["close", "disconnected", "positionLost", "lost"]);
  step({ type: "release", call: 1 });
  step({ type: "timeout", timer: "search", id: 0 });
  const { message } = last("hello");
  assert.is(message?.$case === "hello" && message.value.leaseId, 0n);
});

test("a grant under a lapsed further lease is requested again after a timely renewal (L10)", () => {
  const { step, respond, last, leaseOfGrant } = acquiring({ ttlMs: 10_000 });
  const renewed = { $case: "renewed", value: further } as const;
  const sendRenewal = (now?: number) => step({ type: "timeout", timer: "renewal", id: 10_000 }, now);
  respond("openLease", { $case: "leaseOpened", value: further });
  const first = last("acquire");
  sendRenewal(3_000);
  assert.equal([respond("acquire", granted, 9_100), respond("renew", renewed)], [[], []]);
  assert.equal([sendRenewal(), respond("renew", renewed, 9_200)], [["renew"], ["acquire"]]);
  assert.equal([last("acquire"), respond("acquire", granted)], [first, ["granted"]]);
  assert.is(leaseOfGrant()?.deadline, 18_100);
});

test("a lapsed lease neither hurries the search nor delays closing (L10)", () => {
  const { keeper, step } = lapsed();
  assert.is(urgency(keeper).gapMsMax, Number.POSITIVE_INFINITY);
  assert.equal(step({ type: "close" }), ["CLOSED", "disconnected", "close", "closed"]);
});

const timeouts: readonly (readonly [string, waitMs: number, (client: Client) => unknown, code: string])[] = [
  ["is queued by a node that falls silent", 1, ({ respond }) => respond("acquire", queued), "NO_QUORUM"],
  ["gets no response", 1, () => undefined, "NO_QUORUM"],
  ["does not wait and gets no response", 0, () => undefined, "NO_QUORUM"],
  [
    "loses its leader",
    1,
    ({ respond }) => [queued, error(14, "no-leader")].map((each) => respond("acquire", each)),
    "NO_QUORUM",
  ],
  ["is above the rate", 1, ({ respond }) => respond("acquire", error(8, "rate-limited")), "QUOTA_EXCEEDED"],
  ["loses its connection", 1, ({ respond, step }) => [respond("acquire", queued), step(broken)], "UNREACHABLE"],
];
for (const [name, waitMs, act, code] of timeouts) {
  test(`a request that ${name} times out with ${code}`, () => {
    const client = acquiring({ waitMs });
    act(client);
    // The second timeout is that of the cancellation.
    const effects = [20_000, 21_000].flatMap((now) => client.step({ type: "timeout", timer: "request", id: 1 }, now));
    assert.is(effects.at(-1), code);
  });
}

test("a queued request times out with WAIT_TIMEOUT when the service confirms its cancellation", () => {
  const { step, respond } = acquiring({ waitMs: 1 });
  respond("acquire", queued);
  assert.equal(step({ type: "timeout", timer: "request", id: 1 }, 400), ["forget", "cancel"]);
  assert.equal(step({ type: "timeout", timer: "request", id: 1 }, 900), []);
  assert.equal(respond("cancel", { $case: "cancelled", value: { token: 0n } }), ["WAIT_TIMEOUT"]);
});

test("waits and watches fail if the credentials are still rejected when the lease has ended", () => {
  const { step } = acquiring();
  step({
    type: "query",
    call: 2,
    payload: { $case: "watch", value: { what: undefined, afterRevision: 0n } },
    timeoutMs: null,
  });
  step(broken);
  const rejectAt = (now: number) => {
    step({ type: "timeout", timer: "search", id: 0 }, now);
    return step({ type: "broken", error: { code: 16, message: "unknown token", reason: "unauthenticated" } });
  };
  assert.equal(rejectAt(58_000), ["disconnected", "close"]);
  assert.equal(rejectAt(59_000), ["disconnected", "close", "rejected", "UNAUTHENTICATED", "UNAUTHENTICATED"]);
});

test("a rejected request is cancelled only if it may have been executed (seed 6495)", () => {
  assert.equal(acquiring().respond("acquire", error(7, "forbidden")), ["FORBIDDEN"]);
  assert.equal(acquiring().respond("acquire", error(8, "overloaded")), ["cancel"]);
  const { step, respond, reconnect } = acquiring();
  step(broken);
  reconnect();
  assert.equal(respond("acquire", error(7, "forbidden")), ["cancel"]);
  assert.equal(respond("cancel", { $case: "cancelled", value: { token: 3n } }), ["FORBIDDEN"]);
});

test("a grant that crosses the abort of its request is cancelled, which also ends its minimum time", () => {
  const { step, respond } = acquiring({ holdAtLeastMs: 60_000 });
  respond("acquire", granted);
  assert.equal(step({ type: "abandon", call: 1 }), ["cancel"]);
  assert.equal(step({ type: "release", call: 1 }), []);
  assert.equal(respond("cancel", { $case: "cancelled", value: { token: 3n } }), ["ended"]);
});

test("a lock is released by its token alone if the right to its name was withdrawn", () => {
  const { step, respond, last } = acquiring();
  respond("acquire", granted);
  step({ type: "release", call: 1 });
  assert.equal(respond("release", error(7, "forbidden")), ["release"]);
  const { message } = last("release");
  assert.is(message?.$case === "release" && message.value.lock, "");
  assert.equal(respond("release", error(7, "forbidden")), ["ended"]);
});

test("a grant is verified if its request is older than the events of its lease", () => {
  const { respond } = acquiring({ ttlMs: 61_000 });
  respond("openLease", { $case: "leaseOpened", value: lease });
  respond("watch", { $case: "events", value: { events: [], revision: 9n } });
  assert.equal(respond("acquire", granted), ["granted", "verify"]);
  assert.equal(respond("verify", { $case: "verified", value: { current: false, holder: undefined } }), ["lost"]);
});

test("a release by another client is a loss, also if its event overtakes the grant", () => {
  const { respond } = acquiring();
  assert.equal(respond("hello", released), []);
  assert.equal(respond("acquire", granted), ["granted", "lost"]);
});

test("an own release is no loss, also if its retry finds the grant released", () => {
  const { step, respond, reconnect, news } = acquiring();
  respond("acquire", granted);
  step({ type: "release", call: 1 });
  step(broken);
  reconnect();
  assert.equal(respond("hello", released), []);
  respond("release", { $case: "released", value: { how: Ending.ENDING_RELEASED, alreadyReleased: true } });
  assert.equal(news.at(-1), { type: "ended", call: 1, ending: "released" });
});

test("another cluster gets no lease id, token or revision of the former one", () => {
  const { step, respond } = acquiring({ ttlMs: 61_000 });
  respond("openLease", { $case: "leaseOpened", value: { ...lease, leaseId: 8n } });
  respond("acquire", granted);
  const query = (call: number, payload: ClientPayload) => step({ type: "query", call, payload, timeoutMs: null });
  query(2, { $case: "watch", value: { what: undefined, afterRevision: 5n } });
  query(3, { $case: "check", value: { lock: "a" } });
  step({ type: "broken", error: { code: 5, message: "", reason: "lease-unknown" } });
  query(4, { $case: "proclaim", value: { lock: "a", leaseId: 8n, token: 3n, metadata: "", requestId: "" } });
  step({ type: "timeout", timer: "search", id: 0 });
  assert.equal(respond("hello", welcomeBy("another")), ["lost", "REVISION_GONE", "NOT_FOUND", "check", "connected"]);
  assert.equal(step({ type: "release", call: 1 }), []);
});

test("a lost lock that the program never releases is forgotten", () => {
  const revoked = acquiring();
  revoked.respond("acquire", granted);
  revoked.step({ type: "broken", error: { code: 9, message: "", reason: "lease-ended" } });
  assert.equal(revoked.news.at(-1), { type: "lost", call: 1, reason: "revoked", why: "" });
  const expired = acquiring();
  expired.respond("acquire", granted);
  const effects = receive(expired.keeper, { type: "timeout", timer: "deadline", id: 60_000 }, 59_000);
  for (const effect of effects) if (effect.type === "setTimer") expired.step({ ...effect, type: "timeout" }, 200_000);
  assert.equal([revoked.keeper.locks.size, expired.keeper.locks.size], [0, 0]);
});

test("closing waits for as long as the service confirms releases", () => {
  const { keeper, step, respond, last } = acquiring();
  respond("acquire", granted);
  step({ type: "close" });
  const message = { id: last("release").id, message: { $case: "released", value: { how: 1 } } } as const;
  const effects = receive(keeper, { type: "received", stream: keeper.lastStream, message }, 3_000);
  assert.ok(effects.some((effect) => effect.type === "setTimer" && effect.timer === "close" && effect.min === 3_000));
});

test("a wait without a limit is sent again when the service ends it", () => {
  const result = { $case: "waitEnded", value: { reason: WaitEnd.WAIT_END_TIMEOUT } } as const;
  const { respond } = acquiring();
  respond("acquire", queued);
  assert.equal(respond("acquire", { $case: "acquired", value: { result } }), ["positionLost", "acquire"]);
});

test("closing cancels requests before it revokes their lease, and leaves no state", () => {
  const { keeper, step, respond } = acquiring();
  assert.equal(step({ type: "close" }), ["forget", "cancel"]);
  assert.equal(respond("cancel", { $case: "cancelled", value: { token: 0n } }), ["CLOSED", "revokeLease"]);
  assert.equal(respond("revokeLease", { $case: "revoked", value: { locks: 0 } }), ["close", "closed"]);
  assert.is(keeper.calls.size + keeper.requests.size + keeper.leases.size, 0);
});

const confirmed: ServerPayload = { $case: "released", value: { how: Ending.ENDING_RELEASED } };

/** A keeper that closes while block 1 holds its lock. */
function closingUnderBlock(options: LockOptions = {}): Client {
  const client = acquiring(options, 1);
  client.respond("acquire", granted);
  assert.equal(client.step({ type: "close", timeoutMs: 500_000 }), []);
  return client;
}

test("the time that a block takes does not count against the service (E3)", () => {
  const { step, respond } = closingUnderBlock();
  assert.equal(step({ type: "timeout", timer: "close", id: 0 }), []);
  assert.equal(step({ type: "release", call: 1 }), ["release"]);
  assert.equal(respond("release", confirmed), ["ended", "revokeLease"]);
});

test("closing revokes a lost lease only after its block (E3)", () => {
  const { keeper, step } = closingUnderBlock();
  step({ type: "timeout", timer: "deadline", id: 60_000 }, 59_000);
  step({ type: "timeout", timer: "lock", id: 1 }, 119_000);
  const calls = () => [...keeper.calls.values()].map(({ purpose }) => purpose.type);
  assert.equal([keeper.phase, calls()], ["closing", []]);
  step({ type: "release", call: 1 });
  assert.equal(calls(), ["revoke"]);
});

test("the notice after a longest hold counts from the signal, also during closing (G5)", () => {
  const { keeper, step } = closingUnderBlock({ holdAtMostMs: 1_000, lockDelayMs: 200 });
  assert.equal(receive(keeper, { type: "timeout", timer: "hold", id: 1 }, 9_000), [
    { type: "send", to: "program", message: { type: "overdue", call: 1 } },
    { type: "setTimer", timer: "notice", id: 1, min: 700, max: 700 },
  ]);
  assert.equal(step({ type: "timeout", timer: "notice", id: 1 }, 9_700), ["release"]);
});

test("a longest hold counts from the grant, and a release in time leaves no timer (G5)", () => {
  const { keeper, news, step, respond } = acquiring({ holdAtMostMs: 1_000 });
  respond("acquire", granted, 5_000);
  assert.is(news.find((message) => message.type === "granted")?.holdDeadline, 6_000);
  step({ type: "release", call: 1 });
  respond("release", confirmed);
  assert.equal(
    keeper.effects.flatMap((effect) => (effect.type === "cancelTimer" ? effect.timer : [])),
    ["hold", "notice"],
  );
});

test("closing names the locks whose release is not confirmed", () => {
  const { step, respond, news } = acquiring({ lockDelayMs: 1 });
  respond("acquire", granted);
  step({ type: "close" });
  step({ type: "timeout", timer: "close", id: 0 });
  assert.equal(news.at(-1), { type: "closed", left: [{ lock: "a", heldMs: 60_000, hasDelay: true }] });
});

// The comparison of a lease with the service.

const empty = Buffer.of();
const waitersOf = (locks: readonly string[], nextPageToken = ""): ServerPayload => {
  const waiters = locks.map((lock) => ({
    ...Waiter.decode(empty),
    request: lock,
    demands: [{ lock, mode: Mode.MODE_EXCLUSIVE, permits: 0, limit: 0 }],
  }));
  return { $case: "leaseWaiters", value: { waiters, nextPageToken, total: 0 } };
};
const locksOf = (grants: Readonly<Record<string, Partial<Holder>>>, nextPageToken = ""): ServerPayload => {
  const locks = Object.entries(grants).map(([name, holder]) => ({
    ...Lock.decode(empty),
    name,
    holders: [{ ...Holder.decode(empty), leaseId: 7n, ...holder }],
  }));
  return { $case: "locks", value: { locks, nextPageToken } };
};
const verified = (current: boolean, leaseId = 7n): ServerPayload => ({
  $case: "verified",
  value: { current, holder: current ? { ...Holder.decode(empty), leaseId } : undefined },
});

function renew({ step, respond }: Client, term: bigint): string[] {
  step({ type: "timeout", timer: "renewal", id: 60_000 });
  return respond("renew", { $case: "renewed", value: { ...lease, term } }).filter((kind) => kind !== "leaseChanged");
}

/** A client that has seen a new term on its connection, and has asked for the locks of its lease. */
function comparing(response: ServerPayload): Client {
  const client = acquiring();
  client.respond("acquire", response);
  assert.equal(renew(client, 2n), ["listLeaseWaiters"]);
  assert.equal(client.respond("listLeaseWaiters", error(7, "forbidden")), ["listLocks"]);
  return client;
}

for (const [name, list] of [
  ["lacks it", locksOf({})],
  ["has its token under another lease", locksOf({ a: { token: 3n, leaseId: 8n } })],
  ["is forbidden", error(7, "forbidden")],
] as const) {
  test(`after a new term, a lock is verified if the list ${name}, and is lost only if it is not current`, () => {
    for (const current of [true, false]) {
      const client = comparing(granted);
      assert.equal(client.respond("listLocks", list), ["verify"]);
      assert.equal(client.respond("verify", verified(current)), current ? [] : ["lost"]);
      assert.equal(renew(client, 2n), []);
    }
  });
}

test("a lock is lost if its token is current under another lease", () => {
  const client = comparing(granted);
  client.respond("listLocks", locksOf({}));
  assert.equal(client.respond("verify", verified(true, 8n)), ["lost"]);
});

test("a lock that may not be verified is lost, and is released without its name only when the program lets go", () => {
  for (const input of [{ type: "release", call: 1 }, { type: "close" }] as const) {
    const client = comparing(granted);
    client.respond("listLocks", locksOf({}));
    assert.equal(client.respond("verify", error(7, "forbidden")), ["lost"]);
    assert.equal(client.news.at(-1), { type: "lost", call: 1, reason: "forced", why: unverifiable });
    renew(client, 3n);
    client.respond("listLeaseWaiters", waitersOf([]));
    assert.equal(client.respond("listLocks", locksOf({ a: { token: 3n } })), []);
    assert.equal(client.step(input), ["release"]);
    const { message } = client.last("release");
    assert.equal(message?.$case === "release" && [message.value.token, message.value.lock], [3n, ""]);
  }
});

test("a listed lock is kept, and its holder learns once of a request to yield that has no event", () => {
  const client = comparing(granted);
  const list = locksOf({ a: { token: 3n, yielding: { reason: "move", graceMs: 5n, force: false } } });
  assert.equal(renew(client, 3n), []);
  assert.equal(client.respond("listLocks", list), ["yieldAsked", "listLeaseWaiters"]);
  assert.equal(client.news.at(-1), { type: "yieldAsked", call: 1, request: { lock: "a", reason: "move", graceMs: 5 } });
  client.respond("listLeaseWaiters", waitersOf([]));
  assert.equal(client.respond("listLocks", list), []);
});

test("the grants and waits of another program cause no call and no further comparison", () => {
  const client = acquiring();
  renew(client, 2n);
  assert.equal(client.respond("listLeaseWaiters", waitersOf(["a", "a", "b"])), ["listLocks"]);
  assert.equal(client.respond("listLocks", locksOf({ b: { token: 2n } }, "next")), ["listLocks"]);
  assert.equal(client.respond("listLocks", locksOf({ a: { token: 3n } })), []);
  assert.equal(renew(client, 2n), []);
  assert.equal(client.respond("acquire", granted), ["granted", "verify"]);
});

for (const [name, token, isOpen, calls] of [
  ["is released if it has the same token", 3n, false, ["release"]],
  ["is cancelled by the own request id if it has another token", 4n, false, ["cancel"]],
  ["is left for later if an open request may own it", 3n, true, []],
] as const) {
  test(`a grant that looks like an ended one ${name}`, () => {
    const client = comparing(granted);
    client.step({ type: "release", call: 1 });
    client.respond("release", { $case: "released", value: { how: Ending.ENDING_RELEASED } });
    if (isOpen) client.step({ type: "acquire", call: 2, spec: specOf(demandsOf("a"), {}, "") });
    assert.equal(client.respond("listLocks", locksOf({ a: { token } })), calls);
    assert.equal(renew(client, 2n), isOpen ? ["listLeaseWaiters"] : []);
  });
}

test("waits that have come back are cancelled, a few at a time, before the locks are listed", () => {
  const client = acquiring();
  const cancelled = { $case: "cancelled", value: { token: 0n } } as const;
  const ended = Array.from({ length: 40 }, (_, index) => `b${index}`);
  for (const name of ended) {
    client.step({ type: "acquire", call: 2, spec: specOf(demandsOf(name), {}, "") });
    client.step({ type: "abandon", call: 2 });
    client.respond("cancel", cancelled);
  }
  renew(client, 2n);
  assert.equal(client.respond("listLeaseWaiters", waitersOf(ended, "next")), ["listLeaseWaiters"]);
  assert.equal(client.respond("listLeaseWaiters", waitersOf(["a"])), Array(32).fill("cancel"));
  const sent: string[] = [];
  for (const { id, message } of client.written) {
    if (message?.$case === "cancel")
      sent.push(...client.step({ type: "received", message: { id, message: cancelled } }));
  }
  assert.equal(sent, [...Array(8).fill("cancel"), "listLocks"]);
  client.respond("listLocks", locksOf({}));
  renew(client, 3n);
  assert.equal(client.respond("listLeaseWaiters", waitersOf(ended)), ["listLocks"], "each is cancelled only once");
});

/** A client that has stopped renewing its further lease 8, and has asked whether another program uses it. */
function idling() {
  const client = acquiring({ ttlMs: 10_000 });
  client.respond("openLease", { $case: "leaseOpened", value: further });
  client.respond("acquire", error(7, "forbidden"));
  assert.equal(client.step({ type: "timeout", timer: "renewal", id: 10_000 }), ["forget", "listLeases"]);
  const spec = specOf(demandsOf("a"), { ttlMs: 10_000 }, "");
  return { ...client, acquire: () => client.step({ type: "acquire", call: 2, spec }, 10_050) };
}
const unused: ServerPayload = {
  $case: "leases",
  value: { leases: [{ ...Lease.decode(Buffer.of()), leaseId: 8n }], nextPageToken: "" },
};

test("an idle further lease is revoked if nothing uses it, and the next request opens another (L8)", () => {
  const { acquire, respond } = idling();
  assert.equal([respond("listLeases", unused), acquire()], [["revokeUnusedLease"], ["openLease"]]);
});

test("an idle further lease is not revoked if a request has come for it before the list (L8)", () => {
  for (const isRenewed of [false, true]) {
    const { acquire, respond } = idling();
    acquire();
    if (isRenewed) respond("renew", { $case: "renewed", value: further });
    assert.equal(respond("listLeases", unused), []);
  }
});

test("a quota refuses a further lease only when the idle ones have ended (L8)", () => {
  const { step, respond, last, keeper } = idling();
  const refuse = () => respond("openLease", error(8, "quota"));
  const retry = () => step({ type: "timeout", timer: "retry", id: keeper.lastId });
  step({ type: "acquire", call: 2, spec: specOf(demandsOf("a"), { ttlMs: 10_001 }, "") });
  const first = last("openLease").message;
  respond("listLeases", unused);
  assert.equal([refuse(), retry()], [[], ["openLease"]]);
  assert.not.equal(last("openLease").message, first, "the request id is new");
  respond("revokeUnusedLease", { $case: "revoked", value: { locks: 0 } });
  assert.equal([refuse(), retry(), refuse()], [[], ["openLease"], ["QUOTA_EXCEEDED"]]);
});

test("an idle further lease is renewed before it is used again, for as long as the service has it", () => {
  const { acquire, respond, leaseOfGrant } = idling();
  assert.equal(acquire(), ["renew"]);
  assert.equal(respond("renew", { $case: "renewed", value: further }, 11_000), ["watch", "acquire"]);
  respond("acquire", granted);
  assert.equal([leaseOfGrant()?.id, leaseOfGrant()?.deadline], [8, 19_050]);
});

test("an idle further lease is replaced if it has expired, or if another program has changed its ttl", () => {
  for (const response of [error(5, "lease-unknown"), { $case: "renewed", value: lease } as const]) {
    const { acquire, respond } = idling();
    acquire();
    assert.equal(respond("renew", response), ["openLease"]);
  }
});

test("an idle further lease is forgotten in the end", () => {
  const { acquire, step } = idling();
  assert.equal(step({ type: "timeout", timer: "idle", id: 10_000 }), []);
  assert.equal(acquire(), ["openLease"]);
});

test("an idle further lease is revoked when the client closes", () => {
  const { step, written } = idling();
  step({ type: "close" });
  assert.equal(
    written.flatMap(({ message }) => (message?.$case === "revokeLease" ? [message.value.leaseId] : [])),
    [8n, 7n],
  );
});

for (const when of ["before", "after"]) {
  test(`an idle further lease is not renewed in another cluster, for a request from ${when} the change`, () => {
    const { acquire, step, respond } = idling();
    step({ type: "broken", error: { code: 5, reason: "lease-unknown", message: "" } }, 10_050);
    if (when === "before") acquire();
    step({ type: "timeout", timer: "search", id: 0 });
    const sent = [...respond("hello", welcomeBy("theirs")), ...(when === "after" ? acquire() : [])];
    assert.equal(sent.toSorted(), ["connected", "listLeases", "openLease"]);
    assert.equal(respond("listLeases", unused), []);
  });
}

test("an event of an earlier term does not end a new grant with its token (G3)", () => {
  const client = acquiring();
  client.respond("hello", released);
  renew(client, 2n);
  assert.equal(client.respond("acquire", granted), ["granted", "verify"]);
});

test("a comparison that fails costs no lock, and is repeated at the next renewal", () => {
  const client = comparing(granted);
  assert.equal(client.respond("listLocks", error(5, "")), ["verify"]);
  assert.equal(client.respond("verify", error(13, "")), []);
  assert.equal(renew(client, 2n), ["listLeaseWaiters"]);
});

test("the watch of a further lease begins again before its locks are listed", () => {
  const { step, respond, reconnect, last } = acquiring({ ttlMs: 61_000 });
  const page = (revision: bigint): ServerPayload => ({ $case: "events", value: { events: [], revision } });
  respond("openLease", { $case: "leaseOpened", value: { ...lease, leaseId: 8n } });
  respond("watch", page(900n));
  respond("acquire", granted);
  step(broken);
  reconnect();
  assert.equal(respond("listLeaseWaiters", waitersOf([])), ["forget", "watch"]);
  assert.equal(last("watch").message?.value, { what: { $case: "leaseId", value: 8n }, afterRevision: 0n });
  assert.equal(respond("watch", page(5n)), ["listLocks"]);
});

test("a further lease is also compared if a quota refuses its watch", () => {
  const { step, respond } = acquiring({ ttlMs: 61_000 });
  const renewed = () => {
    step({ type: "timeout", timer: "renewal", id: 61_000 });
    return respond("renew", { $case: "renewed", value: { ...lease, term: 2n } });
  };
  respond("openLease", { $case: "leaseOpened", value: { ...lease, leaseId: 8n } });
  respond("acquire", granted);
  renewed();
  respond("listLeaseWaiters", waitersOf([]));
  assert.equal(respond("watch", error(8, "quota")), []);
  assert.equal(renewed(), ["leaseChanged", "listLocks"]);
  respond("listLocks", locksOf({}));
  assert.equal(respond("verify", verified(false)), ["lost"]);
});

test("a session resumes the events of its lease after the last page, also if the log has gone back", () => {
  const { step, respond, reconnect, last } = acquiring();
  for (const revision of [900n, 5n]) respond("hello", { $case: "events", value: { events: [], revision } });
  step(broken);
  reconnect();
  const { message } = last("hello");
  assert.is(message?.$case === "hello" && message.value.afterRevision, 5n);
});

test("a lock is lost if its token is granted again", () => {
  const { step, respond } = acquiring();
  respond("acquire", granted);
  step({ type: "acquire", call: 2, spec: specOf(demandsOf("b"), {}, "") });
  assert.equal(respond("acquire", granted), ["lost", "granted"]);
});

test("the words of the SDK have the numbers of the wire format", () => {
  const enums = [
    ["MODE", modes, Mode],
    ["ENDING", endings, Ending],
    ["WAIT_END", waitEnds, WaitEnd],
    ["EVENT_KIND", eventKinds, EventKind],
  ] as const;
  for (const [prefix, words, wire] of enums) {
    const named = words.map((word = "unspecified" as never, at) => [
      `${prefix}_${word.toUpperCase().replace("-", "_")}`,
      at,
    ]);
    assert.equal({ ...Object.fromEntries(named), UNRECOGNIZED: -1 }, wire);
  }
});

// Moves to the leader.

const welcomeAt = (nodeId: string, leaderId?: string, clusterUid = "ours"): ServerPayload => ({
  $case: "welcome",
  value: { lease, nodeId, leaderId, revision: 1n, clusterUid },
});

/** A holder at node "a" that has sent so many requests. Its renewals name "c" as the leader. */
function atFollower(requests: number) {
  const client = acquiring();
  const { keeper, step, respond, last } = client;
  keeper.routes = [...keeper.routes, { endpoint: "b:1" }, { endpoint: "c:1" }];
  respond("acquire", granted);
  const request = () => {
    step({ type: "acquire", call: 2, spec: specOf(demandsOf("b"), {}, "") });
    respond("acquire", error(7, "forbidden"));
  };
  for (let count = 1; count < requests; count++) request();
  const renew = (now = keeper.now, leaderId = "c") => {
    step({ type: "timeout", timer: "renewal", id: 60_000 }, now);
    const stream = keeper.session.type === "up" ? keeper.session.stream : 0;
    const message = { $case: "renewed", value: { ...lease, leaderId } } as const;
    step({ type: "received", stream, message: { id: last("renew").id, message } });
    return step({ type: "timeout", timer: "move", id: 0 });
  };
  const onNewest = (input: FromStream) => step({ ...input, stream: Number(last("hello").id) });
  const greet = (message: ServerPayload) => onNewest({ type: "received", message: { id: last("hello").id, message } });
  return { ...client, request, renew, onNewest, greet };
}

/** It has sent a scout to "b". */
function scouting() {
  const client = atFollower(32);
  assert.equal(client.renew(), ["open", "hello"]);
  return client;
}

test("a client moves with its 32nd request (M1)", () => {
  const { step, request, renew } = atFollower(31);
  assert.equal(renew(), []);
  request();
  assert.equal(step({ type: "timeout", timer: "move", id: 0 }), ["open", "hello"]);
});

test("a watch ends a move, and prevents the next one until it ends (M2)", () => {
  const { step, renew } = scouting();
  assert.equal([step({ type: "watching", change: 1 }), renew()], [["close"], []]);
  step({ type: "watching", change: -1 });
  assert.equal(renew(), ["open", "hello"]);
});

test("an overload at the leader fails no call that has moved there, but a later one (M3)", () => {
  const { step, greet, onNewest, last } = scouting();
  const ask = (call: number) =>
    step({ type: "query", call, payload: { $case: "check", value: { lock: "a" } }, timeoutMs: null });
  const refuse = () =>
    onNewest({ type: "received", message: { id: last("check").id, message: error(8, "overloaded") } });
  ask(3);
  greet(welcomeAt("c"));
  assert.equal([refuse(), ask(4), refuse()], [[], ["check"], ["OVERLOADED"]]);
});

const failedScouts: Readonly<Record<string, (client: ReturnType<typeof scouting>) => string[]>> = {
  breaks: ({ onNewest }) => onNewest(broken),
  "times out": ({ step }) => step({ type: "timeout", timer: "move", id: 0 }),
  "finds no lease": ({ greet }) => greet(error(5, "lease-ended")),
  "reaches another node": ({ greet }) => greet(welcomeAt("b", "c")).filter((kind) => kind !== "leaseChanged"),
  "reaches another cluster": ({ greet }) => greet(welcomeAt("c", undefined, "theirs")),
};
for (const [name, fail] of Object.entries(failedScouts)) {
  test(`a scout that ${name} has no effect, and the search pauses for a minute after the last route`, () => {
    const client = scouting();
    assert.equal([fail(client), client.onNewest(broken)], [["close", "open", "hello"], ["close"]]);
    assert.equal([client.renew(30_000), client.renew(60_099), client.renew(60_100)], [[], [], ["open", "hello"]]);
  });
}

test("the welcome of the leader replaces the session without a disconnection, and calls are sent again", () => {
  const { step, greet } = scouting();
  assert.equal(step({ type: "release", call: 1 }), ["release"]);
  assert.equal(greet(welcomeAt("c")), ["leaseChanged", "close", "release", "connected", "listLeaseWaiters"]);
});

test("a request to yield that arrives on the session and on the scout is reported once", () => {
  const { keeper, step, greet } = scouting();
  const asked = (revision: bigint): ServerPayload => {
    const event = { ...Event.decode(Buffer.of()), kind: EventKind.EVENT_KIND_YIELD_ASKED, token: 3n, revision };
    return { $case: "events", value: { revision, events: [event] } };
  };
  assert.equal(step({ type: "received", message: { id: BigInt(keeper.lastStream), message: asked(2n) } }), [
    "yieldAsked",
  ]);
  greet(welcomeAt("c"));
  assert.equal([greet(asked(2n)), greet(asked(3n))], [[], ["yieldAsked"]]);
});

test("a scout ends with the session", () => {
  const { step, greet } = scouting();
  assert.equal([step(broken), greet(welcomeAt("c"))], [["close", "close", "disconnected"], []]);
});

test("a client does not return at once to a leader at which its session has failed", () => {
  const { step, greet, onNewest, renew, request } = scouting();
  greet(welcomeAt("c"));
  onNewest(broken);
  step({ type: "timeout", timer: "search", id: 0 });
  greet(welcomeAt("a", "c"));
  for (let count = 0; count < 32; count++) request();
  assert.equal([renew(30_000), renew(60_100)], [[], ["open", "hello"]]);
});

// Releases that the program does not wait for.

const releasedNow: ServerPayload = {
  $case: "released",
  value: { how: Ending.ENDING_RELEASED, alreadyReleased: false },
};

function releasing(): Client {
  const client = acquiring();
  client.respond("acquire", granted);
  client.step({ type: "release", call: 1, isUnawaited: true });
  return client;
}

test("a query waits for the unawaited releases before it, and not for later ones", () => {
  const { step, respond, last } = releasing();
  const { id } = last("release");
  const payload = { $case: "check", value: { lock: "a" } } as const;
  assert.equal(step({ type: "query", call: 2, payload, timeoutMs: 1_000 }), []);
  step({ type: "acquire", call: 3, spec: specOf(demandsOf("b"), {}, "") });
  respond("acquire", { $case: "acquired", value: { result: { $case: "granted", value: { ...lease, token: 4n } } } });
  step({ type: "release", call: 3, isUnawaited: true });
  assert.equal(step({ type: "received", message: { id, message: releasedNow } }), ["ended", "check"]);
});

test("the end of an unawaited release does not visit all queries that wait for later ones", () => {
  const { keeper, step, respond, last } = acquiring();
  const count = 100;
  const releases = Array.from({ length: count }, (_, index) => {
    const [call, token] = [2 * index + 2, BigInt(index + 4)];
    step({ type: "acquire", call, spec: specOf(demandsOf("b"), {}, "") });
    respond("acquire", { $case: "acquired", value: { result: { $case: "granted", value: { ...lease, token } } } });
    step({ type: "release", call, isUnawaited: true });
    step({ type: "query", call: call + 1, payload: { $case: "check", value: { lock: "b" } }, timeoutMs: 1_000 });
    return last("release").id;
  });
  let visits = 0;
  for (const each of keeper.heldBack) {
    const { id } = each;
    const get = () => {
      visits += 1;
      return id;
    };
    Object.defineProperty(each, "id", { get });
  }
  for (const id of releases)
    assert.equal(step({ type: "received", message: { id, message: releasedNow } }), ["ended", "check"]);
  assert.ok(visits >= count && visits < 10 * count, `${visits} visits`);
});

const denials: readonly (readonly [name: string, ServerPayload, outcome: string])[] = [
  ["a deadlock", { $case: "acquired", value: { result: { $case: "deadlock", value: { cycle: [] } } } }, "refused"],
  ["a quota", error(8, "quota"), "QUOTA_EXCEEDED"],
];
for (const [name, denial, outcome] of denials) {
  test(`a request behind an unawaited release is asked once more after ${name}, in either order of responses`, () => {
    const [early, late] = [releasing(), releasing()];
    for (const { step } of [early, late]) {
      assert.equal(step({ type: "acquire", call: 2, spec: specOf(demandsOf("a"), {}, "") }), ["acquire"]);
    }
    assert.equal([early.respond("acquire", denial), early.respond("release", releasedNow)], [[], ["ended", "acquire"]]);
    assert.equal([late.respond("release", releasedNow), late.respond("acquire", denial)], [["ended"], ["acquire"]]);
    for (const { respond } of [early, late]) assert.equal(respond("acquire", denial), [outcome]);
  });
}

test("a request is refused during closing, and beyond 9 000 open ones", () => {
  const spec = specOf(demandsOf("b"), {}, "");
  const [closing, busy] = [closingUnderBlock(), acquiring()];
  assert.equal(closing.step({ type: "acquire", call: 2, spec }), ["CLOSED"]);
  for (let call = 2; call < 9_000; call += 1) busy.step({ type: "acquire", call, spec });
  assert.equal(busy.step({ type: "acquire", call: 9_000, spec }), ["acquire"]);
  assert.equal(busy.step({ type: "acquire", call: 9_001, spec }), ["OVERLOADED"]);
});

test("closing fails the queries for which a block may wait, and releases a lock when its last block leaves (N3)", () => {
  const { step, respond } = acquiring({}, 1);
  respond("acquire", granted);
  step({ type: "entered", call: 1, block: 2 });
  step({ type: "query", call: 2, payload: { $case: "check", value: { lock: "a" } }, timeoutMs: null });
  assert.equal(step({ type: "close", timeoutMs: 500_000 }), ["forget", "CLOSED"]);
  assert.equal(step({ type: "left", call: 1, block: 1 }), []);
  assert.equal(step({ type: "left", call: 1, block: 2 }), ["release"]);
});

const releaseEndings: readonly (readonly [name: string, ServerPayload, ending: string])[] = [
  ["released by another client", { $case: "released", value: { how: 1, alreadyReleased: true } }, "forced"],
  ["granted again", error(9, "stale-token"), "forced"],
  ["free", error(9, "not-held"), "expired"],
  ["without its lease", error(9, "lease-ended"), "revoked"],
];
for (const [name, response, ending] of releaseEndings) {
  test(`a release that finds its lock ${name} ends as ${ending}`, () => {
    const { keeper, news, step, respond } = acquiring();
    respond("acquire", granted);
    step({ type: "release", call: 1 });
    respond("release", response);
    assert.equal(
      [news.filter(({ type }) => type === "ended"), keeper.locks.size],
      [[{ type: "ended", call: 1, ending }], 0],
    );
  });
}

test("a renewal is retried after every error but the end of its lease", () => {
  for (const [response, locks] of [
    [error(13, "unexpected"), 1],
    [error(9, "lease-ended"), 0],
  ] as const) {
    const { keeper, step, respond } = acquiring();
    respond("acquire", granted);
    step({ type: "timeout", timer: "renewal", id: 60_000 });
    respond("renew", response);
    const renewals = [...keeper.calls.values()].filter(({ purpose }) => purpose.type === "renew");
    assert.equal([keeper.locks.size, renewals.length], [locks, locks]);
  }
});

test("a request with an unknown response is cancelled, because it may have been granted", () => {
  assert.ok(
    acquiring()
      .respond("acquire", { $case: "acquired", value: { result: undefined } })
      .includes("cancel"),
  );
});

test("a disconnection by a change of access is routine until the patience is used up (C12)", () => {
  const { news, step } = acquiring();
  step({ type: "broken", error: { code: 14, message: "", reason: "access-changed" } });
  step({ type: "timeout", timer: "routine", id: 0 });
  step({ type: "timeout", timer: "routine", id: 0 });
  assert.equal(
    news.flatMap((each) => (each.type === "disconnected" ? each.isRoutine : [])),
    [true, false],
  );
});

/** A keeper whose lock is granted, and that waits for its ticket. */
function detaching(): Client {
  const client = acquiring();
  client.respond("acquire", error(3, "invalid"));
  client.step({ type: "acquire", call: 2, spec: { ...specOf(demandsOf("a"), {}, ""), detachMs: 5_000 } });
  assert.equal(client.respond("acquire", granted), ["detach"]);
  return client;
}
const cancelled: ServerPayload = { $case: "cancelled", value: { token: 0n } };

const failedDetaches: Readonly<Record<string, (client: Client) => string[]>> = {
  "its grant was taken": ({ respond }) => [
    ...respond("detach", error(9, "stale-token")),
    ...respond("release", confirmed),
  ],
  "its lease was revoked": ({ respond, reconnect }) => [...respond("detach", error(9, "lease-ended")), ...reconnect()],
};
for (const [name, fail] of Object.entries(failedDetaches)) {
  test(`a detach is cancelled and fails with LOST if ${name} (H2)`, () => {
    const sent = fail(detaching());
    assert.ok(sent.includes("cancel") && sent.includes("LOST"), sent.join());
  });
}

test("closing waits for the cancel of a detach, and names the lock if it is not confirmed (H2)", () => {
  const [answered, silent] = [detaching(), detaching()];
  for (const { step, respond } of [answered, silent]) {
    step({ type: "close" });
    assert.equal(respond("release", confirmed), ["CLOSED"]);
  }
  assert.equal(answered.respond("cancel", cancelled), ["revokeLease"]);
  silent.step({ type: "timeout", timer: "close", id: 0 });
  assert.equal(silent.news.at(-1), { type: "closed", left: [{ lock: "a", heldMs: 5_000, hasDelay: false }] });
});

test.run();
