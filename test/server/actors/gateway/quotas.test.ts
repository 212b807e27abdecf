// The quotas that a node applies to its own clients.

import { isDeepStrictEqual } from "node:util";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import type { Inbox } from "../../../../src/actors/core/actor.ts";
import type { CallId } from "../../../../src/actors/core/messages.ts";
import { logIndex } from "../../../../src/actors/core/scalars.ts";
import type { Operation, Outcome } from "../../../../src/actors/formats/operations.ts";
import type { LocalQuotas } from "../../../../src/actors/formats/principals.ts";
import { gateway } from "../../../../src/actors/gateway/receive.ts";
import type { GatewayState } from "../../../../src/actors/gateway/state.ts";
import { at, cancelled, check, gatewayAfter, leading, release, renew, request, responded } from "./builders.ts";

type Message = Extract<Inbox<"gateway">, { type: "request" | "watch" }>;

const test = suite("actors/gateway: quotas");

const quotasOf = (principal: string, quotas: Partial<LocalQuotas>): LocalQuotas => ({
  principal,
  watches: null,
  perSecond: null,
  ...quotas,
});

/** Whether the gateway rejects a message because of this quota. */
const isRejected = (state: GatewayState, moment: number, message: Message, result: Outcome): boolean => {
  const rejection = responded(message.call, result);
  return gateway.receive(state, message, at(moment)).some((effect) => isDeepStrictEqual(effect, rejection));
};

test("a principal can send its requests of one second at once, and then as many as time has passed", () => {
  const state = gatewayAfter(...leading);
  let call = 0;
  const send = (moment: number, principal = "anna", operation: Operation = check("x")) => {
    call += 1;
    const quotas = quotasOf(principal, { perSecond: 2 });
    const message = { ...request(call, operation), quotas } as Message;
    const result = isRejected(state, moment, message, { type: "rateLimited", limit: 2 }) ? "rejected" : "sent";
    gateway.receive(state, cancelled(call), at(moment));
    return result;
  };
  assert.equal([send(0), send(0), send(0)], ["sent", "sent", "rejected"]);
  assert.equal([send(499), send(500), send(500)], ["rejected", "sent", "rejected"]);
  assert.equal([send(500, "bert"), send(500, "anna")], ["sent", "rejected"]);
  assert.equal([send(60_000), send(60_000), send(60_000)], ["sent", "sent", "rejected"]);
  assert.is(send(60_000, "anna", renew(1)), "sent", "a renewal is never rejected");
  assert.is(send(60_000, "anna", release("x")), "sent", "a release is never rejected");
});

test("a principal has a number of watches, and a watch counts until it ends", () => {
  const state = gatewayAfter(...leading);
  const open = (call: CallId, principal = "anna") => {
    const options = { what: { lock: "x" }, after: logIndex(1) };
    const message = { type: "watch", call, options, quotas: quotasOf(principal, { watches: 1 }) } as const;
    return isRejected(state, 0, message, { type: "quota", quota: "watches", limit: 1 }) ? "rejected" : "open";
  };
  assert.equal([open(1), open(2), open(3, "bert")], ["open", "rejected", "open"]);
  gateway.receive(state, cancelled(1), at(0));
  assert.equal([open(4), open(5)], ["open", "rejected"]);
  gateway.receive(state, { type: "watchTooOld", call: 4, oldest: logIndex(6) }, at(0));
  assert.is(open(6), "open");
});

test("a watch counts as a request", () => {
  const state = gatewayAfter(...leading);
  const options = { what: { lock: "x" }, after: logIndex(1) };
  const quotas = quotasOf("anna", { perSecond: 1 });
  const isRejectedAt = (moment: number, call: CallId) =>
    isRejected(state, moment, { type: "watch", call, options, quotas }, { type: "rateLimited", limit: 1 });
  assert.equal([0, 999, 2_000].map(isRejectedAt), [false, true, false]);
});

test.run();
