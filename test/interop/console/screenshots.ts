// `npm run screenshots`: starts three nodes with a tangle of real programs and some load, and writes the pictures of
// docs/operate/CONSOLE.md and the README. Each program has a host name of its own, from which it derives its owner.

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import type { Browser } from "playwright-core";
import { lacking, Missing } from "../../support/needs.ts";
import { at, leaderOf, withCluster } from "../../support/nodes/cluster.ts";
import { root } from "../../support/run.ts";
import { launchBrowser, untilShown, withTab } from "./browser.ts";
import { pathOf } from "./requests.ts";
import { type Program, type Stage, withStage } from "./stage.ts";
import { entangle } from "./tangle.ts";

/** Long enough for several samples in the charts. */
const loadMs = 40_000;
let isWorking = true;

/** Takes turns with other clients on a lock. */
async function work({ hold, send }: Program, lock: string, holdMs: number, mayFail = false): Promise<void> {
  for (let turn = 0; isWorking; turn += 1) {
    const id = await hold(lock, { recordResult: true });
    await pause(holdMs * (1 + (turn % 3) / 4));
    // One of these grants is released by force, so this can fail.
    await send({ op: "unlock", lock: id, ...(mayFail && turn % 4 === 3 && { throws: true }) }).response;
    await pause(holdMs);
  }
}

async function play(stage: Stage, takePictures: (mailer: number) => Promise<void>): Promise<void> {
  const { call, start } = stage;
  await entangle(stage);
  const workers: Promise<void>[] = [];
  for (const index of [1, 2, 3, 4]) {
    workers.push(work(await start("python", `indexer-${index}`), "search/index", 700 + 100 * index, index === 2));
  }
  const [cache, cron] = [await start("typescript", "cache"), await start("typescript", "cron")];
  workers.push(...[1, 2, 3].map((index) => work(cache, `cache/shard-${index}`, 30)));
  await pause(loadMs / 2);
  await call(`${pathOf("search/index")}:forceRelease`, { reason: "the machine is gone" });
  await cron.send({ op: "lock", names: ["search/index"], waitMs: 0 }).response;
  await pause(loadMs / 2);
  await takePictures((await call(pathOf("mail/outbox"))).lock.holders[0].lease_id);
  isWorking = false;
  await Promise.all(workers);
}

async function photograph(browser: Browser, http: string, mailer: number): Promise<void> {
  for (const [name, view, text, colorScheme, height] of [
    ["overview", "overview", "via", "light", 1_560],
    ["waits", "waits", "deadlock refused", "light", 1_110],
    ["locks", "locks", "3 waiting", "light", 560],
    ["lock", "lock?name=search%2Findex", "Cancel request", "dark", 800],
    ["history", "history?name=search%2Findex&spanMs=60000", "Holds and attempts", "light", 800],
    ["clients", "clients", "nightly-report", "dark", 520],
    ["client", `client?lease=${mailer}`, "Cancel request", "dark", 660],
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
}

const lack = lacking("user namespaces");
if (lack !== "") throw new Missing(lack);
const browser = await launchBrowser();
if (typeof browser === "string") throw new Missing(browser);
await withCluster({ size: 3 }, async (cluster) => {
  // The libraries use the leader, so only its charts show their requests.
  const { http } = at(cluster.sites, await leaderOf(cluster));
  await withStage(cluster.sites, (stage) => play(stage, (mailer) => photograph(browser, http, mailer)), "host");
});
await browser.close();
