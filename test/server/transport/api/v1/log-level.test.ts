import * as assert from "uvu/assert";
import { setLogLevelMethod } from "../../../../../src/transport/api/v1/log-level.ts";
import { suite } from "../../../../support/suite.ts";
import { anyone } from "../../security/callers.ts";
import { openContext } from "./context.ts";

const test = suite("transport/api/log-level");

test("a level that this version does not know is refused", () => {
  const { context } = openContext();
  const responses: unknown[] = [];
  const { begin } = setLogLevelMethod(context, { listMembers: {} } as never);
  assert.is(
    begin?.({ caller: anyone(), request: { level: 99 } } as never, (response) => responses.push(response)),
    null,
  );
  assert.match(
    JSON.stringify(responses),
    /^\[\{"reason":"invalid","message":"invalid level: 99 \(must be one of .*debug/,
  );
});

test.run();
