// The configuration of VitePress. It reads what site/stage.mjs has written.

import { readFileSync } from "node:fs";
import { slug } from "github-slugger";
import { defineConfig } from "vitepress";
import type { Plan } from "../stage.mjs";
import { plainMarkdown } from "./markdown.ts";
import { search } from "./search.ts";
import { languageTabs } from "./tabs.ts";

const plan: Plan = JSON.parse(readFileSync(new URL("../dist/pages/plan.json", import.meta.url), "utf8"));
// With a target, the router of VitePress leaves a link to the browser.
const items = plan.references.map((entry) => ({ ...entry, target: "_self" }));
const references = items.length > 0 ? [{ text: "API reference", items }] : [];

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
    config: (parser) => void parser.use(plainMarkdown, plan).use(languageTabs),
  },
  // Images are assets, and have their final addresses.
  vue: { template: { transformAssetUrls: false } },
  vite: { build: { chunkSizeWarningLimit: 2_000 } },
  themeConfig: {
    nav: [{ text: "Contents", link: "/docs/" }, ...references],
    sidebar: [...plan.navigation, ...references].map((section) => ({ ...section, collapsed: false })),
    outline: [2, 3],
    search: { provider: "local", options: search },
  },
});
