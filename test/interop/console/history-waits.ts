// Tests that the history of a period shows who has waited in it and why a run was stopped, and that its controls show
// the period that they select.

import { deepEqual, equal, match } from "node:assert/strict";
import type { Browser, Page } from "playwright-core";
import { at, withCluster } from "../../support/nodes/cluster.ts";
import { until } from "../../support/patience.ts";
import type { Report } from "../../support/report.ts";
import { accessibilityProblems, button, panel, type Tab, untilShown, withTab } from "./browser.ts";
import { acquire, openLease, pathOf } from "./requests.ts";
import { type Stage, withStage } from "./stage.ts";

const rowOf = (page: Page, owner: string) =>
  panel(page, "Holds and attempts").locator("tbody tr", { has: page.locator("td > bdi.name", { hasText: owner }) });

const barsOf = (page: Page, owner: string, kind = "bar") =>
  page.locator(".lane", { hasText: owner }).locator(`.${kind}`);

const hourMs = 3_600_000;

const scenes: Readonly<Record<string, (tab: Tab, stage: Stage) => Promise<void>>> = {
  "a past period shows the job that has waited in it, while it waits, holds and has ended": async (
    { page, visit },
    { call, run, untilQueued },
  ) => {
    await acquire(call, "backup", await openLease(call, "hung"));
    const running = run(["backup"], { name: "cron" });
    await untilQueued("backup", 1);
    const [, { began_at_ms: requestedAtMs }] = (await call("history?lock=backup&with_waits=true")).records;
    const assertListed = async (outcome: RegExp): Promise<void> => {
      await visit("overview");
      await visit(`history?name=backup&spanMs=60000&untilMs=${requestedAtMs}`);
      await rowOf(page, "cron").getByText(outcome).waitFor();
      deepEqual([await barsOf(page, "cron").count(), await barsOf(page, "cron", "waited").count()], [1, 1]);
    };
    await assertListed(/still waits/);
    match(await rowOf(page, "cron").innerText(), /held by hung with token \d+/);
    deepEqual(await accessibilityProblems(page), []);
    await button(page, "Failed attempts").click();
    await untilShown(page, /There are no such records|No record was found/);
    await call(`${pathOf("backup")}:forceRelease`, { reason: "it hangs" });
    await assertListed(/still holds/);
    await call(`${pathOf("backup")}:forceRelease`, { reason: "it hangs too" });
    await running.ended;
    await assertListed(/released by force/);
  },
  "a run that its maximum hold has stopped says so": async ({ page, visit }, { run }) => {
    equal((await run(["import"], { name: "slow", flags: ["--hold-at-most", "1s"] }).ended).code, 20);
    await visit("history?name=import");
    match(await rowOf(page, "slow").innerText(), /failed\s+stopped at its maximum hold time: exit code 20\s/);
  },
  "every control of the period uses the end that was typed": async ({ page, visit }) => {
    const field = page.getByLabel("until");
    const endMs = Date.parse("2020-03-14T03:30Z");
    const assertPeriod = async (spanMs: number, untilMs: number): Promise<void> => {
      await until("the address has the period", () => {
        const query = new URLSearchParams(page.url().split("?")[1]);
        return Number(query.get("spanMs")) === spanMs && Number(query.get("untilMs")) === untilMs;
      });
      await page.getByRole("button", { name: spanMs === hourMs ? "1 h" : "1 min", pressed: true }).waitFor();
      equal(await field.inputValue(), untilMs === 0 ? "" : new Date(untilMs).toISOString().slice(0, 16));
    };
    await visit("history?name=job");
    await field.fill("2020-03-14T03:30");
    await button(page, "1 h").click();
    await assertPeriod(hourMs, endMs);
    await untilShown(page, "2020-03-14 02:30:00");
    await field.fill("2020-03-14T08:30");
    await button(page, "Earlier").click();
    await assertPeriod(hourMs, endMs + 4 * hourMs);
    // This leads to the same address.
    await field.fill("2020-03-14T06:30");
    await button(page, "Later").click();
    await assertPeriod(hourMs, endMs + 4 * hourMs);
    await field.fill("");
    await button(page, "1 min").click();
    await assertPeriod(60_000, 0);
  },
};

/** Runs the rules whose name contains `word`. */
export async function runHistoryWaits(report: Report, browser: Browser, word: string): Promise<void> {
  const chosen = Object.entries(scenes).filter(([name]) => `history: ${name}`.includes(word));
  if (chosen.length === 0) return;
  await withCluster({ size: 1 }, async ({ sites }) => {
    const { http } = at(sites, 0);
    for (const [name, scene] of chosen) {
      await report.rule(`console: history: ${name}`, () =>
        withStage(sites, (stage) => withTab({ browser, http }, (tab) => scene(tab, stage), { timezoneId: "UTC" })),
      );
    }
  });
}
