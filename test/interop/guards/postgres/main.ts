// Tests the guards for PostgreSQL in the chosen languages, and runs their programs of examples/fenced-write.

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { Missing } from "../../../support/needs.ts";
import { at } from "../../../support/nodes/cluster.ts";
import type { Report } from "../../../support/report.ts";
import { postgresUrl } from "../packages.ts";
import { checkPausedHolder } from "../recipes.ts";
import { builds, type Language, libraries, noteFolder } from "./languages.ts";
import { scripts } from "./scripts.ts";
import { type Database, Player } from "./suite.ts";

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
    if (typeof build === "string") return report.skip(`${language}: the guard works with PostgreSQL`, build);
    checks.push(playAll(report, language, new Player(build.driver, libraries[language], database)));
    checks.push(contained(report, `${language}: the check of its libraries`, build.check(report, database)));
    examples.push({ language, command: await build.example(noteFolder) });
  };
  await Promise.all(languages.map((language) => contained(report, `${language}: the build`, start(language))));
  examples.sort((one, other) => languages.indexOf(one.language) - languages.indexOf(other.language));
  await Promise.all([...checks, fencedWrites(report, examples, database, endpoint)]);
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

async function playAll(report: Report, language: Language, player: Player): Promise<void> {
  for (const script of scripts.filter((each) => player.librariesFor(each).length > 0)) {
    await report.rule(`${language}: ${script.rule}`, () => player.play(script));
  }
  await player.stop();
}
