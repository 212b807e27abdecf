// Runs the rules of the procedure on the oldest PostgreSQL that has procedures, and on the newest one. Its check for a
// missing transaction rests on undocumented behaviour, which any version may change.

import { chmodSync } from "node:fs";
import { join } from "node:path";
import { fetchStep, throwIfFailed } from "../../support/fetching.ts";
import { has } from "../../support/needs.ts";
import { removeDirectory, temporaryDirectory } from "../../support/nodes/node-process.ts";
import type { Report } from "../../support/report.ts";
import { startPostgres } from "../../support/servers.ts";
import { installExamples } from "../../support/toolchains.ts";
import { load, type Postgres, postgresUrl } from "../guards/packages.ts";
import { procedureRules } from "./procedure-rules.ts";

const versions = ["11.3", "18.6"];

export async function runProcedure(report: Report): Promise<void> {
  if (!has("micromamba")) return report.skip("lockmgr_fence works with old and new PostgreSQL", "micromamba");
  await installExamples();
  for (const version of versions) {
    // As root, PostgreSQL runs as another user, who cannot read the shared cache. micromamba keeps the downloads.
    const folder = temporaryDirectory();
    try {
      chmodSync(folder, 0o755);
      const prefix = join(folder, "postgresql");
      const create = ["create", "--yes", "--quiet", "--override-channels", "--channel", "conda-forge"];
      throwIfFailed(await fetchStep("micromamba", [...create, "--prefix", prefix, `postgresql=${version}`]));
      await checkVersion(report, version, join(prefix, "bin"));
    } finally {
      removeDirectory(folder);
    }
  }
}

/** Each rule gets an empty database. */
async function checkVersion(report: Report, version: string, programs: string): Promise<void> {
  const server = await startPostgres(programs);
  const connections: Postgres[] = [];
  const connect = async (PGDATABASE: string) => {
    const connection = new (load("pg").Client)(postgresUrl({ ...server.env, PGDATABASE }));
    await connection.connect();
    connections.push(connection);
    return connection;
  };
  try {
    for (const [index, [rule, check]] of Object.entries(procedureRules).entries()) {
      const PGDATABASE = `rule_${index}`;
      await report.rule(`PostgreSQL ${version}: ${rule}`, async () => {
        await (await connect("postgres")).query(`CREATE DATABASE ${PGDATABASE}`);
        const env = { ...server.env, PGDATABASE, PATH: `${programs}:${process.env.PATH}` };
        await check({ connect: () => connect(PGDATABASE), env });
      });
      await Promise.all(connections.splice(0).map((connection) => connection.end()));
    }
  } finally {
    await server.stop();
  }
}
