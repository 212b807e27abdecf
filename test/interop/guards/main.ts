// Tests the guards and the fenced examples with real servers, and runs the programs of the recipes. The word is a
// language. Redis and S3 exist in TypeScript and Go, and most recipes only in TypeScript.

import { findOrInstall, redis } from "../../support/debian.ts";
import type { Report } from "../../support/report.ts";
import { type Server, startRedis, startS3 } from "../../support/servers.ts";
import { installExamples, installS3Server } from "../../support/toolchains.ts";
import { withDatabase } from "./database.ts";
import { migration, otherExamples, storeExample } from "./examples.ts";
import { buildGoStores, goStoreRules, type Programs } from "./go-stores/rules.ts";
import { builds, type Language } from "./languages.ts";
import type { Environment } from "./packages.ts";
import { contained, runPostgres } from "./postgres.ts";
import { redisRules } from "./redis.ts";
import { s3Rules } from "./s3.ts";

/** `endpoint` is the `host:port` of a node. */
export async function runGuards(report: Report, endpoint: string, word: string): Promise<void> {
  const all = Object.keys(builds) as Language[];
  const languages = all.filter((language) => word === "" || language === word);
  if (languages.length === 0) throw new Error(`unknown language ${word}; use one of ${all.join(", ")}`);
  await installExamples();
  const hasTypeScript = languages.includes("typescript");
  const hasStores = hasTypeScript || languages.includes("go");
  const withNode = (env: Environment) => ({ ...env, LOCKMGR_ENDPOINTS: endpoint });

  // Two installations of Debian packages cannot run at the same time.
  if (hasStores) await findOrInstall(redis);
  const postgres = withDatabase(report, async (database) => {
    const env = withNode(database.env);
    await Promise.all([
      runPostgres(report, languages, database, endpoint),
      ...(hasTypeScript ? [storeExample(report, "postgres", env), migration(report, env)] : []),
    ]);
  });
  let goPrograms: Promise<Programs> | undefined;
  const inGo = async (name: "redis" | "s3", env: Environment) => {
    goPrograms ??= buildGoStores(report);
    await goStoreRules(report, name, await goPrograms, env);
  };
  const useStore = async (name: "redis" | "s3", server: Server, rules: typeof redisRules) => {
    const checks = [
      ...(hasTypeScript ? [rules(report, server.env), storeExample(report, name, withNode(server.env))] : []),
      ...(languages.includes("go") ? [inGo(name, withNode(server.env))] : []),
    ];
    await Promise.all(checks.map((check) => contained(report, `the check of ${name}`, check)));
    await server.stop();
  };
  const stores = [
    async () => {
      const { folder, reason } = await findOrInstall(redis);
      if (folder === null) report.skip("the guard for redis works with a real server", reason);
      else await useStore("redis", await startRedis(folder), redisRules);
    },
    async () => {
      const { command, reason } = await installS3Server();
      if (command === null) report.skip("the guard for s3 works with a real server", reason);
      else await useStore("s3", await startS3(command[0] ?? ""), s3Rules);
    },
  ];
  // The examples mostly wait for leases to expire, so everything runs at the same time.
  const parts = [
    postgres,
    ...(hasStores ? stores.map((start) => start()) : []),
    ...(hasTypeScript ? [otherExamples(report, endpoint)] : []),
  ];
  await Promise.all(parts.map((part) => contained(report, "the part guards", part)));
}
