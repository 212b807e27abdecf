// The cost of 100,000 waiting requests that get their outcomes at once: the same for each as with few requests.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { gateway } from "../../../../src/actors/gateway/receive.ts";
import { workOf } from "../../../support/work.ts";
import { acquireAll, applied, at, config, ended, granted, leading, queued, request, to } from "./builders.ts";

const test = suite("actors/gateway: cost");

test("the cost of a waiting request does not depend on the number of waiting requests", () => {
  const costs = [1_000, 100_000].map((size) => {
    const state = gateway.start({ ...config, node: { ...config.node, inflightMax: 1e6, inflightBytesMax: 1e9 } });
    for (const message of leading) gateway.receive(state, message, at(0));
    const ids = Array.from({ length: size }, (_, place) => `r${place}`);
    const cost = workOf(() => {
      for (const [place, id] of ids.entries()) {
        gateway.receive(state, request(place, acquireAll("x", { context: id }), { id, budget: 60_000 }), at(0));
        gateway.receive(state, applied(7, to(id, queued())), at(0));
      }
      for (let from = 0; from < size; from += 1_000) {
        const results = ids.slice(from, from + 1_000).map((id) => ended(id, granted));
        assert.is(gateway.receive(state, applied(8, ...results), at(1)).length, results.length);
      }
    });
    assert.is(state.pending.size, 0);
    return cost / size;
  });
  const [few = 0, many = 0] = costs;
  assert.ok(many < 2.5 * few, `${few} each where there are few, ${many} where there are many`);
});

test.run();
