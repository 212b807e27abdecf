// The open calls of clients.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { newCalls } from "../../../../src/transport/api/calls.ts";
import { shared } from "../../../../src/transport/api/request-context.ts";

const test = suite("transport/api/calls");

test("abandoning all calls ends each of them once, also if the end of one cancels or ends others", () => {
  for (let earlier = 0; earlier < 50; earlier += 1) {
    const calls = newCalls(() => undefined);
    for (let call = 0; call < earlier; call += 1) calls.cancel(calls.open({ onResult: () => undefined }));
    const ended: string[] = [];
    const outer = calls.open({ onResult: () => ended.push("outer") });
    const cancelled = calls.open({ onResult: () => ended.push("cancelled") });
    calls.open({
      onResult: (result) => {
        ended.push("inner");
        if (calls.isOpen(outer)) calls.result(outer, result);
        calls.cancel(cancelled);
      },
    });
    calls.abandon();
    assert.equal(ended.filter((name) => name !== "cancelled").sort(), ["inner", "outer"]);
    assert.ok(ended.indexOf("cancelled") <= ended.indexOf("inner"));
    assert.is(calls.inProgress(), 0);
  }
});

test("concurrent calls of a shared function run it once, and a later call runs it again", async () => {
  let runs = 0;
  const run = shared(async () => ++runs);
  assert.equal([await Promise.all([run(), run(), run()]), await run()], [[1, 1, 1], 2]);
});

test.run();
