// What the rules with a node of their own share: their scene, parts of the page, and common steps.

import type { Locator, Page } from "playwright-core";
import { until } from "../../support/patience.ts";
import { button, panel, type Tab } from "./browser.ts";
import { acquire, type Call, enqueue, openLease, pathOf } from "./requests.ts";
import type { Stage } from "./stage.ts";

export type Scene = Stage & Tab & { readonly grpc: string };
export type Rules = Readonly<Record<string, (scene: Scene) => Promise<void>>>;

export const dialogOf = (page: Page): Locator => page.getByRole("dialog");
export const reportOf = (page: Page, tone: "good" | "warn" | "bad"): Locator =>
  page.getByRole("status").locator(`.${tone}`);
/** Waits for the only result, and returns it as "tone: text". */
export const resultOf = (page: Page): Promise<string> =>
  page
    .locator(".report", { has: button(page, "Dismiss") })
    .evaluate((report) => `${report.className.split(" ").at(-1)}: ${report.querySelector("p")?.textContent}`);
export const rowOf = (page: Page, title: string, lock: string): Locator =>
  panel(page, title).locator("tr", { has: page.locator("td:first-child").getByText(lock, { exact: true }) });
export const lockView = (lock: string): string => `lock?name=${encodeURIComponent(lock)}`;
export const holdersOf = async (call: Call, lock: string): Promise<string[]> =>
  (await call(pathOf(lock))).lock.holders.map(({ owner }: { owner: string }) => owner);

/** One client holds the locks, each as its own grant, and each has another waiter. */
export async function contend(call: Call, owner: string, locks: readonly string[], waiter = "waiter"): Promise<number> {
  const lease = await openLease(call, owner);
  for (const lock of locks) {
    await acquire(call, lock, lease);
    await enqueue(call, lock, await openLease(call, waiter));
  }
  return lease;
}

export const many = (length: number): string[] => Array.from({ length }, (_, index) => `job/${100 + index}`);

export async function signIn(page: Page, principal: string): Promise<void> {
  await page.locator("input[name=token]:focus").waitFor();
  await page.keyboard.type(`token-of-${principal}`);
  await page.keyboard.press("Enter");
}

/** Whether all of an element is in the window, and nothing covers its middle. */
export const isInView = (locator: Locator): Promise<boolean> =>
  locator.evaluate((element) => {
    const { top, bottom, left, right } = element.getBoundingClientRect();
    const page = element.ownerDocument;
    const isOnTop = element.contains(page.elementFromPoint((left + right) / 2, (top + bottom) / 2));
    return isOnTop && right - left > 1 && top >= 0 && bottom <= page.documentElement.clientHeight;
  });

export async function scrollToEnd(page: Page): Promise<void> {
  await until("the page is scrolled", () => page.evaluate("scrollTo(0, document.body.scrollHeight), scrollY > 200"));
}
