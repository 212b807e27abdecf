// What a page refers to must exist: linked pages and headings, files, npm scripts, flags and environment variables. For
// commands that the tests do not run this is the only check.

import { execFileSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { dirname, join, normalize } from "node:path";
import { has } from "../support/needs.ts";
import { root } from "../support/run.ts";
import { blocksOf } from "./page.ts";

const read = (path: string): string => readFileSync(join(root, path), "utf8");
export const tracked = has("a git checkout")
  ? execFileSync("git", ["ls-files"], { cwd: root, encoding: "utf8" }).trim().split("\n")
  : [];
const { scripts } = JSON.parse(read("package.json"));
/** Everything that may define a flag or read an environment variable. */
const sources = tracked
  .filter(
    (path) =>
      /^(src|scripts|site|tools|bench|examples|test)\/.*\.(ts|mjs)$/.test(path) && !path.startsWith("test/docs/"),
  )
  .map(read)
  .join("\n");

const languages = [
  "",
  ..."text mermaid sh console ts js go python java kotlin groovy json sql yaml xml proto diff promql ini dockerfile".split(
    " ",
  ),
];
const commandStart = /^(npm|npx|node|curl|grpcurl|lockmgr|docker|docker-compose|helm|kubectl) /m;

/** As GitHub makes them. */
const anchorsOf = (page: string): string[] =>
  [...page.matchAll(/^#+ (.*)$/gm)].map(([, heading = ""]) =>
    heading
      .toLowerCase()
      .replace(/[^\p{L}\p{N} _-]/gu, "")
      .replaceAll(" ", "-"),
  );

const matches = (text: string, pattern: RegExp): string[] =>
  [...text.matchAll(pattern)].map(([, found]) => found as string);

/** One line for each reference that leads nowhere. */
export function brokenReferences(path: string, page = read(path)): string[] {
  const blocks = blocksOf(page);
  const prose = page.replace(/^\s*```[\s\S]*?^\s*```/gm, "");
  const links = matches(prose, /\]\(([^)\s]+)\)/g).filter((link) => !/^\w+:/.test(link));
  const commands = blocks.flatMap(({ language, text }) => {
    if (language === "sh") return [text];
    // Commands follow a prompt, and their output does not.
    return language === "console" ? matches(text, /^\$ ((?:.*\\\n)*.*)$/gm) : [];
  });
  // Flags of other programs, such as curl and helm, are not known here.
  const own = commands
    .flatMap((text) => text.replaceAll("\\\n", " ").split("\n"))
    .filter((line) => /^(\w+=\S+ )*(npm|npx|lockmgr) /.test(line));
  return [
    ...links.filter((link) => !leads(path, link, page)).map((link) => `link ${link}`),
    ...matches(prose, /`([\w/.-]+\.(?:ts|md|proto|ya?ml))`/g)
      // Spring Boot's configuration is a file of the reader.
      .filter((file) => file !== "application.yaml")
      .filter((file) => !tracked.some((known) => `/${known}`.endsWith(`/${file}`)))
      .map((file) => `file ${file}`),
    ...blocks
      .filter(({ language }) => !languages.includes(language.replace(/ (fragment|spring|metrics)$/, "")))
      .map(({ language }) => `language ${language}`),
    ...blocks
      .filter(({ language, text }) => language === "" && commandStart.test(text))
      .map(({ line }) => `line ${line}: a block of commands is marked sh or console`),
    // What is marked sh really runs, and must not change a cluster that this machine happens to reach.
    ...blocks
      .filter(({ language, text }) => language === "sh" && /\b(docker|docker-compose|helm|kubectl) /.test(text))
      .map(({ line }) => `line ${line}: a block with commands for an engine is marked console`),
    ...matches(commands.join("\n"), /\bnpm (?:run )?((?!run\b|ci\b|install\b)[\w:-]+)/g)
      .filter((script) => !(script in scripts))
      .map((script) => `npm script ${script}`),
    ...matches(
      commands.join("\n"),
      /(?<=^|[\s=])((?:helm|deploy|scripts|examples|docs|proto|test)\/[\w/.-]+|docker-compose[\w-]*\.yml)/g,
    )
      .filter((file) => !tracked.some((known) => known.startsWith(file)))
      .map((file) => `file ${file}`),
    ...own
      // `lockmgr run` is followed by a command of the reader.
      .map((line) => (line.includes("lockmgr run") ? line.replace(/ -- .*/, "") : line.replace(/#.*/, "")))
      .flatMap((line) => matches(line, /\s--([a-z][a-z-]+)/g))
      .filter((flag) => !isFlag(flag))
      .map((flag) => `flag --${flag}`),
    ...matches(commands.join("\n"), /(?<=^|\s)(?<!-v )([A-Z][A-Z_]{3,})=/g)
      .filter((name) => !new RegExp(`\\b${name}\\b`).test(sources))
      .map((name) => `environment variable ${name}`),
  ];
}

function leads(from: string, link: string, page: string): boolean {
  const [file = "", anchor] = link.split("#");
  if (file === "") return anchorsOf(page).includes(anchor as string);
  const target = normalize(join(dirname(from), file));
  if (anchor === undefined) return existsSync(join(root, target));
  // The page of a folder is its README.
  const linked = [target, join(target, "README.md")].find((name) => tracked.includes(name));
  return linked !== undefined && anchorsOf(read(linked)).includes(anchor);
}

/** A flag is a key of the options of some program, or the name of a setting. */
const isFlag = (flag: string): boolean =>
  new RegExp(`--${flag}\\b|["']${flag}["']: |\\b${flag}: [{"]|\\b${flag.toUpperCase().replaceAll("-", "_")}: `).test(
    sources,
  );
