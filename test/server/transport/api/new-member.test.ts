// A request to add a member whose node gives no answer.

import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { mock } from "node:test";
import * as assert from "uvu/assert";
import { millis, nodeId, regionId } from "../../../../src/actors/core/scalars.ts";
import { postAfterInquiry } from "../../../../src/transport/api/new-member.ts";
import { suite } from "../../../support/suite.ts";
import { anyone } from "../security/callers.ts";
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
      const { context, messages } = openContext();
      const operation = {
        type: "addMember",
        node: nodeId("b"),
        region: regionId("default"),
        address,
        directory: null,
      } as const;
      const call = context.calls.open({ onResult: () => undefined });
      const message = { type: "request", call, requestId: null, operation, bytes: 0, budget: millis(10) } as const;
      const refusals: string[] = [];
      // Otherwise the time that is left for the silence would depend on how fast the socket connects.
      const clock = mock.method(performance, "now", () => 0);
      mock.timers.enable({ apis: ["setTimeout"] });
      try {
        await postAfterInquiry(context, operation, {
          message,
          caller: anyone(),
          refuse: (failure) => refusals.push(failure.message),
        });
      } finally {
        mock.timers.reset();
        clock.mock.restore();
        server.close();
      }
      const refusal = `the node at ${address} is starting or does not respond; nothing was changed, try again`;
      assert.equal(
        [refusals, messages.filter(({ type }) => type === "request")],
        isSilent ? [[refusal], []] : [[], [message]],
      );
    },
  );
}

test.run();
