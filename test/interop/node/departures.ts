// A runtime leaves a node that still owes it a response, and continues at another. The client then resets the
// connection, and Node.js, Bun and Deno each have their own sockets. The nodes are scripted, because a real one would
// only sometimes owe a response at that moment.

import { ServerCredentials } from "@grpc/grpc-js";
import * as assert from "uvu/assert";
import { newAuthority } from "../../support/certificates.ts";
import { at } from "../../support/nodes/cluster.ts";
import { removeDirectory, temporaryDirectory } from "../../support/nodes/node-process.ts";
import { patienceMs } from "../../support/patience.ts";
import { type Call, ScriptedNode } from "../../support/scripted-node/node.ts";
import { denied } from "../../support/scripted-node/table.ts";
import type { RunProgram } from "./profiles.ts";

const program = (endpoints: readonly string[], ca: string | undefined): string => `
  const { connect } = await import(${JSON.stringify(import.meta.resolve("lockmgr"))});
  const options = { ttlMs: 300_000, connectTimeoutMs: ${patienceMs}, requestTimeoutMs: ${patienceMs} };
  const client = await connect(${JSON.stringify(endpoints)}, { ...options, ...${JSON.stringify({ tls: ca && { ca } })} });
  while (!(await client.tryAcquire("a")).acquired);
  console.log("holds the lock");
  await client.close();
`;

/** The node that gets the first request. It never grants the lock. */
const firstNode = (node: ScriptedNode): string | undefined => node.all("acquire")[0]?.stream.node;

const scenes: Readonly<Record<string, (node: ScriptedNode) => void>> = {
  "a move to the leader": (node) => {
    let moving: Call<"hello"> | undefined;
    node.on("hello", (hello) => {
      node.table.leader ??= hello.stream.node === "n0" ? "n1" : "n0";
      if (firstNode(node) === undefined) hello.respond();
      else moving = hello;
    });
    node.on("acquire", ({ stream, respond }) => {
      if (stream.node !== firstNode(node)) respond();
      else if (moving === undefined) respond(denied);
      else moving.respond();
    });
  },
  "a silent node": (node) =>
    node.on("acquire", ({ stream, respond }) => {
      if (stream.node === firstNode(node)) stream.isSilent = true;
      else respond();
    }),
};

export async function checkDepartures(runProgram: RunProgram): Promise<void> {
  const authority = newAuthority();
  const { cert, key } = authority.issue({ ips: ["127.0.0.1"] });
  const tls = ServerCredentials.createSsl(null, [{ cert_chain: Buffer.from(cert), private_key: Buffer.from(key) }]);
  for (const [name, setScene] of Object.entries(scenes)) {
    for (const credentials of [undefined, tls]) {
      const title = `${name}, ${credentials ? "with" : "without"} TLS`;
      const directory = temporaryDirectory();
      const node = new ScriptedNode(() => undefined);
      try {
        for (let route = 0; route < 2; route++) await node.listen(credentials);
        setScene(node);
        const output = await runProgram(directory, program(node.endpoints, credentials && authority.cert));
        assert.is(output, "holds the lock\n", output);
        assert.is.not(at(node.all("release"), 0).stream.node, firstNode(node), "the client has stayed");
      } catch (cause) {
        throw new Error(`${title}: ${(cause as Error).message}`, { cause });
      } finally {
        node.close();
        removeDirectory(directory);
      }
    }
  }
}
