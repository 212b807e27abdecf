// The migration tools of TypeScript, through their command lines.

import { symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { postgresFenceSql } from "../../../../src/client/guards/index.cts";
import { type Environment, outputOf, project } from "../snippets.ts";
import { installLibraries } from "../typescript.ts";
import { addTitle, createReports, type Tool } from "./tool.ts";

async function nodeProject(files: Readonly<Record<string, string>>, env: Environment) {
  const cwd = project({ "package.json": '{ "type": "module" }', ...files });
  symlinkSync(await installLibraries(false), join(cwd, "node_modules"));
  return {
    write: (path: string, text: string) => writeFileSync(join(cwd, path), text),
    shell: (command: string) => outputOf(["sh", "-c", `node_modules/.bin/${command}`], { cwd, env }),
  };
}

const drizzleSchema = (more: string) => `import { bigint, pgTable, text } from "drizzle-orm/pg-core";
  export const reports = pgTable("reports", { id: bigint({ mode: "number" }).primaryKey(), body: text(), ${more} });`;

const drizzle: Tool = {
  name: "drizzle-kit",
  migrate: async ({ place, needs }, env) => {
    const config = `export default {
      dialect: "postgresql", schema: "schema.ts", dbCredentials: { url: process.env.DATABASE_URL }, ${needs.join()}
    };`;
    const { write, shell } = await nodeProject({ "drizzle.config.ts": config, "schema.ts": drizzleSchema("") }, env);
    await shell("drizzle-kit generate");
    await shell(`${place} --name fence`);
    write("drizzle/0001_fence.sql", postgresFenceSql);
    await shell("drizzle-kit migrate");
    return async () => {
      write("schema.ts", drizzleSchema("title: text()"));
      // --force confirms every question, also one about dropping a table.
      for (const command of ["generate", "migrate", "push --force"]) await shell(`drizzle-kit ${command}`);
    };
  },
};

const knexMigration = (call: string) => `export const up = (knex) => ${call};\nexport const down = async () => {};`;

const knex: Tool = {
  name: "Knex",
  migrate: async ({ place }, env) => {
    const files = {
      "knexfile.js": 'export default { client: "pg", connection: process.env.DATABASE_URL };',
      "migrations/1_reports.js": knexMigration(`knex.raw("${createReports}")`),
      "migrations/2_fence.js": knexMigration(place),
    };
    const { write, shell } = await nodeProject(files, env);
    await shell("knex migrate:latest");
    return () => {
      write("migrations/3_title.js", knexMigration(`knex.raw("${addTitle}")`));
      return shell("knex migrate:latest");
    };
  },
};

export const typescriptTools: readonly Tool[] = [drizzle, knex];
