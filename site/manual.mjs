// @ts-check
// Reads the manual: README.md, docs/, and all that their links lead to. A linked source file or folder becomes a page
// too, so the site needs no address of the repository. A broken link, anchor or diagram is an error. It writes nothing.

import { readFileSync } from "node:fs";
import { posix } from "node:path";
import Slugger from "github-slugger";
import MarkdownIt from "markdown-it";
import { draw } from "./diagrams.mjs";
import { files, filesIn } from "./files.mjs";

/**
 * @typedef {import("markdown-it").Token} Token
 * @typedef {{ text: string, link: string }} Entry
 * @typedef {Entry & { items?: Entry[] }} Branch
 * @typedef {object} Page
 * @property {string} file Its name for VitePress.
 * @property {string} markdown
 * @property {Token[]} tokens
 * @property {Record<string, string>} addresses The address on the site for each link, and for the text of each diagram.
 * @property {Record<string, string>} titles The title of the page for each link to a Markdown file.
 * @typedef {object} Manual
 * @property {Page[]} pages
 * @property {Map<string, string | Buffer>} assets The files that are served as they are.
 * @property {{ text: string, items: Branch[] }[]} navigation
 */

const index = "docs/README.md";
const parser = new MarkdownIt();
const highlighted = /\.[cm]?(ts|js|py|go|java|rs|sh|sql|proto|ya?ml|xml)$/;

/** @returns {Promise<Manual>} */
export async function readManual() {
  /** @type {Map<string, Page>} */
  const pages = new Map();
  /** @type {Manual["assets"]} */
  const assets = new Map();
  const problems = [];

  /** @type {(path: string) => Page} */
  const pageAt = (path) => {
    const page = pages.get(path) ?? readPage(path);
    pages.set(path, page);
    return page;
  };
  /** @type {(from: string, link: string) => string | undefined} */
  const follow = (from, link) => {
    const { path, anchor } = targetOf(from, link);
    if (path === undefined) return undefined;
    if (isAsset(path)) {
      assets.set(visible(path), readFileSync(path));
      return visible(path);
    }
    const { file, tokens } = pageAt(path);
    if (anchor === undefined) return file;
    return anchorsOf(tokens).includes(anchor) ? `${file}#${anchor}` : undefined;
  };

  for (const path of ["README.md", ...filesIn("docs")].filter((path) => path.endsWith(".md"))) pageAt(path);
  // The loop also visits the pages that it adds.
  for (const [path, { tokens, addresses, titles }] of pages) {
    for (const link of linksOf(tokens)) {
      const address = follow(path, link);
      if (address === undefined) problems.push(`${path}: broken link ${link}`);
      // The search finds a heading only while its own link is a bare anchor.
      else if (!link.startsWith("#")) addresses[link] = address;
      const target = targetOf(path, link).path;
      if (target?.endsWith(".md")) titles[link] = titleOf(pageAt(target));
    }
    for (const { content } of tokens.filter(({ info }) => info === "mermaid")) {
      const address = `diagrams/${assets.size}`;
      addresses[content] = address;
      await draw(content).then(
        ({ wide, narrow }) => assets.set(`${address}.svg`, wide).set(`${address}-narrow.svg`, narrow),
        ({ message }) => problems.push(`${path}: broken diagram: ${message}`),
      );
    }
  }
  if (problems.length > 0) throw new Error(problems.join("\n"));
  return { pages: [...pages.values()], assets, navigation: navigationOf(pageAt) };
}

/**
 * The sections of the index, of which the first has no name. Each row of their tables is an entry: the first page that
 * the row links to as a whole, with the others below it. A page is listed once.
 * @type {(pageAt: (path: string) => Page) => Manual["navigation"]}
 */
function navigationOf(pageAt) {
  const listed = new Set();
  /** @type {(row: string) => Branch[]} */
  const entriesOf = (row) => {
    const [first, ...items] = linksOf(parser.parse(row, {})).flatMap((link) => {
      const { path, anchor } = targetOf(index, link);
      if (!path?.endsWith(".md") || anchor !== undefined || listed.has(path)) return [];
      listed.add(path);
      return [{ text: titleOf(pageAt(path)), link: `/${pageAt(path).file}` }];
    });
    return first === undefined ? [] : [items.length > 0 ? { ...first, items } : first];
  };
  const sections = pageAt(index).markdown.split(/^(?=## )/m);
  return sections.map((section) => ({
    text: /^## (.*)/.exec(section)?.[1] ?? "",
    items: (section.match(/^\|.*/gm) ?? []).flatMap(entriesOf),
  }));
}

/**
 * The file, or the folder with a final slash. As on GitHub, the page of a folder is its README.
 * @type {(from: string, link: string) => { path: string | undefined, anchor: string | undefined }}
 */
function targetOf(from, link) {
  const [relative = "", anchor] = decodeURI(link).split("#");
  if (relative === "") return { path: from, anchor };
  const path = posix.join(from.replace(/[^/]*$/, ""), relative).replace(/\/$/, "");
  const file = [path, posix.join(path, "README.md")].find((name) => files.includes(name));
  return { path: file ?? (filesIn(path).length > 0 ? `${path}/` : undefined), anchor };
}

/** @type {(path: string) => Page} */
function readPage(path) {
  const markdown = path.endsWith(".md") ? readFileSync(path, "utf8") : sourcePage(path);
  const file = `${visible(path).replace(/\.md$/, "")}.md`.replace(/(?<=^|\/)(README)?\.md$/, "index.md");
  return { file, markdown, tokens: parser.parse(markdown, {}), addresses: {}, titles: {} };
}

/** @type {(path: string) => string} */
function sourcePage(path) {
  const head = `---\nsearch: false\n---\n# \`${path}\`\n\n`;
  if (path.endsWith("/")) {
    const names = filesIn(path.slice(0, -1)).map((file) => file.slice(path.length).replace(/\/.*/, "/"));
    return head + [...new Set(names)].map((name) => `- [\`${name}\`](${encodeURI(name)})\n`).join("");
  }
  const language = highlighted.exec(path)?.[1] ?? "text";
  // The file may contain shorter fences.
  const fence = "`".repeat(10);
  return `${head}${fence}${language}\n${readFileSync(path, "utf8").trimEnd()}\n${fence}\n`;
}

/** @type {(path: string) => boolean} */
const isAsset = (path) => !path.endsWith("/") && (/\.(svg|json)$/.test(path) || readFileSync(path).includes(0));

/** VitePress and GitHub Pages leave out names that begin with a dot. @type {(path: string) => string} */
const visible = (path) => path.replace(/(?<=^|\/)\./g, "_");

/** The links and images that have no scheme. @type {(tokens: Token[]) => string[]} */
const linksOf = (tokens) =>
  tokens
    .flatMap(({ children }) => children ?? [])
    .flatMap((token) => token.attrGet("href") ?? token.attrGet("src") ?? [])
    .map(String)
    .filter((link) => !/^\w+:/.test(link));

/** @type {(tokens: Token[]) => string[]} */
const headingsOf = (tokens) =>
  tokens
    .filter((_, position) => tokens[position - 1]?.type === "heading_open")
    .map(({ children }) => (children ?? []).map(({ content }) => content).join(""));

/** @type {(page: Page) => string} */
const titleOf = ({ tokens, file }) => headingsOf(tokens)[0] ?? file;

/** @type {(tokens: Token[]) => string[]} */
function anchorsOf(tokens) {
  const slugger = new Slugger();
  return headingsOf(tokens).map((heading) => slugger.slug(heading));
}
