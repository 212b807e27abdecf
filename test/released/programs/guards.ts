// The driver of a release for its guard for PostgreSQL is a program for that release. It runs unchanged with today's
// guard. Its libraries and commands are fixed here, because today's scripts may use newer ones.

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { transform } from "esbuild";
import { isSince, type Release, releasedFile, testedReleases } from "../../../tools/releases.ts";
import { postgresUrl } from "../../interop/guards/packages.ts";
import { Driver } from "../../interop/guards/postgres/driver.ts";
import { builds, type Language } from "../../interop/guards/postgres/languages.ts";
import { expect } from "../../interop/guards/postgres/scene.ts";
import { type Database, withDatabase } from "../../interop/guards/postgres/suite.ts";
import type { Need } from "../../support/needs.ts";
import { temporaryDirectory } from "../../support/nodes/node-process.ts";
import type { Report } from "../../support/report.ts";
import { installExamples } from "../../support/toolchains.ts";

const drivers: Readonly<Record<Language, { readonly file: string; readonly libraries: readonly string[] }>> = {
  typescript: { file: "driver.ts", libraries: ["client", "pool", "only query"] },
  python: {
    file: "driver.py",
    libraries: ["psycopg", "psycopg with autocommit", "psycopg2", "psycopg2 with autocommit", "django"],
  },
  go: { file: "driver.go", libraries: ["pgx"] },
  java: { file: "GuardDriver.java", libraries: ["jdbc"] },
};

/** The libraries that the drivers have gained in 0.5.0. */
const laterLibraries: Readonly<Record<Language, readonly string[]>> = {
  typescript: ["client of a pool"],
  python: ["psycopg from its pool", "psycopg2 inside with", "psycopg2 with autocommit inside with"],
  go: ["lib/pq"],
  java: ["hikari"],
};

export async function runReleasedGuards(report: Report, languages: readonly Language[]): Promise<void> {
  await installExamples();
  await withDatabase(report, async (database) => {
    await database.observer.query("CREATE TABLE words (id serial, resource text, word text)");
    for (const release of testedReleases.filter((name) => isSince("c571f2e0", name))) {
      for (const language of languages) {
        const rule = `${language} of ${release}: its program works with today's guard for PostgreSQL`;
        const command = await driverOf(release, language);
        const libraries = drivers[language].libraries.concat(
          isSince("3bb8e2fe", release) ? laterLibraries[language] : [],
        );
        if (typeof command === "string") report.skip(rule, command);
        else await report.rule(rule, () => useLibraries(command, libraries, database));
      }
    }
  });
}

/** Returns the need if this machine lacks the language. */
async function driverOf(release: Release, language: Language): Promise<readonly string[] | Need> {
  const build = await builds[language]();
  if (typeof build === "string") return build;
  const path = `test/interop/guards/postgres/${language}/${drivers[language].file}`;
  const source = await releasedFile(release, path);
  if (language === "go" && release === "3bb8e2fe") {
    const proxy = path.replace("driver.go", "proxy.go");
    return build.driverWith(path, source, { [proxy]: await releasedFile(release, proxy) });
  }
  if (language === "go" || language === "java") return build.driverWith(path, source);
  const file = join(temporaryDirectory(), language === "python" ? "driver.py" : "driver.mjs");
  if (language === "python") writeFileSync(file, source);
  else {
    const packages = new URL("../../interop/guards/packages.js", import.meta.url).href;
    writeFileSync(file, (await transform(source.replace("../../packages.ts", packages), { loader: "ts" })).code);
  }
  const index = build.driver.findIndex((argument) => /driver\.(js|py)$/.test(argument));
  assert.ok(index >= 0, `no script in ${build.driver.join(" ")}`);
  return build.driver.with(index, file);
}

async function useLibraries(command: readonly string[], libraries: readonly string[], database: Database) {
  const driver = new Driver(command);
  try {
    for (const library of libraries) await useGuard(driver, library, database);
  } catch (error) {
    throw new Error(`${(error as Error).message}\n${driver.takeTranscript()}`, { cause: error });
  } finally {
    await driver.stop();
  }
}

async function useGuard(driver: Driver, library: string, { env, observer }: Database): Promise<void> {
  const resource = randomUUID();
  const write = (word: string) => ["sql", `INSERT INTO words (resource, word) VALUES ('${resource}', '${word}')`];
  const fence = (operation: string, token: number, idleMicroseconds = "") => [
    operation,
    resource,
    String(token),
    idleMicroseconds,
  ];
  const steps: readonly (readonly [command: readonly string[], outcome?: string])[] = [
    [["open", library, `${postgresUrl(env)}&application_name=released`, "direct"]],
    [fence("guard", 5), "inside"],
    [write("guarded")],
    [["leave"]],
    [fence("guard", 4), "STALE_TOKEN"],
    [fence("guard", 0), "INVALID"],
    [fence("guard", 6), "inside"],
    [write("thrown")],
    [["throw"], "error"],
    [fence("guard", 6, "600000000"), "inside"],
    [write("with an idle limit")],
    [["leave"]],
    [["begin"]],
    [fence("raise", 7)],
    [write("raised")],
    [["commit"]],
    [["begin"]],
    [write("rolled back")],
    [fence("raise", 6), "STALE_TOKEN"],
    [["rollback"]],
    [["close"]],
  ];
  for (const [[operation = "", ...args], outcome = "ok"] of steps) {
    await expect(driver.send(resource, operation, resource, ...args), outcome);
  }
  const { rows } = await observer.query("SELECT word FROM words WHERE resource = $1 ORDER BY id", [resource]);
  assert.deepEqual(rows, [{ word: "guarded" }, { word: "with an idle limit" }, { word: "raised" }]);
}
