// The clients of all languages use one cluster at the same time. They transfer money between accounts and take turns as
// the leader of an election, while nodes are killed. This process is the resource: it has the accounts, and checks the
// tokens. The work is counted and not timed, and no lease can expire.

import assert from "node:assert/strict";
import { randomInt } from "node:crypto";
import type { Leader } from "../../../src/client/index.ts";
import { at, type Cluster, leaderOf, others, withCluster } from "../../support/nodes/cluster.ts";
import { patienceMs } from "../../support/patience.ts";
import { type Driver, startDriver } from "./driver.ts";
import { expect, patient, type Reader, startCampaign, startReader, startRequest } from "./scenario.ts";

interface Member {
  readonly language: string;
  readonly driver: Driver;
}

interface Account {
  readonly name: string;
  balance: number;
  /** That of the last transfer. */
  token: number;
  isInUse: boolean;
}

interface Election {
  /** The owner, token and value of each leader so far. */
  readonly history: (readonly [string, number, string])[];
  hasLeader: boolean;
}

const accountCount = 5;
const openingBalance = 100;
/** For each language in each round. */
const work = { tellers: 2, transfers: 12, audits: 3, terms: 3 };
const electionName = "leader";
const lastValue = "last";

async function repeat(times: number, step: (index: number) => Promise<void>): Promise<void> {
  for (let index = 0; index < times; index++) await step(index);
}

/** `halfway` runs while the money has left one account, and has not reached the other. */
async function transfer({ driver }: Member, accounts: readonly Account[], halfway: () => Promise<void>): Promise<void> {
  const first = randomInt(accountCount);
  const from = at(accounts, first);
  const to = at(accounts, (first + randomInt(1, accountCount)) % accountCount);
  const lock = startRequest(driver, { names: [from.name, to.name] });
  const token = await lock.token();
  for (const account of [from, to]) {
    assert.ok(!account.isInUse, `${account.name} has two holders`);
    assert.ok(token > account.token, `${account.name} got token ${token} after ${account.token}`);
    Object.assign(account, { token, isInUse: true });
  }
  const amount = randomInt(from.balance + 1);
  const credited = to.balance + amount;
  from.balance -= amount;
  await halfway();
  await expect(driver.send({ op: "verify", name: to.name, token }).response, { current: true });
  to.balance = credited;
  for (const account of [from, to]) account.isInUse = false;
  await expect(lock.unlock());
}

async function audit({ driver }: Member, accounts: readonly Account[]): Promise<void> {
  const lock = startRequest(driver, { names: accounts.map(({ name }) => ({ name, shared: true })) });
  await lock.token();
  assert.ok(!accounts.some(({ isInUse }) => isInUse), "a transfer runs during an audit");
  assert.equal(
    accounts.reduce((sum, { balance }) => sum + balance, 0),
    accountCount * openingBalance,
  );
  await expect(lock.unlock());
}

/** Leads once, and proclaims `value` after `during`. */
async function lead(member: Member, election: Election, value: string, during: () => Promise<unknown>): Promise<void> {
  const { language, driver } = member;
  const leader = startCampaign(driver, { name: electionName, value: "elected" });
  const token = await leader.token();
  assert.ok(!election.hasLeader, `${language} leads at the same time as another client`);
  assert.ok(token > (election.history.at(-1)?.[1] ?? 0), `token ${token} is not the highest`);
  election.hasLeader = true;
  election.history.push([language, token, "elected"], [language, token, value]);
  await during();
  await expect(leader.proclaim(value));
  await expect(leader.state(), { held: true });
  election.hasLeader = false;
  await expect(leader.resign());
}

async function follow(observer: Reader): Promise<(Leader | null)[]> {
  const leaders: (Leader | null)[] = [];
  while (leaders.at(-1)?.value !== lastValue) leaders.push(await observer.leader());
  return leaders;
}

/** The node is killed in the middle of a transfer. Until then the first leader stays, so the others are candidates. */
async function runRound(
  members: readonly Member[],
  accounts: readonly Account[],
  election: Election,
  kill: () => Promise<unknown>,
): Promise<void> {
  let onKilled: (value: unknown) => void;
  const killed = new Promise((resolve) => {
    onKilled = resolve;
  });
  let transfers = 0;
  const halfway = async () => {
    if (++transfers === members.length * work.transfers) onKilled(await kill());
  };
  await Promise.all(
    members.flatMap((member) => [
      ...Array.from({ length: work.tellers }, () => repeat(work.transfers, () => transfer(member, accounts, halfway))),
      repeat(work.audits, () => audit(member, accounts)),
      repeat(work.terms, (term) => lead(member, election, `term ${term}`, () => killed)),
    ]),
  );
}

async function run(cluster: Cluster, members: readonly Member[], onProgress: () => void): Promise<void> {
  const accounts = Array.from({ length: accountCount }, (_, index) => ({
    name: `accounts/${index}`,
    balance: openingBalance,
    token: 0,
    isInUse: false,
  }));
  const election: Election = { history: [], hasLeader: false };
  const endpoints = cluster.sites.map(({ grpc }) => grpc).join(",");
  const observers = await Promise.all(
    members.map(async ({ language, driver }) => {
      await expect(driver.send({ op: "connect", endpoints, owner: language, ...patient }).response);
      const observer = startReader(driver, { op: "observe", name: electionName });
      assert.equal(await observer.leader(), null);
      return observer;
    }),
  );
  const runRounds = async () => {
    // Each node is killed once, so each client loses its connection. The leader goes whenever it is still due.
    const due = new Set(others(cluster));
    while (due.size > 0) {
      const leader = await leaderOf(cluster);
      const victim = due.has(leader) ? leader : at([...due], 0);
      due.delete(victim);
      onProgress();
      await runRound(members, accounts, election, () => cluster.kill(victim));
      if (due.size > 0) await cluster.restart(victim);
    }
    await audit(at(members, 0), accounts);
    await lead(at(members, 0), election, lastValue, async () => undefined);
  };
  const [views] = await Promise.all([Promise.all(observers.map(follow)), runRounds()]);
  for (const [index, view] of views.entries()) {
    const message = `the observer in ${at(members, index).language} has seen ${JSON.stringify(view)}`;
    const leaders = view.flatMap((leader) => (leader === null ? [] : [[leader.owner, leader.token, leader.value]]));
    assert.deepEqual(leaders, election.history, message);
    assert.deepEqual(view, at(views, 0), message);
  }
}

/** `commands` has the driver of each language. */
export async function runTogether(commands: ReadonlyMap<string, readonly string[]>): Promise<void> {
  await withCluster({ size: 3 }, async (cluster) => {
    let reject: (error: Error) => void;
    const failure = new Promise<never>((_, fail) => {
      reject = fail;
    });
    const members = [...commands].map(([language, command]) => ({
      language,
      driver: startDriver(command, (error) => reject(new Error(`${language}: ${error.message}`))),
    }));
    const timer = setTimeout(() => reject(new Error("timed out waiting for the clients")), 2 * patienceMs);
    try {
      await Promise.race([run(cluster, members, () => timer.refresh()), failure]);
    } catch (error) {
      throw new Error([(error as Error).stack, ...members.map(({ driver }) => driver.stderr())].join("\n"));
    } finally {
      clearTimeout(timer);
      await Promise.all(members.map(({ driver }) => driver.kill()));
    }
  });
}
