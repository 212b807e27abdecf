// @ts-check
// Writes the folder that VitePress reads: the pages, the assets, and the plan for its configuration.

import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";

/**
 * @import { Entry, Manual, Page } from "./manual.mjs"
 * @typedef {object} Plan
 * @property {string} base
 * @property {Entry[]} references
 * @property {Manual["navigation"]} navigation
 * @property {Record<string, Page["addresses"]>} addresses By the file of the page.
 * @property {Record<string, Page["titles"]>} titles By the file of the page.
 */

/** @type {(folder: string, manual: Manual, options: Pick<Plan, "base" | "references">) => void} */
export function stage(folder, { pages, assets, navigation }, options) {
  /** @type {(path: string, contents: string | Buffer) => void} */
  const write = (path, contents) => {
    mkdirSync(dirname(join(folder, path)), { recursive: true });
    writeFileSync(join(folder, path), contents);
  };
  for (const { file, markdown } of pages) write(file, markdown);
  for (const [path, contents] of assets) write(join("public", path), contents);
  const addresses = Object.fromEntries(pages.map((page) => [page.file, page.addresses]));
  const titles = Object.fromEntries(pages.map((page) => [page.file, page.titles]));
  write("plan.json", JSON.stringify(/** @satisfies {Plan} */ ({ ...options, navigation, addresses, titles })));
}
