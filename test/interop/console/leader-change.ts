// What an operator sees at a follower whose leader dies during an action.

import { deepEqual, equal, ok } from "node:assert/strict";
import type { Browser } from "playwright-core";
import { at, leaderOf, others, withCluster } from "../../support/nodes/cluster.ts";
import type { Report } from "../../support/report.ts";
import { button, confirm, panel, untilRows, withTab } from "./browser.ts";
import { callsTo } from "./requests.ts";
import { contend, holdersOf, isInView, lockView, resultOf, scrollToEnd } from "./scenes.ts";

const name = "an action at a follower stays in view while the leader changes, and ends only its grant";

/** Runs the rule if its name contains `word`. */
export async function runLeaderChange(report: Report, browser: Browser, word: string): Promise<void> {
  if (!name.includes(word)) return;
  await report.rule(`console: ${name}`, () =>
    withCluster({ size: 3 }, async (cluster) => {
      const leader = await leaderOf(cluster);
      const [own, third] = others(cluster, leader) as [number, number];
      const { http } = at(cluster.sites, own);
      const call = callsTo(http);
      await contend(call, "stuck", ["job"], "next");
      await withTab({ browser, http }, async ({ page, visit }) => {
        await page.setViewportSize({ width: 375, height: 700 });
        await visit(lockView("job"));
        await button(page, "Release by force").click();
        await page.locator("dialog button[type=submit]:enabled").waitFor();

        // Without the third node, the election lasts until the test has seen the page.
        at(cluster.nodes, third).signal("SIGSTOP");
        await cluster.kill(leader);
        await confirm(page, "it hangs");
        await page.getByText("Sending…").waitFor();
        await button(page, "Close").click();
        const pending = page.getByText('Waiting for the node: Release by force for "stuck" on "job".');
        const outage = page.getByRole("alert").getByText("No leader");
        for (const notice of [pending, outage]) await notice.waitFor();
        await scrollToEnd(page);
        for (const notice of [pending, outage]) ok(await isInView(notice));

        at(cluster.nodes, third).signal("SIGCONT");
        equal(await resultOf(page), 'good: Released "job" from "stuck".');
        await outage.waitFor({ state: "detached" });
        await untilRows(page, "Holders", ["next"]);
        await panel(page, "Events").getByText("it hangs").waitFor();
        equal(await panel(page, "Events").getByText("released by force").count(), 1);
        deepEqual(await holdersOf(call, "job"), ["next"]);
      });
    }),
  );
}
