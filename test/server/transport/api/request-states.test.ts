// The states of requests under random orders of arriving, cancelling, expiring, completing and stopping.

import * as assert from "uvu/assert";
import { fencingToken, leaseId, millis, requestId } from "../../../../src/actors/core/scalars.ts";
import type { Operation, Result } from "../../../../src/actors/formats/operations.ts";
import { AdmissionQueue } from "../../../../src/transport/api/admission/admission-queue.ts";
import type { RequestView } from "../../../../src/transport/api/requests/method.ts";
import { Request, type State } from "../../../../src/transport/api/requests/request.ts";
import { fc } from "../../../support/fast-check.ts";
import { suite } from "../../../support/suite.ts";
import { acquireAll, granted, queued, renew } from "../../actors/gateway/builders.ts";
import { anyone } from "../security/callers.ts";
import { clusterStatus } from "./scripted-gateway.ts";
import { blocker, openContext } from "./v1/context.ts";

const test = suite("transport/api/request-states");

const operations = {
  acquire: acquireAll("x"),
  wait: acquireAll("x", { wait: millis(60_000) }),
  release: { type: "releaseAll", lease: leaseId(1), token: fencingToken(1) },
  releaseWithoutToken: { type: "release", lock: "x", grant: { lease: leaseId(1) } },
  cancel: { type: "cancel", request: requestId("r0"), lease: null },
  renew: renew(1),
  check: { type: "check", lock: "x" },
  inspect: { type: "inspect", lock: "x", token: null },
  page: { type: "deadlocks" },
} satisfies Record<string, Operation>;

const results = {
  granted,
  queued: queued(),
  busy: { type: "busy", blocker },
  unknown: { type: "refused", refusal: "unknown-outcome" },
  noLeader: { type: "refused", refusal: "no-leader" },
} as Record<string, Result>;

const oneOf = <Value>(values: Record<string, Value>) => fc.constantFrom(...Object.values(values));
const arrival = fc.record({
  type: fc.constant("arrive"),
  operation: oneOf<Operation>(operations),
  client: fc.nat(2),
  left: fc.constantFrom(Number.POSITIVE_INFINITY, 100),
  hasId: fc.boolean(),
  isHeld: fc.boolean(),
  hasPart: fc.constantFrom(false, false, false, true),
});
const event = fc.oneof(
  { weight: 8, arbitrary: arrival },
  { weight: 5, arbitrary: fc.record({ type: fc.constant("result"), which: fc.nat(), result: oneOf(results) }) },
  { weight: 5, arbitrary: fc.record({ type: fc.constantFrom("cancel", "begin"), which: fc.nat() }) },
  { weight: 2, arbitrary: fc.record({ type: fc.constant("pass"), ms: fc.constantFrom(1, 60, 6_000) }) },
  { weight: 2, arbitrary: fc.record({ type: fc.constantFrom("memory", "leader") }) },
  { weight: 1, arbitrary: fc.record({ type: fc.constantFrom("shed", "abandon") }) },
);
type Event = typeof event extends fc.Arbitrary<infer Value> ? Value : never;

const order: State[] = ["waiting", "running", "queued", "ended"];

/** Each lane has two places. */
function newNode() {
  const { context, messages, advance } = openContext();
  const timers = new Map<() => void, number>();
  const node = { room: 1e9, leaderReachable: true };
  const limits = { inflightMax: 8, inflightBytesMax: 1e9, reserveBytes: 30_000, requestMsMax: millis(5_000) };
  const pressure = { ...limits, room: () => node.room, flushMs: () => 0 };
  const queue = new AdmissionQueue(pressure, context.now, (delayMs, run) => timers.set(run, context.now() + delayMs));
  Object.assign(context, { clusterStatus: () => clusterStatus({ leaderReachable: node.leaderReachable }) });
  Object.assign(context.admission.queues, { calls: queue });
  Object.assign(context.admission.memory, { pressure });
  const callers = [anyone(), anyone(), anyone()];
  const tracked: { request: Request; responses: number; isCancelled: boolean; state: State }[] = [];
  const held: Request[] = [];
  /** The calls to which the gateway owes a response. */
  const owed = new Set<number>();
  const readMessages = (): void => {
    for (const message of messages.splice(0)) {
      if (message.type === "request") owed.add(message.call);
      if (message.type === "cancelled") assert.ok(owed.delete(message.call), "only a sent request is cancelled");
    }
  };
  const pass = (spanMs: number): void => {
    advance(spanMs);
    for (const [run, dueAt] of [...timers]) if (dueAt <= context.now() && timers.delete(run)) run();
  };
  const answer = (call: number, result: Result): void => {
    if (result.type !== "queued") owed.delete(call);
    context.calls.result(call, result);
  };
  const arrive = ({ operation, client, left, hasId, isHeld, hasPart }: Extract<Event, { type: "arrive" }>): void => {
    const id = hasId ? requestId(`r${tracked.length % 3}`) : null;
    const plain = {
      name: "",
      toOperation: () => operation,
      requestId: () => id,
      wait: () => millis(operation.type === "acquireAll" ? operation.wait : 0),
      fromResult: (result: Result) => ({ result }),
    };
    const method = hasPart
      ? { ...plain, answer: (input: object, whole: RequestView) => whole.ask(plain, input) }
      : plain;
    const responder = {
      caller: callers[client] as (typeof callers)[0],
      left: () => left,
      onQueued: () => assert.ok(entry.responses === 0 && !entry.isCancelled, "nothing follows the end"),
      onResponse: () => {
        assert.not.ok(entry.isCancelled, "a caller that has left gets no response");
        entry.responses += 1;
      },
    };
    const request = new Request(context, method, responder, { input: {}, size: 10, receivedAt: context.now() });
    const entry = { request, responses: 0, isCancelled: false, state: request.state };
    tracked.push(entry);
    if (isHeld) held.push(request);
    else request.begin();
  };
  const pick = <Value>(values: Value[], which: number): Value | undefined => values[which % values.length];
  const apply = (next: Event): void => {
    if (next.type === "arrive") arrive(next);
    else if (next.type === "pass") pass(next.ms);
    else if (next.type === "memory") node.room = 1e9 - node.room;
    else if (next.type === "leader") node.leaderReachable = !node.leaderReachable;
    else if (next.type === "shed") void context.calls.endUnnamedWaits();
    else if (next.type === "abandon") context.calls.abandon();
    else if (next.type === "begin") held.shift()?.begin();
    else if (next.type === "result") {
      const call = pick([...owed], next.which);
      // The gateway does not refuse the node's own cancels here, because those are repeated after a real second.
      const isOwn = !tracked.some(({ request }) => request.call === call);
      if (call !== undefined) answer(call, isOwn ? granted : next.result);
    } else if (next.type === "cancel") {
      const entry = pick(tracked, next.which);
      if (entry === undefined) return;
      entry.isCancelled = true;
      entry.request.cancel();
    }
  };
  const check = (): void => {
    readMessages();
    for (const entry of tracked) {
      const { state, call } = entry.request;
      assert.ok(order.indexOf(state) >= order.indexOf(entry.state), `${entry.state} has become ${state}`);
      entry.state = state;
      assert.ok(entry.responses <= 1, "at most one response");
      if (state === "running" || state === "queued") assert.ok(owed.has(call), `the gateway has a ${state} request`);
      if (state === "waiting") assert.not.ok(owed.has(call), "the gateway has no waiting request");
    }
  };
  const drain = async (): Promise<void> => {
    for (const request of held.splice(0)) request.begin();
    for (let round = 0; round === 0 || (round < 100 && context.calls.inProgress() > 0); round += 1) {
      readMessages();
      for (const call of [...owed]) answer(call, granted);
      pass(6_000);
      await turn();
    }
    pass(6_000);
    await turn();
  };
  return { context, queue, tracked, apply, check, drain };
}

const turn = (): Promise<void> => new Promise((resolve) => process.nextTick(resolve));

test("each request ends once, and leaves nothing counted", async () => {
  await fc.assert(
    fc.property(fc.array(event, { maxLength: 80, size: "max" }), async (events) => {
      const { context, queue, tracked, apply, check, drain } = newNode();
      for (const [index, next] of events.entries()) {
        apply(next);
        if (index % 3 === 0) await turn();
        check();
      }
      await drain();
      check();
      for (const { request, responses, isCancelled } of tracked) {
        assert.is(request.state, "ended");
        assert.ok(responses === 1 || isCancelled, "a caller that stays gets its response");
      }
      assert.is(context.calls.inProgress(), 0);
      for (const lane of queue.lanes as unknown as Record<"running" | "calls" | "bytes", number>[])
        assert.equal([lane.running, lane.calls, lane.bytes], [0, 0, 0]);
      for (const { waiting } of queue.lanes) assert.is(waiting.weight, 0);
      for (const reads of Object.values(context.admission.queues.reads))
        assert.equal([reads.running(), reads.waiting()], [0, 0]);
      assert.is(context.admission.memory.unsent.used(), 0);
    }),
    { numRuns: 500 },
  );
});

test.run();
