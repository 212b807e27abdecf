// Describes a migration tool under test, and reads its row from the table in examples/fencing.

import assert from "node:assert/strict";
import { postgresFenceSql } from "../../../../src/client/guards/index.cts";
import { type Environment, fencingPage } from "../snippets.ts";

/** The code spans of a row. In them, "…" is replaced by the SQL. */
export interface Row {
  readonly place: string;
  readonly needs: readonly string[];
}

export interface Tool {
  /** Its first cell in the table. */
  readonly name: string;
  /**
   * Applies `createReports` and the fence's SQL in a new project. Returns a function that applies `addTitle` as the next
   * migration. A tool that generates migrations derives both from its models. `env` has DATABASE_URL, and the variables
   * of psql.
   */
  readonly migrate: (row: Row, env: Environment) => Promise<() => Promise<unknown>>;
}

export const createReports = "CREATE TABLE IF NOT EXISTS reports (id bigint PRIMARY KEY, body text);";
export const addTitle = "ALTER TABLE reports ADD title text;";

const codeIn = (cell: string): string[] =>
  [...cell.matchAll(/(`+)(.+?)\1(?!`)/g)].map(([, , code = ""]) => code.replace("…", () => postgresFenceSql));

export function rowsOfPage(): Map<string, Row> {
  const table = /^\| tool \|.*\n.*\n((?:\|.*\n)+)/m.exec(fencingPage())?.[1] ?? assert.fail("no table of tools");
  const lines = table.trimEnd().split("\n");
  return new Map(
    lines.map((line) => {
      const [, name = "", place = "", needs = ""] = line.split("|").map((cell) => cell.trim());
      return [name, { place: codeIn(place)[0] ?? "", needs: codeIn(needs) }];
    }),
  );
}
