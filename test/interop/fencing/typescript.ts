// Type-checks and compiles the snippets in TypeScript, each with the module `db` that it imports.

import { cpSync, readFileSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { cachedFolder, installOnce } from "../../support/cache.ts";
import { fetchStep, throwIfFailed } from "../../support/fetching.ts";
import { patienceMs } from "../../support/patience.ts";
import { root } from "../../support/run.ts";
import { fencingFolder, type Library, outputOf, project } from "./snippets.ts";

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

const prismaSchema = `generator client {
  provider            = "prisma-client"
  output              = "generated"
  importFileExtension = "js"
}
datasource db {
  provider = "postgresql"
}
model Report {
  id   BigInt  @id
  body String?
  @@map("reports")
}`;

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
      "snippet.ts": snippet,
      "main.ts": main,
      "schema.prisma": prismaSchema,
    });
    symlinkSync(await installLibraries(more.isUsual === true), join(cwd, "node_modules"));
    if (name === "Prisma") {
      // Prisma downloads its engine for migrations unless this names a file. `generate` does not need that engine.
      const env = { PRISMA_SCHEMA_ENGINE_BINARY: "/bin/false", CHECKPOINT_DISABLE: "1" };
      await outputOf(["node_modules/.bin/prisma", "generate"], { cwd, env });
    }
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
    `import { PrismaPg } from "@prisma/adapter-pg";
    import { PrismaClient } from "./generated/client.js";
    export { Prisma } from "./generated/client.js";
    const transactionOptions = { maxWait: ${patienceMs}, timeout: ${patienceMs} };
    export const prisma = new PrismaClient({ adapter: new PrismaPg({ connectionString: url }), transactionOptions });
    const load = async () => (await prisma.report.findUnique({ where: { id: 7 } }))?.body;`,
    { loadsEarly: true },
  ),
  library(
    "Drizzle",
    `import { drizzle } from "drizzle-orm/node-postgres";
    import { bigint, pgTable, text } from "drizzle-orm/pg-core";
    export const reports = pgTable("reports", { id: bigint({ mode: "number" }).primaryKey(), body: text() });
    export const db = drizzle(url);
    const load = async () => (await db.select().from(reports))[0]?.body;`,
    { loadsEarly: true },
  ),
  library("Knex", 'import connect from "knex"; export const knex = connect({ client: "pg", connection: url });'),
  library(
    "Kysely",
    `import { Kysely, PostgresDialect } from "kysely";
    import { Pool } from "pg";
    const dialect = new PostgresDialect({ pool: new Pool() });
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
