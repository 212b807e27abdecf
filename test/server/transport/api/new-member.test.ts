// A request to add a member whose node gives no answer.

import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { mock } from "node:test";
import * as assert from "uvu/assert";
import { nodeId, regionId } from "../../../../src/actors/core/scalars.ts";
import { objectionTo } from "../../../../src/transport/api/requests/new-member.ts";
import type { Failure } from "../../../../src/transport/api/status-codes.ts";
import { suite } from "../../../support/suite.ts";
import { openContext } from "./v1/context.ts";

const test = suite("transport/api/new-member");

/** A silence timer has two stages, and a single tick would look like a pause of this process. */
function passSilence() {
  mock.timers.tick(10);
  mock.timers.tick(10);
}

for (const isSilent of [true, false]) {
  test(
    isSilent
      ? "a node that accepts the connection and stays silent is not added"
      : "a node behind a proxy that closes the connection is added",
    async () => {
      const server = createServer((socket) => socket.on("error", () => undefined).once("data", passSilence));
      await once(server.listen(0, "127.0.0.1"), "listening");
      const address = `127.0.0.1:${(server.address() as AddressInfo).port}`;
      if (!isSilent) server.removeAllListeners("connection").on("connection", (socket) => socket.destroy());
      const { context } = openContext();
      const operation = {
        type: "addMember",
        node: nodeId("b"),
        region: regionId("default"),
        address,
        directory: null,
      } as const;
      let objection: Failure | null;
      // Otherwise the time that is left for the silence would depend on how fast the socket connects.
      const clock = mock.method(performance, "now", () => 0);
      mock.timers.enable({ apis: ["setTimeout"] });
      try {
        objection = await objectionTo(context, operation, 10);
      } finally {
        mock.timers.reset();
        clock.mock.restore();
        server.close();
      }
      const refusal = `the node at ${address} is starting or does not respond; nothing was changed, try again`;
      assert.is(objection?.message, isSilent ? refusal : undefined);
    },
  );
}

test.run();
