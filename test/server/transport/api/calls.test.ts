// The open calls of clients.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { shared } from "../../../../src/transport/api/request-context.ts";
import { internal, run } from "../../../../src/transport/api/requests/request.ts";
import { anyone } from "../security/callers.ts";
import { openContext } from "./v1/context.ts";

const test = suite("transport/api/calls");

test("abandoning all calls ends each of them once, also if the end of one cancels or ends others", () => {
  for (let earlier = 0; earlier < 50; earlier += 1) {
    const { context } = openContext();
    const { calls } = context;
    const open = (done: () => void) =>
      run(context, internal(), { input: { type: "check", lock: "" }, caller: anyone() }, done).call;
    for (let call = 0; call < earlier; call += 1) calls.cancel(open(() => undefined));
    const ended: string[] = [];
    const outer = open(() => ended.push("outer"));
    const cancelled = open(() => ended.push("cancelled"));
    open(() => {
      ended.push("inner");
      calls.result(outer, { type: "free" });
      calls.cancel(cancelled);
    });
    calls.abandon();
    assert.equal(ended.filter((name) => name !== "cancelled").sort(), ["inner", "outer"]);
    assert.ok(ended.indexOf("cancelled") <= ended.indexOf("inner"));
    assert.is(calls.inProgress(), 0);
  }
});

test("concurrent calls of a shared function run it once, and a later call runs it again", async () => {
  let runs = 0;
  const once = shared(async () => ++runs);
  assert.equal([await Promise.all([once(), once(), once()]), await once()], [[1, 1, 1], 2]);
});

test.run();
