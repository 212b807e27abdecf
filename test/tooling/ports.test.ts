// Tests reach their servers with `fetch` and browsers, which refuse some ports.

import * as assert from "uvu/assert";
import { lowest } from "../support/nodes/ports.ts";
import { suite } from "../support/suite.ts";

const test = suite("tooling/ports");

/** Opens no connection. */
async function isRefused(port: number): Promise<boolean> {
  let isRefused = true;
  const dispatch = () => {
    isRefused = false;
    throw new Error("not sent");
  };
  await fetch(`http://127.0.0.1:${port}`, { dispatcher: { dispatch } } as unknown as RequestInit).catch(() => null);
  return isRefused;
}

test("fetch accepts the first thousand ports of test servers, and so all: it refuses none above 10080", async () => {
  assert.ok(await isRefused(10_080));
  for (let port = lowest; port < lowest + 1_000; port += 1) assert.not.ok(await isRefused(port), `port ${port}`);
});

test.run();
