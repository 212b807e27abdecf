// A command that asks one node, while its principal is over `per_second`. The node is a server with prepared responses.

import { promisify } from "node:util";
import { Metadata, Server, ServerCredentials, type sendUnaryData, status } from "@grpc/grpc-js";
import * as assert from "uvu/assert";
import {
  ClusterServiceService,
  LogLevel,
  type SetLogLevelResponse,
} from "../../src/transport/generated/lockmgr/v1/cluster.ts";
import { suite } from "../support/suite.ts";
import { command } from "./commands.ts";

const test = suite("cli/rate-limit");

async function afterRefusals(refusals: number, reason: string) {
  let calls = 0;
  const metadata = new Metadata();
  metadata.set("lockmgr-reason", reason);
  const setLogLevel = (_call: unknown, respond: sendUnaryData<SetLogLevelResponse>): void => {
    const level = LogLevel.LOG_LEVEL_INFO;
    if (++calls <= refusals) respond({ code: status.RESOURCE_EXHAUSTED, details: "too much", metadata });
    else respond(null, { nodeId: "n1", level, previousLevel: level });
  };
  const server = new Server();
  server.addService({ setLogLevel: ClusterServiceService.setLogLevel }, { setLogLevel });
  try {
    const port = await promisify(server.bindAsync.bind(server))("127.0.0.1:0", ServerCredentials.createInsecure());
    return { ...(await command(["log-level"], { LOCKMGR_ENDPOINTS: `127.0.0.1:${port}` })), calls };
  } finally {
    server.forceShutdown();
  }
}

test("a call over the rate limit is repeated, and one that is refused for another reason is not", async () => {
  const [limited, other] = [await afterRefusals(1, "rate-limited"), await afterRefusals(1, "overloaded")];
  assert.equal([limited.code, limited.calls], [0, 2]);
  assert.equal([other.code, other.calls], [70, 1]);
});

test("a call that stays over the rate limit fails with the message of the node", async () => {
  // With their pauses, these refusals outlast the time limit of the call.
  const { code, stdout } = await afterRefusals(60, "rate-limited");
  assert.is(code, 70);
  assert.match(stdout, "too much");
});

test.run();
