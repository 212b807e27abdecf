// Pages that run at the same time must not get the same ports.

import * as assert from "uvu/assert";
import { suite } from "../support/suite.ts";
import { reservePorts } from "./servers.ts";

const test = suite("docs/servers");

test("pages whose servers have not started yet share no port", async () => {
  const reserved = [];
  for (let page = 0; page < 12; page += 1) reserved.push(await reservePorts());
  for (const { release } of reserved) release();
  const ports = reserved.flatMap(({ distance }) =>
    [8080, 8180, 8280, 9090, 9091, 9190, 9191, 9290, 9291].map((port) => port + distance),
  );
  assert.is(new Set(ports).size, ports.length);
});

test.run();
