import * as assert from "uvu/assert";
import { run } from "../../../../../src/transport/api/requests/request.ts";
import { setLogLevelMethod } from "../../../../../src/transport/api/v1/log-level.ts";
import { suite } from "../../../../support/suite.ts";
import { anyone } from "../../security/callers.ts";
import { openContext } from "./context.ts";

const test = suite("transport/api/log-level");

test("a level that this version does not know is refused", async () => {
  const { context } = openContext();
  const arrival = { input: { level: 99 as never }, caller: anyone() };
  const response = await new Promise((done) => run(context, setLogLevelMethod(context), arrival, done));
  assert.match(JSON.stringify(response), /^\{"reason":"invalid","message":"invalid level: 99 \(must be one of .*debug/);
});

test.run();
