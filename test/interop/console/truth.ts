// Tests that an action concerns the lock that the operator has chosen, that its result says what has happened, that no
// view states something false, and that long names can be told apart. Each rule has its own node.

import { deepEqual, equal, match, ok } from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Browser } from "playwright-core";
import { newCommandLog, runs } from "../../cli/command-log.ts";
import { startCommand } from "../../cli/commands.ts";
import { accessFileOf, authorizationOf } from "../../cluster/access/access-clients.ts";
import { at, withCluster } from "../../support/nodes/cluster.ts";
import { temporaryDirectory } from "../../support/nodes/node-process.ts";
import { until } from "../../support/patience.ts";
import type { Report } from "../../support/report.ts";
import { accessibilityProblems, button, confirm, panel, untilRows, untilShown, withTab } from "./browser.ts";
import { pageState, pageStateOfTeams } from "./page-state.ts";
import { acquire, callsTo, enqueue, openLease, pathOf } from "./requests.ts";
import {
  contend,
  dialogOf,
  holdersOf,
  lockView,
  many,
  type Rules,
  reportOf,
  resultOf,
  rowOf,
  signIn,
} from "./scenes.ts";
import { withStage } from "./stage.ts";
import { yields, yieldsOfTeams } from "./yields.ts";

/** Runs the rules whose name contains `word`. */
export async function runTruth(report: Report, browser: Browser, word: string): Promise<void> {
  const file = join(temporaryDirectory(), "access.json");
  const lead = { manage: ["db/"] };
  const limited = { hold: ["mail/"], limits: { per_second: 1 } };
  writeFileSync(file, accessFileOf({ admin: { manage: [""] }, team: { hold: ["db/"] }, lead, limited }));
  for (const [rules, env] of [
    [{ ...targets, ...results, ...yields, ...statements, ...names, ...addresses, ...selections, ...pageState }, {}],
    [{ ...teams, ...yieldsOfTeams, ...pageStateOfTeams }, { ACCESS_FILE: file }],
  ] as const) {
    for (const [name, rule] of Object.entries(rules).filter(([name]) => name.includes(word))) {
      await report.rule(`console: ${name}`, () =>
        withCluster({ size: 1, env }, ({ sites }) => {
          const { http, grpc } = at(sites, 0);
          const call = callsTo(http, authorizationOf("ACCESS_FILE" in env ? "admin" : ""));
          return withStage(sites, (stage) =>
            withTab({ browser, http }, (tab) => rule({ ...stage, ...tab, call, grpc })),
          );
        }),
      );
    }
  }
}

const targets: Rules = {
  "the lock that was clicked comes first on its card, and the others can be reached": async ({ page, visit, call }) => {
    const locks = ["reports/daily", "reports/weekly", "mail/outbox/2", "mail/outbox"];
    await contend(call, "worker", locks);
    await visit("overview");
    const row = rowOf(page, "Queues", "mail/outbox");
    await row.getByText("blocks 1 client", { exact: true }).waitFor();
    await row.getByRole("cell", { name: "its holder" }).waitFor();
    await row.getByTitle("The blocker's card").click();
    const first = page.locator(".blocked-lock").first();
    equal(await first.locator("a.lock").textContent(), "mail/outbox");
    await page.getByRole("link", { name: "and 2 more locks" }).click();
    await untilRows(page, "Holds", locks.toSorted());
    await page.goBack();
    await first.getByRole("button", { name: "Release by force" }).click();
    await confirm(page, "it hangs");
    await untilShown(page, 'Released "mail/outbox" from "worker".');
    deepEqual(await Promise.all(locks.map((lock) => holdersOf(call, lock))), [
      ["worker"],
      ["worker"],
      ["worker"],
      ["waiter"],
    ]);
  },
  "a dialog and its result name all locks of the grant, and the holder that remains": async ({ page, visit, call }) => {
    const lease = await openLease(call, "reader-1");
    const demands = ["a", "b", "c"].map((lock) => ({ lock, mode: "shared" }));
    await call("locks:acquire", { lease_id: lease, demands });
    await acquire(call, "other-grant", lease);
    await call("locks:acquire", { lease_id: await openLease(call, "reader-2"), demands: demands.slice(2) });
    await visit(lockView("b"));
    for (const verb of ["Ask to yield", "Release by force"]) {
      await page.keyboard.press("Escape");
      await panel(page, "Holders").getByRole("button", { name: verb }).click();
      await dialogOf(page).getByText("Still held").waitFor();
      match((await dialogOf(page).locator("dd bdi").allTextContents()).join(" "), /^reader-1 b a c c reader-2$/);
    }
    equal(
      await dialogOf(page)
        .getByText(/They are free/)
        .count(),
      0,
    );
    deepEqual(await accessibilityProblems(page), []);
    await confirm(page, "it hangs");
    await untilShown(page, 'Released "b", "a", "c" from "reader-1". Other holders of "c" are not affected.');
  },
  "a dialog with many locks keeps its warning and its buttons in sight": async ({ page, visit, call }) => {
    const lease = await openLease(call, "worker");
    for (const lock of many(60)) await acquire(call, lock, lease);
    await visit(`client?lease=${lease}`);
    await button(page, "Revoke lease").click();
    await dialogOf(page).getByText("job/159").waitFor();
    equal(await dialogOf(page).evaluate((dialog) => dialog.scrollHeight - dialog.clientHeight), 0);
    equal(await page.locator(":focus").textContent(), "Close");
    deepEqual(await accessibilityProblems(page), []);
  },
};

const results: Rules = {
  "a late cancel says that the job may have run, and leads to its events": async ({ page, visit, call }) => {
    const lease_id = await openLease(call, "second");
    await acquire(call, "job", await openLease(call, "first"));
    await enqueue(call, "job", lease_id);
    await visit(lockView("job"));
    // The whole job runs while the cancel is on its way.
    await page.route(/:cancel$/, async (route) => {
      await call(`${pathOf("job")}:forceRelease`, { reason: "done" });
      const [{ token }] = (await call(pathOf("job"))).lock.holders;
      await call(`${pathOf("job")}:release`, { lease_id, token });
      await route.continue();
    });
    await button(page, "Cancel request").click();
    await confirm(page);
    match(await resultOf(page), /^warn: The request of "second" for "job" no longer waits. It may have been granted/);
    deepEqual(await accessibilityProblems(page), []);
    await reportOf(page, "warn").getByRole("link", { name: "job" }).click();
    await panel(page, "Events").locator("tr", { hasText: "second" }).getByText("granted").waitFor();
  },
  "a revocation on a paused page says that the client may queue again": async ({ page, visit, call }) => {
    await acquire(call, "job", await openLease(call, "holder"));
    const lease = await openLease(call, "worker");
    await visit(`client?lease=${lease}`);
    await untilShown(page, "It waits for no lock.");
    await button(page, "Pause").click();
    await button(page, "Revoke lease").click();
    await page.route(/v1\/leases\/\d+$/, (route) => enqueue(call, "job", lease).then(() => route.continue()));
    await confirm(page);
    match(await resultOf(page), /^warn: Revoked the lease of "worker", which held 0 locks. .*queues again/);
  },
  "a revoked run queues again, as the console says, and a cancel stops it": async (scene) => {
    const { page, visit, call } = scene;
    await acquire(call, "job", await openLease(call, "holder"));
    const running = scene.run(["job"], { name: "cron" });
    await scene.untilQueued("job", 1);
    const [{ lease_id: lease }] = (await call(`${pathOf("job")}/waiters`)).waiters;
    await visit(`client?lease=${lease}`);
    await button(page, "Revoke lease").click();
    await dialogOf(page)
      .locator(".notice", { hasText: /queues again.*Cancel request/ })
      .waitFor();
    await confirm(page);
    await reportOf(page, "warn")
      .getByText(/queues again.*Cancel request/)
      .getByRole("link", { name: "job" })
      .click();
    await panel(page, "Queue").locator(`a.name:not(.lock, [href="#/client?lease=${lease}"])`).waitFor();
    await button(page, "Cancel request").click();
    await confirm(page);
    await reportOf(page, "warn").getByText('The request of "cron" for "job" no longer waits.').waitFor();
    await until("the run has ended", () => !running.isRunning());
    await visit("history?name=job");
    await untilShown(page, "cancelled or lease ended");
  },
  "revoking a lease that has ended is no failure": async ({ page, visit, call }) => {
    const lease = await openLease(call, "worker");
    await visit(`client?lease=${lease}`);
    await button(page, "Revoke lease").click();
    await page.request.delete(new URL(`/v1/leases/${lease}`, page.url()).href);
    await confirm(page);
    const result = page.locator(".notice", { hasText: '"worker"' });
    match(String(await result.textContent()), /^The lease of "worker" had already ended/);
  },
  "a grace period of 0 or 1 s is that of lockmgr run": async ({ page, visit, grpc }) => {
    for (const seconds of [0, 1]) {
      const log = newCommandLog(temporaryDirectory(), "log");
      const words = ["run", `job-${seconds}`, "--ttl", "30m", "--grace", "10m", "--", ...log.command()];
      const running = startCommand(words, { LOCKMGR_ENDPOINTS: grpc, IGNORES: "SIGTERM" });
      try {
        await log.untilStarted();
        await visit(lockView(`job-${seconds}`));
        await panel(page, "Holders").getByRole("button", { name: "Ask to yield" }).click();
        await page.getByLabel("Grace period in seconds").fill(`${seconds}`);
        await page.getByLabel("Reason").fill("a hotfix");
        const askedAt = performance.now();
        await confirm(page);
        await until("the command is gone", () => !runs(log.pid()));
        ok(performance.now() - askedAt >= 1_000 * seconds);
      } finally {
        if (runs(log.pid())) process.kill(log.pid(), "SIGKILL");
        await running.ended;
      }
    }
  },
  "a failure outlasts its dialog and its page, and does not contradict itself": async ({ page, visit, call }) => {
    await contend(call, "worker", ["job"]);
    await visit("locks");
    await page.getByRole("link", { name: "job" }).click();
    await button(page, "Release by force").click();
    let respond = (): void => {};
    const isLate = new Promise<void>((resolve) => {
      respond = resolve;
    });
    const json = { code: 14, reason: "no-leader", message: "no leader could be reached, and nothing was changed" };
    await page.route(/:forceRelease$/, (route) => isLate.then(() => route.fulfill({ status: 503, json })));
    await confirm(page, "it hangs");
    await untilShown(page, "Sending…");
    await page.goBack();
    await dialogOf(page).waitFor({ state: "detached" });
    respond();
    const failure = reportOf(page, "bad");
    equal(await failure.locator("p").textContent(), `Failed: Release by force for "worker" on "job": ${json.message}.`);
    await page.getByRole("link", { name: "job" }).click();
    await page.route(/:yield$/, (route) => route.abort());
    await button(page, "Ask to yield").click();
    await confirm(page, "please");
    await dialogOf(page).getByText("It may have taken effect.").waitFor();
    await button(page, "Close").click();
    await until("both failures are shown", async () => (await failure.count()) === 2);
    await button(page, "Dismiss").first().click();
    await until("one is left", async () => (await failure.count()) === 1);
  },
};

const statements: Rules = {
  "a page that has become empty does not say that its list is": async ({ page, visit, call }) => {
    const lease = await openLease(call, "holder");
    await acquire(call, "job", lease);
    const leaving = await openLease(call, "leaving");
    for (const lock of many(50)) await acquire(call, lock, leaving);
    for (const _ of many(51)) await enqueue(call, "job", await openLease(call, "waiter"));
    for (const [view, leave] of [
      [lockView("job"), () => call(`${pathOf("job")}:forceRelease`, { reason: "done" })],
      ["locks?order=name", () => call(`${pathOf("job/149")}:forceRelease`, { reason: "done" })],
    ] as const) {
      await visit(view);
      await button(page, "Next").click();
      await untilShown(page, "Page 2");
      await leave();
      await untilShown(page, "This page is empty");
      equal(
        await page
          .locator("main")
          .getByText(/No request waits|No lock is/)
          .count(),
        0,
      );
      await button(page, "Previous").click();
      await page.getByText("This page is empty").waitFor({ state: "detached" });
    }
  },
  "each of 70 queues has its wait, and only a list of all queues can be sorted": async ({ page, visit, call }) => {
    await contend(call, "worker", many(70).toReversed());
    await visit("locks?order=name");
    await untilRows(page, "In use", many(50));
    await rowOf(page, "In use", "job/100").locator("td:nth-child(5)", { hasText: /\d s$/ }).waitFor();
    await visit("overview");
    await untilShown(page, "more queues");
    equal(await panel(page, "Queues").getByRole("button").count(), 0);
    await page.getByRole("link", { name: "Longest waits" }).click();
    await untilRows(page, "In use", many(70).toReversed().slice(0, 50));
  },
  "the ranking has the wait of a client that still holds its lock": async ({ page, visit, call }) => {
    await contend(call, "first", ["job"]);
    await call(`${pathOf("job")}:forceRelease`, { reason: "done" });
    await visit("ranking");
    await untilRows(page, "Ranking", ["job"]);
    match(String(await rowOf(page, "Ranking", "job").locator("td").nth(1).textContent()), /^[1-9]/);
  },
  "the history keeps an end in the future, and a failed read is not live": async ({ page, visit, call }) => {
    await acquire(call, "job", await openLease(call, "worker"));
    await visit("history?name=job");
    await untilShown(page, "still holds");
    await page.getByLabel("until").fill("2099-01-01T03:30");
    await button(page, "Show").click();
    await untilShown(page, "This period is in the future. It begins at 2098-12-31 03:30:00");
    equal(await page.getByText("still holds").count(), 0);
    await page.route(/v1\/history/, (route) => route.abort());
    await visit(`history?name=job&untilMs=${Date.now() + 3_600_000}`);
    await untilShown(page, "It is shown up to now.");
    await page.getByRole("banner").getByText("not current").waitFor();
    await page.unrouteAll();
    await page.getByRole("banner").getByText("live").waitFor();
    await untilShown(page, "still holds");
  },
  "a lock without a holder says why it is in use": async ({ page, visit, call }) => {
    const lease = await openLease(call, "cron");
    const { token } = (await acquire(call, "nightly", lease, { hold_at_least_ms: 600_000 })).granted;
    await call(`${pathOf("nightly")}:release`, { lease_id: lease, token });
    await visit("locks");
    await rowOf(page, "In use", "nightly").getByText("none: minimum hold, ends in").waitFor();
  },
  "a list that has only the queues says that the other locks are missing": async ({ page, visit, call }) => {
    await acquire(call, "quiet", await contend(call, "worker", ["job"]));
    await page.route(/v1\/locks\?/, (route) => route.abort());
    await visit("locks");
    await untilRows(page, "In use", ["job"]);
    equal(await page.getByText("Locks without a queue are not loaded.").count(), 1);
    await page.unrouteAll();
    await untilRows(page, "In use", ["job", "quiet"]);
    equal(await page.getByText("not loaded").count(), 0);
  },
  "a search on Waits draws only what it finds": async ({ page, visit, call }) => {
    for (const lock of ["a", "b"]) await contend(call, `holder of ${lock}`, [lock]);
    await visit("waits?prefix=a");
    await page.locator(".graph").waitFor();
    deepEqual(await page.locator(".party > .name").allTextContents(), ["holder of a", "waiter"]);
    await page.getByRole("searchbox").fill("c");
    await untilShown(page, "No request waits for a lock with this prefix.");
    equal(await page.locator(".graph, .card").count(), 0);
  },
};

/** Runs in the page. The names that are not visible in full. */
const cutNames = `[...document.querySelectorAll("main bdi, dialog bdi")].filter((name) => {
  const range = document.createRange();
  range.selectNodeContents(name);
  const text = range.getBoundingClientRect();
  for (let box = name; box !== null; box = box.parentElement) {
    const { left, right, top, bottom } = box.getBoundingClientRect();
    const confines = getComputedStyle(box).overflowX !== "visible" || box.matches("td, .graph li");
    if (confines && (text.left < left - 1 || text.right > right + 1 || text.top < top - 1 || text.bottom > bottom + 1))
      return true;
  }
  return false;
}).map((name) => name.textContent)`;

const names: Rules = {
  "real names are shown in full in every view": async ({ page, visit, call }) => {
    const [january = "", february = ""] = ["01", "02"].map((month) => `tenants/acme-corp/invoices/2027-${month}`);
    const pod = (suffix: string): string => `billing-reconciliation-worker-7d9f8c6b5d-${suffix}/1`;
    const lease = await contend(call, pod("x2k4q"), [january], pod("m8wz7"));
    const nested = await contend(call, pod("t5vhn"), [february], pod("c6jrp"));
    await enqueue(call, january, nested);
    for (const [view, text] of [
      ["overview", "through others"],
      ["waits", "Its lease expires"],
      ["locks", "2 waiting"],
      ["clients", pod("c6jrp")],
      [`client?lease=${lease}`, january],
      [`history?name=${encodeURIComponent(january)}`, "still holds"],
      [lockView(january), "Cancel request"],
    ] as const) {
      await visit(view);
      await untilShown(page, text);
      deepEqual(await page.evaluate(cutNames), [], view);
      deepEqual(await accessibilityProblems(page), [], view);
    }
    await button(page, "Release by force").click();
    await dialogOf(page)
      .getByText("They are free immediately. lockmgr run kills its command immediately, without SIGTERM.")
      .waitFor();
    deepEqual(await page.evaluate(cutNames), []);
  },
};

const addresses: Rules = {
  "Back restores the page, the order and the search text": async ({ page, visit, call }) => {
    const lease = await openLease(call, "worker");
    for (const lock of many(52)) await acquire(call, lock, lease);
    await visit("locks");
    await button(page, "Name").click();
    await button(page, "Next").click();
    await page.getByRole("link", { name: "job/151" }).click();
    await untilRows(page, "Holders", ["worker"]);
    await page.goBack();
    await untilRows(page, "In use", ["job/150", "job/151"]);
    await page.getByRole("link", { name: "Locks", exact: true }).click();
    await page.getByRole("searchbox").fill("job/100");
    await untilRows(page, "In use", ["job/100"]);
    await page.goBack();
    await untilRows(page, "In use", ["job/150", "job/151"]);
    await until("the field is empty", async () => (await page.getByRole("searchbox").inputValue()) === "");
  },
  "the console marks its own calls among the busiest clients": async ({ page, visit }) => {
    await visit("overview");
    await panel(page, "Busiest clients").getByRole("cell", { name: "this console" }).waitFor();
  },
};

const selections: Rules = {
  "the link to an owner's leases selects that owner, and a search a part of a name": async ({ page, visit, call }) => {
    const owners = ["worker-1", "worker-10", "WORKER-1", "old-worker-1", "worker-1"];
    const leases: number[] = [];
    for (const owner of owners) leases.push(await openLease(call, owner));
    await visit(`client?lease=${leases[0]}`);
    await page.getByRole("link", { name: "All leases of this owner" }).click();
    await panel(page, "Leases").locator("td").first().waitFor();
    deepEqual(await panel(page, "Leases").locator("td a").allTextContents(), ["worker-1", "worker-1"]);
    await untilShown(page, "Only those of worker-1");
    await page.getByRole("searchbox").fill("worker-1");
    await untilRows(page, "Leases", owners);
  },
  "the link to a card selects one lock, and not those that begin with its name": async ({ page, visit, call }) => {
    for (const lock of ["job/10", "job/1"]) await contend(call, `holder of ${lock}`, [lock]);
    await visit("overview");
    await rowOf(page, "Queues", "job/1").getByTitle("The blocker's card").click();
    await untilShown(page, "Its lease expires");
    deepEqual(await page.locator(".card h2 a").allTextContents(), ["holder of job/1"]);
    deepEqual(await accessibilityProblems(page), []);
    await page.getByRole("link", { name: "Show all" }).click();
    await untilShown(page, "holder of job/10 blocks");
  },
  "the link of a holder that waits behind a lock-delay selects its lock": async ({ page, visit, call, start }) => {
    await acquire(call, "delayed", await openLease(call, "crashed"), { lock_delay_ms: 60_000 });
    const nested = await start("typescript", "nested");
    await nested.waitFor("delayed", { inside: await nested.hold("ledger") });
    await enqueue(call, "ledger", await openLease(call, "waiter"));
    await call(`${pathOf("delayed")}:forceRelease`, { reason: "test" });
    await visit("overview");
    const row = rowOf(page, "Queues", "ledger");
    await row.getByText("(lock-delay)").waitFor();
    await row.locator('td[data-title="Held for"] a').click();
    await untilRows(page, "Holders", ["nested"]);
  },
  "a search selects a name with a line break as the list shows it": async ({ page, visit, call }) => {
    const [name, shown] = ["odd\nname ", String.raw`odd\u000aname\u0020`];
    // The second name only looks like the first would without its own escapes.
    for (const each of [name, shown]) {
      await call("locks:acquire", { lease_id: await openLease(call, each), demands: [{ lock: each }] });
    }
    for (const [view, title] of [
      ["locks", "In use"],
      ["clients", "Leases"],
    ] as const) {
      await visit(view);
      await panel(page, title).getByText("u005c").first().waitFor();
      await page.getByRole("searchbox").fill(shown);
      await untilRows(page, title, [shown]);
      await page.reload();
      await untilRows(page, title, [shown]);
      await until("the field has the name", async () => (await page.getByRole("searchbox").inputValue()) === shown);
    }
  },
};

const teams: Rules = {
  "what a team may not see is not called absent, and a wrong token keeps its sign-in": async (scene) => {
    const { page, visit, call } = scene;
    await contend(call, "holder", ["db/ledger"], "of another team");
    await visit(lockView("db/ledger"));
    await signIn(page, "team");
    await panel(page, "Queue").getByRole("link", { name: "of another team" }).click();
    await panel(page, "Waits for").getByText("You may not see the requests").waitFor();
    await untilShown(page, "It holds no lock, as far as you may see.");
    equal(
      await page
        .locator("main")
        .getByText(/waits for no lock|0 requests/)
        .count(),
      0,
    );
    await visit(lockView("secret"));
    await panel(page, "Holders").getByRole("button", { name: "Sign in" }).click();
    await signIn(page, "mistyped");
    await untilShown(page, "The token was rejected");
    await button(page, "Back").click();
    await untilShown(page, "Signed in as team");
  },
  "a result does not rule out the locks that a team may not see": async ({ page, visit, call }) => {
    const demands = ["db/ledger", "secret"].map((lock) => ({ lock }));
    await call("locks:acquire", { lease_id: await openLease(call, "worker"), demands });
    await visit(lockView("db/ledger"));
    await signIn(page, "lead");
    await button(page, "Release by force").click();
    await confirm(page, "it hangs");
    match(
      String(await reportOf(page, "good").textContent()),
      /^Released "db\/ledger" \(and any other locks of that grant\)/,
    );
    deepEqual(await holdersOf(call, "secret"), []);
  },
  "the warning about a rate limit leads to that limit": async ({ page, visit }) => {
    await visit("overview");
    await signIn(page, "admin");
    const call = callsTo(new URL(page.url()).origin, authorizationOf("limited"));
    await until("a call is rejected", async () => (await call("locks?prefix=mail/")).locks === undefined);
    await panel(page, "Warnings").getByRole("link", { name: "limited" }).click();
    await page.locator('td[data-title="Requests per second"]', { hasText: "limit of 1 reached" }).waitFor();
  },
};
