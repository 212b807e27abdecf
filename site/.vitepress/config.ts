// The configuration of VitePress. It reads what site/stage.mjs has written.

import { readFileSync } from "node:fs";
import { slug } from "github-slugger";
import { defineConfig } from "vitepress";
import type { Plan } from "../stage.mjs";
import { linkTitles } from "./links.ts";
import { plainMarkdown } from "./markdown.ts";
import { search } from "./search.ts";
import { tableLabels } from "./tables.ts";
import { languageTabs } from "./tabs.ts";

const plan: Plan = JSON.parse(readFileSync(new URL("../dist/pages/plan.json", import.meta.url), "utf8"));
// With a target, the router of VitePress leaves a link to the browser.
const items = plan.references.map((entry) => ({ ...entry, target: "_self" }));
const references = items.length > 0 ? [{ text: "API reference", items }] : [];

// The first pages and the next two sections are open. Any other group opens when it contains the current page.
const sections: Plan["navigation"] = [...plan.navigation, ...references];
const sidebar = sections.map(({ text, items }, position) => ({
  ...(position > 0 && { text, collapsed: position > 2 }),
  items: items.map((entry) => ({ ...entry, ...(entry.items && { collapsed: true }) })),
}));

export default defineConfig({
  title: "lockmgr",
  description: "The manual of lockmgr, a distributed lock service.",
  base: plan.base,
  srcDir: "dist/pages",
  outDir: "dist/html",
  cacheDir: "dist/cache",
  // Otherwise every page would contain the navigation and the list of all pages.
  metaChunk: true,
  ignoreDeadLinks: "localhostLinks",
  head: [["link", { rel: "icon", href: "data:," }]],
  markdown: {
    html: false,
    attrs: { disable: true },
    anchor: { slugify: (heading) => slug(heading) },
    // The highlighter has no grammar for PromQL, and would warn.
    languages: [{ name: "promql", scopeName: "source.promql", patterns: [], repository: {} }],
    config: (parser) => void parser.use(linkTitles, plan).use(plainMarkdown, plan).use(languageTabs).use(tableLabels),
  },
  // Images are assets, and have their final addresses.
  vue: { template: { transformAssetUrls: false } },
  vite: { build: { chunkSizeWarningLimit: 2_000 } },
  themeConfig: {
    nav: [{ text: "Contents", link: "/docs/" }, ...references],
    sidebar,
    outline: [2, 3],
    search: { provider: "local", options: search },
  },
});
