// A real node with a low limit of open files.

import assert from "node:assert/strict";
import { connect as connectTcp } from "node:net";
import { connect } from "../../../src/client/index.ts";
import { at, withCluster } from "../../support/nodes/cluster.ts";
import { untilReady } from "../../support/nodes/node-process.ts";
import { until } from "../../support/patience.ts";
import { suite } from "../../support/suite.ts";

const test = suite("cluster/open-files");
const limited = { size: 1, executable: "sh", nodeArgs: ["-c", 'ulimit -n 512 && exec "$0" "$@"', process.execPath] };

async function flood(port: number, accepted: number) {
  const sockets = Array.from({ length: 500 }, () =>
    connectTcp(port, "127.0.0.1")
      .on("error", () => undefined)
      .resume(),
  );
  await until("the surplus is rejected", () => sockets.filter(({ closed }) => !closed).length <= accepted);
  return sockets;
}

test("idle connections leave files for the other port and for storage", () =>
  withCluster({ ...limited, env: { IO_THREADS: "1" } }, async ({ nodes }) => {
    const node = at(nodes, 0);
    assert.match(node.stdout(), /512 open files allows only 256 client connections: raise it to 40256 .* to 128"/);
    const sockets = await flood(node.site.httpPort, 240);
    const client = await connect(node.site.grpc, { ttlMs: 60_000 });
    sockets.push(...(await flood(node.site.grpcPort, 16)));
    // The write-ahead log needs a new file for each MiB.
    const metadata = "x".repeat(4_000);
    await Promise.all(Array.from({ length: 600 }, (_, name) => client.withLock(`${name}`, { metadata }, () => null)));
    await client.close();
    assert.match(node.stdout(), /"port":"http","limit":"open files","msg":"connection rejected"/);
    for (const socket of sockets) socket.destroy();
    await untilReady(node);
    await (await connect(node.site.grpc)).close();
  }));

test("a limit that suffices for CONNECTIONS_MAX causes no warning", () =>
  withCluster({ ...limited, env: { CONNECTIONS_MAX: "128" } }, async ({ nodes }) =>
    assert.doesNotMatch(at(nodes, 0).stdout(), /open files/),
  ));

test.run();
