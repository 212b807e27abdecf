// What `history` makes of a node's pages. The node is a server with prepared responses.

import { promisify } from "node:util";
import { type handleUnaryCall, Server, ServerCredentials, status } from "@grpc/grpc-js";
import * as assert from "uvu/assert";
import {
  GapKind,
  HandOverStep,
  type HistoryHold,
  type HistoryRecord,
  HistoryServiceService,
  type ListHistoryRequest,
  type ListHistoryResponse,
} from "../../src/transport/generated/lockmgr/v1/history.ts";
import { Ending, Mode } from "../../src/transport/generated/lockmgr/v1/types.ts";
import { despiteStalls } from "../support/stalls.ts";
import { suite } from "../support/suite.ts";
import { command } from "./commands.ts";

const test = suite("cli/history-pages");
/** null is a page at which the node fails. A node with a page that `hangs` accepts connections, but answers no call. */
type Pages = readonly ((Partial<ListHistoryResponse> & { readonly hangs?: true; readonly afterMs?: number }) | null)[];

async function run(line: string, ...nodes: Pages[]) {
  const requests: ListHistoryRequest[] = [];
  const servers = nodes.map((pages, node) => {
    const listHistory: handleUnaryCall<ListHistoryRequest, ListHistoryResponse> = ({ request }, respond) => {
      requests.push(request);
      const index = Number(request.pageToken);
      const nextPageToken = index + 1 < pages.length ? String(index + 1) : "";
      if (pages[index] === null) respond({ code: status.UNAVAILABLE });
      else if (!pages[index]?.hangs) {
        const page = { records: [], gaps: [], nodeId: `n${node}`, nextPageToken, ...pages[index] };
        setTimeout(() => respond(null, page), page.afterMs);
      }
    };
    const server = new Server();
    server.addService(HistoryServiceService, { listHistory });
    const probe = { ...HistoryServiceService.listHistory, path: "/lockmgr.v1.HistoryService/Probe" };
    if (pages.some((page) => page?.hangs)) server.addService({ probe }, { probe: () => undefined });
    return server;
  });
  try {
    const ports = await Promise.all(
      servers.map((server) =>
        promisify(server.bindAsync.bind(server))("127.0.0.1:0", ServerCredentials.createInsecure()),
      ),
    );
    const env = { TZ: "Europe/Berlin", LOCKMGR_ENDPOINTS: ports.map((port) => `127.0.0.1:${port}`).join() };
    return { ...(await command(line.split(" "), env)), requests };
  } finally {
    for (const server of servers) server.forceShutdown();
  }
}

const atMs = BigInt(Date.parse("2024-07-01T01:00Z"));
const hold = (owner: string): HistoryRecord => ({
  lock: "a",
  mode: Mode.MODE_SHARED,
  owner,
  principal: "",
  beganAtMs: atMs,
  endedAtMs: atMs + 5_000n,
  waitedMs: 0n,
  what: { $case: "hold", value: { token: 7n, how: Ending.ENDING_UNSPECIFIED, forcedBy: "", reason: "" } },
});

test("--at asks for the whole local minute, and without records and gaps the answer is nobody", async () => {
  const { stdout, requests } = await run("history a --at 2024-07-01T03:00", [{}]);
  assert.equal(
    requests.map(({ sinceMs, untilMs }) => [sinceMs - atMs, untilMs - atMs].map(Number)),
    [[0, 59_999]],
  );
  assert.is(
    stdout,
    "history of a on n0, from 2024-07-01 03:00:00 +02:00 to 2024-07-01 03:00:59 +02:00\nnobody held this lock\n",
  );
});

test("a gap on any page rules out nobody, even of an unknown kind, and is shown once", async () => {
  const gaps = [{ kind: 99 as GapKind, sinceMs: 0n, untilMs: atMs }];
  const { stdout } = await run("history a", [{}, { gaps }, { gaps }, {}]);
  assert.equal(stdout.split("\n").slice(1, -1), [
    "no records, but some may be missing",
    "incomplete until 2024-07-01 03:00:00 +02:00: records may be missing",
  ]);
});

test("many gaps share a line, a missed end is no exact time, and owners cannot control the terminal", async () => {
  const gaps = [0n, 1n, 2n, 3n, 4n, 5n]
    .map((step) => atMs + step * 1_000n)
    .map((sinceMs) => ({ kind: GapKind.GAP_KIND_COUNTED, sinceMs, untilMs: sinceMs, holds: 2n }));
  const { stdout } = await run("history a", [{ gaps, records: [hold("\u001b[2J")] }]);
  assert.match(stdout, /\\u\{1b\}\[2J +shared +7 +held for at most 5s/);
  assert.match(stdout, /incomplete 6 times from .*03:00:00.* to .*03:00:05.*only counted; holds: 12\n$/);
});

test("if a node fails between pages, the whole answer comes from the next", async () => {
  const { stdout } = await run("history a --json", [{ records: [hold("x")] }, null], [{ records: [hold("y")] }, {}]);
  const { node_id, records } = JSON.parse(stdout);
  assert.equal([node_id, records.map(({ owner }: HistoryRecord) => owner)], ["n1", ["y"]]);
});

test("another node fills a gap, and a hold that both have appears once", async () => {
  const gaps = [{ kind: GapKind.GAP_KIND_AWAY, sinceMs: atMs, untilMs: atMs + 9_000n }];
  const behind = { gaps, records: [{ ...hold("x"), endedAtMs: undefined }] };
  const whole = { records: [hold("x"), { ...hold("y"), lock: "b" }] };
  const { stdout } = await run("history --prefix", [behind], [null], [whole]);
  assert.match(stdout, /^history of \* on n0, n2, .*\nNAME.*\na .* x .*at most.*\nb .* y .*\n$/, stdout);
});

test("a request waits once although two nodes list it, and no longer if one of them has its grant", async () => {
  const gaps = [{ kind: GapKind.GAP_KIND_AWAY, sinceMs: atMs, untilMs: atMs + 9_000n }];
  const waiting = (owner: string, blockerOwner: string): HistoryRecord => ({
    ...hold(owner),
    endedAtMs: undefined,
    what: { $case: "attempts", value: { how: 0, count: 1n, blockerKind: 1, blockerOwner, blockerToken: 6n } },
  });
  const granted = { ...hold("x"), beganAtMs: atMs + 2_000n, endedAtMs: undefined, waitedMs: 2_000n };
  const behind = { gaps, records: [waiting("x", "hung"), waiting("y", "hung")] };
  const { stdout } = await run("history a", [behind], [{ records: [granted, waiting("y", "x")] }]);
  assert.match(stdout, /OUTCOME\n.* x .*still held\n.* y .*still waiting: held by hung \(token 6\)\n$/, stdout);
});

test("an absence is an outage if all members share it, and nothing if one had a leader", async () => {
  const absent = (ms: bigint): Pages => [
    {
      presence: {
        sinceMs: 1n,
        members: 2,
        rejections: [],
        absences: ms ? [{ sinceMs: atMs, untilMs: atMs + ms }] : [],
      },
    },
  ];
  for (const [other, expected] of [
    [absent(9_000n), /lock\noutage from .*03:00:00.* to .*03:00:09.*\n$/],
    [absent(0n), /lock\n$/],
    [[{}], /lock\naway from .* to .*03:01:00.*: n0 had no leader.*\n$/],
  ] as const) {
    assert.match((await run("history a", absent(60_000n), other)).stdout, expected);
  }
});

test("a full disk that several nodes have seen is one outage, and explains the lack of a run", async () => {
  const full = (ms: bigint): Pages => {
    const rejections = [{ sinceMs: atMs + ms, untilMs: atMs + ms + 9_000n, reason: "disk-full" }];
    return [{ presence: { sinceMs: atMs, members: 3, absences: [], rejections } }];
  };
  const { stdout } = await run("history a --expect-success 2024-01-01", full(2_000n), full(0n));
  assert.match(
    stdout,
    /^a: no success: no attempt .*; outage from .*03:00:00.* to .*03:00:11.*new locks \(disk-full\) /,
  );
});

const runOf = (owner: string, mode: Mode, end: Partial<HistoryHold>): HistoryRecord => ({
  ...hold(owner),
  mode,
  what: { $case: "hold", value: { token: 7n, how: Ending.ENDING_RELEASED, forcedBy: "", reason: "", ...end } },
});
const check = "history a --expect-success 2024-01-01";

test("--failed asks the node for the failures of all locks", async () => {
  const ends = [{ exitCode: 3 }, { errorType: "E" }];
  const pages = ends.map((end) => ({ records: [runOf("x", Mode.MODE_EXCLUSIVE, end)] }));
  const { stdout, stderr, requests } = await run("history --failed --limit 2", pages);
  assert.match(stdout, /^history of \* .*\nNAME.*\na .*exit code 3\na .*threw E\n$/);
  assert.equal([stderr, requests[0]?.onlyFailed], ["", true]);
  assert.match((await run("history a --failed", [{}])).stdout, /\nno failure was recorded\n$/);
});

test("only exclusive runs count without --mode, however many readers have succeeded", async () => {
  const readers = { records: Array(3).fill(runOf("reader", Mode.MODE_SHARED, { exitCode: 0 })) };
  const failed = runOf("writer", Mode.MODE_EXCLUSIVE, { exitCode: 1 });
  const attempts = { how: 1, count: 1n, blockerKind: 1, blockerOwner: "reader", blockerToken: 7n } as const;
  const refused: HistoryRecord = { ...failed, what: { $case: "attempts", value: attempts } };
  for (const [records, code, line] of [
    [[failed], 2, "failed on writer"],
    [[refused], 2, "tried on writer"],
    [[], 2, "no attempt reached the lock (exclusive runs since"],
  ] as const) {
    const ended = await run(`${check} --limit 2`, [readers, { records: [...records] }]);
    assert.match(ended.stdout, line);
    assert.is(ended.code, code);
  }
  assert.is((await run(`${check} --mode shared`, [readers, { records: [failed] }])).code, 0);
});

test("a hand-over is known only by its field, which a newer node can add", async () => {
  const gaps = [{ kind: GapKind.GAP_KIND_AWAY, sinceMs: atMs, untilMs: atMs }];
  const records = [runOf("x", Mode.MODE_EXCLUSIVE, { reason: "taken over as token 8" })];
  const newer = { records: [runOf("x", Mode.MODE_EXCLUSIVE, { handOver: HandOverStep.HAND_OVER_STEP_QUEUED })] };
  assert.is((await run(check, [{ records }])).code, 3);
  assert.is((await run(check, [{ records, gaps }], [newer])).code, 2);
  assert.is(JSON.parse((await run("history a --json", [newer])).stdout).records[0].hold.hand_over, "queued");
});

test("a check that cannot read the history still writes its object", async () => {
  const { code, stdout, stderr } = await run(`${check} --json`, [null]);
  const { message, ...rest } = JSON.parse(stdout);
  const since = "2023-12-31T23:00:00.000Z";
  assert.equal(rest, { lock: "a", exit_code: 70, mode: "exclusive", since, until: null, sources: [] });
  assert.equal([code, message], [70, `unknown: cannot read the history: ${JSON.parse(stderr).error.message}`]);
});

test("a node that hangs is passed over, first or last, and a slow one is not", () =>
  despiteStalls("hanging nodes", async () => {
    const startMs = performance.now();
    const { stdout } = await run("history a", [{ hangs: true }], [{}], [{ afterMs: 2_000 }], [{}, { hangs: true }]);
    assert.match(stdout, /^history of a on n1, n2, until/);
    assert.ok(performance.now() - startMs < 15_000, "no call has reached its deadline");
  }));

test("pages of two nodes behind one address are refused", async () => {
  const { code, stdout, stderr } = await run("history a", [{}, { nodeId: "other" }]);
  assert.equal([code, stdout], [70, ""]);
  assert.match(stderr, "name a node in --endpoints");
});

test("a list is cut only if there is a further record", async () => {
  for (const records of [[], [hold("y")]]) {
    const { stdout, stderr } = await run("history a --limit 1 --json", [{ records: [hold("x")] }, { records }]);
    const [answer, isCut] = [JSON.parse(stdout), records.length > 0];
    assert.equal([answer.records.length, answer.truncated, stderr.includes("TRUNCATED")], [1, isCut, isCut]);
  }
});

test("options that do not fit together are refused before any request", async () => {
  for (const [line, message] of [
    ["history", "without --prefix"],
    ["history a --at 1h --since 2h", "cannot be used with"],
    ["history a --expect-success 1h --failed", "cannot be used with"],
    ["history a --expect-success 1h --mode read", "exclusive, semaphore, shared"],
    ...["25", "1w", "25hx"].map((time) => [`history a --expect-success ${time}`, "like 90m, 25h or 7d"] as const),
    ["top --by losses", "--by needs --since"],
  ] as const) {
    const { code, stderr, requests } = await run(line, [{}]);
    assert.equal([code, requests.length], [64, 0]);
    assert.match(stderr, message);
  }
});

test.run();
