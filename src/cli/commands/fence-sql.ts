// `lockmgr fence-sql`: prints the migration with which PostgreSQL checks fencing tokens. Works without the service.

import type { Command } from "commander";
import { postgresFenceSql as sql } from "../../client/guards/fence-sql.generated.cts";
import { setAction } from "../command.ts";

export const addFenceSqlCommand = (program: Command): void =>
  void setAction(
    program.command("fence-sql").description("print the PostgreSQL migration for fenced writes"),
    async ({ output }) => void output.either({ sql }, () => output.raw(sql)),
  );
