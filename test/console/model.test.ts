import { suite } from "uvu";
import * as assert from "uvu/assert";
import { age, axisMax, bytes, span } from "../../src/console/model/format.ts";
import { lockRows } from "../../src/console/model/lock-rows.ts";
import { problemsOf } from "../../src/console/model/nodes.ts";
import type { Cluster, Lock, Member, Queue } from "../../src/console/model/responses.ts";
import { linkTo, type Route, routeOf } from "../../src/console/model/routes.ts";

const test = suite("console/model");

test("a span has at most two units, and is never negative", () => {
  assert.is(
    [-5, 0.437, 12.4, 999.6, 1_250, 59_600, 61_000, 3_660_000, 90_000_000].map(span).join(),
    "0 ms,0.44 ms,12 ms,1 s,1.3 s,1 min,1 min 1 s,1 h 1 min,1 d 1 h",
  );
  assert.equal([-5, 999, 2_900].map(age), ["< 1 s", "< 1 s", "2 s"]);
});

test("sizes and the axes of charts are round numbers", () => {
  assert.equal([0, 1_023, 1_536, 2 ** 30].map(bytes), ["0 B", "1,023 B", "1.5 KiB", "1 GiB"]);
  assert.equal([0, 1.1, 20, 21, 501].map(axisMax), [1, 2, 20, 50, 1_000]);
});

test("a link leads to its route, whatever a name contains", () => {
  const name = "a/b?c=d&e#f+ %2F\n🔑";
  const routes: Route[] = [
    { view: "lock", name },
    { view: "locks", prefix: name, order: "waiting_time" },
    { view: "clients", owner: "" },
    { view: "client", lease: 7 },
    { view: "waits" },
  ];
  assert.equal(routes.map(linkTo).map(routeOf), routes);
});

test("an invalid address leads to the overview", () => {
  for (const fragment of ["", "#/other", "#/lock", "#/client?lease=1/../../backup", "#/client?lease=0"]) {
    assert.equal(routeOf(fragment), { view: "overview" }, fragment);
  }
});

test("queues come before the other locks, unless the order is by name", () => {
  const locks = ["a", "b", "c"].map((name): Lock => ({ name, holders: [], delays: [], queue_length: 0, limit: 0 }));
  const queues = [{ lock: "z", waited_ms: 9 } as Queue, { lock: "a", waited_ms: 5 } as Queue];
  const rows = (order: "name" | "length") =>
    lockRows({ queues, locks }, order, 3).map(({ lock, waited_ms }) => `${lock} ${waited_ms}`);
  assert.equal(rows("length"), ["z 9", "a 5", "b null"]);
  assert.equal(rows("name"), ["a 5", "b null", "c null"]);
});

test("a missing leader, a full disk and unreachable nodes are problems", () => {
  const node = { node_id: "n1", disk_low: false, disk_used_percent: 97 } as Cluster["node"];
  const link = (id: string, connected: boolean) => ({ node_id: id, region_id: "default", connected });
  const member = (ms: number) => ({ node_id: "n3", last_contact_ms: ms }) as Member;
  const healthy: Cluster = { node, leader: "n1", members: [member(50)], links: [link("n2", true), link("n3", true)] };
  const problems = (changes: Partial<Cluster>) => problemsOf({ ...healthy, ...changes }).join();
  assert.is(problems({}), "");
  assert.is(problems({ members: [member(9_000)], links: [link("n2", false)] }), "2 nodes unreachable: n2, n3.");
  assert.match(problems({ leader: "", members: [] }), /^No leader/);
  assert.match(problems({ node: { ...node, disk_low: true } }), /almost full \(97 %\)/);
});

test.run();
