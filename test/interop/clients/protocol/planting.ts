// Plants bugs in copies of the clients, and checks that the script of the broken rule finds each.

import assert from "node:assert/strict";
import { cpSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { basename, delimiter, dirname, join } from "node:path";
import { build, transform } from "esbuild";
import { emptyBuildFolder } from "../../../support/cache.ts";
import { withCluster } from "../../../support/nodes/cluster.ts";
import type { Report } from "../../../support/report.ts";
import { root, run } from "../../../support/run.ts";
import { go } from "../go.ts";
import { javac } from "../java-build.ts";
import { languages } from "../languages.ts";
import { pythonCommand } from "../python.ts";
import { runScenarioOnce, type Scenario } from "../scenario.ts";
import { observerScenarios } from "../scenarios/observer.ts";
import type { Bug } from "./bugs/bug.ts";
import { goBugs } from "./bugs/go.ts";
import { javaBugs } from "./bugs/java.ts";
import { pythonBugs } from "./bugs/python.ts";
import { typescriptBugs } from "./bugs/typescript.ts";
import type { Script } from "./script.ts";
import { Player, scripts } from "./suite.ts";

type Language = keyof typeof languages;

export const bugs: Readonly<Record<Language, readonly Bug[]>> = {
  typescript: typescriptBugs,
  python: pythonBugs,
  go: goBugs,
  java: javaBugs,
};

const isNamedBy = (bug: Bug, rule: string): boolean => `${rule} `.startsWith(`${bug.rule} `);

export const scriptsFor = (bug: Bug): Script[] => scripts.filter(({ rule }) => isNamedBy(bug, rule));

/** The observer is no part of the protocol, so it has scenarios with a real node instead of scripts. */
export const scenarioFor = (bug: Bug): Scenario | undefined =>
  observerScenarios.find(({ rule }) => isNamedBy(bug, rule));

/** The text of the file with the bug. */
export function planted({ file, search, replace }: Bug): string {
  const parts = readFileSync(join(root, file), "utf8").split(search);
  assert.equal(parts.length, 2, `${file} has this text ${parts.length - 1} times instead of once: ${search}`);
  return parts.join(replace);
}

/** Copies the folders of the checkout that a build needs, writes the changed file, and returns its path. */
function copyWith(bug: Bug, folder: string, ...parts: readonly string[]): string {
  for (const part of parts) {
    cpSync(join(root, part), join(folder, part), {
      recursive: true,
      filter: (path) => basename(path) !== "__pycache__",
    });
  }
  const file = join(folder, bug.file);
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, planted(bug));
  return file;
}

/** Builds a driver with the bug in an empty folder, and returns its command. `command` is that of the correct one. */
type Build = (bug: Bug, folder: string, command: readonly string[]) => Promise<readonly string[]>;

const builds: Readonly<Record<Language, Build>> = {
  typescript: async (bug, folder) => {
    const [driver, bundler] = ["dist/test/interop/clients/typescript-driver.js", "bundler/bundle-client.js"];
    copyWith(bug, folder, "package.json", "dist/src", driver);
    // The folder is under node_modules, where Node.js strips no types.
    await build({
      entryPoints: [join(root, "scripts/bundle-client.ts")],
      outfile: join(folder, bundler),
      format: "esm",
    });
    const { code } = await transform(planted(bug), { loader: "ts", target: "node26" });
    writeFileSync(join(folder, "dist", bug.file.replace(/ts$/, "js")), code.replace(/(from ".*\.c?)ts"/g, '$1js"'));
    const bundled = await run(process.execPath, [join(folder, bundler)]);
    assert.equal(bundled.code, 0, bundled.output);
    return [process.execPath, join(folder, driver)];
  },
  python: async (bug, folder) => {
    copyWith(bug, folder, "clients/python/src");
    return pythonCommand(join(root, "clients/python/tests/driver.py"), join(folder, "clients/python/src"));
  },
  go: async (bug, folder) => {
    const [overlay, program] = [join(folder, "overlay.json"), join(folder, "driver")];
    writeFileSync(overlay, JSON.stringify({ Replace: { [join(root, bug.file)]: copyWith(bug, folder) } }));
    await go("build", ["-overlay", overlay, "-o", program, "./internal/driver"]);
    return [program];
  },
  java: async (bug, folder, command) => {
    const classpath = command[command.indexOf("-cp") + 1] as string;
    await javac(classpath, folder, [copyWith(bug, folder)]);
    return command.map((word) => (word === classpath ? [folder, classpath].join(delimiter) : word));
  },
};

/** Returns the scripts that the driver fails. Rejects if it cannot even take a lock. */
async function failedBy(command: readonly string[], chosen: readonly Script[]): Promise<Script[]> {
  const plays = chosen.map((script) => ({ script, player: new Player(command) }));
  try {
    await Promise.all(plays.map(({ player }) => player.start()));
    const results = await Promise.allSettled(plays.map(({ player, script }) => player.play(script)));
    return chosen.filter((_, index) => results[index]?.status === "rejected");
  } finally {
    await Promise.all(plays.map(({ player }) => player.stop()));
  }
}

async function assertFound(
  bug: Bug,
  commands: Readonly<Record<"changed" | "correct", readonly string[]>>,
): Promise<void> {
  const scenario = scenarioFor(bug);
  if (scenario !== undefined) {
    return withCluster({ size: 1 }, async (cluster) => {
      await runScenarioOnce(scenario, commands.correct, { cluster });
      const changed = runScenarioOnce(scenario, commands.changed, { cluster });
      const isAssertion = ({ cause }: Error) => cause instanceof assert.AssertionError;
      await assert.rejects(changed, isAssertion, `"${scenario.rule}" passes with this bug`);
    });
  }
  const failed = await failedBy(commands.changed, scriptsFor(bug));
  assert.ok(failed.length > 0, `all scripts of ${bug.rule} pass with this bug`);
  const failedAnyway = await failedBy(commands.correct, failed);
  assert.ok(failedAnyway.length < failed.length, `the scripts of ${bug.rule} also fail without this bug`);
}

/** Tries the bugs whose name contains `word`, such as "go:" or "go: C4". */
export async function runBugs(report: Report, word: string): Promise<void> {
  const chosen = (Object.keys(bugs) as Language[])
    .flatMap((language) =>
      bugs[language].map((bug) => ({ language, bug, name: `${language}: ${bug.rule}: ${bug.name}` })),
    )
    .filter(({ name }) => name.includes(word));
  if (chosen.length === 0) throw new Error(`no planted bug contains "${word}"`);
  const parent = emptyBuildFolder("planted-bugs");
  // Builds compute and scripts wait, so the next bug is built while the scripts of this one run.
  const searches: Promise<void>[] = [];
  for (const [index, { language, bug, name }] of chosen.entries()) {
    const { command, reason } = await languages[language].driver();
    if (command === null) {
      report.skip(name, reason);
      continue;
    }
    const built = builds[language](bug, join(parent, String(index)), command);
    searches.push(
      report.rule(`found in ${name}`, async () => assertFound(bug, { changed: await built, correct: command })),
    );
    await Promise.allSettled([built, searches.at(-4)]);
  }
  await Promise.all(searches);
  rmSync(parent, { recursive: true });
}
