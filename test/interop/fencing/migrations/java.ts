// The migration tools of Java. Spring Boot runs each at startup, from its default location.

import assert from "node:assert/strict";
import { appendFileSync } from "node:fs";
import { join } from "node:path";
import { postgresFenceSql } from "../../../../src/client/guards/index.cts";
import { buildJava, driver } from "../java.ts";
import { type Environment, outputOf, project, query } from "../snippets.ts";
import { addTitle, createReports, type Row, type Tool } from "./tool.ts";

const starter = (name: string) => `org.springframework.boot:spring-boot-starter-${name}:4.2.1`;

const jdbcUrlOf = (env: Environment) =>
  `jdbc:postgresql://${env.PGHOST}:${env.PGPORT}/${env.PGDATABASE}?user=${env.PGUSER}`;

const main = `@org.springframework.boot.autoconfigure.SpringBootApplication
  public class Main {
    public static void main(String[] args) { org.springframework.boot.SpringApplication.run(Main.class, args).close(); }
  }`;

/** The next migration appends `next.text` to a resource. */
const tool = (
  name: string,
  artifacts: readonly string[],
  resourcesOf: (row: Row) => Readonly<Record<string, string>>,
  next: { readonly path: string; readonly text: string },
): Tool => ({
  name,
  migrate: async (row, env) => {
    const resources = project(resourcesOf(row));
    const command = await buildJava([driver, ...artifacts], main, [resources]);
    const start = () => outputOf([...command, `--spring.datasource.url=${jdbcUrlOf(env)}`]);
    await start();
    return () => {
      appendFileSync(join(resources, next.path), next.text);
      return start();
    };
  },
});

export const javaTools: readonly Tool[] = [
  tool(
    "Flyway",
    [starter("flyway"), ...["core", "database-postgresql"].map((name) => `org.flywaydb:flyway-${name}:13.15.0`)],
    ({ place }) => ({ "db/migration/V1__reports.sql": createReports, [`db/migration/${place}`]: postgresFenceSql }),
    { path: "db/migration/V3__title.sql", text: addTitle },
  ),
  tool(
    "Liquibase",
    [starter("liquibase")],
    ({ needs }) => ({
      "application.properties": "spring.liquibase.change-log=classpath:changelog.sql",
      "changelog.sql": [
        "--liquibase formatted sql",
        "--changeset shop:reports",
        createReports,
        ...needs,
        postgresFenceSql,
      ].join("\n"),
    }),
    { path: "changelog.sql", text: `--changeset shop:title\n${addTitle}` },
  ),
  tool(
    "Spring's `schema.sql`",
    [starter("jdbc")],
    ({ needs }) => ({
      "application.properties": needs.join("\n"),
      "schema.sql": `${createReports}\n${postgresFenceSql}`,
    }),
    { path: "schema.sql", text: addTitle },
  ),
];

/** A batch fails if an entry has two results, and the driver runs a comment after the last semicolon by itself. */
export async function checkJdbcBatch(env: Environment): Promise<void> {
  const source = `public class Main {
    public static void main(String[] args) throws SQLException {
      try (var db = java.sql.DriverManager.getConnection(args[0]); var statement = db.createStatement()) {
        statement.addBatch(args[1]);
        statement.executeBatch();
      }
    }
  }`;
  await outputOf([...(await buildJava([driver], source)), jdbcUrlOf(env), postgresFenceSql]);
  assert.equal(await query(env, "SELECT count(*) FROM lock_fences"), "0");
}
