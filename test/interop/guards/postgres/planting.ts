// Plants bugs in copies of the guards, and checks that a script of the broken rule finds each.

import assert from "node:assert/strict";
import type { Report } from "../../../support/report.ts";
import { installExamples } from "../../../support/toolchains.ts";
import type { Bug } from "../../clients/protocol/bugs/bug.ts";
import { planted } from "../../clients/protocol/planting.ts";
import { bugs } from "./bugs.ts";
import { builds, type Language, libraries } from "./languages.ts";
import { type Script, scripts } from "./scripts.ts";
import { Player, withDatabase } from "./suite.ts";

const scriptsFor = (bug: Bug): Script[] => scripts.filter(({ rule }) => rule.startsWith(`${bug.rule} `));

/** Tries the bugs whose name contains `word`, such as "go:" or "go: F7". */
export async function runGuardBugs(report: Report, word: string): Promise<void> {
  const nameOf = (language: Language, bug: Bug) => `${language}: ${bug.rule}: ${bug.name}`;
  const chosen = (Object.keys(bugs) as Language[])
    .map((language) => ({ language, own: bugs[language].filter((bug) => nameOf(language, bug).includes(word)) }))
    .filter(({ own }) => own.length > 0);
  if (chosen.length === 0) throw new Error(`no planted bug contains "${word}"`);
  await installExamples();
  await withDatabase(report, async (database) => {
    // Through PgBouncer, a bug could leave a setting on a connection that the next script gets.
    const direct = { ...database, routes: database.routes.filter(({ name }) => name === "direct") };
    for (const { language, own } of chosen) {
      const build = await builds[language]();
      if (typeof build === "string") {
        report.skip(`${language}: the bugs in the guard are found`, build);
        continue;
      }
      const correct = new Player(build.driver, libraries[language], direct);
      for (const bug of own) {
        await report.rule(`found in ${nameOf(language, bug)}`, async () => {
          const driver = await build.driverWith(bug.file, planted(bug));
          // The check of F8 must not find a bug in place of a script of another rule.
          const changed = new Player(driver, libraries[language], direct, bug.rule === "F8");
          await correct.play(await firstFailure(changed, bug).finally(() => changed.stop()));
        });
      }
      await correct.stop();
    }
  });
}

/** The script of the broken rule that fails first. */
async function firstFailure(player: Player, bug: Bug): Promise<Script> {
  // A driver that does not even start would fail every script.
  await player.play({ rule: "the driver runs", run: async (job) => void (await job.does("table")) });
  for (const script of scriptsFor(bug)) {
    const [{ status }] = await Promise.allSettled([player.play(script)]);
    if (status === "rejected") return script;
  }
  return assert.fail(`all scripts of ${bug.rule} pass with this bug`);
}
