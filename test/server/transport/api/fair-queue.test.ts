// The order in which waiting calls start, and which of them is rejected first.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { FairQueue } from "../../../../src/transport/api/admission/fair-queue.ts";

const test = suite("transport/api/fair-queue");

/** A call's name is its principal, its client and a number, such as "ax1". */
function queueOf(names: string) {
  const clients: Record<string, object> = {};
  const callOf = (name: string) => {
    const client = clients[name.slice(0, 2)] ?? {};
    clients[name.slice(0, 2)] = client;
    return { name, principal: name[0], client, weight: 1 };
  };
  const queue = new FairQueue<ReturnType<typeof callOf>>();
  for (const name of names.split(" ")) queue.add(callOf(name));
  return { queue, callOf };
}

test("a principal gets no larger share for its many connections", () => {
  const { queue } = queueOf("ax1 ax2 ay1 az1 bx1 bx2");
  const order: string[] = [];
  for (let call = queue.next(); call !== undefined; call = queue.next()) {
    order.push(call.name);
    queue.delete(call);
  }
  assert.equal([order.join(" "), queue.weight, queue.isEmpty], ["ax1 bx1 ay1 bx2 az1 ax2", 0, true]);
});

for (const [rule, waiting, newcomer, rejected] of [
  ["the client with the most calls loses its oldest", "ax1 ay1 ay2 ay3 az1 az2", "aw1", "ay1"],
  ["the heaviest principal loses one, even if its clients are light", "ax1 ay1 az1 aw1 bx1 bx2", "bx3", "ax1"],
  ["the heaviest principal displaces no other", "ax1 ay1 az1 bx1 bx2", "aw1", undefined],
  ["equal clients do not displace each other", "ax1 ay1 az1", "aw1", undefined],
] as const) {
  test(rule, () => {
    const { queue, callOf } = queueOf(waiting);
    assert.is(queue.heavierThan(callOf(newcomer))?.name, rejected);
  });
}

test.run();
