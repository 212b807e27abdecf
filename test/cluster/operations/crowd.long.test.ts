// Many connections at a real node: those that wait in its listen backlog, and those that a planned stop ends.

import assert from "node:assert/strict";
import { once } from "node:events";
import { connect as connectTcp } from "node:net";
import { connect as connectTls } from "node:tls";
import { credentials } from "@grpc/grpc-js";
import { stepMs, streamsPerStepMin } from "../../../src/transport/api/shedding.ts";
import { LockServiceClient } from "../../../src/transport/generated/lockmgr/v1/lock.ts";
import { openSession } from "../../server/transport/api/v1/session-client.ts";
import { at, leaderOf, withCluster } from "../../support/nodes/cluster.ts";
import { temporaryDirectory } from "../../support/nodes/node-process.ts";
import { until } from "../../support/patience.ts";
import { protect } from "../../support/protection.ts";
import { despiteStalls } from "../../support/stalls.ts";
import { suite } from "../../support/suite.ts";
import {
  flags,
  frame,
  frameTypes,
  http2Frame,
  openRawConnection,
  receivedFrameTypes,
  requestHeaders,
} from "../clients/raw-http2.ts";

const test = suite("cluster/crowd");
const times = <Each>(length: number, make: () => Each): Each[] => Array.from({ length }, make);

test("silent, eager and resetting connections are served after the backlog, and abandoned ones are closed", () =>
  withCluster({ size: 1 }, async ({ nodes, sites }) => {
    const [node, { grpcPort }] = [at(nodes, 0), at(sites, 0)];
    const headers = (id: number) =>
      http2Frame(frameTypes.headers, flags.endHeaders, id, requestHeaders("/grpc.health.v1.Health/Check"));
    const reset = http2Frame(frameTypes.resetStream, 0, 1, Buffer.of(0, 0, 0, 8));
    const requests = [
      headers(1),
      reset,
      headers(3),
      http2Frame(frameTypes.data, flags.endStream, 3, frame(Buffer.of())),
    ];
    node.signal("SIGSTOP");
    const silent = times(4, () => connectTcp(grpcPort, "127.0.0.1").on("error", () => undefined));
    const abandoned = times(16, () => openRawConnection(grpcPort).end());
    const eager = times(4, () => openRawConnection(grpcPort));
    const [greetings, responses] = [silent.map(receivedFrameTypes), eager.map(receivedFrameTypes)];
    await Promise.all(eager.map((socket) => new Promise((resolve) => socket.write(Buffer.concat(requests), resolve))));
    await until("the clients have closed", () => abandoned.every(({ writableFinished }) => writableFinished));
    node.signal("SIGCONT");
    await until("the silent clients are greeted", () =>
      greetings.every((types) => types.includes(frameTypes.settings)),
    );
    await until("the requests are answered", () => responses.every((types) => types.includes(frameTypes.data)));
    await until("the node has closed the others", () => abandoned.every(({ closed }) => closed));
    for (const socket of [...silent, ...eager]) socket.destroy();
  }));

test("TLS handshakes that have waited in the backlog succeed", () =>
  withCluster({ size: 1, env: protect(temporaryDirectory()).node }, async ({ nodes, sites }) => {
    at(nodes, 0).signal("SIGSTOP");
    const sockets = times(16, () => connectTls(at(sites, 0).grpcPort, "127.0.0.1", { rejectUnauthorized: false }));
    const greetings = sockets.map(receivedFrameTypes);
    await Promise.all(sockets.map((socket) => once(socket, "connect")));
    at(nodes, 0).signal("SIGCONT");
    await until("all clients are greeted", () => greetings.every((types) => types.includes(frameTypes.settings)));
    for (const socket of sockets) socket.destroy();
  }));

for (const [size, rule] of [
  [3, "a stopping leader ends its sessions gradually, and renews the leases of the others meanwhile"],
  [1, "a stopping single node ends all sessions together, because its clients have no other node"],
] as const) {
  test(rule, () =>
    despiteStalls(rule, () =>
      withCluster({ size }, async (cluster) => {
        const node = at(cluster.nodes, await leaderOf(cluster));
        const stub = new LockServiceClient(node.site.grpc, credentials.createInsecure());
        const steps = 30;
        const sessions = times(steps * streamsPerStepMin, () => openSession(stub));
        const open = { owner: "crowd", ttlMs: 600_000n, metadata: "", requestId: "" };
        await Promise.all(
          sessions.map(({ ask }) =>
            ask({ $case: "hello", value: { leaseId: 0n, open, afterRevision: 0n } }, "welcome"),
          ),
        );
        const stoppedAt = performance.now();
        node.signal("SIGTERM");
        await Promise.race(sessions.map(({ ended }) => ended));
        const renewal = at(sessions, 0).ask({ $case: "renew", value: { leaseId: 0n } }, "renewed");
        assert.equal(await renewal.then(Boolean, () => false), size > 1);
        for (const { ended } of sessions) assert.deepEqual((await ended)?.metadata.get("lockmgr-reason"), ["stopping"]);
        if (size > 1) assert.ok(performance.now() - stoppedAt >= (steps / 2) * stepMs);
        stub.close();
        assert.equal((await node.ended).code, 0);
      }),
    ),
  );
}

test.run();
