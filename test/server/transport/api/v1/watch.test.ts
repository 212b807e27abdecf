// Watches with their own streams, and the leader of an election as observers receive it.

import { status } from "@grpc/grpc-js";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { fencingToken, logIndex, wallTime } from "../../../../../src/actors/core/scalars.ts";
import type { LockEvent } from "../../../../../src/actors/formats/operations.ts";
import { sendMsMax, watchesMax } from "../../../../../src/transport/api/admission/admission.ts";
import type { Service, Services } from "../../../../../src/transport/api/grpc/call.ts";
import { newMethods } from "../../../../../src/transport/api/methods.ts";
import { newMetrics } from "../../../../../src/transport/api/metrics.ts";
import { type Failure, grpcStatus, isFailure } from "../../../../../src/transport/api/status-codes.ts";
import { toEvent } from "../../../../../src/transport/api/v1/messages.ts";
import { addNativeStreams } from "../../../../../src/transport/api/v1/services.ts";
import { beginWatch } from "../../../../../src/transport/api/v1/watch.ts";
import { newLeaderTracker } from "../../../../../src/transport/api/v1/watch-stream.ts";
import { ObserveRequest, ObserveResponse } from "../../../../../src/transport/generated/lockmgr/v1/election.ts";
import { WatchRequest, WatchResponse } from "../../../../../src/transport/generated/lockmgr/v1/lock.ts";
import type { Caller } from "../../../../../src/transport/security/access.ts";
import { anyone } from "../../security/callers.ts";
import { PipedStream } from "../piped-stream.ts";
import { event, openContext } from "./context.ts";

const test = suite("transport/api/watch");

test("a connection has at most as many watches as it leaves free; those of sessions do not count", () => {
  const { context, messages } = openContext();
  const [greedy, modest] = [anyone(), anyone()];
  const refused: string[] = [];
  const options = { what: { lock: "a" }, after: null };
  const begin = (caller: Caller, isOwn = false) =>
    beginWatch(context, { options, caller, isOwn }, (page) => {
      if (isFailure(page)) refused.push(page.message);
    });
  const calls = Array.from({ length: watchesMax / 2 }, () => begin(greedy));
  assert.equal([refused.length, context.admission.streams.watches.used()], [0, watchesMax / 2]);
  begin(greedy);
  assert.match(refused[0] ?? "", /too many watches on this connection/);
  begin(greedy, true);
  begin(modest);
  assert.is(refused.length, 1);
  // A watch that has ended does not count, whatever ended it.
  const [first, second] = calls as [number, number];
  context.calls.cancel(first);
  context.calls.watched({ type: "watchTooOld", call: second, oldest: logIndex(1) });
  assert.is(context.admission.streams.watches.used(), watchesMax / 2 - 1);
  context.calls.abandon();
  assert.equal([context.admission.streams.watches.used(), messages.length], [0, watchesMax / 2 + 3]);
});

const page = (revision: number, ...events: LockEvent[]) => ({
  events: events.map((one) => toEvent(one, wallTime(0))),
  revision: BigInt(revision),
});
const leaders = (responses: readonly { leader?: { owner: string; value: string } | undefined; revision: bigint }[]) =>
  responses.map(({ leader, revision }) => [leader?.owner, leader?.value, Number(revision)]);

test("an observer gets the leader, then every change, and events of one revision as one change", () => {
  const tracker = newLeaderTracker({ isResumed: false });
  assert.equal(leaders(tracker.update(page(3))), [[undefined, undefined, 3]], "there is no leader");
  const queued = event(4, { kind: "queued", owner: "b", token: fencingToken(0) });
  assert.equal(tracker.update(page(5, event(4, { owner: "a", text: "at a" }), queued)).length, 1);
  assert.equal(
    tracker.update(page(6, { ...queued, revision: logIndex(6) })),
    [],
    "a waiter does not change the leader",
  );
  const responses = tracker.update(
    page(
      9,
      event(7, { kind: "proclaimed", owner: "a", token: fencingToken(4), text: "moved" }),
      event(8, { kind: "released", owner: "a", token: fencingToken(4) }),
      event(8, { owner: "b", text: "at b" }),
    ),
  );
  assert.equal(leaders(responses), [
    ["a", "moved", 7],
    ["b", "at b", 9],
  ]);
  const stale = event(10, { kind: "expired", owner: "a", token: fencingToken(4) });
  assert.equal(tracker.update(page(10, stale)), []);
  assert.equal(leaders(tracker.update(page(11))), [["b", "at b", 11]], "a keepalive repeats the leader");
  const lost = event(12, { kind: "forced", owner: "b", token: fencingToken(8) });
  assert.equal(leaders(tracker.update(page(12, lost))), [[undefined, undefined, 12]]);
});

/** A watch on a gRPC stream that is a list of responses. */
function openWatch({ keepaliveMs = 2 ** 30, isElection = false } = {}) {
  const { context, messages, advance } = openContext();
  const pages: WatchResponse[] = [];
  const unread: (() => void)[] = [];
  const errors: Failure[] = [];
  const stream = { cuts: 0 };
  const handler = new PipedStream(context, {
    caller: anyone(),
    send: (message, taken = () => {}) => {
      pages.push(
        isElection ? { events: [], revision: ObserveResponse.decode(message).revision } : WatchResponse.decode(message),
      );
      unread.push(taken);
    },
    end: () => {},
    fail: (error) => errors.push(error),
    cut: () => {
      stream.cuts += 1;
    },
  });
  const services: Services = new Map();
  addNativeStreams(services, { context, methods: newMethods(context), metrics: newMetrics(), keepaliveMs });
  const { serve } = services.get(
    `/lockmgr.v1.${isElection ? "ElectionService/Observe" : "LockService/Watch"}`,
  ) as Service;
  const request = { what: { $case: "prefix", value: "" }, afterRevision: 4n } as const;
  const writer = isElection
    ? ObserveRequest.encode({ election: "e", afterRevision: 0n })
    : WatchRequest.encode(request);
  serve(handler as never, Buffer.from(writer.finish()));
  const { call } = messages[0] as { call: number };
  const sendEvents = (revision: number, ...events: LockEvent[]): void =>
    context.calls.watched({ type: "watched", call, revision: logIndex(revision), events });
  const read = (): void => {
    for (const taken of unread.splice(0)) taken();
  };
  return { context, messages, pages, errors, stream, handler, call, sendEvents, read, advance };
}

test("the next page of a watch is requested when the socket has taken the last", () => {
  const { messages, call, sendEvents, read, context } = openWatch();
  sendEvents(6, event(5));
  assert.equal(messages.slice(1), []);
  assert.ok(context.admission.memory.unsent.used() > 0);
  read();
  assert.equal(messages.slice(1), [{ type: "continueWatch", call }]);
  assert.is(context.admission.memory.unsent.used(), 0);
});

test("an idle watch gets empty pages as keepalive until its client disconnects", async () => {
  const { messages, pages, handler, call, sendEvents, read } = openWatch({ keepaliveMs: 5 });
  sendEvents(6, event(5));
  while (pages.length < 3) {
    await new Promise((resolve) => setImmediate(resolve));
    read();
  }
  assert.equal(pages.map(({ events, revision }) => [events.length, revision]).slice(0, 3), [
    [1, 6n],
    [0, 6n],
    [0, 6n],
  ]);
  handler.close(status.CANCELLED);
  assert.equal(messages.at(-1), { type: "cancelled", call });
});

test("an observer gets its keepalive although candidates come and go", async () => {
  const { pages, handler, sendEvents, read, advance } = openWatch({ keepaliveMs: 200, isElection: true });
  sendEvents(1, event(1));
  for (let revision = 2; pages.length < 2 && revision < 1_000; revision += 1) {
    read();
    advance(20);
    sendEvents(revision, event(revision, { kind: "queued" }));
    await new Promise((resolve) => setTimeout(resolve, 2));
  }
  handler.close(status.CANCELLED);
  assert.is(pages.length, 2);
});

test("a watch that fails ends with an error after its pages, even if the client has not read them yet", () => {
  const { sendEvents, context, call, errors, stream } = openWatch();
  sendEvents(6, event(5));
  context.calls.watched({ type: "watchTooOld", call, oldest: logIndex(9) });
  assert.equal([errors.map(({ reason }) => grpcStatus[reason]), stream.cuts], [[status.OUT_OF_RANGE], 0]);
});

test("the stream of a slow consumer is cut, also if its watch has already failed", () => {
  for (const hasFailed of [false, true]) {
    const { sendEvents, context, call, errors, stream, advance } = openWatch();
    sendEvents(6, event(5));
    if (hasFailed) context.calls.watched({ type: "watchTooOld", call, oldest: logIndex(9) });
    advance(sendMsMax);
    context.admission.abortOverdue();
    assert.equal([errors.length, stream.cuts, context.calls.inProgress()], [hasFailed ? 1 : 0, 1, 0]);
  }
});

test("an observer that resumes gets changes only", () => {
  const tracker = newLeaderTracker({ isResumed: true });
  assert.equal(tracker.update(page(3)), []);
  const lost = event(5, { kind: "revoked", token: fencingToken(2) });
  assert.equal(leaders(tracker.update(page(5, lost))), [[undefined, undefined, 5]]);
});

test.run();
