// The data directory and the backup of each release stay usable as they are. They contain locks of every mode,
// lock-delays and waiting requests, once in the snapshot and once in the log after it.

import { rmSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { compatibleReleases, isSince } from "../../../tools/releases.ts";
import { at } from "../../support/nodes/cluster.ts";
import { until } from "../../support/patience.ts";
import { suite } from "../../support/suite.ts";
import {
  acquire,
  assertHas,
  type Contents,
  checkBehaviour,
  checkContents,
  expectationOf,
  type Http,
  lockmgr,
  lockPath,
  restore,
  unpack,
  withNode,
  withoutWaiters,
} from "./fixtures.ts";
import { checkForeignTickets, checkOpenTickets, checkSpentTickets, type Tickets } from "./tickets.ts";

const test = suite("released/data/directories");

/** What a directory of level 3 has in addition. A restore drops the waiters and outcomes that these depend on. */
interface Level3 {
  readonly usage: readonly object[];
  readonly elections: readonly string[];
  readonly outcomes: readonly {
    readonly as: string;
    readonly path: string;
    readonly request: object;
    readonly response: object;
  }[];
  readonly semaphores: readonly {
    readonly lock: string;
    readonly releases: readonly {
      readonly as: string;
      readonly lease_id: number;
      readonly token: number;
      readonly holders_then: readonly string[];
    }[];
  }[];
  readonly nested: readonly { readonly as: string; readonly lock: string; readonly lease_id: number }[];
}

async function checkUsageAndElections(http: Http, { usage, elections }: Level3): Promise<void> {
  assertHas(await http("/v1/usage"), { body: { principals: usage } }, "usage");
  const { queues } = (await http("/v1/queues?limit=100")).body as { queues: { lock: string; election?: boolean }[] };
  assert.equal(queues.flatMap(({ lock, election }) => (election ? [lock] : [])).sort(), elections.toSorted());
}

async function checkOutcomes(http: Http, outcomes: Level3["outcomes"]): Promise<void> {
  for (const { as, path, request, response } of outcomes) {
    assertHas(await http(path, request, as), { status: 200, body: response }, `retry of ${path}`);
  }
}

async function checkStoredRequests(http: Http, { outcomes, semaphores, nested }: Level3): Promise<void> {
  await checkOutcomes(http, outcomes);
  // The waiter has a lower limit than the holders, so it is granted only when it fits that limit.
  for (const { lock, releases } of semaphores) {
    for (const { as, lease_id, token, holders_then } of releases) {
      assertHas(
        await http(`${lockPath(lock)}:release`, { lease_id, token }, as),
        { status: 200 },
        `release of ${lock}`,
      );
      const holders = holders_then.map((owner) => ({ owner }));
      assertHas(await http(lockPath(lock)), { body: { lock: { holders } } }, `${lock} after a release`);
    }
  }
  // This wait closes a cycle only if the stored waiter is still nested in the holder of the lock.
  for (const { as, lock, lease_id } of nested) {
    const waited = await acquire(http, lock, { lease_id, wait_ms: 10_000 }, as);
    assertHas(waited, { body: { reason: "deadlock" } }, `wait for ${lock}`);
  }
}

/** What level 4 adds: requests from before the access file, changed ttls, and contexts beside each other. */
interface Level4 {
  readonly aliases: Contents["retries"];
  readonly ttls: readonly {
    readonly as: string;
    readonly lease_id: number;
    readonly ttl_ms: number;
    readonly earlier?: object;
  }[];
  readonly beside: readonly {
    readonly as: string;
    readonly lock: string;
    readonly lease_id: number;
    readonly token: number;
    readonly context_then: unknown;
  }[];
}

async function checkRetries(http: Http, retries: Contents["retries"]): Promise<void> {
  for (const { as, lock, request, token } of retries) {
    assertHas(await acquire(http, lock, request, as), { body: { granted: { token } } }, `retry for ${lock}`);
  }
}

async function checkLevel4(http: Http, { aliases, ttls, beside }: Level4): Promise<void> {
  await checkRetries(http, aliases);
  for (const { as, lease_id, ttl_ms, earlier } of ttls) {
    const path = `/v1/leases/${lease_id}`;
    if (earlier) assertHas(await http(`${path}:setTtl`, earlier, as), { body: { ttl_ms } }, `late retry for ${path}`);
    assertHas(await http(`${path}:renew`, {}, as), { body: { ttl_ms } }, path);
  }
  for (const { as, lock, lease_id, token, context_then } of beside) {
    assertHas(await http(`${lockPath(lock)}:release`, { lease_id, token }, as), { status: 200 }, `release of ${lock}`);
    const holders = [{ lease_id, context: context_then }];
    assertHas(await http(lockPath(lock)), { body: { lock: { holders } } }, `${lock} after a release`);
  }
}

/** What level 5 adds: the file of the history, and how long each holder has waited. */
interface Level5 {
  readonly history: readonly { readonly path: string; readonly response: { readonly locks?: readonly Ranked[] } }[];
  readonly flood: { readonly path: string; readonly records: number; readonly counted: number };
  readonly waited: readonly { readonly lock: string; readonly waited_ms: number }[];
}

interface Ranked {
  readonly lock: string;
  readonly waited_ms: number;
  readonly refusals: number;
  readonly losses: number;
}

interface Listed {
  readonly lock: string;
  readonly owner: string;
  readonly ended_at_ms?: number;
  readonly attempts?: object;
}

/** Before 63f6fafe, a ranking had only the sums of the file. The lock table adds the waits of its holders. */
async function checkRanking(http: Http, path: string, stored: readonly Ranked[], { waited }: Level5): Promise<void> {
  const sums = new Map(stored.map((each) => [each.lock, each]));
  for (const { lock, waited_ms } of waited) {
    const sum = sums.get(lock) ?? { lock, waited_ms: 0, refusals: 0, losses: 0 };
    sums.set(lock, { ...sum, waited_ms: sum.waited_ms + waited_ms });
  }
  const locks = [...sums.values()].sort((one, other) => other.waited_ms - one.waited_ms);
  assertHas(await http(path), { body: { locks } }, path);
}

/** A list is the one that its release gave. `with_waits` adds the waiters of the lock table. */
async function checkList(http: Http, path: string, expected: object, { locks }: Contents): Promise<void> {
  assertHas(await http(path), { body: expected }, path);
  const page = (await http(`${path}&with_waits=true`)).body as { records: Listed[] };
  const waits = ({ attempts, ended_at_ms }: Listed): boolean => attempts !== undefined && ended_at_ms === undefined;
  assertHas({ ...page, records: page.records.filter((record) => !waits(record)) }, expected, path);
  const prefix = new URLSearchParams(path.split("?")[1]).get("prefix");
  const selected = locks.filter(({ name }) => prefix !== null && name.startsWith(prefix));
  assert.equal(
    page.records
      .filter(waits)
      .map(({ lock, owner }) => `${lock} ${owner}`)
      .sort(),
    selected.flatMap(({ name, waiters }) => waiters.map(({ owner }) => `${name} ${owner}`)).sort(),
  );
}

/** The log lacks the entries of the older records, so only the file can have them. */
async function checkHistory(http: Http, level5: Level5, contents: Contents, release: string): Promise<void> {
  const { history, flood } = level5;
  for (const { path, response } of history) {
    if (response.locks === undefined) await checkList(http, path, response, contents);
    else if (isSince("63f6fafe", release)) assertHas(await http(path), { body: response }, path);
    else await checkRanking(http, path, response.locks, level5);
  }
  const { records, gaps } = (await http(flood.path)).body as { records: object[]; gaps: { holds?: number }[] };
  const counted = gaps.reduce((sum, { holds = 0 }) => sum + holds, 0);
  assert.equal({ path: flood.path, records: records.length, counted }, flood);
}

/** That time is stored with the lock, so a backup has it too. */
async function checkWaited(http: Http, { waited }: Level5): Promise<void> {
  for (const record of waited) {
    const { body } = await http(`/v1/history?lock=${encodeURIComponent(record.lock)}`);
    assertHas((body as { records: object[] }).records[0], record, `holder of ${record.lock}`);
  }
}

/** What a directory of level 6 has in addition: tickets, and in its history the results of runs and the outages. */
interface Level6 extends Tickets {
  readonly ticket_retries: Level3["outcomes"];
  readonly runs: readonly { readonly lock: string; readonly exit_code?: number; readonly signal?: string }[];
  readonly outages: { readonly path: string; readonly presence: object };
  readonly stopped_at_ms: number;
}

async function checkRunsAndOutages(http: Http, { runs, outages, stopped_at_ms }: Level6): Promise<void> {
  for (const { lock, exit_code, signal } of runs) {
    const { body } = await http(`/v1/history?lock=${encodeURIComponent(lock)}`);
    assertHas((body as { records: object[] }).records[0], { hold: { exit_code, signal } }, `the run of ${lock}`);
  }
  assertHas(await http(outages.path), { body: { presence: outages.presence } }, "outages");
  await until("the time since the stop of the released node counts as an absence", async () => {
    const { body } = await http("/v1/history?lock=none");
    const { absences } = (body as { presence: { absences: { since_ms: number; until_ms: number }[] } }).presence;
    const hasBegunAtStop = (sinceMs: number) => Math.abs(sinceMs - stopped_at_ms) < 30_000;
    return absences.some(({ since_ms, until_ms }) => hasBegunAtStop(since_ms) && until_ms > stopped_at_ms);
  });
}

/** What a directory of level 7 has in addition: typed results, marks of detached locks, and revoked tokens. */
interface Level7 {
  readonly results: readonly { readonly lock: string; readonly holds: readonly object[] }[];
  readonly result_retry: Omit<Level3["outcomes"][number], "response">;
  readonly detached: readonly string[];
  readonly access: { readonly principals: object };
  readonly revoked: {
    readonly principals: readonly string[];
    readonly warned: readonly string[];
    /** The principals that the access file has lost. */
    readonly dropped: object;
  };
}

/** A hold must have exactly its result, so that a missing result does not become one either. */
async function checkResults(http: Http, results: Level7["results"]): Promise<void> {
  const fields = ["exit_code", "signal", "returned", "error_type", "hand_over"];
  for (const { lock, holds } of results) {
    const { body } = await http(`/v1/history?lock=${encodeURIComponent(lock)}`);
    const found = (body as { records: { hold?: object }[] }).records.flatMap(({ hold }) => hold ?? []);
    assert.equal(JSON.parse(JSON.stringify(found, fields)), holds, lock);
  }
}

async function checkDetached(http: Http, { detached }: Level7): Promise<void> {
  const { body } = await http("/v1/locks?page_size=1000");
  const { locks } = body as { locks: { name: string; holders: { detached?: true }[] }[] };
  const marked = locks.filter(({ holders }) => holders.some((holder) => holder.detached)).map(({ name }) => name);
  assert.equal(marked, detached);
}

async function returnedTokensWarning(http: Http): Promise<string> {
  const { body } = await http("/v1/cluster");
  const { warnings } = (body as { health: { warnings: { kind: string; message: string }[] } }).health;
  return warnings.find(({ kind }) => kind === "token-returned")?.message ?? "";
}

async function checkReturnedTokens(http: Http, { revoked }: Level7, expected: readonly string[]): Promise<void> {
  const words: readonly string[] = (await returnedTokensWarning(http)).match(/\w+/g) ?? [];
  assert.equal(revoked.principals.filter((name) => words.includes(name)).sort(), expected.toSorted());
}

/** What 0.6.0 stores in addition, at the same level: short steps of a minimum hold, and when a token has returned. */
interface Times {
  readonly countdown: { readonly lock: string; readonly ms_min: number; readonly ms_max: number };
  readonly revoked: { readonly returned_at: string };
}

/** The time that had passed before the stop counts, and the time since the stop does not. */
async function checkCountdown(http: Http, { countdown }: Times, startedAt: number): Promise<void> {
  const { body } = await http(lockPath(countdown.lock));
  const { remaining_ms } = at((body as { lock: { delays: { remaining_ms: number }[] } }).lock.delays, 0);
  const leastMs = countdown.ms_min - (performance.now() - startedAt);
  assert.ok(remaining_ms >= leastMs && remaining_ms <= countdown.ms_max, `${remaining_ms} ms remain`);
}

// A fixture needs no build of its release, so all are opened in every run.
for (const name of compatibleReleases) {
  const fixture = `data-${name}`;
  const contents = expectationOf<Contents>(fixture);
  const level3 = name === "9e4d005c" ? null : expectationOf<Level3>(fixture);
  const level4 = isSince("cfb76f88", name) ? expectationOf<Level4>(fixture) : null;
  const level5 = isSince("05462bb5", name) ? expectationOf<Level5>(fixture) : null;
  const level6 = isSince("c571f2e0", name) ? expectationOf<Level6>(fixture) : null;
  const level7 = isSince("3bb8e2fe", name) ? expectationOf<Level7>(fixture) : null;
  const times = isSince("3c98feea", name) ? expectationOf<Times>(fixture) : null;

  async function checkBackup(directory: string, file: string): Promise<void> {
    const check = async (http: Http) => {
      await checkContents(http, withoutWaiters(contents));
      if (level5 !== null) await checkWaited(http, level5);
      if (level6 !== null) await checkForeignTickets(http, level6);
      await checkBehaviour(http, withoutWaiters(contents));
    };
    await withNode(await restore(directory, file), check, contents);
  }

  test(`a node has everything in the directory of ${name}, also after a second start`, async () => {
    const dataDir = join(unpack(fixture), "data");
    const look = async (http: Http) => {
      await checkContents(http, contents);
      if (level3 !== null) await checkUsageAndElections(http, level3);
      if (level5 !== null) await checkHistory(http, level5, contents, name);
      if (level6 !== null) await checkRunsAndOutages(http, level6);
      if (level7 !== null) await Promise.all([checkResults(http, level7.results), checkDetached(http, level7)]);
    };
    const use = async (http: Http) => {
      await look(http);
      await checkBehaviour(http, contents);
      if (level4 !== null) await checkLevel4(http, level4);
      if (level3 !== null) await checkStoredRequests(http, level3);
    };
    await withNode(dataDir, look, contents);
    await withNode(dataDir, use, contents);
  });

  if (level4 !== null) {
    test(`without the access file, the retries of principals find their grants of ${name}`, () =>
      withNode(join(unpack(fixture), "data"), (http) => checkRetries(http, contents.retries)));
  }

  if (level6 !== null) {
    test(`each ticket of ${name} works exactly once, also after a restart, and no spent one works`, async () => {
      const dataDir = join(unpack(fixture), "data");
      const use = async (http: Http) => {
        await checkSpentTickets(http, level6.spent, "late");
        await checkOutcomes(http, level6.ticket_retries);
        await checkOpenTickets(http, level6);
      };
      await withNode(dataDir, use, contents);
      const all = [...level6.spent, ...level6.tickets];
      await withNode(dataDir, (http) => checkSpentTickets(http, all, "after a restart"), contents);
    });
  }

  if (level7 !== null) {
    test(`without the file of the history, the log of ${name} gives its results again, also to a retry`, async () => {
      const dataDir = join(unpack(fixture), "data");
      rmSync(join(dataDir, "history"), { recursive: true });
      const logged = level7.results.filter(({ lock }) => lock.startsWith("log/"));
      const check = async (http: Http) => {
        await checkOutcomes(http, [{ ...level7.result_retry, response: { how: "released", result_recorded: true } }]);
        await checkResults(http, logged);
      };
      await withNode(dataDir, check, contents);
    });

    test(`a node knows which tokens that ${name} has revoked have returned, or return later`, async () => {
      const dataDir = join(unpack(fixture), "data");
      const { warned, dropped } = level7.revoked;
      await withNode(dataDir, (http) => checkReturnedTokens(http, level7, warned), contents);
      const rolledBack = { ...contents, access: { principals: { ...level7.access.principals, ...dropped } } };
      const all = [...warned, ...Object.keys(dropped)];
      await withNode(dataDir, (http) => checkReturnedTokens(http, level7, all), rolledBack);
    });
  }

  if (times !== null) {
    test(`a minimum hold of ${name} continues where its log ends, and a returned token keeps its time`, async () => {
      const startedAt = performance.now();
      const check = async (http: Http) => {
        await checkCountdown(http, times, startedAt);
        assert.match(await returnedTokensWarning(http), times.revoked.returned_at);
      };
      await withNode(join(unpack(fixture), "data"), check, contents);
    });
  }

  test(`snapshot save --data-dir reads the directory of ${name}, and its backup restores`, async () => {
    const directory = unpack(fixture);
    const { code, stderr } = await lockmgr(directory, "snapshot", "save", "saved.backup", "--data-dir", "data");
    assert.is(code, 0, stderr);
    await checkBackup(directory, "saved.backup");
  });

  test(`the backup of ${name} restores`, () => checkBackup(unpack(fixture), "locks.backup"));
}

test.run();
