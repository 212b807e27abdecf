// Fair queuing. The tests count which calls reach the gateway, and in which order.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { fencingToken, leaseId, millis, requestId } from "../../../../src/actors/core/scalars.ts";
import type { Operation, Result } from "../../../../src/actors/formats/operations.ts";
import { AdmissionQueue, runningMaxOf } from "../../../../src/transport/api/admission/admission-queue.ts";
import { firstLimit, targetMsMin } from "../../../../src/transport/api/admission/concurrency-limit.ts";
import type { RequestMessage } from "../../../../src/transport/api/authorization.ts";
import { run } from "../../../../src/transport/api/requests/request.ts";
import { until } from "../../../support/patience.ts";
import { acquireAll, granted, queued, renew } from "../../actors/gateway/builders.ts";
import { anyone } from "../security/callers.ts";
import { clusterStatus } from "./scripted-gateway.ts";
import { openContext } from "./v1/context.ts";

const test = suite("transport/api/admission-queue");

const acquire = (wait = 0) => acquireAll("x", { wait: millis(wait) });
const release: Operation = { type: "releaseAll", lease: leaseId(1), token: fencingToken(1) };
const cancel = (request: string, onlyWaiting = false): Operation => ({
  type: "cancel",
  request: requestId(request),
  lease: null,
  ...(onlyWaiting && { onlyWaiting }),
});
const check: Operation = { type: "check", lock: "x" };
/** What a lone busy client has in progress at a new node: its own place, and all shared ones. */
const firstPlaces = 1 + firstLimit;
const range = (length: number) => Array.from({ length }, (_, number) => number);

/** With the default of 8, each lane has two calls in progress. A call's name is its request id. */
function newNode({ inflightMax = 8, inflightBytesMax = 1e9, leaderReachable = true } = {}) {
  const { context, messages, advance } = openContext();
  const timers = new Map<() => void, number>();
  const memory = { room: 1e9 };
  const limits = {
    inflightMax,
    inflightBytesMax,
    room: () => memory.room,
    reserveBytes: 100_000,
    requestMsMax: millis(5_000),
    flushMs: () => 0,
  };
  const calls = new AdmissionQueue(limits, context.now, (delayMs, task) => timers.set(task, context.now() + delayMs));
  Object.assign(context, { clusterStatus: () => clusterStatus({ leaderReachable }) });
  Object.assign(context.admission.queues, { calls });
  Object.assign(context.settings, { requestMsMax: limits.requestMsMax });
  Object.assign(context.admission.memory, { pressure: limits });
  const ended: Record<string, string> = {};
  const errors: string[] = [];
  const requests = () => messages.filter((message) => message.type === "request");
  const sent = (name: string) => requests().find((request) => request.requestId === name) as RequestMessage;
  return {
    context,
    messages,
    memory,
    ended,
    errors,
    sent,
    started: () => requests().map((request) => request.requestId),
    answer: (name: string, result: Result = granted) => context.calls.result(sent(name).call, result),
    pass: (spanMs: number) => {
      advance(spanMs);
      for (const [task, dueAt] of timers) if (dueAt <= context.now() && timers.delete(task)) task();
    },
    client: (caller = anyone(), session?: { name: string; isOpening: boolean; hasEnded?: boolean }) => {
      return (name: string, operation: Operation = acquire(), { left = Number.POSITIVE_INFINITY, size = 10 } = {}) => {
        const method = {
          name,
          toOperation: () => operation,
          requestId: () => requestId(name),
          wait: () => millis(operation.type === "acquireAll" ? operation.wait : 0),
          fromResult: (result: Result) => (result.type === "refused" ? result.refusal : result.type),
        };
        const call = { input: {}, size, caller, left, receivedAt: context.now(), session };
        return run(context, method, call, (result) => {
          ended[name] = typeof result === "string" ? result : result.reason;
          if (typeof result !== "string") errors.push(result.message);
        }).call;
      };
    },
  };
}

/** A node at which a busy client has two calls in progress, and `b2` and later ones waiting. */
function newBusyNode(calls = 5, limits = {}) {
  const node = newNode(limits);
  const busy = node.client();
  for (const number of range(calls)) busy(`b${number}`);
  return { ...node, busy };
}

test("a quiet client does not wait for a busy one, however many calls that has", () => {
  const node = newBusyNode(5_000, { inflightMax: 10_000 });
  const quiet = node.client();
  quiet("first");
  quiet("second");
  assert.equal(node.started().slice(firstPlaces), ["first"]);
  node.answer("first");
  assert.equal(node.started().slice(firstPlaces), ["first", "second"]);
});

test("places are refilled when half of them are free, and two busy clients get equal parts", () => {
  const node = newBusyNode(1_000, { inflightMax: 10_000 });
  const other = node.client();
  for (const number of range(100)) other(`o${number}`);
  const refused: Result = { type: "refused", refusal: "disk-full" };
  for (const number of range(firstLimit / 2 - 1)) node.answer(`b${number}`, refused);
  assert.equal(node.started().slice(firstPlaces), ["o0"]);
  node.answer(`b${firstLimit / 2}`, refused);
  const started = node.started().slice(firstPlaces + 1);
  assert.is(started.map((name) => name?.[0]).join(""), "bo".repeat(firstLimit / 4));
});

test("the limit grows for a busy client although quiet ones always occupy half of it", () => {
  const node = newNode({ inflightMax: 10_000 });
  const quiet = range(200).map(() => node.client());
  const busy = node.client();
  let answered = 0;
  const answerNext = () => node.answer(node.started()[answered++] as string);
  // Each quiet call is replaced before it ends, so 40 are always in progress, each for a third of the target.
  for (const number of range(1_000)) {
    quiet[number % 200]?.(`q${number}`);
    if (number === 200) for (const task of range(500)) busy(`b${task}`);
    if (number >= 40) answerNext();
    node.pass(targetMsMin / 3 / 40);
  }
  const started = node.started().filter((name) => name?.startsWith("b")).length;
  assert.ok(started > 100, `${started} calls of the busy client have started`);
});

test("each client has a place of its own, up to a quarter of INFLIGHT_MAX, and a freed one goes to the next client", () => {
  const node = newNode({ inflightMax: 10_000 });
  for (const number of range(3_000)) node.client()(`c${number}`);
  assert.is(node.started().length, runningMaxOf(10_000));
  node.answer("c0");
  assert.equal(node.started().slice(runningMaxOf(10_000)), ["c2500"]);
});

for (const [kind, operation] of Object.entries({ check, members: { type: "listMembers" } as const })) {
  test(`reads (${kind}) do not depend on the limit for writes, which they could never raise`, () => {
    const node = newBusyNode(100, { inflightMax: 10_000 });
    for (const number of range(300)) node.busy(`r${number}`, operation);
    assert.is(node.started().length, firstPlaces + 300);
  });
}

test("sessions on one connection count as clients, as behind a proxy", () => {
  const [node, caller] = [newNode(), anyone()];
  const [busy, quiet] = [
    node.client(caller, { name: "", isOpening: false }),
    node.client(caller, { name: "", isOpening: false }),
  ];
  for (const number of range(5)) busy(`b${number}`);
  quiet("quiet");
  for (const name of ["b0", "b1"]) node.answer(name);
  assert.equal(node.started(), ["b0", "b1", "b2", "quiet"]);
});

test("a request that is queued for a lock is not in progress", () => {
  const node = newNode();
  const client = node.client();
  for (const number of range(100)) {
    client(`w${number}`, acquire(60_000));
    node.answer(`w${number}`, queued());
  }
  assert.equal([node.started().length, node.ended], [100, {}]);
});

test("renewals, releases and hellos pass new work, also that of their own client, when its lane is full", () => {
  const { busy, started, client } = newBusyNode(8);
  busy("release", release);
  busy("renewal", renew(1));
  client(anyone(), { name: "", isOpening: true })("hello", { type: "openLease", owner: "new", ttl: millis(10_000) });
  assert.equal(started(), ["b0", "b1", "release", "renewal", "hello"]);
});

for (const [kind, operation] of Object.entries({ releases: release, renewals: renew(1), reads: check })) {
  test(`a flood of ${kind} delays no new work, and alternates with those of others`, () => {
    const node = newNode({ inflightMax: operation === check ? 24 : 8 });
    const [busy, quiet] = [node.client(), node.client()];
    for (const number of range(7)) busy(`b${number}`, operation);
    quiet("work");
    quiet("quiet", operation);
    for (const name of ["b0", "b1"]) node.answer(name);
    assert.equal(node.started(), ["b0", "b1", "work", "b2", "quiet"]);
  });
}

test("an acquire does not pass an earlier release of its client (R7), nor a release a proclamation", () => {
  const node = newNode();
  const [busy, quiet] = [node.client(), node.client()];
  for (const number of range(3)) busy(`b${number}`, release);
  quiet("proclaim", { type: "proclaim", lock: "x", lease: leaseId(1), token: fencingToken(1), metadata: "" });
  quiet("release", release);
  quiet("acquire");
  node.answer("proclaim");
  assert.equal(node.started(), ["b0", "b1", "proclaim", "release", "acquire"]);
});

for (const [onlyWaiting, order] of [
  [false, ["cancel", "b4"]],
  [true, ["b4", "cancel"]],
] as const) {
  test(`a cancel${onlyWaiting ? " of a wait" : ""} takes effect on an acquire in the admission queue (B1)`, () => {
    const { busy, started } = newBusyNode();
    busy("cancel", cancel("b4", onlyWaiting));
    assert.equal(started().slice(2), order);
  });
}

test("a call that is given up, or whose deadline has passed, is dropped in the admission queue", () => {
  const node = newBusyNode(2);
  node.context.calls.cancel(node.busy("given up"));
  node.busy("expired", acquire(), { left: 100 });
  node.busy("in time", acquire(), { left: 1_000 });
  node.pass(100);
  for (const name of ["b0", "b1"]) node.answer(name);
  assert.equal([node.started().slice(2), node.ended.expired], [["in time"], "deadlineExceeded"]);
  assert.is(node.sent("in time").budget, 850);
});

for (const [name, wait, remaining] of [
  ["a wait is shortened", 3_000, 2_000],
  ["a wait that is over can still get a free lock", 500, 1],
  ["a try-lock can still get a free lock", 0, 0],
] as const) {
  test(`after a second in the admission queue, ${name}`, () => {
    const node = newBusyNode(2);
    node.busy("late", acquire(wait));
    node.pass(1_000);
    node.answer("b0");
    assert.equal([node.sent("late").operation, node.sent("late").budget], [acquire(remaining), remaining + 5_000]);
  });
}

test("a call waits as long as the line moves, and is then dated, because a copy may have run elsewhere", () => {
  const node = newBusyNode(8);
  for (const number of range(6)) {
    node.pass(4_000);
    node.answer(`b${number}`);
  }
  assert.equal(Object.values(node.ended), Array(6).fill("granted"));
  assert.equal([node.sent("b3").sentAfter, node.sent("b7").sentAfter], [undefined, 0]);
});

test("in an outage, a waiting call fails after QUORUM_TIMEOUT_MS, as it would in the gateway", () => {
  const node = newBusyNode(3);
  node.pass(4_000);
  node.busy("later");
  node.pass(1_000);
  assert.equal(node.ended, { b2: "unknown-outcome" });
  node.answer("b0", { type: "refused", refusal: "no-leader" });
  assert.is(node.sent("later").budget, 4_000);
});

test("without a leader, a waiting call ends by its own deadline, and the gateway names the cause", () => {
  const node = newBusyNode(3, { leaderReachable: false });
  node.client()("diagnosis", acquire(), { left: 1_000 });
  node.pass(900);
  assert.is(node.started().length, 2);
  node.pass(50);
  assert.equal([node.started().slice(2), node.sent("diagnosis").budget], [["diagnosis"], 0]);
});

test("an abandoned call keeps its place for a moment, so short deadlines cannot flood the gateway", () => {
  const node = newBusyNode(3);
  node.context.calls.cancel(node.sent("b0").call);
  assert.is(node.started().length, 2);
  node.pass(targetMsMin);
  assert.is(node.started().length, 3);
});

test("a release or a cancel keeps its place when its caller has left, and the gateway does not drop it", () => {
  const node = newNode();
  const client = node.client();
  const calls = [release, release, cancel("other"), release].map((operation, number) =>
    client(`r${number}`, operation),
  );
  for (const call of calls) node.context.calls.cancel(call);
  assert.equal(node.started(), ["r0", "r1"]);
  for (const number of range(4)) node.answer(`r${number}`);
  assert.equal([node.started(), node.ended, node.context.calls.inProgress()], [["r0", "r1", "r2", "r3"], {}, 0]);
  assert.not.ok(node.messages.some(({ type }) => type === "cancelled"));
});

for (const operation of [
  { type: "release", lock: "x", grant: { lease: leaseId(1) } },
  { type: "forceRelease", lock: "x", token: null, reason: "" },
] as const) {
  test(`a ${operation.type} without a token is sent when its caller leaves, so it cannot end a later grant`, () => {
    const node = newNode();
    const client = node.client();
    for (const number of range(3)) client(`r${number}`, release);
    const call = client("unnamed", operation);
    node.context.calls.cancel(call);
    assert.equal([node.started(), node.messages.at(-1)], [["r0", "r1", "unnamed"], { type: "cancelled", call }]);
  });
}

test("a release is sent when its deadline passes in the admission queue", () => {
  const node = newNode();
  const client = node.client();
  for (const number of range(3)) client(`r${number}`, release);
  client("late", release, { left: 100 });
  node.pass(100);
  assert.equal([node.started(), node.sent("late").budget], [["r0", "r1", "late"], 5_000]);
});

test("with the default INFLIGHT_MAX, any number of calls can wait as long as there is memory", () => {
  assert.equal(newBusyNode(25_000, { inflightMax: 10_000 }).ended, {});
});

test("the reads and the new work of three nodes fit into the leader's INFLIGHT_MAX", () => {
  const node = newNode({ inflightMax: 100 });
  for (const number of range(100)) node.client()(`c${number}`, number % 2 === 0 ? check : acquire());
  assert.is(node.started().length, 33);
});

test("a call is rejected only if it must wait and its own bytes are lacking, and the error names the memory", () => {
  const node = newBusyNode(5_000, { inflightMax: 10_000 });
  node.memory.room = 20_000;
  node.busy("fits");
  node.memory.room = 1_000;
  node.busy("too large");
  node.memory.room = 0;
  node.client()("starts");
  node.memory.room = 20_000;
  node.busy("fits again");
  assert.equal(node.ended, { "too large": "overloaded" });
  assert.match(node.errors[0] ?? "", /^memory is short on this node \(limit \d+ MiB, from \w+\)/);
});

test("without memory, a quiet client's call takes the place of a call of the heaviest client", () => {
  const node = newBusyNode(200, { inflightMax: 10_000 });
  node.memory.room = 0;
  const quiet = node.client();
  for (const number of range(3)) quiet(`q${number}`);
  node.busy("one more");
  assert.equal(Object.keys(node.ended), [`b${firstPlaces}`, `b${firstPlaces + 1}`, "one more"]);
});

for (const [name, operation, inProgress] of [
  ["new work", acquire(), firstPlaces],
  ["reads", check, 833],
] as const) {
  test(`without memory, a small burst of ${name} waits in the reserve, and only calls beyond it are rejected`, () => {
    const node = newBusyNode(0, { inflightMax: 10_000 });
    node.memory.room = 0;
    for (const number of range(inProgress + 7)) node.busy(`c${number}`, operation);
    assert.equal([node.started().length, node.ended], [inProgress, {}]);
    for (const number of range(10)) node.busy(`d${number}`, operation);
    assert.ok(Object.keys(node.ended).length >= 9);
    assert.equal([...new Set(Object.values(node.ended))], ["overloaded"]);
  });
}

test("without memory, releases that fill the reserve leave none of it to new work", () => {
  const node = newBusyNode(firstPlaces, { inflightMax: 10_000 });
  node.memory.room = 0;
  for (const number of range(firstPlaces + 8)) node.busy(`r${number}`, release);
  node.busy("new work");
  assert.equal(node.ended, { "new work": "overloaded" });
});

for (const [name, operation] of [
  ["releases", release],
  ["renewals", renew(1)],
] as const) {
  test(`without memory, ${name} use a reserve, then the places of new work, and are rejected last`, () => {
    const node = newBusyNode(5, { inflightMax: 10_000 });
    const inProgress = name === "releases" ? firstPlaces : 2_500;
    for (const number of range(firstPlaces)) node.busy(`w${number}`);
    node.memory.room = 0;
    for (const number of range(inProgress + 8)) node.busy(`r${number}`, operation);
    assert.equal(node.ended, {});
    for (const number of range(6)) node.busy(`s${number}`, operation);
    assert.equal(
      Object.keys(node.ended)
        .map((each) => each[0])
        .join(""),
      "wwwwws",
    );
  });
}

test("without memory, a unary acquire gets a free lock, and is rejected only if it would wait", () => {
  const node = newNode({ inflightMax: 100 });
  const waits = { ...acquire(), under: { lease: leaseId(1) }, wait: millis(5_000) } as Operation;
  node.client()("with memory", waits);
  node.memory.room = 0;
  for (const name of ["free", "busy"]) node.client()(name, waits);
  node.client()("try", { ...waits, wait: millis(0) } as Operation);
  node.client(anyone(), { name: "s", isOpening: false })("in a session", waits);
  const waitOf = (name: string) => (node.sent(name).operation as { wait: number }).wait;
  assert.equal(["with memory", "free", "busy", "in a session"].map(waitOf), [5_000, 0, 0, 5_000]);
  node.answer("free");
  for (const name of ["busy", "try"]) node.answer(name, { type: "busy", blocker: { queue: 0 } } as Result);
  assert.equal(node.ended, { free: "granted", busy: "overloaded", try: "busy" });
});

test("a client that works alone can use all of a lowered INFLIGHT_MAX, and loses a call when another needs the place", () => {
  const node = newBusyNode(8);
  assert.equal(node.ended, {});
  node.client()("quiet");
  node.busy("one more");
  assert.equal(node.ended, { b2: "overloaded", "one more": "overloaded" });
  assert.is(node.context.admission.queues.calls.rejected, 2);
});

test("waiting calls count against INFLIGHT_BYTES_MAX", () => {
  const node = newNode({ inflightMax: 10_000, inflightBytesMax: 100_000 });
  const busy = node.client();
  for (const number of range(5)) busy(`b${number}`, acquire(), { size: 24_000 });
  assert.equal([node.started(), node.ended], [["b0"], { b4: "overloaded" }]);
});

const sentOf = ({ messages }: ReturnType<typeof newNode>, type: Operation["type"]) =>
  messages.filter((message) => message.type === "request").filter(({ operation }) => operation.type === type);

/** Queues waits without a request id for their lock, and returns their calls. */
function queueUnnamed(node: ReturnType<typeof newNode>, count: number, caller = anyone()) {
  const method = {
    name: "",
    toOperation: () => acquireAll("x", { wait: millis(60_000) }),
    requestId: () => null,
    wait: () => millis(60_000),
    fromResult: (result: Result) => result,
  };
  return range(count).map(() => {
    const { call } = run(node.context, method, { input: {}, caller }, () => undefined);
    node.context.calls.result(call, queued());
    return call;
  });
}

/** Answers the cancels that are in progress, and then those that start in their place. */
function answerCancels(node: ReturnType<typeof newNode>): number {
  for (let answered = 0; ; answered++) {
    const next = sentOf(node, "cancel")[answered];
    if (next === undefined) return answered;
    node.context.calls.result(next.call, { type: "cancelled", token: null });
  }
}

test("without free memory, the node's own cancels of ended waits all wait, and are all sent", () => {
  const node = newNode({ inflightMax: 10_000 });
  const calls = queueUnnamed(node, 1_000);
  node.memory.room = 0;
  for (const call of calls) node.context.calls.cancel(call);
  assert.is(answerCancels(node), 1_000);
});

test("the node repeats its own cancel if the releases of the same connection have used up the reserve", async () => {
  const [node, caller] = [newNode({ inflightMax: 10_000 }), anyone()];
  const calls = queueUnnamed(node, 1, caller);
  const send = node.client(caller);
  const names = range(firstPlaces + 100).map((number) => `r${number}`);
  for (const name of names) send(name, release);
  node.memory.room = 0;
  for (const call of calls) node.context.calls.cancel(call);
  for (const name of names) node.answer(name);
  assert.is(answerCancels(node), 0);
  await until("the cancel is sent", () => answerCancels(node) === 1);
});

for (const [caller, leaves] of [
  ["a caller", "call"],
  ["a session", "session"],
  ["nobody", null],
] as const) {
  test(`a release that must give way in a shortage is ${leaves ? "sent" : "rejected"} if ${caller} has left`, () => {
    const node = newNode({ inflightMax: 10_000 });
    const session = { name: "", isOpening: false, hasEnded: false };
    const send = node.client(anyone(), session);
    const calls = range(firstPlaces + 100).map((number) => send(`r${number}`, release));
    if (leaves === "call") for (const call of calls) node.context.calls.cancel(call);
    session.hasEnded = leaves === "session";
    node.memory.room = 0;
    const other = node.client();
    for (const name of ["first", "second"]) other(name, release);
    const oldest = `r${firstPlaces}`;
    assert.equal(
      [node.started().includes(requestId(oldest)), node.ended[oldest]],
      leaves ? [true, undefined] : [false, "overloaded"],
    );
  });
}

test.run();
