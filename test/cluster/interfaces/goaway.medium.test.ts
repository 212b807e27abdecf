// Clients that send a request after GOAWAY, frame by frame, because no HTTP/2 library does. Node.js before 26.5.1
// corrupts its memory then (nodejs/node#64113), so the node is a process of its own.

import { once } from "node:events";
import type { Socket } from "node:net";
import * as assert from "uvu/assert";
import { CheckRequest } from "../../../src/transport/generated/lockmgr/v1/lock.ts";
import { at } from "../../support/nodes/cluster.ts";
import {
  launch,
  planSites,
  removeDirectory,
  temporaryDirectory,
  untilReady,
} from "../../support/nodes/node-process.ts";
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

const test = suite("cluster/goaway");

const { data, headers, goaway } = frameTypes;
const begin = (id: number, moreFlags = 0): Buffer =>
  http2Frame(headers, flags.endHeaders | moreFlags, id, requestHeaders("/lockmgr.v1.LockService/Check"));
const request = begin(3, flags.endStream);
const leave = http2Frame(goaway, 0, 0, Buffer.alloc(8));
const closed = (socket: Socket): Promise<unknown> => new Promise((resolve) => socket.once("close", resolve));

test("a node survives requests after GOAWAY, also while it stops, and completes the calls before it", async () => {
  const directory = temporaryDirectory();
  const node = await untilReady(launch(at(await planSites(1, directory), 0)));
  const open = (): Socket => openRawConnection(node.site.grpcPort);
  try {
    const polite = open();
    const received = receivedFrameTypes(polite);
    polite.write(Buffer.concat([begin(1), leave]));
    while (!received.includes(goaway)) await once(polite, "data");
    polite.write(http2Frame(data, flags.endStream, 1, frame(CheckRequest.encode({ lock: "a" }).finish())));
    await closed(polite);
    const response = received.filter((type) => type === headers || type === data);
    assert.equal(response, [headers, data, headers], "headers, the message, and trailers");

    for (let round = 0; round < 10 && node.isRunning(); round += 1) {
      const sockets = Array.from({ length: 100 }, () => open().end(Buffer.concat([begin(1), leave, request])));
      await Promise.all(sockets.map(closed));
    }

    // The headers of these requests begin before the node's own GOAWAY, and end after it.
    const late = Array.from({ length: 100 }, open);
    for (const socket of late) {
      const types = receivedFrameTypes(socket);
      socket.write(Buffer.concat([begin(1), request.subarray(0, -1)]));
      socket.on("data", () => types.includes(goaway) && socket.writable && socket.end(request.subarray(-1)));
    }
    await Promise.all(late.map((socket) => Promise.race([once(socket, "data"), node.ended])));
    node.signal("SIGTERM");
    assert.equal(await node.ended, { code: 0, signal: null }, node.stderr());
  } finally {
    node.signal("SIGKILL");
    await node.ended;
    removeDirectory(directory);
  }
});

test.run();
