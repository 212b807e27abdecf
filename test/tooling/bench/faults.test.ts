// The options, the drop rules and the table of `npm run bench -- faults`. Nothing is measured here.

import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, connect, createServer } from "node:net";
import { faults, sharesOf } from "../../../bench/faults/faults.ts";
import { readOptions } from "../../../bench/faults/options.ts";
import { resultTable } from "../../../bench/faults/results.ts";
import { lossUnder } from "../../../bench/networks/drops.ts";
import { needing } from "../../support/needs.ts";
import { suite } from "../../support/suite.ts";

const test = suite("bench faults");

function optionsOf(...args: string[]) {
  const options = readOptions(args);
  assert.ok(options !== "help");
  return options;
}

test("the default is nine faults for three systems, watched for longer than the TTL", () => {
  const { faults, systems, seconds } = optionsOf("faults");
  assert.deepEqual([faults.length, systems, seconds], [9, ["lockmgr", "etcd", "etcd-tuned"], 20]);
  assert.equal(optionsOf("--ttl=60").seconds, 70);
});

test("an invalid option is refused with the valid values", () => {
  assert.throws(() => optionsOf("--faults=flood"), /unknown name flood; use kill, vanish, /);
  assert.throws(() => optionsOf("--ttl=1"), /--ttl must be a whole number from 2 to 600, not 1/);
});

test("clients still reach an isolated leader, but not a vanished one", () => {
  // The last row and column are those of the clients.
  const rowsOf = (name: keyof typeof faults) => sharesOf(faults[name]).map((row) => row.join(""));
  assert.deepEqual(rowsOf("vanish"), ["1111", "1000", "1000", "1000"]);
  assert.deepEqual(rowsOf("isolate"), ["1110", "1000", "1000", "0000"]);
  assert.deepEqual(rowsOf("link"), ["0100", "1000", "0000", "0000"]);
});

needing("Linux", test)("a packet belongs to the nodes that own its sockets, also on a new connection", async () => {
  const server = createServer((socket) => socket.resume()).listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  const [withinNode, toClients, fromClients] = [0.1, 0.2, 0.3];
  const shares = [
    [withinNode, toClients],
    [fromClients, 0],
  ];
  const asPeerPort = lossUnder({ nodes: [{ pid: process.pid, port: 1 }], shares });
  const asClientPort = lossUnder({ nodes: [{ pid: process.pid, port }], shares });
  const socket = connect(port, "127.0.0.1");
  await once(socket, "connect");
  const own = Number(socket.localPort);
  const found = [asPeerPort, asClientPort].flatMap((lossOf) => [lossOf(own, port), lossOf(port, own)]);
  socket.end();
  await once(server.close(), "close");
  assert.deepEqual(found, [withinNode, withinNode, fromClients, toClients]);
});

test("the table lists every round, and marks a wait that has not ended", () => {
  const common = { fault: "pause", lost: 0, warnings: 0, isWaiting: false };
  const table = resultTable([
    { ...common, system: "a", waitMs: 1_240 },
    { ...common, system: "b", waitMs: 19_900, lost: 9, isWaiting: true },
    { ...common, system: "a", waitMs: 900, lost: 1 },
  ]);
  assert.deepEqual(table, [
    ["fault", "locks lost, a", "locks lost, b", "longest wait, a", "longest wait, b"],
    ["pause", "0; 1", "9", "1.2 s; 0.9 s", "> 19.9 s"],
  ]);
});

test.run();
