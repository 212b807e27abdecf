// Type-checks and compiles the snippets in TypeScript, each with the module `db` that it imports.

import { cpSync, readFileSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { cachedFolder, installOnce } from "../../support/cache.ts";
import { fetchStep, throwIfFailed } from "../../support/fetching.ts";
import { root } from "../../support/run.ts";
import { fencingFolder, type Library, onPage, outputOf, project } from "./snippets.ts";

const main = `import { save } from "./snippet.js";
for (const step of process.argv.slice(2)) {
  const [token, body] = step.split(":");
  console.log(await save(7, Number(token), body).catch((error) => (console.error(error), "failed")));
}
process.exit();`;

/** For a `db` whose `load` returns the body of the report. */
const loadEarly = `import { execSync } from "node:child_process";
if (process.env.PREVIOUS_HOLDER !== undefined) {
  await load();
  execSync(process.env.PREVIOUS_HOLDER);
  if ((await load()) !== "changed") throw new Error("the second read is stale");
}`;

export const prismaConfig = `import { defineConfig } from "@prisma/orm-postgres/config";
import { definePrismaConfig } from "prisma/config";
const db = { connection: process.env.DATABASE_URL };
export default definePrismaConfig({ orm: defineConfig({ contract: "contract.prisma", db }) });`;

export const prismaContract = (more = ""): string => `// use prisma-8
capabilities {
  +postgres15
  +postgresDriver
}
model Report {
  id   BigInt(as: number) @id
  body String?
  ${more}
  @@map("reports")
}
`;

/** Without these variables, Prisma's command line reports its usage and looks for updates. */
export const prismaOffline = { DO_NOT_TRACK: "1", NO_UPDATE_NOTIFIER: "1" };

/** The libraries of the nightly tier are the `devDependencies`. */
export async function installLibraries(isUsual: boolean): Promise<string> {
  const manifests = join(fencingFolder, "npm");
  const flag = isUsual ? "--omit=dev" : "--include=dev";
  const folder = cachedFolder("fencing-npm", flag, readFileSync(join(manifests, "package-lock.json"), "utf8"));
  const problem = await installOnce(folder, (cwd) => {
    cpSync(manifests, cwd, { recursive: true });
    return fetchStep("npm", ["ci", flag], { cwd });
  });
  throwIfFailed(problem);
  return join(folder, "node_modules");
}

const library = (name: string, db: string, more: Partial<Library> = {}): Library => ({
  name,
  ...more,
  build: async (snippet) => {
    const cwd = project({
      "package.json": '{ "type": "module" }',
      "db.ts": `const url = String(process.env.DATABASE_URL);\n${db}\n${more.loadsEarly ? loadEarly : ""}`,
      "pool.ts": `import { Pool } from "pg";\n${onPage("export const pool")}`,
      "snippet.ts": snippet,
      "main.ts": main,
      "prisma.config.ts": prismaConfig,
      "contract.prisma": prismaContract(),
    });
    symlinkSync(await installLibraries(more.isUsual === true), join(cwd, "node_modules"));
    if (name === "Prisma")
      await outputOf(["node_modules/.bin/prisma", "contract", "emit"], { cwd, env: prismaOffline });
    const options = "--target es2022 --module nodenext --strict --skipLibCheck --experimentalDecorators --types node";
    const tsc = [process.execPath, join(root, "node_modules", "typescript", "bin", "tsc")];
    await outputOf([...tsc, ...options.split(" "), "--ignoreConfig", "main.ts"], { cwd });
    return [process.execPath, join(cwd, "main.js")];
  },
});

export const typescriptLibraries: readonly Library[] = [
  library("node-postgres", 'import { Pool } from "pg"; export const pool = new Pool();', { isUsual: true }),
  library(
    "Prisma",
    `import postgres from "@prisma/orm-postgres/runtime";
    import { contractFromJson } from "@prisma/orm-postgres/static";
    import type { Contract } from "./contract.js";
    import json from "./contract.json" with { type: "json" };
    export const db = postgres({ contract: contractFromJson<Contract>(json), url });
    const load = async () => (await db.orm.public.Report.where({ id: 7 }).first())?.body;`,
    { loadsEarly: true },
  ),
  library(
    "Drizzle",
    `import { drizzle } from "drizzle-orm/node-postgres";
    import { bigint, pgTable, text } from "drizzle-orm/pg-core";
    import { pool } from "./pool.js";
    export const reports = pgTable("reports", { id: bigint({ mode: "number" }).primaryKey(), body: text() });
    export const db = drizzle(pool);
    const load = async () => (await db.select().from(reports))[0]?.body;`,
    { loadsEarly: true },
  ),
  library(
    "Knex",
    `import connect from "knex";
    export const knex = connect({ client: "pg", connection: url, log: { warn: console.error } });`,
  ),
  library(
    "Kysely",
    `import { Kysely, PostgresDialect } from "kysely";
    import { pool } from "./pool.js";
    const dialect = new PostgresDialect({ pool });
    export const db = new Kysely<{ reports: { id: number; body: string } }>({ dialect });`,
  ),
  library(
    "TypeORM",
    `import { Column, DataSource, Entity, PrimaryColumn } from "typeorm";
    @Entity("reports")
    export class Report { @PrimaryColumn("bigint") id!: number; @Column("text") body!: string; }
    export const dataSource = await new DataSource({ type: "postgres", url, entities: [Report] }).initialize();`,
  ),
  library(
    "Sequelize",
    `import { DataTypes, Sequelize } from "sequelize";
    export const sequelize = new Sequelize(url, { logging: false });
    export const Report = sequelize.define("report", { body: DataTypes.TEXT }, { timestamps: false });`,
  ),
  library("postgres.js", 'import postgres from "postgres"; export const sql = postgres(url);'),
];
