// The history actor with its real process and real files. The tests give it the ticks of its clock.

import { existsSync, mkdirSync, readFileSync, rmSync, statSync, truncateSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { fencingToken, logIndex, millis, term, wallTime } from "../../../src/actors/core/scalars.ts";
import type { HistoryBatch, HistoryPage, HoldRecord } from "../../../src/actors/formats/history.ts";
import { historyRoomOf } from "../../../src/storage/disk-space.ts";
import { HistoryActor, questionsMax, queuedBytesMax, ticks } from "../../../src/storage/history/history.ts";
import { historyPathIn } from "../../../src/storage/history/path.ts";
import { needing } from "../../support/needs.ts";
import { mountSmallDisks } from "../../support/nodes/full-disk.ts";
import { until } from "../../support/patience.ts";
import { freshDirectory, settingsOf, testContext } from "../transport/actor-context.ts";

const withProc = needing("/proc", test);
const origin = Date.now() - 3_600_000;
const timeOf = (entry: number) => wallTime(origin + 1_000 * entry);

/** The entry with this number ends the hold with this token. */
function batchOf(entry: number, reason = ""): HistoryBatch {
  const [index, at] = [logIndex(entry), timeOf(entry)];
  const hold: HoldRecord = {
    type: "hold",
    lock: "job",
    mode: "exclusive",
    owner: "anna",
    principal: "",
    beganAt: at,
    endedAt: at,
    waitedMs: 0,
    index,
    tier: "rare",
    token: fencingToken(entry),
    how: "released",
    forcedBy: "",
    reason,
  };
  const position = { index, term: term(1), at, lastAt: at, open: [], othersSince: null };
  return { after: logIndex(entry - 1), wasAway: false, since: at, position, records: [hold], tallies: [] };
}

const actors: HistoryActor[] = [];
test.after.each(async () => {
  for (const actor of actors.splice(0)) {
    const stopped = actor.stop();
    for (let count = 0; count <= ticks.stop; count++) actor.tick();
    await stopped;
  }
});

async function start(dataDir = freshDirectory(), applied = 0) {
  mkdirSync(dataDir, { recursive: true });
  const { config } = settingsOf();
  const node = { ...config.node, history: { ageMsMax: millis(86_400_000), bytesMax: 256 << 20 } };
  const context = testContext<"history">(settingsOf({ dataDir, config: { ...config, node } }));
  const actor = new HistoryActor(context);
  actors.push(actor);
  await context.nodeStarted();
  let last = applied;
  const ask = async () => {
    const query = {
      type: "history",
      lock: "job",
      prefix: "",
      since: timeOf(1),
      until: timeOf(last),
      limit: 100,
      after: "",
      committed: logIndex(last),
    } as const;
    const nothing = { holds: [], last: null, waiting: { requests: [], next: null } };
    const lasting = { index: logIndex(last), at: timeOf(last), token: fencingToken(last), ...nothing };
    actor.receive({ type: "query", call: 1, query, lasting });
    return (await context.message("gateway", "responded")).result;
  };
  return {
    actor,
    context,
    dataDir,
    ask,
    path: historyPathIn(dataDir),
    record: (reason = "") => actor.receive({ type: "record", batch: batchOf(++last, reason) }),
    tick: (count: number) => Array.from({ length: count }, actor.tick),
    /** The history has exactly these holds, and a gap at each other one. */
    shows: async (...entries: number[]) => {
      const { records, gaps }: HistoryPage = await ask();
      assert.equal(
        records?.map(({ index }) => index),
        entries,
        JSON.stringify(context.logged),
      );
      for (let entry = 1; entry <= last; entry++) {
        const isInGap = gaps.some((gap) => gap.since <= timeOf(entry) && timeOf(entry) <= gap.until);
        assert.ok(entries.includes(entry) || isInGap, `hold ${entry} is missing without a gap`);
      }
    },
  };
}

async function withOneHold(dataDir?: string) {
  const history = await start(dataDir);
  history.record();
  await history.shows(1);
  return history;
}

/** The history processes that this test has started. */
const processes = (): number[] =>
  (readFileSync(`/proc/self/task/${process.pid}/children`, "utf8").match(/\d+/g) ?? [])
    .map(Number)
    .filter((pid) => readFileSync(`/proc/${pid}/cmdline`, "utf8").includes("history-process"));

function signal(name: NodeJS.Signals): void {
  assert.is(processes().length, 1);
  process.kill(processes()[0] as number, name);
}

const unavailable = { type: "historyUnavailable", problem: "the log of the node has the reason" };

const damages: Record<string, (path: string) => void> = {
  deleted: (path) => rmSync(path),
  "deleted with its folder": (path) => rmSync(dirname(path), { recursive: true }),
  emptied: (path) => truncateSync(path, 0),
  truncated: (path) => truncateSync(path, 8_192),
  overwritten: (path) => writeFileSync(path, Buffer.alloc(statSync(path).size, 0xa5), { flag: "r+" }),
  "overwritten behind its header": (path) => writeFileSync(path, readFileSync(path).fill(0xa5, 8_192), { flag: "r+" }),
};

for (const [name, damage] of Object.entries(damages)) {
  for (const state of ["open", "closed"]) {
    test(`a file that is ${name} while it is ${state} becomes a gap, and the history continues`, async () => {
      const history = await withOneHold();
      if (state === "closed") history.tick(ticks.idle);
      damage(history.path);
      history.record();
      await history.shows(2);
    });
  }
}

for (const name of ["SIGKILL", "SIGABRT"] as const) {
  withProc(`one ${name} during a task loses nothing`, async () => {
    const history = await withOneHold();
    signal("SIGSTOP");
    history.record();
    const shown = history.shows(2, 1);
    const [pid] = processes();
    signal(name);
    process.kill(pid as number, "SIGCONT");
    await shown;
  });
}

withProc("the process outlives the signals that stop a node, and ends when it is idle", async () => {
  const history = await withOneHold();
  const before = processes();
  signal("SIGINT");
  signal("SIGTERM");
  await history.shows(1);
  assert.equal(processes(), before);
  history.tick(ticks.idle);
  await until("the process has ended", () => processes().length === 0);
});

withProc("a slow process makes queries fail, and then continues", async () => {
  const history = await withOneHold();
  const before = processes();
  signal("SIGSTOP");
  history.record();
  const answer = history.ask();
  history.tick(ticks.stuck - 1);
  assert.equal(await answer, { ...unavailable, problem: "the file has not responded for 20 s" });
  signal("SIGCONT");
  await history.shows(2, 1);
  assert.equal(processes(), before);
});

withProc("a stuck process is replaced, and its file is kept", async () => {
  const history = await withOneHold();
  signal("SIGSTOP");
  history.record();
  history.tick(ticks.hold + ticks.stuck);
  await history.shows(2, 1);
});

withProc("a stopped process fills only bounded queues, and does not keep the node from stopping", async () => {
  const history = await withOneHold();
  signal("SIGSTOP");
  const answers = Array.from({ length: questionsMax + 1 }, history.ask);
  assert.equal(await Promise.race(answers), { type: "refused", refusal: "overloaded" });
  for (let count = 0; count < 3; count++) history.record("x".repeat(queuedBytesMax / 4));
  assert.equal(history.actor.inspect(), { batchesDropped: 1, filesReplaced: 0, failing: 1 });
  history.tick(ticks.slow);
  await Promise.all(answers);
  const stopped = history.actor.stop();
  history.tick(ticks.stop + 1);
  await stopped;
  assert.equal(processes(), []);
});

test("a clean stop writes the batches that still wait", async () => {
  const history = await start();
  history.record();
  await history.actor.stop();
  await (await start(history.dataDir, 1)).shows(1);
});

test("a removed DATA_DIR is not created again", async () => {
  const history = await withOneHold();
  rmSync(history.dataDir, { recursive: true });
  history.record();
  assert.equal(await history.ask(), unavailable);
  assert.not(existsSync(history.dataDir));
});

test("a file that the system does not open is kept", async () => {
  const history = await withOneHold();
  history.tick(ticks.idle);
  const lock = `${history.path}-lock`;
  rmSync(lock);
  mkdirSync(lock);
  history.record();
  assert.equal(await history.ask(), unavailable);
  rmSync(lock, { recursive: true });
  history.record();
  await history.shows(3, 1);
});

needing("namespaces", test)("a full disk causes a gap, and the stored records can still be read", async () => {
  const mounted = await mountSmallDisks(1);
  try {
    const [disk] = mounted.disks;
    assert.ok(disk);
    const history = await withOneHold(disk.site.dataDir);
    disk.fill(0);
    history.record();
    await history.shows(1);
    history.tick(ticks.idle);
    await history.shows(1);
    disk.empty();
    history.record();
    await history.shows(3, 1);
    assert.equal(history.actor.inspect(), { batchesDropped: 1, filesReplaced: 0, failing: 0 });
  } finally {
    await mounted.unmount();
  }
});

needing("namespaces", test)("a file that seems damaged is replaced only when the disk is not full", async () => {
  const mounted = await mountSmallDisks(1);
  try {
    const [disk] = mounted.disks;
    assert.ok(disk);
    const history = await withOneHold(disk.site.dataDir);
    history.tick(ticks.idle);
    damages.overwritten?.(history.path);
    disk.fill(0);
    assert.equal(await history.ask(), unavailable);
    assert.is(history.actor.inspect().filesReplaced, 0);
    disk.empty();
    history.record();
    await history.shows(2);
    assert.is(history.actor.inspect().filesReplaced, 1);
  } finally {
    await mounted.unmount();
  }
});

for (const [name, others, bytes, room] of [
  ["has its whole size on an empty disk", 0, 0, 256],
  ["takes half of the room on a small disk", 600, 0, 100],
  ["gains no room by growing", 600, 100, 100],
  ["keeps its size when other files grow", 690, 100, 100],
  ["has no room while disk space is low", 700, 100, 0],
] as const) {
  test(`the history ${name}`, () => {
    const free = 1_000 - others - bytes;
    assert.is(historyRoomOf({ blocks: 1_000, bfree: free, bavail: free, bsize: 1 }, { bytes, bytesMax: 256 }), room);
  });
}

test("the flush of a clean stop returns to the supervisor", async () => {
  const { actor, context } = await start();
  actor.receive({ type: "flush" });
  assert.equal(await context.message("supervisor", "flush"), { type: "flush" });
});

test.run();
