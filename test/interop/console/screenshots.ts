// `npm run screenshots`: starts three nodes with a tangle and some load, and writes the pictures of
// docs/operate/CONSOLE.md.

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { Missing } from "../../support/needs.ts";
import { at, withCluster } from "../../support/nodes/cluster.ts";
import { root } from "../../support/run.ts";
import { launchBrowser, untilShown, withTab } from "./browser.ts";
import { acquire, type Call, callsTo, entangle, openLease, pathOf } from "./tangle.ts";

/** Long enough for several samples in the charts. */
const loadMs = 40_000;
let isWorking = true;

/** Takes turns with other clients on a lock. */
async function work(call: Call, owner: string, lock: string, holdMs: number): Promise<void> {
  const lease = await openLease(call, owner);
  for (let turn = 0; isWorking; turn += 1) {
    const request = { wait_ms: 60_000, request_id: `turn-${turn}` };
    let response = await acquire(call, lock, lease, request);
    while (response.queued !== undefined) response = await acquire(call, lock, lease, request);
    await pause(holdMs * (1 + (turn % 3) / 4));
    const result = { exit_code: owner === "indexer-2" && turn % 4 === 3 ? 1 : 0 };
    await call(`${pathOf(lock)}:release`, { lease_id: lease, token: response.granted.token, result });
    await pause(holdMs);
  }
}

const browser = await launchBrowser();
if (typeof browser === "string") throw new Missing(browser);
await withCluster({ size: 3 }, async ({ sites }) => {
  const { http } = at(sites, 0);
  const call = callsTo(http);
  const leases = await entangle(call);
  const workers = [
    ...[1, 2, 3, 4].map((index) => work(call, `indexer-${index}`, "search/index", 700 + 100 * index)),
    ...[1, 2, 3].map((index) => work(call, `cache-${index}`, `cache/shard-${index}`, 30)),
  ];
  await pause(loadMs / 2);
  await call(`${pathOf("search/index")}:forceRelease`, { reason: "the machine is gone" });
  await acquire(call, "search/index", await openLease(call, "cron"));
  await pause(loadMs / 2);
  for (const [name, view, text, colorScheme, height] of [
    ["overview", "overview", "It holds", "light", 880],
    ["waits", "waits", "deadlock refused", "light", 1_050],
    ["locks", "locks", "3 waiting", "light", 560],
    ["lock", "lock?name=search%2Findex", "Cancel request", "dark", 800],
    ["history", "history?name=search%2Findex&spanMs=60000", "Holds and attempts", "light", 800],
    ["clients", "clients", "host=worker-1", "dark", 520],
    ["client", `client?lease=${leases.get("mailer")}`, "Cancel request", "dark", 660],
  ] as const) {
    const options = { colorScheme, viewport: { width: 1200, height } };
    await withTab(
      { browser, http },
      async ({ page, visit }) => {
        await visit(view);
        await untilShown(page, text);
        // Playwright itself cannot write WebP, which is much smaller than PNG.
        const session = await page.context().newCDPSession(page);
        const { data } = await session.send("Page.captureScreenshot", { format: "webp", quality: 85 });
        writeFileSync(join(root, "docs", "images", `console-${name}.webp`), data, "base64");
      },
      options,
    );
  }
  isWorking = false;
  await Promise.all(workers);
});
await browser.close();
