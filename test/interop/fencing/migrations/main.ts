// Runs the fence's migration in each tool of examples/fencing, and then the tool's next migration.

import assert from "node:assert/strict";
import { delimiter } from "node:path";
import { findOrInstall, postgres } from "../../../support/debian.ts";
import type { Report } from "../../../support/report.ts";
import { startPostgres } from "../../../support/servers.ts";
import { type Environment, onPage, query, urlOf } from "../snippets.ts";
import { checkDjangoTests } from "./django-tests.ts";
import { goTools } from "./go.ts";
import { checkJdbcBatch, javaTools } from "./java.ts";
import { pythonTools } from "./python.ts";
import { type Row, rowsOfPage, type Tool } from "./tool.ts";
import { typescriptTools } from "./typescript.ts";

const tools = [...typescriptTools, ...pythonTools, ...goTools, ...javaTools];

export async function runMigrations(report: Report, word: string): Promise<void> {
  const rows = rowsOfPage();
  await report.rule("migrations: every tool of the page has a test, or is named as untested", () =>
    assert.deepEqual(
      [...rows.keys()].filter((name) => !name.endsWith("(untested)")),
      tools.map(({ name }) => name),
    ),
  );
  const { folder, reason } = await findOrInstall(postgres);
  if (folder === null) return report.skip("migrations: the tools work with PostgreSQL", reason);
  const server = await startPostgres(folder);
  const admin = { ...server.env, PATH: [folder, process.env.PATH].join(delimiter) };
  let databases = 0;
  const emptyDatabase = async (): Promise<Environment> => {
    databases += 1;
    const env = { ...admin, PGDATABASE: `shop_${databases}` };
    await query(admin, `CREATE DATABASE ${env.PGDATABASE}`);
    return { ...env, DATABASE_URL: urlOf(env) };
  };
  try {
    for (const tool of tools.filter(({ name }) => name.includes(word))) {
      await report.rule(`migrations: ${tool.name} runs the SQL, and its next migration keeps the fences`, async () =>
        checkTool(tool, rows.get(tool.name) ?? assert.fail("no row"), await emptyDatabase()),
      );
    }
    if ("JDBC".includes(word)) {
      await report.rule("migrations: JDBC runs the SQL in a batch", async () => checkJdbcBatch(await emptyDatabase()));
    }
    if ("Django".includes(word)) {
      await report.rule("migrations: Django's test cases behave with the trigger as the page says", async () =>
        checkDjangoTests(await emptyDatabase()),
      );
    }
  } finally {
    await server.stop();
  }
}

async function checkTool(tool: Tool, row: Row, env: Environment): Promise<void> {
  const fenced = (token: number, write: string) =>
    query(env, `BEGIN; CALL lockmgr_fence('report:7', ${token}); ${write}; COMMIT`);
  const migrateAgain = await tool.migrate(row, env);
  await query(env, onPage("CREATE TRIGGER"));
  await fenced(34, "INSERT INTO reports (id, body) VALUES (7, 'old')");

  await migrateAgain();
  const write = "UPDATE reports SET title = 'new'";
  await assert.rejects(fenced(33, write), /is stale: the store has already accepted token 34/);
  await assert.rejects(query(env, write), /needs a fenced transaction/);
  await fenced(35, write);
  assert.equal(await query(env, "SELECT body, title FROM reports"), "old|new");
}
