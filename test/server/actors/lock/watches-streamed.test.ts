// A streamed watch gets small pages without asking for each of them.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { leaseId } from "../../../../src/actors/core/scalars.ts";
import { pageEventsMax } from "../../../../src/actors/lock/watch/watches.ts";
import { applyNext, receive, writeCommand } from "./build.ts";
import { acquireAll, grantAtOnce, releaseAll, replicaWithLeases } from "./queue-build.ts";
import { read, recordMessages } from "./watch-build.ts";

const test = suite("actors/lock: streamed watches");

for (const [isStreamed, unasked] of [
  [true, pageEventsMax + 1],
  [false, 1],
] as const) {
  test(`a slow consumer gets ${unasked} events, and the others when it has read these (isStreamed: ${isStreamed})`, () => {
    const state = replicaWithLeases();
    const options = { what: { holder: leaseId(1) }, after: null, isStreamed };
    const received = read(state, receive(state, { type: "watch", call: 1, options }));
    for (const _round of [1, 2]) {
      const tokens = Array.from({ length: 300 }, (_, n) => grantAtOnce(state, acquireAll(1, `x${n}`)));
      const effects = tokens.flatMap((token) => applyNext(state, writeCommand(state, releaseAll(1, token))));
      assert.is(recordMessages(received, effects).events.length, unasked);
      assert.is(
        effects.filter((effect) => effect.type === "send" && "isStreamed" in effect.message).length,
        unasked - 1,
      );
      read(state, receive(state, { type: "continueWatch", call: 1 }), { received });
      assert.equal(
        received.events.splice(0).map(({ token }) => token),
        tokens,
      );
    }
  });
}

test.run();
