// Builds the manual as a site, below a base path as on GitHub Pages, and reads it in a real browser. It leaves
// screenshots in site/dist/screenshots.

import { deepEqual, doesNotMatch, equal, match, ok } from "node:assert/strict";
import { spawn } from "node:child_process";
import { mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Browser, Locator, Page } from "playwright-core";
import { lacking } from "../../support/needs.ts";
import { temporaryDirectory } from "../../support/nodes/node-process.ts";
import type { Report } from "../../support/report.ts";
import { children, type RunResult, root, run } from "../../support/run.ts";
import { launchBrowser, withTab } from "../console/browser.ts";
import { questions } from "./questions.ts";

const main = join(root, "site", "main.mjs");
const runMsMax = 1_800_000;

const screens = { phone: { width: 375, height: 740 }, desktop: { width: 1440, height: 900 } };

/** The first heading or member of each API reference, and a text of its comment. */
const openings = {
  TypeScript: ["h1", /^Function connect/, "Connects to"],
  Python: ["main > section[id] .name", /^connect$/, "Connects to the nodes"],
  Java: ["h1", /^Interface LockClient/, "tryAcquire"],
} as const;

/** The addresses of the home page and of the pages in a directory. */
const pagesIn = (directory: string): string[] => [
  "",
  ...readdirSync(join(root, directory), { recursive: true, encoding: "utf8" })
    .filter((path) => path.endsWith(".md"))
    .map((path) => `${directory}/${path.replace("README.md", "").replace(/\.md$/, ".html")}`),
];

export async function runSite(report: Report): Promise<void> {
  const lack = lacking("a git checkout", "Python", "Java");
  const browser = lack === "" ? await launchBrowser() : lack;
  if (typeof browser === "string") return report.skip("site: all rules", browser);
  // These builds write to the same folder, so the real one comes last.
  await building(report);
  const server = spawn(process.execPath, [main, "--base", "/manual/", "--port", "0"], {
    cwd: root,
    timeout: runMsMax,
  });
  children.add(server);
  try {
    const http = await new Promise<string>((resolve, reject) => {
      let output = "";
      for (const stream of [server.stdout, server.stderr]) {
        stream.on("data", (chunk) => {
          output += chunk;
          const address = /The manual is at (\S+)\/\n/.exec(output)?.[1];
          if (address !== undefined) resolve(address);
        });
      }
      server.on("close", () => reject(new Error(`the build failed\n${output}`)));
    });
    for (const [screen, viewport] of Object.entries(screens)) await reading(report, browser, http, screen, viewport);
  } finally {
    server.kill();
    await browser.close();
  }
}

async function reading(
  report: Report,
  browser: Browser,
  http: string,
  screen: string,
  viewport: typeof screens.phone,
): Promise<void> {
  /** A rule also fails if the page requests something from outside the site. */
  const rule = (name: string, start: string, check: (page: Page) => Promise<void>) =>
    report.rule(`site: ${screen}: ${name}`, () =>
      withTab(
        { browser, http },
        async ({ page }) => {
          await page.goto(`${http}/${start}`);
          await untilMounted(page);
          await check(page);
        },
        { viewport },
      ),
    );
  const photograph = (page: Page, name: string) =>
    page.screenshot({ path: join(root, "site/dist/screenshots", `${screen}-${name}.png`), animations: "disabled" });
  const openNavigation = async (page: Page) => {
    if (screen === "phone") await page.getByRole("button", { name: "Menu" }).click();
    return page.locator(".VPSidebar");
  };

  await rule("the first three results of a search include the right section", "", async (page) => {
    const misses: string[] = [];
    await page.getByRole("button", { name: "Search" }).click();
    for (const [question, answers] of questions) {
      const links = await (await search(page, question)).all();
      const found = await Promise.all(links.slice(0, 3).map((link) => link.getAttribute("href")));
      const sections = found.map((address) => new URL(address ?? "", http).href.replace(".html#", "#"));
      const isAnswered = answers.some((answer) => sections.includes(new URL(answer, `${http}/docs/`).href));
      if (!isAnswered) misses.push(`${question}: ${found}`);
    }
    await photograph(page, "search");
    deepEqual(misses, []);
  });

  await rule("the navigation starts with Getting started, and opens a group only on its page", "", async (page) => {
    await photograph(page, "home");
    const navigation = await openNavigation(page);
    equal(await navigation.getByRole("link").first().textContent(), "Getting started");
    const references = navigation.getByRole("link", { name: /reference$|^Migrating from etcd$|^Java$/ });
    deepEqual(await references.allTextContents(), []);
    await photograph(page, "navigation");
    ok(await navigation.evaluate((bar) => bar.scrollWidth <= bar.clientWidth), "the navigation is clipped");
    await navigation.getByRole("link", { name: "Migrating to lockmgr" }).click();
    await heading(page, "Migrating to lockmgr").waitFor();
    await openNavigation(page);
    await references.waitFor();
    deepEqual(await references.allTextContents(), ["Migrating from etcd"]);
  });

  if (screen === "desktop") {
    await rule("no example in the README or docs/use is clipped", "", async (page) => {
      const clipped: string[] = [];
      for (const path of pagesIn("docs/use")) {
        await page.goto(`${http}/${path}`);
        await page.addStyleTag({ content: ".tab-group > section { display: block !important }" });
        const lines = await page
          .locator(".vp-doc pre")
          .evaluateAll((blocks) =>
            blocks
              .filter((block) => block.clientWidth === 0 || block.scrollWidth > block.clientWidth)
              .map((block) => block.textContent.split("\n").sort((a: string, b: string) => b.length - a.length)[0]),
          );
        clipped.push(...lines.map((line) => `${path}: ${line}`));
      }
      deepEqual(clipped, []);
    });

    await rule("no link shows the file name of a page", "", async (page) => {
      const pages = pagesIn("docs");
      const isFileName = (text: string) => text.endsWith(".md") || pages.some((path) => path.endsWith(`/${text}.html`));
      const names: string[] = [];
      for (const path of pages) {
        await page.goto(`${http}/${path}`);
        const texts = await page.locator(".vp-doc a").allTextContents();
        names.push(...texts.filter((text) => isFileName(text) && !["CLI", "HTTP", "SDK"].includes(text)));
      }
      deepEqual(names, []);
    });
  }

  await rule("a setting shows its description without scrolling", "docs/reference/SETTINGS.html", async (page) => {
    const description = page.locator("td", { hasText: "this node's region" }).first();
    const right = await description.evaluate((cell) => cell.getBoundingClientRect().right);
    await description.scrollIntoViewIfNeeded();
    await photograph(page, "table");
    ok(right <= viewport.width, `the description ends at ${right} px`);
  });

  await rule("the navigation leads to a page, whose diagrams are legible and fit", "", async (page) => {
    await (await openNavigation(page)).getByRole("link", { name: "Concepts", exact: true }).click();
    await heading(page, "Concepts").waitFor();
    const diagrams = await page.locator(".diagram img").all();
    equal(diagrams.length, readFileSync(join(root, "docs/use/CONCEPTS.md"), "utf8").split("```mermaid").length - 1);
    for (const [position, diagram] of diagrams.entries()) {
      await diagram.evaluate((image) => image.decode());
      await diagram.scrollIntoViewIfNeeded();
      await photograph(page, `diagram-${position}`);
      const width = (await diagram.boundingBox())?.width ?? 0;
      // Mermaid draws its labels at 14 px.
      const labelPx = (14 * width) / (await diagram.evaluate((image) => image.naturalWidth));
      ok(labelPx >= 11 && width <= viewport.width, `diagram ${position}: ${width} px wide, labels of ${labelPx} px`);
    }
    equal(await page.evaluate("document.documentElement.scrollWidth"), viewport.width);
  });

  await rule("tabs show one language, and an anchor selects its tab", "docs/use/FENCING.html#pgx", async (page) => {
    const shown = async (expected: string) => {
      await heading(page, expected).waitFor();
      for (const name of ["node-postgres", "psycopg", "pgx", "JDBC", "Rules for every store"]) {
        equal(await heading(page, name).isVisible(), name === expected || name === "Rules for every store", name);
      }
    };
    await shown("pgx");
    await page.waitForFunction('document.getElementById("pgx").getBoundingClientRect().top < innerHeight / 2');
    await page.locator(".tab-group > label", { hasText: "Java" }).click();
    await shown("JDBC");
    await photograph(page, "tabs");
    await page.getByRole("button", { name: "Search" }).click();
    await (await search(page, "psycopg")).and(page.locator('[href$="FENCING.html#psycopg"]')).click();
    await shown("psycopg");
  });

  await rule("a link to a source file shows it", "docs/use/RECIPES.html", async (page) => {
    await page.getByRole("link", { name: "cron.sh" }).first().click();
    await heading(page, "examples/cron.sh").waitFor();
    const source = readFileSync(join(root, "examples/cron.sh"), "utf8");
    equal(await page.locator(".vp-doc pre").textContent(), source.trimEnd());
    await photograph(page, "source");
  });

  for (const [language, [selector, name, comment]] of Object.entries(openings)) {
    await rule(`the API reference of ${language} opens on its main function or class`, "", async (page) => {
      const navigation = await openNavigation(page);
      await navigation.getByRole("heading", { name: "API reference" }).click();
      await navigation.getByRole("link", { name: language, exact: true }).click();
      await page.waitForURL(`${http}/api/${language.toLowerCase()}/**`);
      match((await page.locator(selector).first().textContent()) ?? "", name);
      await page.getByText(comment).filter({ visible: true }).first().waitFor();
      await photograph(page, language);
      await page.goto(`${http}/api/${language.toLowerCase()}/`);
      await page.getByText("guards").or(page.getByText("lockmgr.junit")).first().waitFor({ state: "attached" });
    });
  }
}

const heading = (page: Page, name: string): Locator => page.getByRole("heading", { name: `${name} Permalink` });

const untilMounted = (page: Page) => page.waitForFunction('document.querySelector("#app").__vue_app__');

async function search(page: Page, question: string): Promise<Locator> {
  const results = page.locator("a.result");
  await page.getByRole("searchbox").fill("");
  await results.first().waitFor({ state: "detached" });
  await page.getByRole("searchbox").fill(question);
  await results.first().waitFor();
  return results;
}

/** Runs the build in a repository that has only these files. */
async function build(files: Readonly<Record<string, string>>, flags: string[] = [], env = {}): Promise<RunResult> {
  const cwd = temporaryDirectory();
  await run("git", ["init"], { cwd });
  mkdirSync(join(cwd, "docs"));
  const all = { "README.md": "# Home", "docs/README.md": "# Index", ...files };
  for (const [path, text] of Object.entries(all)) writeFileSync(join(cwd, path), text);
  return run(process.execPath, [main, "build", ...flags], { cwd, env, withinMs: runMsMax });
}

async function building(report: Report): Promise<void> {
  await report.rule("site: a broken link, anchor or diagram fails the build, and a sound one does not", async () => {
    const { code, output } = await build({
      "README.md": "[a](docs#10-a--b) [b](docs/README.md#b) [c](GONE.md) [d](key) `[e](code)` [f](.gitignore)",
      "docs/README.md": "# 1.0: `a` & b\n```mermaid\nno diagram\n```",
      ".gitignore": "key",
      key: "secret",
    });
    equal(code, 1, output);
    deepEqual(output.match(/^\S+: broken (link .*|diagram)/gm), [
      ...["docs/README.md#b", "GONE.md", "key"].map((link) => `README.md: broken link ${link}`),
      "docs/README.md: broken diagram",
    ]);
  });

  await report.rule("site: text and anchors are as on GitHub, links get titles, three languages no tabs", async () => {
    const links = "[HTTP](HTTP.md) [HTTP.md](HTTP.md) [LOCKS](LOCKS.md#a) [locks](LOCKS.md)";
    const page = "# 1.0: `a` & b\n{{ 1 + 1 }} <name> :) {.a}\n## TypeScript\n## Python\n## Go\n## Other\n## Java";
    const linked = { "docs/README.md": links, "docs/HTTP.md": "# HTTP API", "docs/LOCKS.md": "# Semantics\n## a" };
    const { code, output } = await build({ "README.md": page, ...linked }, ["--no-api"]);
    equal(code, 0, output);
    const html = readFileSync(join(root, "site/dist/html/index.html"), "utf8");
    match(html, /<h1 id="10-a--b".*<p>\{\{ 1 \+ 1 \}\} &lt;name&gt; :\) \{\.a\}<\/p>/s);
    doesNotMatch(html, /tab-group/);
    const index = readFileSync(join(root, "site/dist/html/docs/index.html"), "utf8");
    match(index, />HTTP<\/a> <a [^>]*>HTTP API<\/a> <a [^>]*>Semantics<\/a> <a [^>]*>locks<\/a>/);
  });

  await report.rule("site: a missing tool fails the build, and the error names the remedy", async () => {
    const PATH = temporaryDirectory();
    symlinkSync((await run("sh", ["-c", "command -v git"])).stdout.trim(), join(PATH, "git"));
    const { code, output } = await build({}, [], { PATH });
    equal(code, 1, output);
    match(output, /install Python.*install a JDK.*install Maven.*--no-api/s);
  });

  await report.rule("site: the types of the generator are correct", async () => {
    const { code, output } = await run(join(root, "site/node_modules/.bin/tsc"), ["-p", join(root, "site")]);
    equal(code, 0, output);
  });
}
