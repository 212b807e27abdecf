// A PostgreSQL server with today's migration, for the programs that call `lockmgr_fence`.

import { postgresFenceSql } from "../../../src/client/guards/index.cts";
import { findOrInstall, postgres } from "../../support/debian.ts";
import type { Report } from "../../support/report.ts";
import { startPostgres } from "../../support/servers.ts";
import { type Environment, load, type Postgres, postgresUrl } from "./packages.ts";

export interface Database {
  /** The variables of `psql`. */
  readonly env: Environment;
  readonly observer: Postgres;
}

/** After `installExamples`: runs `use` with a new PostgreSQL. */
export async function withDatabase(report: Report, use: (database: Database) => Promise<void>): Promise<void> {
  const { folder, reason } = await findOrInstall(postgres);
  if (folder === null) return report.skip("fenced writes work with PostgreSQL", reason);
  const { env, stop } = await startPostgres(folder);
  const observer = new (load("pg").Client)(postgresUrl(env));
  try {
    await observer.connect();
    await observer.query(postgresFenceSql);
    await use({ env, observer });
  } finally {
    await observer.end().finally(stop);
  }
}
