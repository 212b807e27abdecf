// Tests a yield request for a grant that has one already.

import { deepEqual, doesNotMatch, equal, match, ok } from "node:assert/strict";
import type { Page } from "playwright-core";
import type { Yielding } from "../../../src/console/model/responses.ts";
import { newCommandLog, runs } from "../../cli/command-log.ts";
import { startCommand } from "../../cli/commands.ts";
import { temporaryDirectory } from "../../support/nodes/node-process.ts";
import { until } from "../../support/patience.ts";
import { accessibilityProblems, button, confirm, panel } from "./browser.ts";
import { acquire, type Call, openLease, pathOf } from "./requests.ts";
import { dialogOf, lockView, type Rules, resultOf, signIn } from "./scenes.ts";

const forced: Yielding = { reason: "a hotfix", grace_ms: 3_600_000, force: true };
const callOff = "Call off the pending release by force";

const yieldingOf = async (call: Call, lock: string): Promise<Yielding> =>
  (await call(pathOf(lock))).lock.holders[0].yielding;

async function openDialog(page: Page, graceSeconds: number): Promise<void> {
  await panel(page, "Holders").getByRole("button", { name: "Ask to yield" }).click();
  await page.getByLabel("Grace period in seconds").fill(`${graceSeconds}`);
  await page.getByLabel("Reason").fill(`within ${graceSeconds} s`);
}

export const yields: Rules = {
  "a second yield request shows the first deadline, and promises lockmgr run no more time": async (scene) => {
    const { page, visit, grpc } = scene;
    const log = newCommandLog(temporaryDirectory(), "log");
    const words = ["run", "job", "--ttl", "30m", "--", ...log.command()];
    const running = startCommand(words, { LOCKMGR_ENDPOINTS: grpc, IGNORES: "SIGTERM" });
    try {
      await log.untilStarted();
      await visit(lockView("job"));
      const beforeMs = Date.now();
      await openDialog(page, 600);
      await confirm(page);
      match(await resultOf(page), /^good: Asked/);
      const afterMs = Date.now();

      await openDialog(page, 3_600);
      const pending = dialogOf(page).getByText(/is pending: "within 600 s". Its grace period of 10 min ends at/);
      const [deadline = ""] = /\d\d:\d\d:\d\d/.exec(String(await pending.textContent())) ?? [];
      const seconds = Array.from({ length: (afterMs - beforeMs) / 1_000 + 2 }, (_, second) => second);
      const possible = seconds.map((second) => new Date(beforeMs + 1_000 * (600 + second)).toLocaleTimeString("en-GB"));
      ok(possible.includes(deadline), `${deadline} is none of ${possible}`);
      const text = String(await dialogOf(page).textContent());
      match(text, /a longer grace period gives it no more time/);
      doesNotMatch(text, /SIGKILL after the grace period/);
      await confirm(page);
      await dialogOf(page).waitFor({ state: "detached" });
      match(await resultOf(page), /^warn: Asked .* a longer grace period gives it no more time/);

      await openDialog(page, 0);
      await dialogOf(page).getByText(`The grace period of an earlier request ends at ${deadline}`).waitFor();
      await confirm(page);
      await until("the shorter period has ended the command", () => !runs(log.pid()));
    } finally {
      if (log.hasStarted() && runs(log.pid())) process.kill(log.pid(), "SIGKILL");
      await running.ended;
    }
  },
  "a second yield request calls off a release by force only if the operator says so": async ({ page, visit, call }) => {
    await acquire(call, "job", await openLease(call, "worker"));
    await visit(lockView("job"));
    await panel(page, "Holders").getByText("worker").waitFor();
    await button(page, "Pause").click();
    await openDialog(page, 30);
    await dialogOf(page).locator("button[type=submit]:enabled").waitFor();
    await call(`${pathOf("job")}:yield`, forced);
    await dialogOf(page)
      .getByText(/"a hotfix". Its grace period of 1 h ends at .* A release by force follows/)
      .waitFor();
    await confirm(page);
    await dialogOf(page).locator("input[type=checkbox]:invalid:focus").waitFor();
    deepEqual(await yieldingOf(call, "job"), forced);
    await page.setViewportSize({ width: 375, height: 800 });
    deepEqual(await accessibilityProblems(page), []);
    await page.getByLabel("Release by force after").check();
    await dialogOf(page).getByText("moves the release by force").waitFor();
    equal(await page.getByLabel(callOff).count(), 0);
    await page.getByLabel("Release by force after").uncheck();
    await page.getByLabel(callOff).check();
    await call(`${pathOf("job")}:yield`, { ...forced, reason: "an emergency" });
    await dialogOf(page).getByText('"an emergency"').waitFor();
    equal(await page.getByLabel(callOff).isChecked(), false);
    await page.getByLabel(callOff).check();
    await confirm(page);
    match(await resultOf(page), /^warn: .* The release by force is called off/);
    deepEqual(await yieldingOf(call, "job"), { reason: "within 30 s", grace_ms: 30_000, force: false });
  },
  "a second yield request is not sent if the first has arrived after the dialog's last read": async (scene) => {
    const { page, visit, call } = scene;
    await acquire(call, "job", await openLease(call, "worker"));
    await visit(lockView("job"));
    await openDialog(page, 30);
    await dialogOf(page).locator("button[type=submit]:enabled").waitFor();
    // Each of the dialog's reads begins with this list. One that is held back here is the only one under way.
    const isReleased = Promise.withResolvers<void>();
    const isHeldBack = Promise.withResolvers<void>();
    await page.route(/v1\/locks\?lease_id/, async (route) => {
      isHeldBack.resolve();
      await isReleased.promise;
      await route.continue();
    });
    await isHeldBack.promise;
    await call(`${pathOf("job")}:yield`, forced);
    await confirm(page);
    await dialogOf(page).getByText("another yield request has arrived").waitFor();
    isReleased.resolve();
    await page.getByLabel(callOff).waitFor();
    deepEqual(await yieldingOf(call, "job"), forced);
  },
  "a second yield request shows the first also if that names another lock of the grant": async (scene) => {
    const { page, visit, call } = scene;
    await call("locks:acquire", { lease_id: await openLease(call, "worker"), demands: [{ lock: "a" }, { lock: "b" }] });
    await call(`${pathOf("a")}:yield`, forced);
    await visit(lockView("b"));
    await openDialog(page, 30);
    await dialogOf(page)
      .getByText(/request for a is pending.* ends at .* does not replace it/)
      .waitFor();
    await confirm(page);
    match(await resultOf(page), /^warn: Asked/);
    deepEqual(await yieldingOf(call, "a"), forced);
  },
};

export const yieldsOfTeams: Rules = {
  "a second yield request does not claim what needs the manage permission": async ({ page, visit, call }) => {
    await acquire(call, "db/ledger", await openLease(call, "worker"));
    await call(`${pathOf("db/ledger")}:yield`, forced);
    await visit(lockView("db/ledger"));
    await signIn(page, "team");
    await openDialog(page, 30);
    await dialogOf(page).getByText("Without the manage permission, it changes nothing.").waitFor();
    await page.getByLabel(callOff).check();
    await confirm(page);
    match(await resultOf(page), /^warn: .*unless you lack the manage permission: then nothing was changed/);
    deepEqual(await yieldingOf(call, "db/ledger"), forced);
  },
};
