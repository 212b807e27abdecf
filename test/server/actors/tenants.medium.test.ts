// No principal can harm another: every row of the table of operations is repeated with each right, through the real
// permits, gateway, lock and lease actors. No time passes, so nothing expires, which is the worst case for the memory.
// A new row needs no change here.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { fifoSize, takeAll } from "../../../src/actors/collections/fifo.ts";
import type { Effect } from "../../../src/actors/core/actor.ts";
import { retention } from "../../../src/actors/core/config.ts";
import type { ActorName, Command } from "../../../src/actors/core/messages.ts";
import { instant, leaseId, logIndex, requestId } from "../../../src/actors/core/scalars.ts";
import {
  type Operation,
  operation,
  operationRows,
  type Result,
  type WatchOptions,
} from "../../../src/actors/formats/operations.ts";
import { gateway } from "../../../src/actors/gateway/receive.ts";
import { lease } from "../../../src/actors/lease/receive.ts";
import { deadlocksKept } from "../../../src/actors/lock/local-queries.ts";
import { lock } from "../../../src/actors/lock/receive.ts";
import { payerOfEvent } from "../../../src/actors/lock/rules/event-shares.ts";
import { noWatching } from "../../../src/actors/lock/watch/watches.ts";
import { type Identity, identityOf, rights } from "../../../src/transport/security/access-file.ts";
import { isMissing, permit } from "../../../src/transport/security/rights.ts";
import { fc } from "../../support/fast-check.ts";
import { valuesByRow } from "../host/codec/arbitraries.ts";
import { configOf } from "./config.ts";
import { acquire, noop, openLease, release, upgradeEntry } from "./lock/build.ts";
import { acquireAll, endLease, forceRelease, proclaim, releaseAll } from "./lock/queue-build.ts";

import { newWatchState, read } from "./lock/watch-build.ts";

const test = suite("actors: tenants");

const [bytesMax, retryBytesMax] = [40_000, 10_000];
const eventLimits = { eventsMax: 64, charactersMax: 1_500 };
/** Even the smallest record, this many times, exceeds these limits. */
const repeats = 250;

const config = configOf({
  cluster: { retention: { ...retention, bytesMax: retryBytesMax } },
  node: { lockTableBytesMax: bytesMax },
});

/** A leader whose log commits at once. */
class Node {
  readonly states = {
    gateway: gateway.start(config),
    lock: { ...lock.start(config), watching: noWatching(eventLimits) },
    lease: lease.start(config),
  };
  /** The messages for watches, which the tests begin at the lock actor with negative calls. */
  readonly pages: Effect<"lock">[] = [];
  readonly #results = new Map<number, Result>();
  #calls = 0;

  constructor() {
    this.#commit([noop]);
    this.#deliver("lock", { type: "apply", entries: [upgradeEntry(this.states.lock)], audience: "proposer" });
    this.#deliver("lease", { type: "leading", term: 1 });
    this.#deliver("gateway", { type: "clusterStatus", role: "leader", term: 1, leader: "a", committed: 2 });
  }

  /** The first response. `identity` is null without an access file. */
  request(identity: Identity | null, requested: Operation): Result {
    const permitted = identity === null ? requested : permit(identity, requested);
    if (isMissing(permitted)) return { type: "forbidden", lock: permitted.lock };
    this.#calls += 1;
    const call = this.#calls;
    const request = { call, requestId: requestId(`r${call}`), operation: permitted, bytes: 100, budget: 10_000 };
    this.#deliver("gateway", { type: "request", ...request, quotas: identity?.quotas });
    const result = this.#results.get(call);
    assert.ok(result, `${requested.type} gets a response`);
    return result;
  }

  #commit(commands: readonly Command[]): void {
    const entries = commands.map((command, at) => ({ index: this.states.lock.table.index + 1 + at, term: 1, command }));
    this.#deliver("lock", { type: "apply", entries, audience: "proposer" });
  }

  #deliver(to: ActorName, message: object): void {
    const given = message as Partial<{
      commands: Command[];
      queries: object;
      requestId: string;
      call: number;
      result: Result;
    }>;
    if ((given.call ?? 0) < 0) this.pages.push({ type: "send", to, message } as Effect<"lock">);
    else if (to === "gateway" || to === "lock" || to === "lease") {
      const effects = { gateway, lock, lease }[to].receive(this.states[to] as never, message as never, instant(0));
      for (const effect of effects) if (effect.type === "send") this.#deliver(effect.to, effect.message);
    } else if (given.call !== undefined && given.result !== undefined) this.#results.set(given.call, given.result);
    else if (given.commands !== undefined) this.#commit(given.commands);
    else if (given.queries !== undefined) this.#deliver("lock", message);
    else if (given.requestId !== undefined) {
      const result = { type: "memberList", members: [] };
      this.#deliver("gateway", { type: "results", results: [{ requestId: given.requestId, result }] });
    }
  }
}

/** What the flooding client names in its requests. */
interface Target {
  readonly lock: string;
  readonly lease: number;
  readonly token: number;
}

/** Makes a generated value refer to the target, so that it is not simply rejected. */
function aimed(value: unknown, target: Target, name = ""): unknown {
  if (value === null) return null;
  if (name in target) return target[name as keyof Target];
  if (name === "owner") return "client";
  if (name === "request") return `${target.lock} request`;
  if (name === "prefix") return "a/";
  if (name === "demands") return (value as object[]).slice(0, 1).map((demand) => aimed(demand, target));
  if (typeof value === "number") return 1 + (value % 9);
  if (typeof value !== "object" || Array.isArray(value)) return value;
  const fields = Object.entries(value).filter(([field]) => !["by", "visible", "principal"].includes(field));
  return Object.fromEntries(fields.map(([field, each]) => [field, aimed(each, target, field)]));
}

const plain = (id: number, name: string): Operation => acquireAll(id, name, { owner: "client", wait: 0 });

/** Opens a lease and acquires a lock, as far as that is allowed. */
function prepare(node: Node, identity: Identity | null, name: string): Target {
  const opened = node.request(identity, openLease("client"));
  const id = opened.type === "leaseOpened" ? opened.lease : 0;
  const grant = node.request(identity, plain(id, name));
  return { lock: name, lease: id, token: grant.type === "granted" ? grant.token : 0 };
}

type Flood = (node: Node, identity: Identity | null, send: (target: Target) => void) => void;

const floods: Readonly<Record<string, Flood>> = {
  "on new names": (node, identity, send) => {
    const target = prepare(node, identity, "a/held");
    for (let count = 0; count < repeats; count += 1) send({ ...target, lock: `a/${count}` });
  },
  "on a held lock": (node, identity, send) => {
    const target = prepare(node, identity, "a/held");
    for (let count = 0; count < repeats; count += 1) send(target);
  },
  "on leases and locks that come and go": (node, identity, send) => {
    for (let count = 0; count < repeats; count += 1) {
      const target = prepare(node, identity, `a/${count}`);
      send(target);
      node.request(identity, endLease(target.lease));
    }
  },
};

const other = identityOf("b", { manage: ["b/"] });

function assertServed(node: Node, what: string): void {
  const { lease: id, token } = prepare(node, other, "b/x");
  const requests: Operation[] = [
    plain(id, "b/y"),
    { type: "renewLease", lease: leaseId(id) },
    { type: "inspect", lock: "b/x", token: null },
    releaseAll(id, token),
    forceRelease("b/y"),
    endLease(id),
  ];
  assert.equal(
    requests.map((request) => node.request(other, request).type),
    ["granted", "leaseRenewed", "lockView", "released", "forced", "leaseClosed"],
    what,
  );
}

/** Begins a watch. The result reads all that it has received since then, like a slow consumer. */
function beginWatch({ states }: Node, call: number, options: WatchOptions): () => string[] | "too old" {
  const first = lock.receive(states.lock, { type: "watch", call, options }, instant(0));
  return () => {
    const { isTooOld, events } = read(states.lock, first, { received: newWatchState(), call });
    return isTooOld ? "too old" : events.map(({ kind, lock }) => `${kind} ${lock}`);
  };
}

/** Gives the second tenant events and slow watches. The result checks them, and watches that resume, after a flood. */
function watchOther(node: Node): (what: string) => void {
  const after = node.states.lock.table.index;
  const { lease: id, token } = prepare(node, other, "b/early");
  const all = ["granted b/early", "released b/early"];
  const watches: (readonly [WatchOptions, string[]])[] = [
    [{ what: { prefix: "" }, visible: ["b/"], after }, all],
    [{ what: { lock: "b/early" }, after: null, recent: 10 }, all],
    [{ what: { lease: leaseId(id) }, after }, all],
    [{ what: { holder: leaseId(id) }, after }, all.slice(1)],
  ];
  const slow = watches.map(([options], at) => beginWatch(node, -1 - at, options));
  node.request(other, releaseAll(id, token));
  return (what) => {
    const resumed = watches.map(([options], at) => beginWatch(node, -11 - at, options));
    const expected = watches.map(([, events]) => events);
    assert.equal(
      [...slow, ...resumed].map((readAll) => readAll()),
      [...expected, ...expected],
      what,
    );
  };
}

function assertBounded({ states }: Node, bytesAllowed: number, what: string): void {
  const { table } = states.lock;
  assert.ok(table.digest.bytes <= bytesAllowed, `${what}: the table has ${table.digest.bytes} bytes`);
  assert.ok(table.digestOfRetries.bytes <= retryBytesMax, `${what}: the retry memory is bounded`);
  assert.ok(states.gateway.pending.size <= table.waiters.size, `${what}: only waiting requests stay in the gateway`);
  const { events, characters } = states.lock.watching;
  assert.ok(fifoSize(events) <= eventLimits.eventsMax && characters <= eventLimits.charactersMax, what);
  assert.is(states.lease.leases.size, table.leases.size, what);
}

/** The bytes of the table and of its retry memory. */
const bytesOf = ({ states }: Node): [number, number] => [
  states.lock.table.digest.bytes,
  states.lock.table.digestOfRetries.bytes,
];

function assertAllCharged({ states }: Node, before: [number, number], what: string): void {
  const { accounts, digest, digestOfRetries } = states.lock.table;
  const { bytes = 0, digestOfRetries: retries } = accounts.get("a") ?? {};
  assert.equal([bytes, retries?.bytes ?? 0], [digest.bytes - before[0], digestOfRetries.bytes - before[1]], what);
}

const generators = valuesByRow(operation);

for (const type of Object.keys(operationRows)) {
  const samples = await fc.sample(generators.get(type) as fc.Arbitrary<Operation>, { numRuns: 25, seed: 1 });
  const run = (flood: Flood, identity: Identity | null, node = new Node()): Node => {
    let count = 0;
    flood(node, identity, (target) =>
      node.request(identity, aimed(samples[count++ % samples.length], target) as Operation),
    );
    return node;
  };

  test(`a flood of ${type} takes bounded memory, counts for its principal, and leaves room for another`, () => {
    for (const [name, flood] of Object.entries(floods)) {
      for (const right of rights) {
        const [node, what] = [new Node(), `${right}, ${name}`];
        const assertEventsKept = watchOther(node);
        const before = bytesOf(node);
        run(flood, identityOf("a", { [right]: ["a/"] }), node);
        assertEventsKept(what);
        const opensLeases = type === "openLease" || name === "on leases and locks that come and go";
        assertBounded(node, (8 / 9) * (opensLeases ? 17 / 16 : 1) * bytesMax, what);
        assertAllCharged(node, before, what);
        assertServed(node, what);
      }
      // The last request that is admitted can exceed the limit.
      assertBounded(run(flood, null), 1.1 * bytesMax, `no access file, ${name}`);
    }
  });
}

for (const [name, identity, refusal, bytesMin] of [
  ["a client without an access file", null, "lock-table-full", bytesMax],
  ["a lone principal", identityOf("a", { manage: ["a/"] }), "share", 0.83 * bytesMax],
  ["a principal with a quota", identityOf("a", { manage: ["a/"], limits: { bytes: 20_000 } }), "bytes", 17_500],
] as const) {
  test(`${name} can use its memory, and can then still release, cancel, force-release and revoke`, () => {
    const node = new Node();
    const { lease: id, token } = prepare(node, identity, "a/x");
    const waiter = prepare(node, identity, "a/y");
    assert.is(node.request(identity, acquireAll(waiter.lease, "a/x", { owner: "client" })).type, "queued");
    const [request = requestId("")] = node.states.lock.table.waiters.keys();
    const fill = (): void => {
      let result: Result;
      do result = node.request(identity, plain(id, `a/${node.states.lock.table.index}`));
      while (result.type === "granted");
      assert.is("quota" in result ? result.quota : "refusal" in result && result.refusal, refusal);
    };
    fill();
    assert.ok(node.states.lock.table.digest.bytes >= bytesMin);
    const frees = (write: Operation): Result => {
      fill();
      return node.request(identity, write);
    };
    frees({ type: "cancel", request, lease: null });
    assert.is(node.states.lock.table.waiters.size, 0);
    assert.equal(frees(releaseAll(id, token)), { type: "released", token });
    assert.equal(frees(forceRelease("a/y")), { type: "forced", tokens: [waiter.token] });
    assert.is(frees(endLease(id)).type, "leaseClosed");
    assert.is(node.request(identity, openLease("client")).type, "leaseOpened");
  });
}

/** Returns how often the request has succeeded. */
function repeat(node: Node, identity: Identity | null, next: () => Operation): number {
  let count = 0;
  while (["granted", "leaseOpened"].includes(node.request(identity, next()).type)) count += 1;
  return count;
}

for (const identity of [null, identityOf("a", { hold: ["a/"] })]) {
  test(`leases have a bounded reserve when locks have used up ${identity ? "a share" : "the table"}`, () => {
    const node = new Node();
    const { lease: id } = prepare(node, identity, "a/x");
    repeat(node, identity, () => plain(id, `a/${node.states.lock.table.index}`));
    assert.ok(repeat(node, identity, () => openLease("worker")) >= 3);
    assert.ok(node.states.lock.table.digest.bytes < (17 / 16) * bytesMax + 2000);
  });
}

test("the leases of two principals do not fill the table for the others", () => {
  const node = new Node();
  for (const name of ["a", "c"]) repeat(node, identityOf(name, { hold: [`${name}/`] }), () => openLease("client"));
  assert.ok(node.states.lock.table.digest.bytes < bytesMax);
});

test("only a principal that may hold its locks can renew a lease from before the access file", () => {
  const node = new Node();
  const renewal: Operation = { type: "renewLease", lease: leaseId(prepare(node, null, "b/x").lease) };
  assert.is(node.request(identityOf("a", { hold: ["a/"], see: ["b/"] }), renewal).type, "leaseUnknown");
  assert.is(node.request(other, renewal).type, "leaseRenewed");
});

const flooder = identityOf("a", { manage: ["a/"] });

test("a watcher receives all its events in order or is told that it is too old, whoever floods", async () => {
  const step = fc.record({ isOther: fc.boolean(), count: fc.integer({ min: 1, max: 30 }), reads: fc.boolean() });
  await fc.assert(
    fc.property(
      fc.array(step, { maxLength: 12 }),
      fc.constantFrom("", "a/", "b/"),
      fc.boolean(),
      (steps, prefix, isLong) => {
        const node = new Node();
        const { lock: state } = node.states;
        const [a, b] = [prepare(node, flooder, "a/x"), prepare(node, other, "b/x")];
        const options = { what: { prefix }, after: state.table.index };
        const received = read(state, lock.receive(state, { type: "watch", call: -1, options }, instant(0)), {
          call: -1,
        });
        const expected: number[] = [];
        for (const { isOther, count, reads } of [...steps, { isOther: false, count: 0, reads: true }]) {
          const target = isOther ? b : a;
          for (let done = 0; done < count; done += 1) {
            const metadata = isLong && !isOther ? "m".repeat(100) : "";
            node.request(isOther ? other : flooder, proclaim(target.lock, target.lease, target.token, metadata));
            if (target.lock.startsWith(prefix)) expected.push(state.table.index);
          }
          if (reads) read(state, node.pages.splice(0), { received, call: -1 });
        }
        const revisions = received.events.map(({ revision }) => revision);
        assert.equal(revisions, received.isTooOld ? expected.slice(0, revisions.length) : expected);
      },
    ),
    { numRuns: 60 },
  );
});

test("the flood of a principal ends its own watches, also after their lease has ended", () => {
  const node = new Node();
  const { lease: id } = prepare(node, flooder, "a/x");
  const after = logIndex(node.states.lock.table.index);
  const watches = [{ prefix: "" }, { lock: "a/x" }, { lease: leaseId(id) }, { holder: leaseId(id) }];
  const slow = watches.map((what, at) => beginWatch(node, -1 - at, { what, after }));
  node.request(flooder, endLease(id));
  for (let count = 0; count < eventLimits.eventsMax; count += 1) {
    node.request(flooder, endLease(prepare(node, flooder, "a/y").lease));
  }
  const resumed = watches.map((what, at) => beginWatch(node, -11 - at, { what, after }));
  for (const readAll of [...slow, ...resumed]) assert.is(readAll(), "too old");
});

test("an event counts for its principal even if that has no other lock or lease", () => {
  const node = new Node();
  const grant = node.request(flooder, acquire("a/x", "client"));
  node.request(flooder, release("a/x", { token: grant.type === "granted" ? grant.token : 0 }));
  assert.equal(
    takeAll(node.states.lock.watching.events).map((event) => `${event.kind} ${payerOfEvent(event)}`),
    ["granted a", "released a"],
  );
});

test("the deadlocks of a principal displace only its own", () => {
  const node = new Node();
  for (const [identity, prefix, count] of [
    [other, "b/", 2],
    [flooder, "a/", deadlocksKept + 5],
  ] as const) {
    const [x, y] = [prepare(node, identity, `${prefix}x`), prepare(node, identity, `${prefix}y`)];
    node.request(identity, acquireAll(x.lease, y.lock, { owner: "client" }));
    for (let done = 0; done < count; done += 1) {
      assert.is(node.request(identity, acquireAll(y.lease, x.lock, { owner: "client" })).type, "deadlock");
    }
  }
  const { lastDeadlocks, table } = node.states.lock;
  assert.equal(
    lastDeadlocks.map(({ lock, revision }) => (lock.startsWith("b/") ? "b" : table.index - revision)),
    [...Array.from({ length: deadlocksKept - 2 }, (_, age) => age), "b", "b"],
  );
});

test.run();
