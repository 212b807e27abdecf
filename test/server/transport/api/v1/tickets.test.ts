// The text of a ticket, and the errors of the methods that read it.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { newNativeMethods } from "../../../../../src/transport/api/v1/native-methods.ts";
import { acquireRequest, arrivedAt, openContext, recordedTicket as recorded, requestOf } from "./context.ts";
import { granted } from "./session-builders.ts";

const test = suite("transport/v1: tickets");

const methodsOf = (uid: string | null) =>
  newNativeMethods({
    ...openContext().context,
    cluster: () => ({ type: "cluster", uid, isMember: uid !== null, waitingReason: null }),
  });
const ours = methodsOf("ours");

/** Both methods must read this from the text, or reject it for this reason. */
function assertRead(ticket: string, expected: unknown, { takeOver, releaseTicket } = ours): void {
  const { demands, under } = acquireRequest();
  for (const operation of [
    takeOver.toOperation(requestOf(takeOver, { demands, under, ticket }), arrivedAt),
    releaseTicket.toOperation({ ticket, requestId: "" }, arrivedAt),
  ])
    assert.equal(Reflect.get(operation, operation.type === "rejected" ? "reason" : "ticket"), expected, ticket);
}

test("a ticket keeps its format", () => {
  const request = { leaseId: 7n, token: 8n, requestId: "r", lock: "x", ttlMs: 60_000n };
  assert.equal(ours.detach.fromResult(granted, request), { ticket: recorded });
  assertRead(recorded, { token: 9, mark: "detached 90fe9e309029b4f4" });
});

test("a ticket that is changed, cut or extended anywhere is invalid", () => {
  for (const [place, character] of [...recorded].entries()) {
    const [before, after] = [recorded.slice(0, place), recorded.slice(place + 1)];
    for (const rest of ["", after, `${character === "A" ? "B" : "A"}${after}`, `${character}\n${after}`])
      assertRead(before + rest, "invalid");
  }
});

test("another cluster rejects a ticket, and a node that has not joined yet asks for a retry", () => {
  assertRead(recorded, "ticketOfAnotherCluster", methodsOf("theirs"));
  assertRead(recorded, "no-leader", methodsOf(null));
});

test("the ticket of another principal is forbidden", () => {
  const failure = ours.releaseTicket.fromResult({ type: "ticketOfAnother" }, { ticket: recorded, requestId: "" });
  assert.is(Reflect.get(failure, "reason"), "forbidden");
});

test.run();
