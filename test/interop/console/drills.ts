// Stages incidents with real programs, which keep their default owners and task names, and checks in a browser which
// client the console blames. Each drill has its own node.

import { deepEqual, doesNotMatch, equal, match, ok } from "node:assert/strict";
import { setTimeout as pause } from "node:timers/promises";
import type { Locator, Page } from "playwright-core";
import { notableMsMin } from "../../../src/console/model/blockers.ts";
import type { Holder, Queue } from "../../../src/console/model/responses.ts";
import { at, withCluster } from "../../support/nodes/cluster.ts";
import { until } from "../../support/patience.ts";
import type { Report } from "../../support/report.ts";
import { despiteStalls } from "../../support/stalls.ts";
import { languages } from "../clients/languages.ts";
import {
  accessibilityProblems,
  button,
  confirm,
  expectClearArrows,
  launchBrowser,
  panel,
  type Tab,
  untilRows,
  untilShown,
  withTab,
} from "./browser.ts";
import { acquire, enqueue, openLease, pathOf } from "./requests.ts";
import { type Language, type Program, type Stage, withStage } from "./stage.ts";

type Scene = Stage & Tab;
type Drills = Readonly<Record<string, (scene: Scene) => Promise<void>>>;

/** Runs the drills whose name contains `word`. */
export async function runDrills(report: Report, word: string): Promise<void> {
  const all = Object.entries({ ...health, ...table, ...chains, ...timeouts, ...oldHolds, ...tasks, ...actions });
  const chosen = all.filter(([name]) => name.includes(word));
  if (chosen.length === 0) throw new Error(`no drill contains "${word}"`);
  const browser = await launchBrowser();
  if (typeof browser === "string") return report.skip("drills: all rules", browser);
  try {
    for (const [name, drill] of chosen) {
      await report.rule(`drills: ${name}`, () =>
        withCluster({ size: 1 }, ({ sites }) =>
          withStage(sites, (stage) =>
            withTab({ browser, http: at(sites, 0).http }, (tab) => drill({ ...stage, ...tab })),
          ),
        ),
      );
    }
  } finally {
    await browser.close();
  }
}

const holderOf = async ({ call }: Stage, lock: string): Promise<Holder> => (await call(pathOf(lock))).lock.holders[0];
const cardsOf = (page: Page): Locator => page.locator(".blockers article");
const rowOf = (page: Page, lock: string): Locator =>
  panel(page, "Queues").locator("tr", { has: page.locator("td:first-child").getByText(lock, { exact: true }) });
const tileOf = (page: Page, title: string): Locator => page.locator(".tiles > div", { hasText: title });

/** After this, the first look at the console is final. */
const untilAllStalled = ({ call }: Pick<Stage, "call">): Promise<void> =>
  until("all queues have stalled", async () => {
    const queues: Queue[] = (await call("queues")).queues;
    return queues.length > 0 && queues.every(({ no_progress_ms }) => no_progress_ms >= notableMsMin);
  });

/** Waits until the overview has a row for the lock, which names its holder, and what blocks it. */
async function untilRow(scene: Scene, lock: string, blockedBy: string | RegExp = /^its holders?$/): Promise<void> {
  const owner = (await holderOf(scene, lock))?.owner ?? "none";
  await scene.visit("overview");
  const row = rowOf(scene.page, lock).filter({ has: scene.page.locator("td:nth-child(2)", { hasText: owner }) });
  await row.locator("td:last-child", { hasText: blockedBy }).waitFor();
}

/** The text of the elements that are red, or have a red border or background. A chart's legend reports no problem. */
const redTexts = (page: Page): Promise<string[]> =>
  page.evaluate(`[...document.querySelectorAll("main *:not(.chart *, .legend *, button, marker, marker *)")]
  .filter((each) => {
    const { color, borderLeftColor, backgroundColor } = getComputedStyle(each);
    return [color, borderLeftColor, backgroundColor].some((value) => /^rgb\\((185, 35, 46|253, 235, 236)/.test(value));
  }).map((each) => each.textContent)`);

/** Checks all cards, in order. Each is given as a lock of its client, and what that client blocks. */
async function expectCards(scene: Scene, ...expected: (readonly [lock: string, blocks: string])[]): Promise<void> {
  const { page, visit } = scene;
  await untilAllStalled(scene);
  await visit("waits");
  await untilShown(page, "Its lease expires");
  const shown = (await cardsOf(page).locator("h2").all()).map(async (heading) => [
    await heading.textContent(),
    await heading.getByRole("link").getAttribute("href"),
  ]);
  // Runs on one host have the same owner, so only the lease in the link identifies a client.
  const wanted = expected.map(async ([lock, blocks]) => {
    const { owner, lease_id } = await holderOf(scene, lock);
    return [`${owner} blocks ${blocks}`, `#/client?lease=${lease_id}`];
  });
  deepEqual(await Promise.all(shown), await Promise.all(wanted));
}

/** Repeats each of the steps while `use` runs. */
async function meanwhile(steps: readonly (() => Promise<void>)[], use: () => Promise<void>): Promise<void> {
  let isDone = false;
  const repeat = async (step: () => Promise<void>): Promise<void> => {
    while (!isDone) await step();
  };
  const finish = (): void => {
    isDone = true;
  };
  await Promise.all([...steps.map(repeat), use().finally(finish)]);
}

async function takeTurn(program: Program, lock: string, options: { limit?: number } = {}): Promise<void> {
  const id = await program.hold(lock, options);
  await pause(100);
  await program.execute({ op: "unlock", lock: id });
}

const health: Drills = {
  "a healthy system shows no card: a busy lock, candidates, standbys and a long job": async (scene) => {
    const { page, visit, start, run, call, untilHeld, untilQueued } = scene;
    const [one, other] = [await start(), await start()];
    // Each leads one election, and stands by for the other.
    await one.execute({ op: "campaign", name: "east" });
    await other.execute({ op: "campaign", name: "west" });
    one.send({ op: "campaign", name: "west" });
    other.send({ op: "campaign", name: "east" });
    await one.hold("job/step", { inside: await one.hold("job") });
    for (const [lock, flags] of Object.entries({ worker: ["--standby"], "plain-worker": [] })) {
      run([lock], { flags });
      await untilHeld(lock);
      run([lock], { flags: ["--standby"] });
    }
    for (const lock of ["east", "west", "worker", "plain-worker"]) await untilQueued(lock, 1);
    const look = async (): Promise<void> => {
      await visit("overview");
      await tileOf(page, "Queues")
        .getByText(/^[01]$/)
        .waitFor();
      deepEqual(
        (await panel(page, "Queues").locator("td:first-child").allTextContents()).filter((lock) => lock !== "busy"),
        [],
      );
      await visit("waits");
      await untilShown(page, "leads an election");
      equal(await page.locator(".graph li", { hasText: "leads an election" }).count(), 4);
      equal(await page.locator(".blockers").count(), 0);
    };
    const workers = [one, other, one, other];
    await meanwhile(
      workers.map((program) => () => takeTurn(program, "busy")),
      async () => {
        await until("the candidates have waited long", async () => {
          const queues: Queue[] = (await call("queues")).queues;
          return queues.every(({ lock, no_progress_ms }) => lock === "busy" || no_progress_ms >= notableMsMin);
        });
        await despiteStalls("a busy lock has no card", look);
      },
    );
  },
  "a healthy night has nothing red, and hides no hung holder": async (scene) => {
    const { page, visit, start, run, untilHeld } = scene;
    const jobs = ["reports/turn", "shop/schema", "search/turn"];
    for (const lock of jobs) {
      run([lock]);
      await untilHeld(lock);
      run([lock]);
      await scene.untilQueued(lock, 1);
    }
    await untilAllStalled(scene);
    await visit("waits");
    await untilShown(page, "Its lease expires");
    equal(await cardsOf(page).count(), jobs.length);
    deepEqual(await redTexts(page), []);
    await visit("overview");
    await untilRows(page, "Queues", jobs);
    deepEqual(await redTexts(page), []);
    equal(await button(page, "Release by force").count(), 0);
    await (await start()).hold("account/1");
    await (await start()).waitFor("account/1");
    await untilRow(scene, "account/1");
  },
};

const table: Drills = {
  "the table has the oldest and the longest of 120 queues, and leads to all others": async ({ page, visit, call }) => {
    const locks = Array.from({ length: 120 }, (_, index) => `job/${100 + index}`);
    const waiter = await openLease(call, "waiter");
    for (const lock of locks) {
      await acquire(call, lock, await openLease(call, `holder of ${lock}`));
      await enqueue(call, lock, waiter);
    }
    for (const lock of locks.slice(-5)) await enqueue(call, lock, await openLease(call, "second waiter"));
    await untilAllStalled({ call });
    await visit("overview");
    await untilRows(page, "Queues", [...locks.slice(0, 5), ...locks.slice(-5)]);
    await untilShown(page, "110 more queues.");
    await page.getByRole("link", { name: "All queues" }).click();
    await untilRows(page, "In use", [...locks.slice(-5), ...locks.slice(0, 45)]);
    await button(page, "Next").click();
    await untilRows(page, "In use", locks.slice(45, 95));
    await visit("overview");
    await page.getByRole("link", { name: "All blockers" }).click();
    for (let first = 0; first < locks.length; first += 10) {
      if (first > 0) await button(page, "Next").click();
      const wanted = locks.slice(first, first + 10).map((lock) => `holder of ${lock}`);
      await until(`the cards begin with ${wanted[0]}`, async () => {
        return (await cardsOf(page).locator("h2 a").allTextContents()).join() === wanted.join();
      });
    }
    ok(await button(page, "Next").isDisabled());
  },
  "the rows of the table stay in place under the pointer": async ({ page, visit, call }) => {
    const [holder, waiter] = [await openLease(call, "holder"), await openLease(call, "waiter")];
    for (const lock of ["c", "b", "a"]) await acquire(call, lock, holder);
    for (const lock of ["a", "b"]) await enqueue(call, lock, waiter);
    await enqueue(call, "b", await openLease(call, "second waiter"));
    await visit("overview");
    await untilRows(page, "Queues", ["b", "a"]);
    await rowOf(page, "a").hover();
    const place = await rowOf(page, "a").locator("td").nth(2).boundingBox();
    await call(`${pathOf("b")}:forceRelease`, { reason: "test" });
    await call(`${pathOf("b")}:forceRelease`, { reason: "test" });
    for (const owner of ["x", "y"]) await enqueue(call, "c", await openLease(call, owner));
    await rowOf(page, "b").getByText("no longer listed").waitFor();
    await rowOf(page, "c").getByRole("cell", { name: "2", exact: true }).waitFor();
    await untilRows(page, "Queues", ["b", "a", "c"]);
    deepEqual(await rowOf(page, "a").locator("td").nth(2).boundingBox(), place);
    await page.mouse.move(0, 0);
    await untilRows(page, "Queues", ["c", "a"]);
  },
  "no arrow passes behind a box, although requests wait for several holders": async (scene) => {
    const [one, other, nested, jobs] = [
      await scene.start(),
      await scene.start(),
      await scene.start(),
      await scene.start(),
    ];
    for (const holder of [one, other]) await holder.hold("exports", { limit: 2 });
    await nested.waitFor("exports", { limit: 2, inside: await nested.hold("ledger") });
    for (const _ of [1, 2, 3]) await jobs.waitFor("exports", { limit: 2 });
    await other.hold("mail");
    await jobs.waitFor("ledger", { names: ["ledger", "mail"] });
    await scene.visit("waits");
    await scene.page.locator(".graph li").first().waitFor();
    await expectClearArrows(scene.page);
  },
};

/** Two clients wait for ledger, whose holder waits for invoices. Only the holder of invoices is to blame. */
async function expectChain(scene: Scene, clients: number): Promise<void> {
  const { page, start, untilQueued } = scene;
  await untilQueued("invoices", 1);
  for (const _ of [1, 2]) await (await start()).waitFor("ledger");
  await expectCards(scene, ["invoices", `${clients} clients · 3 waiting requests`]);
  await page.locator(".graph li.root").waitFor();
  const lines = await page.locator(".graph li .muted").allTextContents();
  deepEqual(
    lines.map((line) => line.replace(/ ?, blocked by .*/, "")),
    [`blocks ${clients} clients`, "wants invoices", "wants ledger", "wants ledger"],
  );
  await untilRow(scene, "ledger", `${(await holderOf(scene, "invoices")).owner} via invoices`);
}

const nestedIn = (language: Language) => async (scene: Scene) => {
  const [stuck, victim] = [await scene.start(language), await scene.start(language)];
  await stuck.hold("invoices");
  await victim.waitFor("invoices", { inside: await victim.hold("ledger") });
  match((await holderOf(scene, "invoices")).owner, RegExp(`/${stuck.pid}$`));
  await expectChain(scene, 3);
};

const chains: Drills = {
  ...Object.fromEntries(
    (Object.keys(languages) as Language[]).map((language) => [
      `a client that waits in a nested block is not blamed: ${language}`,
      nestedIn(language),
    ]),
  ),
  "a client that waits in a nested block is not blamed: lockmgr run": async (scene) => {
    scene.run(["invoices"]);
    await scene.untilHeld("invoices");
    scene.run(["ledger", "invoices"]);
    await expectChain(scene, 4);
  },
  "after two plain acquires, the card says what else its client waits for": async (scene) => {
    const [stuck, victim, other] = [await scene.start(), await scene.start(), await scene.start()];
    await stuck.hold("invoices");
    const ledger = await victim.hold("ledger", { isPlain: true });
    for (const _ of [1, 2]) await other.waitFor("ledger");
    await victim.waitFor("invoices", { isPlain: true, after: ledger });
    await expectCards(scene, ["invoices", "1 client · 1 waiting request"], ["ledger", "1 client · 2 waiting requests"]);
    const [ofStuck = "", ofVictim = ""] = await cardsOf(scene.page).allTextContents();
    ok(ofVictim.includes(`also waits for invoices, held by ${(await holderOf(scene, "invoices")).owner}.`), ofVictim);
    doesNotMatch(ofStuck, /also waits/);
    deepEqual(await accessibilityProblems(scene.page), []);
    await untilRow(scene, "ledger", `perhaps ${(await holderOf(scene, "invoices")).owner} via invoices`);
  },
  "a long reader is blamed, not the writer that other readers wait behind": async (scene) => {
    const [reader, writer, late] = [await scene.start(), await scene.start(), await scene.start()];
    await reader.hold("catalog", { shared: true });
    await writer.waitFor("catalog");
    await late.waitFor("catalog", { shared: true });
    await expectCards(scene, ["catalog", "2 clients · 2 waiting requests"]);
  },
  "a frozen holder is blamed for the queue of a free lock behind a multi-lock request": async (scene) => {
    const [frozen, transfer, late] = [await scene.start(), await scene.start(), await scene.start()];
    await frozen.hold("acct/a");
    frozen.signal("SIGSTOP");
    await transfer.waitFor("acct/b", { names: ["acct/a", "acct/b"] });
    await late.waitFor("acct/b");
    await expectCards(scene, ["acct/a", "2 clients · 2 waiting requests"]);
    await untilRow(scene, "acct/b", `${(await holderOf(scene, "acct/a")).owner} via acct/a`);
  },
  "a cycle of plain acquires in two languages is a possible deadlock until a request is cancelled": async (scene) => {
    const { page, visit, start } = scene;
    const [billing, mailer] = [await start(), await start("python")];
    await billing.hold("ledger", { isPlain: true });
    await mailer.hold("outbox", { isPlain: true });
    await billing.waitFor("outbox", { isPlain: true });
    await mailer.waitFor("ledger", { isPlain: true });
    await visit("overview");
    const cycle = page.getByRole("article").filter({ hasText: "Possible deadlock" });
    await cycle.waitFor();
    deepEqual(await redTexts(page), [await cycle.textContent()]);
    const [one, other] = [(await holderOf(scene, "ledger")).owner, (await holderOf(scene, "outbox")).owner];
    deepEqual(
      (await cycle.locator("li").allTextContents()).map((line) => line.replace(/ \(.*?\)/g, "")).sort(),
      [`${one} waits for outbox, held by ${other}`, `${other} waits for ledger, held by ${one}`].sort(),
    );
    await page.setViewportSize({ width: 375, height: 800 });
    deepEqual(await accessibilityProblems(page), []);
    await cycle.getByRole("link", { name: "outbox" }).click();
    await button(page, "Cancel request").click();
    await page.getByRole("dialog").getByRole("button", { name: "Cancel request" }).click();
    await untilRows(page, "Queue", []);
    await expectCards(scene, ["ledger", "1 client · 1 waiting request"]);
  },
};

const timeouts: Drills = {
  "a stuck holder is blamed although its waiters time out after two seconds": async (scene) => {
    const { page, start } = scene;
    const [stuck, web] = [await start("python"), await start("python")];
    await stuck.hold("invoice/7");
    const request = (): Promise<void> => {
      web.send({ op: "lock", names: ["invoice/7"], waitMs: 2_000 });
      return pause(300);
    };
    await meanwhile([request], async () => {
      await untilRow(scene, "invoice/7");
      await rowOf(page, "invoice/7")
        .getByRole("link", { name: /^([5-9]|\d\d) s/ })
        .click();
      equal(await cardsOf(page).locator("h2 a").textContent(), (await holderOf(scene, "invoice/7")).owner);
    });
  },
  "timed-out waits lead to a lock whose queue empties between requests": async ({ page, visit, start }) => {
    const [stuck, web] = [await start(), await start()];
    // A healthy lock with more wait time must not come first.
    const turn = await stuck.hold("counter");
    const next = web.hold("counter");
    await pause(1_500);
    await stuck.execute({ op: "unlock", lock: turn });
    await web.execute({ op: "unlock", lock: await next });
    await stuck.hold("invoice/7");
    for (const _ of [1, 2, 3]) {
      equal((await web.send({ op: "lock", names: ["invoice/7"], waitMs: 200 }).response).error, "WAIT_TIMEOUT");
    }
    equal((await web.send({ op: "lock", names: ["invoice/7"], waitMs: 0 }).response).error, "LOCKED");
    await visit("overview");
    await tileOf(page, "Timed-out waits").getByText("3 / min").waitFor();
    deepEqual(await accessibilityProblems(page), []);
    await tileOf(page, "Timed-out waits").getByRole("link").click();
    const first = panel(page, "Ranking").locator("td:first-child a > bdi").first();
    await until("the stuck lock ranks first", async () => (await first.textContent()) === "invoice/7");
  },
};

/** Waits until the overview names the holders of these locks, and they have the only cards, in this order. */
async function untilCards(scene: Scene, ...locks: string[]): Promise<void> {
  const wanted = await Promise.all(
    locks.map(async (lock) => `#/client?lease=${(await holderOf(scene, lock)).lease_id}`),
  );
  const untilLinks = (what: string, selector: string): Promise<void> =>
    until(`${what} ${wanted.join()}`, async () => {
      const links: string[] = await scene.page.evaluate(
        `[...document.querySelectorAll("${selector}")].map((link) => link.hash)`,
      );
      return [...new Set(links)].join() === wanted.join();
    });
  await scene.visit("overview");
  await untilLinks("the rows name", ".queues .holder .name");
  await scene.visit("waits");
  await untilLinks("the cards are", ".blockers h2 a");
}

/** Waits for a lock as the guides do, and gives up. */
async function timeOut({ send }: Program, lock: string): Promise<void> {
  equal((await send({ op: "lock", names: [lock], waitMs: 2_000 }).response).error, "WAIT_TIMEOUT");
}

const oldHolds: Drills = {
  "an old hold ranks before a slow, healthy pool, which gets one card": async (scene) => {
    const { page, start } = scene;
    const [stuck, victim, jobs] = [await start(), await start(), await start()];
    await stuck.hold("invoices");
    await victim.waitFor("invoices");
    for (const _ of [1, 2]) await (await start()).hold("exports", { limit: 3 });
    // Only the third permit changes hands during the drill, with a stall before each grant.
    let turn = await jobs.hold("exports", { limit: 3 });
    const turns = Array.from({ length: 30 }, () => jobs.send({ op: "lock", names: ["exports"], limit: 3 }));
    const finishJob = async (): Promise<void> => {
      await pause(notableMsMin + 1_000);
      await jobs.execute({ op: "unlock", lock: turn });
      turn = await Promise.race(turns.map(({ id, response }) => response.then(() => id)));
      turns.splice(
        turns.findIndex(({ id }) => id === turn),
        1,
      );
    };
    await meanwhile([finishJob], () => untilCards(scene, "invoices", "exports"));
    deepEqual(await accessibilityProblems(page), []);
  },
  "an old hold in a slow, healthy pool with one waiter has a card that tells the last grant": async (scene) => {
    const [long, jobs] = [await scene.start(), await scene.start()];
    await long.hold("exports", { limit: 2 });
    const job = async (): Promise<void> => {
      const id = await jobs.hold("exports", { limit: 2 });
      await pause(notableMsMin + 4_000);
      await jobs.execute({ op: "unlock", lock: id });
    };
    await meanwhile([job, job], async () => {
      await untilCards(scene, "exports");
      await untilShown(scene.page, /last granted (at least )?[4-9](\.\d)? s ago/);
      deepEqual(await redTexts(scene.page), []);
    });
  },
  "an old hold of several readers gets a card although the writer is much younger": async (scene) => {
    const [readers, writer] = [await scene.start(), await scene.start()];
    await Promise.all([1, 2, 3].map(() => readers.hold("catalog", { shared: true, isPlain: true })));
    await pause(10_000);
    const request = async (): Promise<void> => {
      equal((await writer.send({ op: "lock", names: ["catalog"], waitMs: 7_000 }).response).error, "WAIT_TIMEOUT");
    };
    await meanwhile([request], () => untilCards(scene, "catalog"));
  },
  "an old hold of a reader gets a card although the writer times out": async (scene) => {
    const [reader, writer] = [await scene.start(), await scene.start()];
    await reader.hold("catalog", { shared: true });
    await meanwhile([() => timeOut(writer, "catalog")], async () => {
      await untilCards(scene, "catalog");
      await untilShown(scene.page, /It has held catalog for \d+ s\. The lock was last granted at least .* ago/);
      await untilShown(scene.page, RegExp(`Waiting: .*/${writer.pid}$`));
    });
  },
  "an old hold of three leaked permits gets a card although the fourth keeps the queue moving": async (scene) => {
    const [leaker, worker] = [await scene.start(), await scene.start()];
    for (const _ of [1, 2, 3]) await leaker.hold("exports", { limit: 4, isPlain: true });
    const job = (): Promise<void> => takeTurn(worker, "exports", { limit: 4 });
    await meanwhile([job, job, job, job], async () => {
      await untilCards(scene, "exports");
      await untilShown(scene.page, /with 3 grants.*last granted < 1 s ago/);
    });
  },
  "old holds of hundreds of locks get one card although each request times out": async (scene) => {
    const [stuck, web] = [await scene.start(), await scene.start()];
    const orders = Array.from({ length: 300 }, (_, index) => `order/${index}`);
    await Promise.all(orders.map((lock) => stuck.hold(lock, { isPlain: true })));
    let next = 0;
    const request = (): Promise<void> => timeOut(web, at(orders, next++ % orders.length));
    await meanwhile([request, request, request, request], async () => {
      await untilCards(scene, "order/0");
      await untilShown(scene.page, "and 2 more locks");
    });
  },
  "an old hold gets a card when a job waits behind a standby": async (scene) => {
    const [stuck, job] = [await scene.start(), await scene.start()];
    await stuck.hold("worker");
    scene.run(["worker"], { flags: ["--standby"] });
    await scene.untilQueued("worker", 1);
    await job.waitFor("worker");
    await expectCards(scene, ["worker", "2 clients · 2 waiting requests"]);
    await scene.visit("locks");
    await untilShown(scene.page, "2 waiting");
  },
  "an old hold is found among more than 100 queues that have stalled longer": async (scene) => {
    const [stuck, batch, web] = [await scene.start(), await scene.start(), await scene.start()];
    await stuck.hold("invoices");
    const parts = Array.from({ length: 150 }, (_, index) => `part/${index}`);
    await Promise.all(parts.map((lock) => batch.hold(lock, { isPlain: true })));
    await Promise.all(parts.map((lock) => web.waitFor(lock)));
    await untilAllStalled(scene);
    await meanwhile([() => timeOut(web, "invoices")], () => untilCards(scene, "invoices", "part/0"));
  },
};

const tasks: Drills = {
  "a client that has leaked four permits gets one card, and hides no other one": async (scene) => {
    const [leaker, worker, stuck] = [await scene.start(), await scene.start(), await scene.start()];
    for (const _ of [1, 2, 3, 4]) await leaker.hold("exports", { limit: 4, isPlain: true });
    for (const _ of [1, 2, 3, 4, 5]) await worker.waitFor("exports", { limit: 4 });
    await stuck.hold("invoices");
    await worker.waitFor("invoices");
    await expectCards(
      scene,
      ["exports", "1 client · 5 waiting requests"],
      ["invoices", "1 client · 1 waiting request"],
    );
    await untilShown(scene.page, "with 4 grants");
  },
  "a process whose task hangs blocks its own requests, and they get no short estimate": async (scene) => {
    const { page, visit, start } = scene;
    const pool = await start();
    const turns = [await pool.hold("orders")];
    const waits = [1, 2, 3, 4, 5].map(() => pool.execute({ op: "lock", names: ["orders"] }));
    await scene.untilQueued("orders", waits.length);
    for (const wait of waits.slice(0, 2)) {
      await pool.execute({ op: "unlock", lock: at(turns, turns.length - 1) });
      turns.push(await wait);
    }
    await expectCards(scene, ["orders", "its own requests · 3 waiting requests"]);
    await visit("lock?name=orders");
    const estimate = await panel(page, "Queue").locator("tbody tr:first-child td:nth-child(6)").textContent();
    match(String(estimate), /^([3-9] s|\d\d s|\d+ min)/);
  },
};

const actions: Drills = {
  "the dialog says that a yield stops lockmgr run, and it does": async (scene) => {
    const { page, run, start, untilHeld } = scene;
    const migration = run(["db/schema"]);
    await untilHeld("db/schema");
    await (await start()).waitFor("db/schema");
    await expectCards(scene, ["db/schema", "1 client · 1 waiting request"]);
    await button(page, "Ask to yield").click();
    await page
      .getByRole("dialog")
      .getByText(/lockmgr run.*SIGTERM immediately.*only if it listens/)
      .waitFor();
    await page.getByLabel("Reason").fill("a hotfix");
    await page.getByLabel("Grace period in seconds").fill("3600");
    await confirm(page);
    await until("the run has ended", () => !migration.isRunning());
  },
  "an unclaimed ticket cannot be asked to yield": async (scene) => {
    const { page, visit, start } = scene;
    await (await start()).execute({ op: "detach", names: ["report"], forMs: 600_000 });
    await (await start()).waitFor("report");
    await expectCards(scene, ["report", "1 client · 1 waiting request"]);
    await cardsOf(page).getByText("detached", { exact: true }).waitFor();
    deepEqual(await cardsOf(page).getByRole("button").allTextContents(), ["Release by force"]);
    await visit("lock?name=report");
    await untilShown(page, "Cancel request");
    deepEqual(await panel(page, "Holders").getByRole("button").allTextContents(), ["Release by force"]);
  },
  "a minimum hold has its name, and no client is blamed for it": async (scene) => {
    const { page, visit, start } = scene;
    const [cron, victim, other] = [await start(), await start(), await start()];
    await cron.execute({ op: "unlock", lock: await cron.hold("nightly", { holdAtLeastMs: 600_000, waitMs: 0 }) });
    await victim.waitFor("nightly", { inside: await victim.hold("ledger") });
    await other.waitFor("ledger");
    await untilAllStalled(scene);
    await untilRow(scene, "nightly", /^minimum hold, ends in/);
    await untilRow(scene, "ledger", "nightly (minimum hold)");
    await visit("waits");
    await untilShown(page, /nightly has not moved.*the minimum hold ends in/);
    equal(await cardsOf(page).count(), 0);
    await visit("lock?name=nightly");
    await panel(page, "Holders").getByText("minimum hold after the grant").waitFor();
    await panel(page, "Events").getByText("minimum hold", { exact: true }).waitFor();
    equal(await button(page, "Ask to yield").count(), 0);
  },
};
