// Reads the snippets of docs/use/FENCING.md and other pages, and describes the programs that are built around them.

import assert from "node:assert/strict";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { blocksOf } from "../../docs/page.ts";
import { temporaryDirectory } from "../../support/nodes/node-process.ts";
import { patienceMs } from "../../support/patience.ts";
import { type RunOptions, root, run } from "../../support/run.ts";
import type { Server } from "../../support/servers.ts";

export type Environment = Server["env"];

export interface Library {
  /** Its heading in the page. */
  readonly name: string;
  /** It runs in `.ci/run all`, and also through PgBouncer. The others run in the nightly tier. */
  readonly isUsual?: true;
  /**
   * If PREVIOUS_HOLDER is set, its program first loads the report, as a request does before it takes the lock. It keeps
   * that object and its session, and runs the variable with `sh`.
   */
  readonly loadsEarly?: boolean;
  /**
   * Returns the command of a program that calls `save` for each of its arguments, which have the form TOKEN:BODY. It
   * prints "true", "false" or "failed" for each, and errors to stderr. DATABASE_URL and the variables of psql name the
   * server, and PGBOUNCER is set if that is a PgBouncer.
   */
  readonly build: (snippet: string) => Promise<readonly string[]>;
}

export const fencingFolder: string = join(root, "test", "interop", "fencing");

/** The guide, followed by its further examples. */
export const fencingPage = (): string =>
  ["docs/use/FENCING.md", "examples/fencing/README.md"].map((page) => readFileSync(join(root, page), "utf8")).join("");

/** The first block of the page that begins with this text and contains `part`. */
export const onPage = (beginning: string, part = ""): string =>
  blocksOf(fencingPage()).find(({ text }) => text.startsWith(beginning) && text.includes(part))?.text ??
  assert.fail(`FENCING.md has no block that begins with ${beginning}`);

/** The first block under each heading of this level in the sections with this title. */
export function snippetsOf(section: string, level: "###" | "####"): Map<string, string> {
  const sections = fencingPage().split(/^## /m);
  const texts = sections.filter((part) => part.startsWith(`${section}\n`));
  assert.notEqual(texts.length, 0, `no ${section}`);
  const parts = texts.flatMap((text) => text.split(`\n${level} `).slice(1));
  return new Map(parts.map((part) => [part.slice(0, part.indexOf("\n")), `${blocksOf(part)[0]?.text}\n`]));
}

/** The first block of a page that has this language and contains `part`. */
export function example(page: string, language: string, part = ""): string {
  const blocks = blocksOf(readFileSync(join(root, "docs/use", `${page}.md`), "utf8"));
  const block = blocks.find((each) => each.language === language && each.text.includes(part));
  return `${block?.text ?? assert.fail(`${page}.md has no ${language} block with "${part}"`)}\n`;
}

/** An example with these replacements, each of which must apply. */
export function adapted(text: string, replacements: Readonly<Record<string, string>>): string {
  return Object.entries(replacements).reduce((result, [old, replacement]) => {
    assert.ok(result.includes(old), `the example has no ${old}`);
    return result.replace(old, replacement);
  }, text);
}

/** Writes the files into a folder, by default a new one. */
export function project(files: Readonly<Record<string, string>>, folder: string = temporaryDirectory()): string {
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, path)), { recursive: true });
    writeFileSync(join(folder, path), text);
  }
  return folder;
}

/** The standard output of a command that must succeed. */
export async function outputOf([program = "", ...args]: readonly string[], options: RunOptions = {}): Promise<string> {
  const { code, output, stdout } = await run(program, args, { withinMs: 5 * patienceMs, ...options });
  assert.equal(code, 0, output);
  return stdout;
}

export const query = async (env: Environment, sql: string): Promise<string> =>
  (await outputOf(["psql", "--no-psqlrc", "--quiet", "--tuples-only", "--no-align", "-c", sql], { env })).trim();

export const urlOf = (env: Environment): string =>
  `postgresql://${env.PGUSER}@${env.PGHOST}:${env.PGPORT}/${env.PGDATABASE}`;
