// Tests that the state of the page is in view, and that what the operator looks at or points at stays in place.

import { deepEqual, equal, ok } from "node:assert/strict";
import { until } from "../../support/patience.ts";
import { accessibilityProblems, button, confirm, panel, untilRows, untilShown } from "./browser.ts";
import { acquire, enqueue, openLease, pathOf } from "./requests.ts";
import { contend, dialogOf, isInView, lockView, many, type Rules, reportOf, scrollToEnd, signIn } from "./scenes.ts";

const phone = { width: 375, height: 700 };

export const pageState: Rules = {
  "page state: cards and their locks stay under the pointer when those above end": async ({ page, visit, call }) => {
    await contend(call, "first", ["a"]);
    await contend(call, "second", ["b", "c"]);
    await contend(call, "third", ["d"]);
    await visit("waits");
    const buttons = button(page, "Release by force");
    await until("all holds have their buttons", async () => (await buttons.count()) === 4);
    const target = page.locator(".blocked-lock", { hasText: "It has held c" }).getByText("Release by force");
    await target.hover();
    const place = await target.boundingBox();
    for (const lock of ["a", "b"]) await call(`${pathOf(lock)}:forceRelease`, { reason: "done" });
    await until("two holds have ended", async () => (await buttons.count()) === 2);
    await page.getByText("first blocks").waitFor({ state: "detached" });
    await page.getByText("It has held b").waitFor({ state: "detached" });
    deepEqual(await target.boundingBox(), place);
    deepEqual(await page.locator(".ended").allTextContents(), ["first: no longer listed", "b: no longer listed"]);
    deepEqual(await accessibilityProblems(page), []);
    await page.mouse.move(0, 0);
    await until("the gaps are closed", async () => (await page.locator(".ended").count()) === 0);
    ok(Number((await target.boundingBox())?.y) < Number(place?.y));
  },
  "page state: an outage and a pause are in view on a scrolled phone": async ({ page, visit }) => {
    await page.setViewportSize(phone);
    await visit("overview");
    await untilShown(page, "no backup is known");
    await page.route(/\/v1\//, (route) => route.abort());
    await page.getByText("This node has not responded").waitFor();
    await scrollToEnd(page);
    ok(await isInView(page.getByText("This node has not responded")));
    ok(await isInView(page.getByText("offline", { exact: true })));
    deepEqual(await accessibilityProblems(page), []);
    await page.unrouteAll();
    await page.getByText("This node has not responded").waitFor({ state: "detached" });
    await button(page, "Pause").click();
    await scrollToEnd(page);
    ok(await isInView(page.getByText("paused", { exact: true })));
  },
  "page state: pending actions outlast their dialogs and their page, and each gets its result": async (scene) => {
    const { page, visit, call } = scene;
    await contend(call, "worker", ["a", "b"]);
    const isReleased = Promise.withResolvers<void>();
    await page.route(/:forceRelease$/, (route) => isReleased.promise.then(() => route.continue()));
    const pending = page.getByRole("status").getByText("Waiting for the node: Release by force");
    for (const [index, lock] of ["a", "b"].entries()) {
      await visit(lockView(lock));
      await page.getByRole("heading", { name: `Lock ${lock}` }).waitFor();
      await button(page, "Release by force").click();
      await confirm(page, "it hangs");
      await untilShown(page, "Sending…");
      await button(page, "Close").click();
      await until("the action is pending", async () => (await pending.count()) === index + 1);
    }
    deepEqual(await accessibilityProblems(page), []);
    isReleased.resolve();
    await until("both results are shown", async () => (await reportOf(page, "good").count()) === 2);
    equal(await pending.count(), 0);
  },
  "page state: the next page of a queue is in view": async ({ page, visit, call }) => {
    await acquire(call, "job", await openLease(call, "holder"));
    for (const owner of many(70)) await enqueue(call, "job", await openLease(call, owner));
    await visit(lockView("job"));
    await panel(page, "Events").getByText("job/169").waitFor();
    await button(page, "Next").click();
    await untilRows(page, "Queue", many(70).slice(50));
    ok(await isInView(panel(page, "Queue").getByRole("link", { name: "job/150" })));
  },
  "page state: a token and a lease id stay on one line on a phone": async ({ page, visit, call }) => {
    await contend(call, "worker", ["job"]);
    await page.setViewportSize({ width: 320, height: 700 });
    for (const [view, title] of [
      [lockView("job"), "Token"],
      ["clients", "Lease"],
    ] as const) {
      await visit(view);
      const lines = await page
        .locator(`td[data-title="${title}"]`)
        .first()
        .evaluate((cell) => {
          // The nodes of tests count from 1, and others from the time.
          cell.textContent = "4181179439844";
          const range = cell.ownerDocument.createRange();
          range.selectNodeContents(cell);
          return [range.getClientRects().length, cell.scrollWidth - cell.clientWidth];
        });
      deepEqual(lines, [1, 0], view);
    }
  },
};

export const pageStateOfTeams: Rules = {
  "page state: a view that is not permitted reads again, and shows its data once it is": async (scene) => {
    const { page, visit, call } = scene;
    await contend(call, "worker", ["db/ledger"]);
    await page.clock.install();
    const json = { code: 7, reason: "forbidden", message: "not yet" };
    await page.route(/v1\/locks\/db%2Fledger$/, (route) => route.fulfill({ status: 403, json }));
    await visit(lockView("db/ledger"));
    await signIn(page, "team");
    await panel(page, "Holders").getByText("Not permitted").waitFor();
    await page.unrouteAll();
    await page.clock.fastForward(30_000);
    await panel(page, "Holders").getByText("worker").waitFor();
  },
  "page state: the failures of a token end when another one signs in": async ({ page, visit, call }) => {
    await contend(call, "worker", ["db/ledger"]);
    await visit(lockView("db/ledger"));
    await signIn(page, "team");
    await button(page, "Release by force").click();
    await confirm(page, "it hangs");
    await dialogOf(page).getByRole("button", { name: "Sign in" }).click();
    await reportOf(page, "bad").waitFor();
    await signIn(page, "lead");
    await untilShown(page, "Signed in as lead");
    equal(await reportOf(page, "bad").count(), 0);
  },
};
