// What a browser gets from a node that loses its leader for longer than the quorum timeout, and then has one again.

import { deepEqual } from "node:assert/strict";
import type { Browser } from "playwright-core";
import { at, leaderOf, withCluster } from "../../support/nodes/cluster.ts";
import { until } from "../../support/patience.ts";
import type { Report } from "../../support/report.ts";
import { panel, withTab } from "./browser.ts";
import { acquire, callsTo, openLease, pathOf } from "./requests.ts";

/** Runs in the page. Records the owner of each leader, and the reason for each end of the stream. */
const observe = `{
  const source = new EventSource("v1/elections/db:observe");
  globalThis.heard = [];
  source.onmessage = ({ data }) => heard.push(JSON.parse(data).leader?.owner ?? "nobody");
  source.addEventListener("over", ({ data }) => heard.push(JSON.parse(data).reason));
}`;

export const runCutOff = (report: Report, browser: Browser): Promise<void> =>
  withCluster({ size: 3 }, async (cluster) => {
    // Only the node of the browser has a short timeout, so that no call of the test fails on a slow machine.
    await cluster.kill(0);
    await cluster.restart(0, { QUORUM_TIMEOUT_MS: "1000" });
    const call = callsTo(at(cluster.sites, 1).http);
    await report.rule("console: the events of a lock and an EventSource recover after their node was cut off", () =>
      withTab({ browser, http: at(cluster.sites, 0).http }, async ({ page, visit }) => {
        const heard = (): Promise<string[]> => page.evaluate("heard");
        const events = panel(page, "Events");
        const first = await openLease(call, "pg1");
        const { granted } = await acquire(call, "db", first);
        await visit("lock?name=db");
        await events.getByText("pg1").waitFor();
        await page.evaluate(observe);
        await until("the observer knows pg1", async () => (await heard()).includes("pg1"));

        await Promise.all([cluster.kill(1), cluster.kill(2)]);
        await events.getByText("Shown as of").waitFor();
        const isRefused = async (): Promise<boolean> => (await heard()).slice(-2).join() === "no-leader,no-leader";
        await until("the observer has reconnected and was refused", isRefused);

        await Promise.all([cluster.restart(1), cluster.restart(2)]);
        await leaderOf(cluster);
        await call(`${pathOf("db")}:release`, { lease_id: first, token: granted.token });
        await acquire(call, "db", await openLease(call, "pg2"));
        await events.getByText("pg2").waitFor();
        await events.getByText("Shown as of").waitFor({ state: "detached" });
        await until("the observer knows pg2", async () => (await heard()).includes("pg2"));
        const leaders = (await heard()).filter((each) => each !== "no-leader");
        deepEqual(leaders, ["pg1", "nobody", "pg2"]);
      }),
    );
  });
