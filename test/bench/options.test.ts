import { suite } from "uvu";
import * as assert from "uvu/assert";
import { readOptions } from "../../bench/options.ts";
import { findPeers } from "../../bench/systems/peers.ts";

const test = suite("bench/options");

test("without options, lockmgr is measured alone, with one node and with three", () => {
  assert.equal(readOptions([]), {
    loads: ["session", "shared-session", "one-lock", "unary"],
    against: [],
    clients: [1, 64, 256, 1024],
    nodes: [1, 3],
    rounds: 3,
    seconds: 3,
    rate: null,
    latencyMs: 0,
    threads: "separate",
    report: null,
    pictures: null,
    profile: null,
  });
});

test("a system to compare with can have the path of its program", () => {
  const options = readOptions(["--against", "etcd,redis=/opt/a=b/redis-server"]);
  if (options === "help") throw new Error("not options");
  assert.equal(options.against, [
    { name: "etcd", program: null },
    { name: "redis", program: "/opt/a=b/redis-server" },
  ]);
});

test("an invalid value is rejected with the option and the limits", () => {
  const cases: readonly [string[], RegExp][] = [
    [["--against", "consul"], /unknown name consul; use etcd, redis, zookeeper/],
    [["--load", "sessions"], /unknown name sessions; use session, shared-session, one-lock, unary/],
    [["--clients", "1,5000"], /--clients must be a whole number from 1 to 4096, not 5000/],
    [["--nodes", "2"], /--nodes must be 1 or 3, not 2/],
    [["--seconds", "0"], /--seconds must be a positive number, not 0/],
    [["--rate", "0"], /--rate must be a whole number from 1 to 1000000, not 0/],
    [["--rounds", "1.5"], /--rounds must be a whole number from 1 to 1000, not 1.5/],
    [["--latency", "40", "--against", "etcd"], /--latency cannot be combined with --against/],
  ];
  for (const [args, message] of cases) assert.throws(() => readOptions(args), message);
});

test("a missing program is reported with the way to install it", () => {
  const { found, missing } = findPeers([{ name: "etcd", program: "/nowhere/etcd" }]);
  assert.equal(found, []);
  assert.match(missing.join(), /etcd is not compared: \/nowhere\/etcd was not found\. Install .*conda-forge/);
});

test.run();
