// Tests the web console in a real browser, against real nodes.

import { deepEqual, doesNotMatch, equal, match, ok } from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Browser } from "playwright-core";
import type { Lease } from "../../../src/console/model/responses.ts";
import { command } from "../../cli/commands.ts";
import { accessFileOf, authorizationOf } from "../../cluster/access/access-clients.ts";
import { at, type Cluster, leaderOf, others, withCluster } from "../../support/nodes/cluster.ts";
import { kill, launch, planSites, temporaryDirectory } from "../../support/nodes/node-process.ts";
import { until } from "../../support/patience.ts";
import type { Report } from "../../support/report.ts";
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
import { runCutOff } from "./cut-off.ts";
import { runFollower, runHistory } from "./history.ts";
import { runHistoryWaits } from "./history-waits.ts";
import { runLeaderChange } from "./leader-change.ts";
import { acquire, type Call, callsTo, enqueue, openLease, pathOf } from "./requests.ts";
import { holdersOf } from "./scenes.ts";
import { withStage } from "./stage.ts";
import { culprit, entangle } from "./tangle.ts";
import { runTruth } from "./truth.ts";

interface Setting {
  readonly browser: Browser;
  readonly http: string;
  readonly call: Call;
  /** Runs a rule in a new tab. */
  readonly rule: (name: string, check: (tab: Tab) => Promise<void>) => Promise<void>;
}

/** With a `word`, it runs only the rules of truth.ts and leader-change.ts that contain it. */
export async function runConsole(report: Report, word: string): Promise<void> {
  const browser = await launchBrowser();
  if (typeof browser === "string") return report.skip("console: all rules", browser);
  const settingOf = ({ sites }: Cluster, node: number, principal = ""): Setting => {
    const { http } = at(sites, node);
    const rule: Setting["rule"] = (name, check) =>
      report.rule(`console: ${name}`, () => withTab({ browser, http }, check));
    return { browser, http, call: callsTo(http, authorizationOf(principal)), rule };
  };
  try {
    await runTruth(report, browser, word);
    await runLeaderChange(report, browser, word);
    await runHistoryWaits(report, browser, word);
    if (word !== "") return;
    await withCluster({ size: 3 }, async (cluster) => {
      await runFollower(report, browser, cluster);
      const setting = settingOf(cluster, at(others(cluster, await leaderOf(cluster)), 0));
      await withStage(cluster.sites, async (stage) => {
        await entangle(stage);
        const listed: Lease[] = (await setting.call("leases")).leases;
        const leases = new Map(listed.map(({ owner, lease_id }) => [owner, lease_id]));
        await views(setting, leases);
        await actions(setting, leases);
        await limits(setting);
      });
      await faults(setting, cluster);
    });
    await withCluster({ size: 1 }, (cluster) => accidents(settingOf(cluster, 0), cluster));
    await runHistory(report, browser);
    await runCutOff(report, browser);
    const file = join(temporaryDirectory(), "access.json");
    writeFileSync(
      file,
      accessFileOf({ admin: { manage: [""] }, viewer: { see: ["db/"] }, leaky: { hold: ["leak/"] } }),
    );
    await withCluster({ size: 1, env: { ACCESS_FILE: file, LOCK_TABLE_BYTES_MAX: "256Ki" } }, async (cluster) => {
      await access(settingOf(cluster, 0, "admin"));
      await fullTable(settingOf(cluster, 0, "leaky"));
    });
  } finally {
    await browser.close();
  }
}

const withoutTasks = (lines: readonly string[]): string[] => lines.map((line) => line.replace(/ \(#\d+\)/g, ""));

async function views({ rule }: Setting, leases: ReadonlyMap<string, number>): Promise<void> {
  await rule("the graph has all ten clients, and marks the refused deadlock", async ({ page, visit }) => {
    await visit("waits");
    await untilShown(page, "deadlock refused");
    equal(await page.locator(".graph li").count(), 10);
    equal(await page.locator(".graph path.holder").count(), 9);
    await expectClearArrows(page);
    const refused = page.locator(".graph li", { hasText: "deadlock refused" }).getByRole("link");
    deepEqual(withoutTasks(await refused.allTextContents()), [culprit]);
    deepEqual(withoutTasks(await page.locator(".cycle li").allTextContents()), [
      `${culprit} asked for mail/outbox, held by mailer`,
      "mailer waited for invoices/march, held by billing-1",
      `billing-1 waited for db/ledger, held by ${culprit}`,
    ]);
  });
  await rule("locks are sorted by queue, waiting time or name, and searched by prefix", async ({ page, visit }) => {
    await visit("locks");
    await until("the longest queue is first", async () => {
      return (await page.locator("td a").allTextContents())[0] === "invoices/march";
    });
    await button(page, "Longest wait").click();
    await untilRows(page, "In use", ["db/ledger", "invoices/march", "mail/outbox", "db/schema", "deploy/production"]);
    await button(page, "Name").click();
    await untilRows(page, "In use", ["db/ledger", "db/schema", "deploy/production", "invoices/march", "mail/outbox"]);
    await page.getByRole("searchbox").fill("db/");
    await untilRows(page, "In use", ["db/ledger", "db/schema"]);
  });
  await rule("a client shows its lease, what it holds and what it waits for", async ({ page, visit }) => {
    await visit("clients");
    await page.getByRole("link", { name: "mailer" }).click();
    await untilRows(page, "Holds", ["mail/outbox"]);
    await untilRows(page, "Waits for", ["invoices/march"]);
    await panel(page, `Lease ${leases.get("mailer")}`)
      .getByText("pid", { exact: true })
      .waitFor();
  });
  await rule("every view passes axe-core and fits the window, in three sizes, light and dark", async (tab) => {
    const { page, visit } = tab;
    const problems: string[] = [];
    const check = async (view: string): Promise<void> => {
      for (const [width, colorScheme] of [
        [375, "light"],
        [768, "dark"],
        [1280, "light"],
      ] as const) {
        await page.setViewportSize({ width, height: 800 });
        await page.emulateMedia({ colorScheme });
        problems.push(...(await accessibilityProblems(page)).map((problem) => `${view} at ${width}: ${problem}`));
      }
    };
    for (const [view, text] of [
      ["overview", "via"],
      ["locks", "3 waiting"],
      ["waits", "deadlock refused"],
      ["clients", "deploy-web"],
      [`client?lease=${leases.get("mailer")}`, "Cancel request"],
      ["lock?name=db%2Fledger", "Cancel request"],
    ] as const) {
      await visit(view);
      await untilShown(page, text);
      await check(view);
    }
    await button(page, "Ask to yield").click();
    await page.getByRole("dialog").waitFor();
    await check("the dialog");
    deepEqual(problems, []);
  });
}

async function actions({ rule, call }: Setting, leases: ReadonlyMap<string, number>): Promise<void> {
  await rule(
    "the first page names the culprit of a tangle, and the keyboard leads to its card and ends it",
    async (tab) => {
      const { page, visit } = tab;
      await visit("");
      const row = panel(page, "Queues").getByRole("row", { name: /^mail\/outbox/ });
      await row.getByRole("cell", { name: `${culprit} via invoices/march` }).waitFor();
      await untilShown(page, "blocks 9 clients");
      await row.getByTitle("The blocker's card").press("Enter");
      await untilShown(page, /It has held db\/ledger for [^.]+\.$/);
      await untilShown(page, "blocks 9 clients");
      match(
        (await page.locator(".blockers h2").allTextContents()).join(),
        RegExp(`^${culprit} blocks 9 clients[^,]*$`),
      );
      const startedAt = performance.now();
      await button(page, "Release by force").press("Enter");
      await confirm(page, "the report hangs");
      await untilShown(page, `Released "db/ledger" from "${culprit}".`);
      deepEqual(await holdersOf(call, "db/ledger"), ["billing-1"]);
      await visit("lock?name=db%2Fledger");
      await untilShown(page, "the report hangs");
      await page.locator(".lane", { hasText: culprit }).locator(".lost").waitFor();
      await page.locator(".lane", { hasText: "billing-1" }).locator(".holds").waitFor();
      // The next holder is not blamed for the time of the last one. The margin is for rounding.
      const [{ stalled_ms: stalledMs }] = (await call("queues?prefix=db%2Fledger")).queues;
      ok(stalledMs <= performance.now() - startedAt + 10, `${stalledMs} ms`);
    },
  );
  await rule("an operator asks to yield, cancels a request and revokes a lease", async ({ page, visit }) => {
    await visit("lock?name=db%2Fschema");
    await button(page, "Ask to yield").click();
    await confirm(page, "a hotfix");
    await panel(page, "Events").getByText("a hotfix").waitFor();
    const { yielding } = (await call(pathOf("db/schema"))).lock.holders[0];
    deepEqual(yielding, { reason: "a hotfix", grace_ms: 30_000, force: false });
    await button(page, "Cancel request").first().click();
    await page.getByRole("dialog").getByRole("button", { name: "Cancel request" }).click();
    await untilRows(page, "Queue", ["backup"]);
    await visit(`client?lease=${leases.get("migration")}`);
    await button(page, "Revoke lease").click();
    await page.getByRole("dialog").getByRole("button", { name: "Revoke lease" }).click();
    await untilShown(page, "This lease is not listed");
    deepEqual(await holdersOf(call, "db/schema"), ["backup"]);
  });
  await rule("a release by force does not hit the next holder", async ({ page, visit }) => {
    await visit("lock?name=mail%2Foutbox");
    await button(page, "Release by force").click();
    await call(`${pathOf("mail/outbox")}:forceRelease`, { reason: "another operator was faster" });
    await untilRows(page, "Holders", ["newsletter"]);
    await confirm(page, "too late");
    await untilShown(page, "had already ended");
    deepEqual(await holdersOf(call, "mail/outbox"), ["newsletter"]);
  });
}

async function limits({ rule, call }: Setting): Promise<void> {
  await rule("names and metadata are only text, whatever they contain", async ({ page, visit }) => {
    const hostile = `<img src=x onerror="alert(1)">/../?a=%2F&#\u2028\u202e:yield${"W".repeat(400)}`;
    const lease = await openLease(call, hostile, hostile);
    for (const lock of [hostile, ".."]) {
      await call("locks:acquire", { lease_id: lease, demands: [{ lock }], metadata: hostile });
    }
    await enqueue(call, hostile, await openLease(call, "victim"));
    await page.setViewportSize({ width: 375, height: 800 });
    await visit("lock?name=..");
    await untilRows(page, "Holders", [hostile.replace("\u2028\u202e", "\\u2028\\u202e")]);
    await visit("locks");
    await page.locator("a.lock", { hasText: "onerror" }).click();
    await untilRows(page, "Queue", ["victim"]);
    await panel(page, "Events").getByText("granted").waitFor();
    equal(await page.locator("main img").count(), 0);
    deepEqual(await accessibilityProblems(page), []);
    await button(page, "Release by force").click();
    await page.getByRole("dialog").waitFor();
    doesNotMatch(await page.content(), /[\u2028\u202e]/);
    await confirm(page, "hostile");
    await untilRows(page, "Holders", ["victim"]);
    doesNotMatch(await page.content(), /[\u2028\u202e]/);
  });
  await rule("the overview names the busiest client, whose owner is only text", async ({ page, visit }) => {
    const owner = `<img src=x onerror="alert(1)"><b>busy</b>`;
    const lease = await openLease(call, owner);
    await visit("");
    const clients = panel(page, "Busiest clients");
    await until("the overview names it", async () => {
      await Promise.all(Array.from({ length: 10 }, () => call(`leases/${lease}:renew`, {})));
      return (await clients.locator("td:first-child").allTextContents()).includes(owner);
    });
    match(String(await clients.locator("tr", { hasText: owner }).textContent()), /127\.0\.0\.1–\d/);
    equal(await clients.locator("img, b").count(), 0);
    deepEqual(await accessibilityProblems(page), []);
  });
  await rule("every view shows the white space of a name as escapes", async ({ page, visit }) => {
    const [name, shown] = [" odd\nname ", String.raw`\u0020odd\u000aname\u0020`];
    const lease = await openLease(call, name);
    await call("locks:acquire", { lease_id: lease, demands: [{ lock: name }] });
    await enqueue(call, name, await openLease(call, name));
    const check = async (): Promise<void> => {
      await page.getByText(shown).first().waitFor();
      doesNotMatch((await page.content()).replaceAll(shown, ""), /odd(\s|\\)/);
    };
    for (const view of ["locks", "waits", "clients?search=odd", `client?lease=${lease}`]) await visit(view).then(check);
    await visit(`lock?name=${encodeURIComponent(name)}`).then(check);
    await button(page, "Release by force").click();
    await page.getByRole("dialog").waitFor().then(check);
    await confirm(page, "test");
    await page.getByText(`Released "${shown}" from "${shown}".`).waitFor();
  });
  await rule("a long list is read in pages", async ({ page, visit }) => {
    const names = Array.from({ length: 60 }, (_, index) => `many/${100 + index}`);
    await call("locks:acquire", { lease_id: await openLease(call, "many"), demands: names.map((lock) => ({ lock })) });
    await visit("locks?prefix=many%2F&order=name");
    await untilRows(page, "In use", names.slice(0, 50));
    await button(page, "Next").click();
    await untilRows(page, "In use", names.slice(50));
    await visit("locks?prefix=many%2F");
    await untilShown(page, "These are the first 50.");
  });
  await rule("clients are sorted by their locks, and found by a part of their name", async ({ page, visit }) => {
    await visit("clients");
    await untilShown(page, "deploy-web");
    equal(await panel(page, "Leases").locator("td a").first().textContent(), "many");
    await page.getByRole("searchbox").fill("PLOY-");
    await untilRows(page, "Leases", ["deploy-api", "deploy-web"]);
  });
  await rule("a hidden or paused tab sends no requests, and closes its stream", async ({ page, visit }) => {
    const setHidden = (value: boolean) =>
      page.evaluate(`Object.defineProperty(document, "hidden", { value: ${value}, configurable: true });
        document.dispatchEvent(new Event("visibilitychange"))`);
    await page.clock.install();
    await page.addInitScript(`window.sent = 0;
      const plain = fetch;
      window.fetch = (...args) => (sent++, plain(...args))`);
    await visit("lock?name=db%2Fledger");
    await untilShown(page, "the report hangs");
    for (const [stop, resume] of [
      [() => setHidden(true), () => setHidden(false)],
      [() => button(page, "Pause").click(), () => button(page, "Resume").click()],
    ] as const) {
      const closed = page.waitForEvent("requestfailed", (request) => request.url().includes("/v1/events"));
      await stop();
      await closed;
      await page.clock.runFor(1_000);
      const before = await page.evaluate("sent");
      await page.clock.runFor(20_000);
      equal(await page.evaluate("sent"), before);
      const opened = page.waitForResponse(/\/v1\/events/);
      await resume();
      await opened;
    }
  });
  await rule("a window without the focus keeps no connection for its events", async ({ page, visit }) => {
    await page.addInitScript("document.hasFocus = () => false");
    await visit("lock?name=db%2Fledger");
    for (const _ of [1, 2]) await page.waitForResponse(/\/v1\/events/);
    await panel(page, "Events").getByText("granted").first().waitFor();
  });
}

async function faults({ rule, call, http }: Setting, cluster: Cluster): Promise<void> {
  await acquire(call, "later", await openLease(call, "sleeper"));
  await enqueue(call, "later", await openLease(call, "patient"));
  await rule("a killed leader, a lost quorum and the end of its own node are shown", async ({ page, visit }) => {
    const own = cluster.sites.findIndex((site) => site.http === http);
    const leader = await leaderOf(cluster);
    const first = leader === own ? at(others(cluster, own), 0) : leader;
    const { nodeId } = at(cluster.sites, first);
    const stateOf = (state: string) => panel(page, "Nodes").getByRole("row").filter({ hasText: state });
    await visit("overview");
    await stateOf("leader").waitFor();
    await cluster.kill(first);
    await untilShown(page, `1 node unreachable: ${nodeId}.`);
    await stateOf("unreachable").getByText(nodeId).waitFor();
    await panel(page, "Warnings").getByText(`${nodeId}: the state is unknown`).waitFor();
    await stateOf("leader").waitFor();
    await cluster.kill(at(others(cluster, own, first), 0));
    await page.getByRole("alert").getByText("No leader").waitFor();
    await untilShown(page, "sleeper");
    await visit("waits");
    await page.locator(".graph li.root", { hasText: "sleeper" }).waitFor();
    await cluster.kill(own);
    await page.getByRole("alert").getByText("This node has not responded since").waitFor();
    await panel(page, "Wait-for graph").getByText("Shown as of").waitFor();
    equal(await page.locator(".notice").count(), 1);
    const link = page.getByRole("alert").getByRole("link", { name: nodeId });
    equal(await link.getAttribute("href"), `${at(cluster.sites, first).http}/#/waits`);
    deepEqual(await accessibilityProblems(page), []);
  });
}

async function accidents({ rule, call }: Setting, { sites }: Cluster): Promise<void> {
  await rule("the overview has the warnings of lockmgr health", async ({ page, visit }) => {
    await visit("overview");
    await untilShown(page, "no backup is known");
    await untilShown(page, "tolerates 0 failures");
    const shown = await panel(page, "Warnings").getByRole("listitem").allTextContents();
    const { stderr } = await command(["health", "--timeout", "1h", "--endpoints", at(sites, 0).grpc]);
    equal(shown.map((text) => `lockmgr: warning: ${text}\n`).join(""), stderr);
  });
  await rule("a notice names a drill that calls this node, which keeps serving", async ({ page, visit }) => {
    const spare = at(await planSites(2, temporaryDirectory()), 1);
    const { code, stderr } = await command(["snapshot", "restore", "--first-token", "1", "--data-dir", spare.dataDir]);
    equal(code, 0, stderr);
    await visit("overview");
    const drill = launch(spare, { env: { RAFT_PEERS: `node-1:127.0.0.1:${at(sites, 0).regionPort}` } });
    try {
      await page
        .getByRole("alert")
        .getByText(/node-2 at 127\.0\.0\.1 \(cluster \w+\).*split brain/)
        .waitFor();
      await page.setViewportSize({ width: 375, height: 800 });
      deepEqual(await accessibilityProblems(page), []);
      ok((await acquire(call, "later", await openLease(call, "worker"))).granted);
    } finally {
      await kill(drill);
    }
  });
}

async function access({ rule, call }: Setting): Promise<void> {
  const lease = await openLease(call, "worker");
  for (const lock of ["db/ledger", "secret/plan"]) await acquire(call, lock, lease);
  const waiter = await openLease(call, "waiter");
  for (const lock of ["db/ledger", "secret/plan"]) await enqueue(call, lock, waiter);
  await rule("a token decides what an operator sees and may do", async ({ page, visit, requests }) => {
    const signIn = async (principal: string): Promise<void> => {
      await page.getByLabel("Token").fill(`token-of-${principal}`);
      await page.keyboard.press("Enter");
    };
    await visit("locks");
    await signIn("stranger");
    await untilShown(page, "The token was rejected");
    deepEqual(await accessibilityProblems(page), []);
    await signIn("viewer");
    await untilRows(page, "In use", ["db/ledger"]);
    await untilShown(page, "Signed in as viewer");
    await visit("overview");
    await untilRows(page, "Queues", ["db/ledger"]);
    await panel(page, "Queues")
      .locator("td", { hasText: /^worker .*admin/ })
      .waitFor();
    await visit("lock?name=secret%2Fplan");
    await panel(page, "Holders").getByText("Not permitted").waitFor();
    await visit("history?name=db%2Fledger");
    await untilShown(page, "still holds");
    await visit("history?name=secret%2Fplan");
    await panel(page, "Timeline").getByText("Not permitted").waitFor();
    await visit("lock?name=db%2Fledger");
    await panel(page, "Events").getByText("granted").waitFor();
    await button(page, "Release by force").click();
    await confirm(page, "without the right");
    await untilShown(page, "Not permitted");
    deepEqual(await holdersOf(call, "db/ledger"), ["worker"]);
    await button(page, "Sign in").click();
    await signIn("admin");
    await button(page, "Release by force").click();
    await confirm(page, "with the right");
    await untilShown(page, "admin: with the right");
    await button(page, "Sign out").click();
    await page.getByLabel("Token").waitFor();
    ok(!requests.some((url) => url.includes("token-of")));
  });
}

async function fullTable({ rule, call }: Setting): Promise<void> {
  await rule("a notice on a full lock table leads to the principal and its lease", async ({ page, visit }) => {
    const lease = await openLease(call, "importer");
    let round = 0;
    const leak = (length: number) => {
      round += 1;
      const demands = Array.from({ length }, (_, index) => ({ lock: `leak/${round}-${index}` }));
      return call("locks:acquire", { lease_id: lease, demands });
    };
    for (const length of [64, 8, 1]) {
      await until("the lock table is full", async () => (await leak(length)).granted === undefined);
    }
    await visit("overview");
    await page.getByLabel("Token").fill("token-of-admin");
    await page.keyboard.press("Enter");
    await page.getByRole("alert").getByText("The lock table is full").getByRole("link").click();
    await untilShown(page, "importer");
    await panel(page, "Principals").locator("td a").first().getByText("leaky").click();
    await untilRows(page, "Leases", ["importer", "leaky"]);
    await page.setViewportSize({ width: 375, height: 800 });
    await page.evaluate(`document.querySelector(".principal .name").append("-with a long name".repeat(3))`);
    ok(Number((await page.getByRole("banner").boundingBox())?.height) < 100, "the header has two rows");
    deepEqual(await accessibilityProblems(page), []);
  });
}
