// One application for each of TypeScript, Python and Go, made of the first examples of its guide, FENCING.md and
// TESTING.md. Its tests run twice against one database. Only what the pages leave to the reader is written here.

import assert from "node:assert/strict";
import { cpSync, mkdirSync, readFileSync, symlinkSync } from "node:fs";
import { delimiter, join } from "node:path";
import { installed } from "../../packages/loaders.ts";
import { findOrInstall, postgres } from "../../support/debian.ts";
import { fetchStep, throwIfFailed } from "../../support/fetching.ts";
import { lacking, skippedWithout } from "../../support/needs.ts";
import { root } from "../../support/run.ts";
import { startPostgres } from "../../support/servers.ts";
import { suite } from "../../support/suite.ts";
import { pythonEnvironment, requirementsIn } from "../../support/toolchains.ts";
import { go } from "../clients/go.ts";
import { adapted, example, fencingFolder, outputOf, project, snippetsOf } from "./snippets.ts";

const test = suite("fencing/applications");
const found = await findOrInstall(postgres);
const program = join(root, "dist/src/cli/main.js");

/** Runs the tests of an application, and returns how many have passed. */
type RunTests = (env: Readonly<Record<string, string>>) => Promise<number>;

const kitTests = "../../examples/testing/README";
const saveWith = (library: string): string => snippetsOf("Your library", "####").get(library) ?? assert.fail(library);

async function typescript(): Promise<RunTests> {
  const main = adapted(example("SDK", "ts"), {
    '"localhost:9090"': "String(process.env.LOCKS)",
    "buildReport({ token, signal })": 'save(8, token, "nightly")',
  });
  const cwd = project({
    "package.json": '{ "type": "module" }',
    "db.ts": 'import { Pool } from "pg"; export const pool = new Pool();',
    "reports.ts": saveWith("node-postgres"),
    "main.ts": `import { save } from "./reports.js";\n${main}`,
    "stale.test.ts": example(kitTests, "ts fragment", "stale"),
    "dist/lost.test.js": example("TESTING", "js fragment"),
    "dist/main.test.js": `import { test } from "node:test";
      import { startTestNode } from "lockmgr/testing";
      test("the program runs", async () => {
        const node = await startTestNode();
        process.env.LOCKS = node.directEndpoint;
        await import("./main.js").finally(node.close);
      });`,
  });
  const { dependencies } = JSON.parse(readFileSync(join(fencingFolder, "npm/package.json"), "utf8"));
  const modules = await installed(
    "fencing-application",
    ...["pg", "@types/pg", "@types/node"].map((name) => `${name}@${dependencies[name]}`),
  );
  mkdirSync(join(cwd, "node_modules"));
  for (const name of ["pg", "@types"]) symlinkSync(join(modules, name), join(cwd, "node_modules", name));
  symlinkSync(root, join(cwd, "node_modules/lockmgr"));
  const options = "--ignoreConfig --target es2022 --module nodenext --strict --skipLibCheck --types node --outDir dist";
  const tsc = [process.execPath, join(root, "node_modules/typescript/bin/tsc"), ...options.split(" ")];
  await outputOf([...tsc, "main.ts", "stale.test.ts"], { cwd });
  return async (env) => {
    const output = await outputOf([process.execPath, "--test"], { cwd: join(cwd, "dist"), env });
    return Number(/ pass (\d+)$/m.exec(output)?.[1]);
  };
}

async function python(): Promise<RunTests> {
  const client = join(root, "clients/python");
  const { folder, reason } = await pythonEnvironment("fencing-application", [
    ...requirementsIn(join(client, "requirements-dev.txt")).filter((line) =>
      /^(grpcio|protobuf|psutil|pytest)=/.test(line),
    ),
    ...requirementsIn(join(fencingFolder, "requirements.txt")).filter((line) => line.startsWith("psycopg")),
  ]);
  assert.ok(folder, reason);
  const main = adapted(example("PYTHON", "python"), {
    '"localhost:9090"': 'os.environ["LOCKS"]',
    "print(part, lock.token)": 'save(8, lock.token, "nightly")',
  });
  const cwd = project({
    "app/db.py":
      "import atexit, psycopg_pool\npool = psycopg_pool.ConnectionPool(open=True)\natexit.register(pool.close)",
    "app/reports.py": saveWith("psycopg"),
    "app/main.py": `import os\nfrom .reports import save\n${main}`,
    "test_stale.py": example(kitTests, "python", "stale"),
    "test_lost.py": example("TESTING", "python"),
    "test_main.py": `def test_program(lockmgr_node, monkeypatch):
    monkeypatch.setenv("LOCKS", lockmgr_node.endpoint)
    import app.main`,
  });
  // Other checkouts share the environment, so the client goes into a folder of its own.
  const PYTHONPATH = project({});
  throwIfFailed(await fetchStep(join(folder, "pip"), ["install", "--no-deps", "--target", PYTHONPATH, client]));
  return async (env) => {
    const options = { cwd, env: { ...env, PYTHONPATH, LOCKMGR_SERVER: program } };
    return Number(/(\d+) passed/.exec(await outputOf([join(folder, "pytest")], options))?.[1]);
  };
}

async function golang(): Promise<RunTests> {
  const file = (imports: readonly string[], text: string): string =>
    `package main\nimport (${imports.map((path) => `"${path}"`).join("; ")})\n${text}`;
  const pgx = ["", "/pgconn", "/pgxpool"].map((path) => `github.com/jackc/pgx/v5${path}`);
  const cwd = project({
    "reports.go": file(
      ["context", "errors", "fmt", ...pgx],
      `var pool, _ = pgxpool.New(context.Background(), "")\n${saveWith("pgx")}`,
    ),
    "main.go": adapted(example("GO", "go"), {
      '"fmt"': '"os"',
      '"localhost:9090"': 'os.Getenv("LOCKS")',
      'fmt.Println("fencing token", lockmgr.Token(ctx))': '_, err := save(ctx, pool, 8, lockmgr.Token(ctx), "nightly")',
      "return nil": "return err",
    }),
    "stale_test.go": file(["testing", "lockmgr/lockmgrtest"], example(kitTests, "go", "stale")),
    "lost_test.go": adapted(example("TESTING", "go"), { "package report": "package main" }),
    "main_test.go": file(
      ["testing", "lockmgr/lockmgrtest"],
      'func TestProgram(t *testing.T) { t.Setenv("LOCKS", lockmgrtest.Start(t).Endpoint); main() }',
    ),
  });
  cpSync(join(fencingFolder, "go"), cwd, { recursive: true });
  const edit = adapted(example("GO", "console"), { "$ ": "", "/path/to/lockmgr": '"$0"' });
  await outputOf(["sh", "-c", edit, root], { cwd });
  throwIfFailed(await fetchStep("go", ["mod", "tidy"], { cwd }));
  return async (env) => {
    // Without -count, the second run would come from Go's cache.
    const output = await go("test", ["-count=1", "-v"], { cwd, env: { ...env, LOCKMGR_SERVER: program } });
    return output.match(/^--- PASS/gm)?.length ?? 0;
  };
}

const applications = [
  ["TypeScript", typescript, ""],
  ["Python", python, lacking("Python")],
  ["Go", golang, lacking("Go")],
] as const;

for (const [language, build, lack] of applications) {
  skippedWithout(found.reason || lack, test)(`the tests in ${language} pass twice against one database`, async () => {
    const runTests = await build();
    const folder = found.folder ?? assert.fail(found.reason);
    const server = await startPostgres(folder);
    try {
      const PATH = [folder, process.env.PATH].join(delimiter);
      const env = { ...server.env, PATH, LOCKMGR_SERVER: "", LOCKMGR_TEST_NODE: "" };
      const query = (sql: string): Promise<string> => outputOf(["psql", "-XAtq", "-c", sql], { env });
      const [migration = ""] = example("FENCING", "console", "fence-sql").split("\n");
      await outputOf(["sh", "-c", adapted(migration, { "$ lockmgr": '"$0"' }), program], { env });
      await query("CREATE TABLE reports (id bigint PRIMARY KEY, body text); INSERT INTO reports VALUES (7), (8)");
      await query(example("FENCING", "sql", "CREATE TRIGGER"));
      for (const run of ["first", "second"]) {
        await query("CALL lockmgr_fence('cleanup', 1); UPDATE reports SET body = ''");
        assert.equal(await runTests(env), 3, `the ${run} run`);
        assert.equal(await query("SELECT body FROM reports ORDER BY id"), "second\nnightly\n", `the ${run} run`);
      }
    } finally {
      await server.stop();
    }
  });
}

test.run();
