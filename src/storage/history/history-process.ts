// The program that alone maps the history file. LMDB ends its process with a signal if a file is damaged or truncated,
// even while it is open, and that must not end the node. It never creates DATA_DIR, and ends when its pipe closes.

import { closeSync, existsSync, mkdirSync, openSync, rmSync, statSync } from "node:fs";
import { dirname } from "node:path";
import { wallTime } from "../../actors/core/scalars.ts";
import type { Result } from "../../actors/formats/operations.ts";
import { behindGaps, unwrittenGaps } from "../../actors/rules/history-continuity.ts";
import { joinedPage, rankedHoldsOf } from "../../actors/rules/history-pages.ts";
import { MalformedError } from "../../host/codec/errors.ts";
import type { Job, Question, Reply } from "./jobs.ts";
import { PageTokenError } from "./queries.ts";
import { type HistoryStore, openHistoryStore } from "./store.ts";

/** From lmdb.h: MDB_PAGE_NOTFOUND, CORRUPTED, VERSION_MISMATCH, INVALID, CURSOR_FULL, INCOMPATIBLE and PROBLEM. */
const damageCodes: ReadonlySet<unknown> = new Set([-30797, -30796, -30794, -30793, -30787, -30784, -30779]);

const parent = Number(process.argv[2]);
let opened: { readonly store: HistoryStore; readonly inode: number; readonly bytesMax: number } | null = null;

// A terminal or a service manager signals all processes, but a stopping node still has batches to write.
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, () => undefined);

process.on("message", async (job: Job) => {
  // The pipe can still contain a job of a node that was killed, and no longer has the lock of DATA_DIR.
  if (process.ppid !== parent) return;
  process.send?.(await perform(job).catch(failureOf));
});

async function perform(job: Job): Promise<Reply> {
  const { task } = job;
  const store = await storeFor(job);
  if (task.type === "query") return { type: "done", result: answer(store, task) };
  for (const batch of task.batches) store.write(batch);
  if (task.batches.length === 0) store.trim(Date.now());
  return { type: "done", result: null };
}

function answer(store: HistoryStore, { query, lasting }: Question): Result {
  const page =
    query.type === "ranking"
      ? { type: "rankPage" as const, ...store.rank(query, rankedHoldsOf(query, lasting, store.position())) }
      : { type: "historyPage" as const, ...joinedPage(query, lasting, store) };
  const now = wallTime(Math.max(Date.now(), lasting.at));
  const atEnd = [...unwrittenGaps(store.position(), lasting.index, now), ...behindGaps(lasting, query.committed, now)];
  const inPeriod = atEnd.filter(({ since, until }) => since <= query.until && until >= query.since);
  return { ...page, gaps: [...inPeriod, ...page.gaps] };
}

/** Opens the file again if it was deleted or replaced, or may have another size. */
async function storeFor({ path, ageMsMax, bytesMax }: Job): Promise<HistoryStore> {
  const inode = statSync(path, { throwIfNoEntry: false })?.ino;
  if (opened !== null && opened.inode === inode && opened.bytesMax === bytesMax) return opened.store;
  await opened?.store.close();
  if (!existsSync(dirname(path))) mkdirSync(dirname(path));
  if (inode === undefined) rmSync(`${path}-lock`, { force: true });
  // lmdb can crash when it fails to open a file, and a missing right would then look like damage.
  for (const file of [path, `${path}-lock`]) closeSync(openSync(file, "a+"));
  opened = { store: openHistoryStore(path, { ageMsMax, bytesMax }), inode: statSync(path).ino, bytesMax };
  return opened.store;
}

function failureOf(error: NodeJS.ErrnoException): Reply {
  if (error instanceof PageTokenError) return { type: "done", result: { type: "invalidPageToken" } };
  const isDamage = error instanceof MalformedError || damageCodes.has(error.code);
  return { type: isDamage ? "damaged" : "failed", reason: error.message };
}
