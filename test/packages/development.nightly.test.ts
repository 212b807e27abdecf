// Next.js is a large download. client.long.test.ts runs the same examples under Vite.

import * as assert from "uvu/assert";
import { suite } from "../support/suite.ts";
import { leasesUnderNext } from "./development.ts";

const test = suite("packages/development");

test("under the development server of Next.js, the examples in the manual keep one client, and new code leads", async () =>
  assert.is(await leasesUnderNext(), 1));

test.run();
