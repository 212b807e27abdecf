import { suite } from "uvu";
import * as assert from "uvu/assert";
import { nameOfDelay, nameOfDelayed } from "../../../src/console/model/delays.ts";
import { age, axisMax, bytes, span } from "../../../src/console/model/format.ts";
import { lockRows } from "../../../src/console/model/lock-rows.ts";
import { problemsOf, silenceOf } from "../../../src/console/model/problems.ts";
import { bytesLimitOf, principalsAtLimit } from "../../../src/console/model/quotas.ts";
import type {
  Cluster,
  Lock,
  LockEvent,
  Member,
  PrincipalUsage,
  Queue,
  Usage,
} from "../../../src/console/model/responses.ts";
import { linkTo, type Route, routeOf, valuesIn, withValues } from "../../../src/console/model/routes.ts";
import { fieldsOf, nameOfVisible, visible, visibleName } from "../../../src/console/model/text.ts";
import { timeoutsOfLastMinute } from "../../../src/console/model/timeouts.ts";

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
    { view: "clients", search: "", owner: "", principal: "", order: "locks" },
    { view: "clients", search: `${name}.`, owner: name, principal: name, order: "id" },
    { view: "client", lease: 7 },
    { view: "waits", prefix: name, lock: "" },
    { view: "waits", prefix: "", lock: name },
    { view: "history", name, spanMs: 60_000, untilMs: 1_800_000_000_000 },
    { view: "failures", prefix: name, spanMs: 1, untilMs: 0 },
    { view: "ranking", prefix: name, order: "losses", spanMs: 1, untilMs: 0 },
  ];
  assert.equal(routes.map(linkTo).map(routeOf), routes);
});

test("the address keeps the pages of a list beside its route, whatever a token contains", () => {
  const route: Route = { view: "locks", prefix: "a b+?", order: "name" };
  const tokens = ["a b+?&page=x", "#%2F"];
  const address = withValues(linkTo(route), { page: tokens });
  assert.equal([routeOf(address), valuesIn(address, "page")], [route, tokens]);
  assert.is(withValues("#/locks?page=1&page=2", { page: [] }), "#/locks");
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

test("a minimum hold and a lock-delay have their own names, as far as they can be told apart", () => {
  const named = (lock_delay_ms: number) => nameOfDelay({ token: 1, owner: "a", remaining_ms: 500, lock_delay_ms });
  assert.equal([0, 100, 500].map(named), ["minimum hold", "minimum hold", "lock-delay"]);
  const ends = ["released", "forced", "expired"].map((kind, token) => ({ kind, token }) as LockEvent);
  assert.equal(
    ends.map((end) => nameOfDelayed({ ...end, kind: "delayed" }, ends)),
    ["minimum hold", "lock-delay", "lock-delay or minimum hold"],
  );
});

test("the rate of timed-out waits is that of the last minute", () => {
  const sample = (atMs: number) => ({ atMs, requests: 0, errors: 0, p50Ms: 0, p99Ms: 0, timedOutWaits: 2 });
  const rate = (...times: number[]) => timeoutsOfLastMinute({ intervalMs: 5_000, samples: times.map(sample) });
  assert.equal([rate(), rate(5_000), rate(5_000, 10_000, 65_000)], [null, 2, 4]);
});

const node = { node_id: "n1", disk_low: false, disk_used_percent: 97 } as Cluster["node"];
const link = (id: string, connected: boolean) => ({ node_id: id, region_id: "default", connected });
const member = (ms: number) => ({ node_id: "n3", last_contact_ms: ms }) as Member;
const healthy = {
  node,
  leader: "n1",
  members: [member(50)],
  links: [link("n2", true), link("n3", true)],
  strangers: [],
} as Partial<Cluster> as Cluster;

test("a missing leader, a full disk, strangers and unreachable nodes are problems", () => {
  const problems = (changes: Partial<Cluster>) =>
    problemsOf({ ...healthy, ...changes }, null)
      .map(({ text }) => text)
      .join();
  assert.is(problems({}), "");
  assert.is(problems({ members: [member(9_000)], links: [link("n2", false)] }), "2 nodes unreachable: n2, n3.");
  assert.match(problems({ leader: "", members: [] }), /^No leader/);
  const strangers = [{ node_id: "n2", address: "h:1", cluster_uid: "u" }];
  assert.match(problems({ strangers }), /another cluster.*n2 at h:1 \(cluster u\)/);
  assert.match(problems({ node: { ...node, disk_low: true } }), /almost full \(97 %\)/);
});

test("a full lock table is a problem, also if it is full only for some principals", () => {
  const usage: Usage = { principal: "", principals: [], table_bytes: 2_048, table_bytes_max: 2_048, table_full: false };
  const problems = (changes: Partial<Usage>) => problemsOf(healthy, { ...usage, ...changes }).map(({ text }) => text);
  const principals = [..."abcdef"].map((principal) => ({ principal, full: principal !== "b" }) as PrincipalUsage);
  assert.equal(problems({}), []);
  assert.equal(problems({ table_full: true, principals }), [
    "The lock table is full (2 KiB of 2 KiB). New locks are rejected.",
  ]);
  assert.equal(problems({ principals }), [
    "The lock table is full for a, c, d and 2 more, whose new locks are rejected.",
  ]);
});

test("a principal at a limit is listed with the name of that limit, and one just below all its limits is not", () => {
  const limits = { bytes: 100_000, leases: 2, locks: 100, waiting: 5, watches: 1, per_second: 50 };
  const below = { principal: "web", bytes: 98_000, leases: 1, locks: 99, waiting: 4, limits, full: false };
  const problems = (changes: Partial<PrincipalUsage>, limit_hits: Cluster["limit_hits"] = []) => {
    const principals = [{ ...below, ...changes }];
    const usage = { principal: "web", principals, table_bytes: 0, table_bytes_max: 1e9, table_full: false };
    return principalsAtLimit({ ...healthy, limit_hits }, usage).map(({ limits }) => limits);
  };
  assert.equal(problems({}, [{ principal: "mail", limit: "locks" }]), []);
  assert.equal(problems({ locks: 100 }), ["locks (100)"]);
  assert.equal(problems({ bytes: 98_001, leases: 2, waiting: 5 }), ["bytes (97.7 KiB), leases (2), waiting (5)"]);
  const hits = ["per_second", "watches"].map((limit) => ({ principal: "web", limit }));
  assert.equal(problems({}, hits), ["watches (1), per_second (50)"]);
});

test("the memory of a principal is shown against the lower of its quota and its share", () => {
  const limitOf = (bytes?: number, share_bytes?: number) =>
    bytesLimitOf({ limits: { bytes }, share_bytes } as PrincipalUsage);
  assert.equal([limitOf(1, 2), limitOf(4, 3), limitOf(5), limitOf(undefined, 6), limitOf()], [1, 3, 5, 6, undefined]);
});

test("a silent node offers the other consoles, the reachable ones first, and only by HTTP", () => {
  const links = [
    { ...link("n2", false), http_url: "https://two:8080" },
    { ...link("n3", true), http_url: "http://[::1]:8081" },
    { ...link("n4", true), http_url: "javascript:alert(1)" },
    link("n5", true),
  ];
  assert.equal(
    silenceOf({ ...healthy, links }, 0).alternatives?.map(({ id, consoleUrl }) => `${id} ${consoleUrl}`),
    ["n3 http://[::1]:8081/", "n4 null", "n5 null", "n2 https://two:8080/"],
  );
  assert.equal(silenceOf(null, 0), { text: "This node has not responded.", alternatives: [], isOutage: true });
});

test("characters that are invisible or reorder text are escaped, and all scripts stay", () => {
  assert.is(
    visible("a\u202eb\u2066\u200f\u061c\u009b\u001b\u2028\u2029\u200b\ufeff\u{e0041}"),
    String.raw`a\u202eb\u2066\u200f\u061c\u009b\u001b\u2028\u2029\u200b\ufeff\udb40\udc41`,
  );
  const ordinary = "שלום می\u200cروم 鍵 👩\u200d💻\r\n\té";
  assert.is(visible(ordinary), ordinary);
});

test("a name shows every character that a browser would hide, or show like another", () => {
  for (const [name, shown] of [
    ["a\r\n\tb", String.raw`a\u000d\u000a\u0009b`],
    [" a  b c ", String.raw`\u0020a\u0020\u0020b c\u0020`],
    ["a\u00a0\u3000\u2800\u3164\u0085b", String.raw`a\u00a0\u3000\u2800\u3164\u0085b`],
    ["\u200ca\u200db\ufe0f\u200d", String.raw`\u200ca\u200db\ufe0f\u200d`],
    ["鍵\u202e鍵\u{e0041}", String.raw`鍵\u202e鍵\udb40\udc41`],
    [String.raw`a\u000ab`, String.raw`a\u005cu000ab`],
  ] as const) {
    assert.is(visibleName(name), shown);
    assert.is(visible(shown), shown);
    assert.is(nameOfVisible(shown), name);
  }
  const ordinary = "שלום می\u200cروم 鍵 👩🏽\u200d💻 ❤\ufe0f\u200d🔥 é DOMAIN\\user";
  assert.is(visibleName(ordinary), ordinary);
});

test("a search keeps an unfinished escape as text, also half of a surrogate pair", () => {
  const texts = ["a\\u00", "a\\udb40", "a\\udc41", "DOMAIN\\user"];
  assert.equal(texts.map(nameOfVisible), texts);
});

test("metadata is shown as fields only if nothing of it is lost", () => {
  assert.equal(fieldsOf('{"host": "a b", "pid": 7, "tags": ["x"]}'), [
    ["host", "a b"],
    ["pid", "7"],
    ["tags", '["x"]'],
  ]);
  for (const text of ["host=a", "{}", "[1]", "null", '{"a":', '{"a":1,"a":2}', '{"id":12345678901234567891}']) {
    assert.is(fieldsOf(text), null, text);
  }
});

test.run();
