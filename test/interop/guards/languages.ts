// Tests the guards for PostgreSQL in Python, Go and Java, and runs the programs of examples/fenced-write.

import { equal } from "node:assert/strict";
import { readFileSync } from "node:fs";
import { delimiter, join } from "node:path";
import { postgresFenceTable } from "../../../src/client/guards/index.cts";
import { cachedFolder, installOnce } from "../../support/cache.ts";
import { fetchStep } from "../../support/fetching.ts";
import { at } from "../../support/nodes/cluster.ts";
import { temporaryDirectory } from "../../support/nodes/node-process.ts";
import { patienceMs } from "../../support/patience.ts";
import type { Report } from "../../support/report.ts";
import { isInstalled, root, run } from "../../support/run.ts";
import { pythonEnvironment, requirementsIn, type Toolchain } from "../../support/toolchains.ts";
import { go } from "../clients/go.ts";
import { buildJava, dependenciesOf, javac, maven, quickStart } from "../clients/java-build.ts";
import { languages } from "../clients/languages.ts";
import { develop } from "../clients/python.ts";
import { checkPausedHolder, type Environment } from "./recipes.ts";
import type { Drivers } from "./rules.ts";

const tests = join(root, "test", "interop", "guards");
const noteFolder = join(root, "examples", "fenced-write");
const jdbcDriver = "org.postgresql:postgresql:42.7.8";

/** Each reports the rules of its guard, and returns the command of its example. */
const guards: Readonly<Record<string, (report: Report, env: Environment) => Promise<Toolchain>>> = {
  python: async (report, env) => {
    const tools = await languages.python.driver();
    if (tools.command === null) return tools;
    const packages = requirementsIn(join(tests, "requirements.txt"));
    const { folder, reason } = await pythonEnvironment("python-postgres", packages);
    if (folder === null) return { command: null, reason };
    const [python, sources] = [join(folder, "python"), join(root, "clients", "python", "src")];
    const start = [`PYTHONPATH=${sources}`, "PYTHONDONTWRITEBYTECODE=1", python];
    await report.rule("python: the guard works with psycopg 3, psycopg2 and Django", async () => {
      await develop("env", [...start, "-m", "pytest", "-q", "--tb=short", "-p", "no:cacheprovider", tests], env);
    });
    await report.rule("python: ruff and mypy find nothing in the tests and the example of the guard", async () => {
      const files = ["--no-cache", "--config", "pyproject.toml", tests, noteFolder];
      await develop("ruff", ["format", "--diff", ...files]);
      await develop("ruff", ["check", ...files]);
      // Django and psycopg2 have no types.
      const flags = ["--cache-dir=/dev/null", "--disable-error-code=import-untyped", "--follow-imports=silent"];
      await develop("mypy", [...flags, "--python-executable", python, tests, noteFolder], { MYPYPATH: sources });
    });
    return { command: ["env", ...start, join(noteFolder, "note.py")], reason: "" };
  },
  go: async (report, env) => {
    const options = { cwd: noteFolder, env };
    const problem = isInstalled("go") ? await fetchStep("go", ["mod", "download"], options) : "go is not installed";
    if (problem !== null) return { command: null, reason: problem };
    await report.rule("go: the guard works with pgx", async () => {
      equal((await run("gofmt", ["-d", tests, noteFolder])).output, "");
      await go("vet", ["."], options);
      await go("test", ["-count=1", `-timeout=${patienceMs}ms`, join(tests, "postgres_test.go")], options);
    });
    const program = join(temporaryDirectory(), "note");
    await go("build", ["-o", program, "."], options);
    return { command: [program], reason: "" };
  },
  java: async (report, env) => {
    const { folder, reason } = await buildJava();
    if (folder === null) return { command: null, reason };
    const driver = cachedFolder("jdbc", jdbcDriver);
    const problem = await installOnce(driver, async (cwd) => {
      const goal = "org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy";
      const { code, output } = await maven([goal, `-Dartifact=${jdbcDriver}`, `-DoutputDirectory=${cwd}`], { cwd });
      return code === 0 ? null : output;
    });
    if (problem !== null) return { command: null, reason: problem };
    const [client, classes] = [join(folder, "client"), temporaryDirectory()];
    const path = [classes, join(client, "target", "classes"), dependenciesOf(client), `${driver}/*`].join(delimiter);
    await javac(path, classes, [join(tests, "PostgresRules.java"), join(noteFolder, "Note.java")]);
    const flags = [...quickStart, "-cp", path];
    report.program("PostgresRules.java", await run("java", [...flags, "PostgresRules"], { env }));
    return { command: ["java", ...flags, "Note"], reason: "" };
  },
};

/** `servers` has the variables for PostgreSQL and for a node. */
export async function runOtherLanguages(report: Report, { pg }: Drivers, servers: Environment): Promise<void> {
  const { PGHOST, PGPORT, PGDATABASE, PGUSER } = servers;
  const url = `postgresql://${PGHOST}:${PGPORT}/${PGDATABASE}?user=${PGUSER}`;
  const env = { ...servers, JDBC_URL: `jdbc:${url}`, FENCE_TABLE: postgresFenceTable };
  const database = new pg.Client({ connectionString: url });
  await database.connect();
  try {
    await database.query(readFileSync(join(noteFolder, "schema.sql"), "utf8"));
    const programs = [{ language: "typescript", command: [process.execPath, join(noteFolder, "note.mjs")] }];
    for (const [language, check] of Object.entries(guards)) {
      const { command, reason } = await check(report, env);
      if (command === null) report.skip(`${language}: the guard works with PostgreSQL`, reason);
      else programs.push({ language, command: [...command] });
    }
    // Each pair mostly waits for a lease to expire.
    await Promise.all(
      programs.map((paused, index) => {
        const next = at(programs, (index + 1) % programs.length);
        const rule = `examples/fenced-write: ${next.language} fences out a paused holder in ${paused.language}`;
        return report.rule(rule, () =>
          checkPausedHolder({ paused: paused.command, next: next.command }, database, env),
        );
      }),
    );
  } finally {
    await database.end();
  }
}
