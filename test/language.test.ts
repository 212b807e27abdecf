// Keeps the language of docs/GLOSSARY.md: retired names do not come back as identifiers, and a few words that have no
// ordinary use here do not come back in prose.

import { execFileSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { codeOf } from "./source.ts";

/** Compiled, this file is in dist/test. */
const root = dirname(dirname(dirname(fileURLToPath(import.meta.url))));
const own = "test/language.test.ts";
const texts = execFileSync("git", ["ls-files", "--cached", "--others", "--exclude-standard", "-z"], { cwd: root })
  .toString()
  .split("\0")
  .filter(
    (path) => /\.(c?ts|tsx|mjs|md|proto|sh|go|py|ya?ml)$|^\.ci\//.test(path) && !/\/(generated|goldens)\//.test(path),
  )
  .filter((path) => path !== own && existsSync(join(root, path)))
  .map((path) => ({ path, text: readFileSync(join(root, path), "utf8") }));
const programs = texts.filter(({ path }) => /\.(c?ts|tsx|mjs)$/.test(path));

const retired =
  /\b(\w*[lL]etters?|Surroundings|surroundings|Resident|residents|PostOffice|postOffice|Pile|pile|Standing|standing|heir|Heir|Errand|errand|askedAnew|bornAt|unborn|Wishes|\w+Wishes|Desk|desk|handOver)\b/;
const words = /\b(whoever|anew)\b|\bletters?\b(?!,? (and |or )?(digits|numbers))/i;

/** The lines of `text` that match, as `path:line: match`. */
const found = ({ path, text }: { path: string; text: string }, pattern: RegExp): string[] =>
  text.split("\n").flatMap((line, index) => {
    const match = pattern.exec(line);
    return match === null ? [] : [`${path}:${index + 1}: ${match[0]}`];
  });

const test = suite("language");

test("retired names are not identifiers", () => {
  const strays = programs.flatMap(({ path, text }) => found({ path, text: codeOf(text) }, retired));
  assert.equal(strays, []);
});

test("retired words are not in prose", () => {
  // The glossary lists them.
  const strays = texts.filter(({ path }) => path !== "docs/GLOSSARY.md").flatMap((file) => found(file, words));
  assert.equal(strays, []);
});

test("comments end at column 120", () => {
  const long = texts
    .filter(({ path }) => !/\.(md|ya?ml)$/.test(path))
    .flatMap((file) => found(file, /^(?=.{121})\s*(\/\/|\/?\*|#)/));
  assert.equal(long, []);
});

test.run();
