// The migration tools of TypeScript, through their command lines.

import { readdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { postgresFenceSql } from "../../../../src/client/guards/index.cts";
import { type Environment, onPage, outputOf, project } from "../snippets.ts";
import { installLibraries, prismaConfig, prismaContract, prismaOffline } from "../typescript.ts";
import { addTitle, createReports, type Tool } from "./tool.ts";

async function nodeProject(files: Readonly<Record<string, string>>, env: Environment) {
  const cwd = project({ "package.json": '{ "type": "module" }', ...files });
  symlinkSync(await installLibraries(false), join(cwd, "node_modules"));
  return {
    cwd,
    write: (path: string, text: string) => writeFileSync(join(cwd, path), text),
    shell: (command: string) => outputOf(["sh", "-c", `node_modules/.bin/${command}`], { cwd, env }),
  };
}

const prisma: Tool = {
  name: "Prisma 8",
  migrate: async ({ place }, database) => {
    const env = { ...database, ...prismaOffline };
    const contract = (more: string) => prismaContract(more) + onPage("model LockFence", "@@control");
    const files = { "prisma.config.ts": prismaConfig, "contract.prisma": contract("") };
    const { cwd, write, shell } = await nodeProject(files, env);
    for (const command of ["contract emit", "migration plan --name fence"]) await shell(`prisma ${command}`);
    const folder = readdirSync(join(cwd, "migrations/app")).find((name) => name.endsWith("_fence"));
    const path = `migrations/app/${folder}/migration.ts`;
    const planned = readFileSync(join(cwd, path), "utf8");
    write(
      path,
      planned.replace("MigrationCLI,", "MigrationCLI, rawSql,").replace("return [", () => `return [${place},`),
    );
    await outputOf([process.execPath, path], { cwd, env });
    await shell("prisma db migrate --advance-ref db");
    return async () => {
      write("contract.prisma", contract("title String?"));
      const commands = ["contract emit", "migration plan --name title", "db migrate", "db update"];
      for (const command of commands) await shell(`prisma ${command}`);
    };
  },
};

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

export const typescriptTools: readonly Tool[] = [prisma, drizzle, knex];
