// The input and output of the command line that need no service: durations, tables, usage errors and exit codes.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { type Call, waitOf } from "../../src/cli/command.ts";
import { optionDuration, parseDuration } from "../../src/cli/durations.ts";
import { failureOf, usageError } from "../../src/cli/exit.ts";
import { metadataNote } from "../../src/cli/foreign-text.ts";
import { escaped, jsonText, type Output, reportQueued } from "../../src/cli/output.ts";
import { commandGroups, groupCommands, newProgram } from "../../src/cli/program.ts";
import { heartbeatMs, isTtlLongEnough, marginMs, reserveMs, ttlMsMin } from "../../src/cli/run/deadline.ts";
import { tableLines } from "../../src/cli/tables.ts";
import { clientLines, clientsIn, clientsOnScreen } from "../../src/cli/top/clients.ts";
import { defaultView, type View, viewAfter } from "../../src/cli/top/keys.ts";
import { applyEvent, busiest, freeWithQueue, tableOf, topLines } from "../../src/cli/top/table.ts";
import { formatDuration } from "../../src/client/durations.ts";
import { LockError, type LockEvent } from "../../src/client/index.ts";
import { GetClusterResponse } from "../../src/transport/generated/lockmgr/v1/cluster.ts";
import { command, startCommand } from "./commands.ts";

const test = suite("cli/text");

test("durations need a unit, except 0", () => {
  const durations = ["500ms", "10s", "2m", "1h", "1d", "1.5s", "1m30s", "0", "0s"].map((text) =>
    parseDuration(text, "--ttl"),
  );
  assert.equal(durations, [500, 10_000, 120_000, 3_600_000, 86_400_000, 1_500, 90_000, 0, 0]);
  for (const text of ["90sec", "1 min 30 S", "1.5minutes"]) assert.is(parseDuration(text, "--ttl"), 90_000, text);
  for (const text of ["", "10", "s", "-1s", "1x", "1s!", "1e3s", "ms500"]) {
    assert.throws(
      () => parseDuration(text, "--ttl"),
      (error: Error) => error.message.startsWith("--ttl must be a duration"),
      text,
    );
  }
});

test("durations are shown with at most two units, and can be written as options", () => {
  const texts = [0, 999, 1_000, 59_999, 60_000, 61_000, 3_600_000, 5_400_000, 90_000_000].map(formatDuration);
  assert.equal(texts, ["0ms", "999ms", "1s", "59s", "1m", "1m1s", "1h", "1h30m", "1d1h"]);
  for (const durationMs of [0, 1, 500, 1_000, 1_500, 9_400, 60_000])
    assert.is(parseDuration(optionDuration(durationMs), "x"), durationMs);
});

test("the shortest ttl for a grace leaves time for two failed renewals", () => {
  for (const graceMs of [0, 1, 500, 5_000, 60_000, 3_600_000]) {
    const ttlMs = ttlMsMin(graceMs);
    assert.is(isTtlLongEnough(ttlMs, graceMs), true);
    assert.is(ttlMs === 1_000 || !isTtlLongEnough(ttlMs - 100, graceMs), true);
    const usableMs = ttlMs * 0.99 - 50;
    const terminateAtMs = usableMs - marginMs(ttlMs) - graceMs;
    const usedMs = ttlMs - reserveMs(ttlMs, graceMs);
    assert.ok(terminateAtMs > (2 * usedMs) / 3 + heartbeatMs(ttlMs), "two renewals may fail");
    assert.ok(usedMs > ttlMs / 3, "the SDK accepts the reserve");
  }
  assert.is(isTtlLongEnough(10_000, 5_000), true, "the default ttl is long enough for the default grace");
});

test("tables are aligned, whatever the width of their characters", () => {
  assert.equal(
    tableLines(
      ["A", "LONG"],
      [
        ["锁锁", "x"],
        ["é", "y"],
      ],
    ),
    ["A     LONG", "锁锁  x", "é     y"],
  );
  const widthOf = (text: string) => tableLines(["", "|"], [[text, ""]])[0]?.indexOf("  |");
  assert.equal(["a", "锁", "é", "🔒", "e\u0301"].map(widthOf), [1, 2, 1, 2, 1]);
});

test("control characters are escaped", () => {
  assert.is(escaped("a\u001b[2J\r\n\t\u009b\u202e锁"), "a\\u{1b}[2J\\u{d}\\n\\t\\u{9b}\\u{202e}锁");
});

test("on a terminal a waiting command reports its position and the holder once", () => {
  const { isTTY } = process.stderr;
  const notes: string[] = [];
  const reporter = (isJson: boolean) => {
    const output = { isJson, note: (text: string) => void notes.push(text) };
    return reportQueued(output as Output, "jobs\n");
  };
  try {
    process.stderr.isTTY = true;
    reporter(true)({ position: 2, lock: "jobs", owner: "me" });
    const report = reporter(false);
    for (const position of [2, 1]) report({ position, lock: "jobs", owner: "me" });
    process.stderr.isTTY = false;
    reporter(false)({ position: 2, lock: "jobs", owner: "me" });
  } finally {
    process.stderr.isTTY = isTTY;
  }
  assert.equal(notes, ["waiting for jobs\\n: position 2 in the queue, held by me"]);
});

test("the holder's metadata is one short line, without a part of a secret or of a character", () => {
  const token = `lockmgr_${"s".repeat(43)}`;
  for (const [metadata, shown] of [
    ["a\n\u001b[2J", "a\\n\\u{1b}[2J"],
    ["x".repeat(80), "x".repeat(80)],
    ["x".repeat(81), `${"x".repeat(79)}…`],
    [`${"x".repeat(78)}🔒🔒`, `${"x".repeat(78)}…`],
    [`${"x".repeat(50)} ${token}`, `${"x".repeat(50)} lockmgr_***`],
  ] as const) {
    assert.is(metadataNote(metadata), `; holder's metadata: "${shown}"`);
  }
  assert.is(metadataNote(""), "");
});

test("a timeout names the command that shows the queue of the lock", () => {
  const messageOf = (lock: string) => failureOf(new LockError("WAIT_TIMEOUT", "x", { details: { lock } })).message;
  assert.match(messageOf("jobs/1"), /: lockmgr waiters jobs\/1$/);
  assert.match(messageOf("a; rm b"), /: lockmgr waiters NAME$/);
});

test("every error has its exit code", () => {
  const codeOf = (code: LockError["code"]) => failureOf(new LockError(code, "x")).exitCode;
  assert.equal((["LOCKED", "WAIT_TIMEOUT", "DEADLOCK"] as const).map(codeOf), [11, 11, 11]);
  assert.equal((["LOST", "STALE_TOKEN"] as const).map(codeOf), [20, 20]);
  assert.equal((["INVALID", "NO_QUORUM", "UNREACHABLE", "INTERNAL"] as const).map(codeOf), [64, 70, 70, 70]);
  assert.equal((["UNAUTHENTICATED", "FORBIDDEN", "QUOTA_EXCEEDED"] as const).map(codeOf), [77, 77, 70]);
  assert.is(failureOf(usageError("x")).exitCode, 64);
  assert.is(failureOf(new Error("x")).exitCode, 70);
});

const event = (kind: LockEvent["kind"], lock: string, more: Partial<LockEvent> = {}): LockEvent => ({
  kind,
  lock,
  owner: "me",
  leaseId: 1,
  token: 1,
  text: "",
  spanMs: 0,
  at: new Date(0),
  queueLength: 0,
  principal: "",
  revision: 1,
  resumeAfter: 1,
  ...more,
});

test("top sorts locks by queue length and then by rate of grants, and drops unused ones", () => {
  const table = tableOf([]);
  applyEvent(table, event("present", "old", { token: 1 }), 0);
  applyEvent(table, event("queued", "old", { token: 0, queueLength: 2 }), 1);
  for (const token of [2, 3]) {
    applyEvent(table, event("granted", "busy", { token }), 100);
    applyEvent(table, event("released", "busy", { token }), 200);
  }
  applyEvent(table, event("granted", "calm", { token: 4, owner: "a\u001b" }), 300);
  applyEvent(table, event("delayed", "gone", { token: 5 }), 300);
  const names = (nowMs: number) => busiest(table, nowMs).map(({ name }) => name);
  assert.equal(names(1_000), ["old", "busy", "calm", "gone"]);
  assert.equal(topLines(table, 1_000, { rows: 5, columns: 80 }), [
    "4 locks, 2 held, 2 waiting",
    "",
    "WAITING  GRANTS/S  HELD FOR  NAME  HOLDER",
    "2        0.0       1s        old   me",
    "0        0.2                 busy",
  ]);
  applyEvent(table, event("available", "gone"), 1_000);
  assert.equal(names(20_000), ["old", "calm"]);
  assert.equal(
    topLines(table, 20_000, { rows: 9, columns: 12 }).map((line) => line.length <= 12),
    Array(5).fill(true),
  );
});

test("a table of top that is printed once has no rate, and keeps its fields", () => {
  const table = tableOf([]);
  applyEvent(table, event("present", "old", { token: 1 }), 0);
  assert.equal(topLines(table, 1_000, { rows: Infinity, columns: Infinity }).slice(2), [
    "WAITING  GRANTS/S  HELD FOR  NAME  HOLDER",
    "0        -         1s        old   me",
  ]);
});

test("top explains at most 20 free locks with a queue, and forgets that when a request leaves", () => {
  const table = tableOf([]);
  applyEvent(table, event("present", "held", { queueLength: 99 }), 0);
  applyEvent(table, event("delayed", "delayed", { queueLength: 98 }), 0);
  for (let length = 1; length <= 30; length += 1) {
    applyEvent(table, event("queued", `free-${length}`, { queueLength: length }), 0);
  }
  const free = freeWithQueue(table, 0);
  assert.equal([free.length, free[0]?.name], [20, "free-30"]);
  for (const lock of free) lock.otherLocks = ["a", "b\n"];
  const row = () => topLines(table, 0, { rows: 9, columns: 99 })[5] ?? "";
  applyEvent(table, event("queued", "free-30", { queueLength: 32 }), 0);
  assert.match(row(), "free-30  (first request also needs a, b\\n)");
  applyEvent(table, event("unqueued", "free-30", { queueLength: 31 }), 0);
  assert.match(row(), /free-30$/);
});

test("top says on a screen that it has left locks out", () => {
  const table = tableOf([]);
  const headline = () => topLines(table, 0, { rows: 5, columns: 80 })[0];
  for (let number = 0; number < 10_000; number += 1) applyEvent(table, event("present", `lock-${number}`), 0);
  assert.is(headline(), "10000 locks, 10000 held, 0 waiting");
  applyEvent(table, event("present", "one more"), 0);
  const cut = "10000 locks, 10000 held, 0 waiting; there are more locks (give a prefix)";
  assert.equal([headline(), headline()], [cut, cut]);
});

test("top shows the busiest clients as text, and no rate that a node has not measured", () => {
  const clients = [{ nodeId: "n1", owner: "a\u001b[2J\n", address: "10.0.0.1", principal: "", callsPerSecond: 12 }];
  const lines = clientLines({
    nodeId: "n1",
    leader: "n2",
    measured: true,
    clients,
    clusterClients: { clients, missing: [] },
  });
  assert.equal(lines, [
    "busiest clients in the cluster",
    "CALLS/S  ADDRESS   PRINCIPAL  OWNER         NODE",
    "12.0     10.0.0.1  -          a\\u{1b}[2J\\n  n1",
  ]);
  const clusterClients = {
    clients: [{ nodeId: "n2", owner: "b", address: "10.0.0.2", principal: "p", callsPerSecond: 99 }],
    missing: [
      { nodeId: "n3", reason: "no-report" },
      { nodeId: "n4", reason: "later\n" },
    ],
  };
  assert.equal(clientLines({ nodeId: "n1", leader: "n2", measured: true, clients, clusterClients }), [
    "busiest clients in the cluster, missing n3 (no report), n4 (later\\n)",
    "CALLS/S  ADDRESS   PRINCIPAL  OWNER  NODE",
    "99.0     10.0.0.2  p          b      n2",
  ]);
  assert.equal(clientsOnScreen(lines, { rows: 5, columns: 8 }), ["", "busiest…"]);
  const unmeasured = { measured: false, clients: [], clusterClients: { clients: [], missing: [] } };
  assert.equal(clientLines({ nodeId: "n1", leader: "n1", principal: "anna", ...unmeasured }), [
    "busiest clients of the principal anna in the cluster: not measured yet",
  ]);
  assert.throws(() => clientsIn(GetClusterResponse.decode(Buffer.of())), /has not reported the busiest clients/);
});

test("JSON output escapes all control characters, and keeps their values", () => {
  const name = "\u001b\u007f\u009b\u202e\u2028\u2029\u{e0041}é锁😀";
  assert.is(jsonText({ name }), '{"name":"\\u001b\\u007f\\u009b\\u202e\\u2028\\u2029\\udb40\\udc41é锁😀"}');
  assert.equal(JSON.parse(jsonText({ name })), { name });
});

test("the keys of top sort, filter and quit", () => {
  const table = tableOf([]);
  applyEvent(table, event("present", "old", { owner: "quinn" }), 0);
  applyEvent(table, event("present", "queue", { queueLength: 1 }), 1);
  applyEvent(table, event("present", "a"), 2);
  applyEvent(table, event("granted", "busy"), 3);
  const press = (view: View, name: string) => viewAfter(view, { name, sequence: name.length === 1 ? name : "\u001b" });
  for (const [keys, names] of Object.entries({
    x: "queue busy a old",
    s: "busy queue a old",
    "s s": "old queue a busy",
    "s s s": "a busy old queue",
    "s s s s": "queue busy a old",
    "/ q up u": "queue old",
    "/ q x backspace return s s": "old queue",
    "/ q return escape": "queue busy a old",
  })) {
    const view = keys.split(" ").reduce((before, key) => press(before, key) as View, defaultView);
    const rows = topLines(table, 5, { rows: 9, columns: 80 }, view).slice(3);
    assert.is(rows.map((row) => row.split(/ +/)[3]).join(" "), names, keys);
  }
  assert.is(press(defaultView, "q"), "quit");
  assert.is(viewAfter({ ...defaultView, isTyping: true }, { name: "c", ctrl: true }), "quit");
});

test("a refusal says what the user can do, in terms of the command", () => {
  const shortTtl = "invalid ttl_ms: 1000 (minimum 2000)";
  for (const [code, message, name, expected] of [
    ["OVERLOADED", "x", "ls", /^x; try again later$/],
    ["UNKNOWN_OUTCOME", "x", "release", /^x; see whether it was done: lockmgr check NAME$/],
    ["REVISION_GONE", "x", "watch", /^x; start again without --after$/],
    ["UNREACHABLE", "self-signed certificate", "ls", /; check --ca, --cert and --key/],
    ["INVALID", shortTtl, "acquire", /^--ttl must be at least 2s, not 1s .*LOCK_MIN_TIMEOUT_MS=2000/],
    [
      "INVALID",
      "invalid ttl_ms: 9000 (maximum 5000)",
      "acquire --detach",
      /^--detach must be at most 5s.*LEASE_MAX_TTL_MS/,
    ],
  ] as const)
    assert.match(failureOf(new LockError(code, message), name).message, expected);
});

test("a wait has no limit by default, and a plain number means seconds", () => {
  const waits = [undefined, "0", "10", ".5", "2m"].map((wait) => waitOf({ options: { wait } } as unknown as Call));
  assert.equal(waits, [Number.POSITIVE_INFINITY, 0, 10_000, 500, 120_000]);
});

const usage: readonly (readonly [string, RegExp])[] = [
  ["nonsense", /unknown command 'nonsense'/],
  ["completion constructor", /unknown shell "constructor"/],
  ["--endpoints a:1 serve --check", /serve takes no options before it/],
  ["ls --nonsense", /unknown option '--nonsense'/],
  ["check", /missing required argument 'name'; see lockmgr check --help/],
  ["lease ls --nonsense", /see lockmgr lease ls --help/],
  ["lease revoke 1 x", /the lease id must be a whole number/],
  ["check a b", /too many arguments/],
  ["run a", /no command to run/],
  ["run a --wait soon -- true", /--wait must be a duration/],
  ["run a -w 90000 -- true", /-w\/--wait must be at most 1d, not 90000s/],
  ["run a --hold-at-most 0 -- true", /--hold-at-most must be at least 1ms, not 0/],
  ["run a --hold-at-most 25h -- true", /--hold-at-most must be at most 1d, not 25h/],
  ["run a --hold-at-most 1m --hold-at-least 5m -- true", /--hold-at-most 1m must not be below --hold-at-least 5m/],
  ["run a --hold-at-least 25h -- true", /--hold-at-least must be at most 1d, not 25h/],
  ["run a --hold-at-least 5m -w 10 -- true", /a host that waits would run the command again/],
  ["run -n job -- true", /-n takes a number of permits, not "job"; to not wait, use -w 0/],
  ["run -n -w 5 job -- true", /-n takes a number of permits, not "-w"; to not wait, use -w 0/],
  ["run a -n 2 -- true", /-n needs --limit/],
  ["run a -n 2 --limit 4 --shared -- true", /--shared cannot be combined with/],
  ["acquire a --ttl 10", /--ttl must be a duration/],
  ["acquire a --ttl 10ms", /--ttl must be at least 1s, not 10ms/],
  ["acquire a --delay 2h", /--delay must be at most 1h, not 2h/],
  ["release a --token 1", /option --lease is required/],
  ["release", /missing required argument 'name'; see lockmgr release --help/],
  ["elect -l a b", /elect -l takes no value/],
  ["log-level loud", /the level must be one of .*debug.*, not "loud"/],
  ["token --hash", /standard input must contain one token/],
  ["member list --endpoints 127.0.0.1", /"127.0.0.1" is not host:port/],
  ["ls --limit 0", /--limit must be a whole number of at least 1/],
  ["watch a --prefix b", /either a lock name or --prefix/],
  ["completion tcsh", /unknown shell "tcsh" \(supported: bash, zsh, fish\)/],
  ["status --endpoints ,", /--endpoints must name at least one/],
];

for (const [args, message] of usage) {
  test(`"lockmgr ${args}" fails with exit code 64 and one line on standard error`, async () => {
    const { code, stdout, stderr } = await command(args.split(" "), { LOCKMGR_ENDPOINTS: "" });
    assert.is(code, 64);
    assert.is(stdout, "");
    assert.match(stderr, message);
    assert.is(stderr.trimEnd().split("\n").length, 1);
  });
}

test("with --json an error is one JSON object on standard error", async () => {
  const { code, stderr } = await command(["ls", "--json", "--limit", "x"]);
  assert.is(code, 64);
  const { error } = JSON.parse(stderr) as { error: { code: string; message: string } };
  assert.is(error.code, "USAGE");
  assert.match(error.message, "--limit");
});

test("without a command the help goes to standard error, and the exit code is 64", async () => {
  for (const [args, usageLine] of [
    [[], "Usage: lockmgr [options] [command]"],
    [["lease"], "Usage: lockmgr lease [options] [command]"],
  ] as const) {
    const { code, stdout, stderr } = await command(args);
    assert.equal([code, stdout, stderr.split("\n")[0]], [64, "", usageLine]);
  }
});

test("--help and --version exit with 0", async () => {
  for (const args of [["--help"], ["run", "--help"], ["lease", "--help"], ["--version"]]) {
    const { code, stdout, stderr } = await command(args);
    assert.equal([code, stderr], [0, ""]);
    assert.ok(stdout.length > 0);
  }
});

test("--help lists each command in its group, and begins with locks", async () => {
  const { stdout } = await command(["--help"]);
  const sections = [...stdout.matchAll(/^(\S.*):\n((?: .*\n)+)/gm)].map(([, heading, text = ""]) => [
    heading,
    text.match(/(?<=^ {2})\S+/gm),
  ]);
  // The options come before the commands, and the exit codes after them.
  assert.equal(sections.slice(1, -1), Object.entries(commandGroups));
  assert.match(stdout, /\n\nTake locks:\n {2}run /);
});

test("a command without a group is refused", () => {
  const program = newProgram();
  program.command("new");
  assert.throws(() => groupCommands(program), /the command new is missing in commandGroups/);
});

test("a standard error that cannot be written does not change the exit code", async () => {
  const readOnly = ["sh", "-c", 'exec "$@" 2</dev/null', "sh"];
  assert.is((await startCommand(["run", "name"], {}, readOnly).ended).code, 64);
});

test("an error repeats neither the password of a URL nor an access token", async () => {
  const secret = "SECRET".padEnd(43, "x");
  for (const [line, shown] of [
    [`ls --endpoints https://user:${secret}@127.0.0.1:1`, "--endpoints must not contain a user name or password"],
    [`health --strict --endpoints user:${secret},x@127.0.0.1:1`, "--endpoints must not contain"],
    [`run a --endpoint=https://user:${secret}@host -- true`, "https://user:***@host"],
    [`ls --json --profile https://user:a@${secret}@host`, "user:***@host"],
    [`history a --expect-success 1h --profile https://user:${secret}@host`, "user:***@host"],
    [`ls --token-file lockmgr_${secret}`, "lockmgr_***"],
    [`status --json --token-file eyJhbGciOiJub25lIn0.eyJ${secret}.${secret}`, "eyJ***"],
    ["ls --token-file lockmgr_token", "lockmgr_token"],
  ] as const) {
    const { stdout, stderr } = await command(line.split(" "), { LOCKMGR_ENDPOINTS: "127.0.0.1:1" });
    assert.match(stdout + stderr, shown);
    assert.not.match(stdout + stderr, "SECRET");
  }
});

test.run();
