// The cost of 200,000 changes that the lease actor gets at once: the same for each as with few changes.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import type { LeaseChange } from "../../../../src/actors/core/messages.ts";
import { workOf } from "../../../support/work.ts";
import { alarmCancelled, alarmSet, changed, ended, leader, type Node, opened, receive } from "./build.ts";

const test = suite("actors/lease: cost");

/** Sends changes as the lock actor does: in messages of bounded size. */
function sendChanges(node: Node, size: number, changeOf: (at: number) => LeaseChange): void {
  for (let from = 1; from <= size; from += 1_000) {
    const count = Math.min(1_000, size - from + 1);
    receive(node, changed(...Array.from({ length: count }, (_, at) => changeOf(from + at))));
  }
}

test("the cost of a lease or alarm does not depend on how many change at once", () => {
  const costs = [2_000, 200_000].map((size) => {
    const node = leader();
    const cost = workOf(() => {
      sendChanges(node, size, (at) => opened(at));
      sendChanges(node, size, (at) => alarmSet(`w:${at}`, 5_000));
      sendChanges(node, size, (at) => alarmCancelled(`w:${at}`));
      sendChanges(node, size, (at) => ended(at));
    });
    assert.equal([node.state.leases.size, node.state.alarms.size], [0, 0]);
    return cost / size;
  });
  const [few = 0, many = 0] = costs;
  assert.ok(many < 2.5 * few, `${few} each where there are few, ${many} where there are many`);
});

test.run();
