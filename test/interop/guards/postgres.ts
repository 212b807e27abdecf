// Checks the migration that each chosen language exports, and runs its program of examples/fenced-write.

import { equal, ok } from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { Missing } from "../../support/needs.ts";
import { at } from "../../support/nodes/cluster.ts";
import type { Report } from "../../support/report.ts";
import { root } from "../../support/run.ts";
import { outputOf } from "../fencing/snippets.ts";
import type { Database } from "./database.ts";
import { builds, type Language, noteFolder } from "./languages.ts";
import { postgresUrl } from "./packages.ts";
import { checkPausedHolder } from "./recipes.ts";

export async function runPostgres(
  report: Report,
  languages: readonly Language[],
  database: Database,
  endpoint: string,
): Promise<void> {
  await database.observer.query(readFileSync(join(noteFolder, "schema.sql"), "utf8"));
  const examples: Example[] = [];
  const checks: Promise<void>[] = [];
  const start = async (language: Language) => {
    const build = await builds[language]();
    if (typeof build === "string") return report.skip(`${language}: fenced writes work with PostgreSQL`, build);
    checks.push(report.rule(`${language}: the client exports the migration`, () => checkSql(build.printSql())));
    if (build.lint) checks.push(report.rule(`${language}: examples/fenced-write passes the linters`, build.lint));
    examples.push({ language, command: await build.example(noteFolder) });
  };
  await Promise.all(languages.map((language) => contained(report, `${language}: the build`, start(language))));
  examples.sort((one, other) => languages.indexOf(one.language) - languages.indexOf(other.language));
  await Promise.all([...checks, fencedWrites(report, examples, database, endpoint)]);
}

async function checkSql(command: readonly string[]): Promise<void> {
  const migration = readFileSync(join(root, "sql/lockmgr-fence.sql"), "utf8");
  const [table] = /CREATE TABLE IF NOT EXISTS lock_fences [^;]+/.exec(migration) ?? [];
  ok(table, "the migration creates no table");
  equal(await outputOf(command, { cwd: noteFolder }), migration + table);
}

/** Each program fences out the one before it. The tables of schema.sql must exist. */
export async function fencedWrites(
  report: Report,
  examples: readonly Example[],
  database: Database,
  endpoint: string,
): Promise<void> {
  const env = { ...database.env, JDBC_URL: `jdbc:${postgresUrl(database.env)}`, LOCKMGR_ENDPOINTS: endpoint };
  // Each pair mostly waits for a lease to expire.
  const pairs = examples.map((paused, index) => {
    const next = at(examples, (index + 1) % examples.length);
    return report.rule(`examples/fenced-write: ${next.language} fences out a paused holder in ${paused.language}`, () =>
      checkPausedHolder({ paused: paused.command, next: next.command }, database.observer, env),
    );
  });
  await Promise.all(pairs);
}

export interface Example {
  readonly language: Language;
  readonly command: readonly string[];
}

/** Reports a rejection, so that the work beside it still ends before its servers stop. */
export const contained = (report: Report, what: string, work: Promise<void>): Promise<void> =>
  work.catch((error: Error) => {
    if (error instanceof Missing) report.skip(`${what} runs completely`, error.need);
    else report.fail(`${what} runs completely`, error.stack ?? error.message);
  });
