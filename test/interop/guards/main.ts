// Tests the fencing guards with real servers, and runs the examples, each of which shows a paused holder.

import { deepEqual, equal, match, ok } from "node:assert/strict";
import { createRequire } from "node:module";
import { join } from "node:path";
import { findOrInstall, postgres, redis } from "../../support/debian.ts";
import { patienceMs } from "../../support/patience.ts";
import type { Report } from "../../support/report.ts";
import { root, run } from "../../support/run.ts";
import { type Server, startPostgres, startRedis, startS3 } from "../../support/servers.ts";
import { installExamples, installS3Server } from "../../support/toolchains.ts";
import { checkReplica, replicaFolder, replicaRule } from "../clients/replica.ts";
import { runOtherLanguages } from "./languages.ts";
import { checkShutdown } from "./recipes.ts";
import { type Drivers, postgresRules, redisRules, s3Rules } from "./rules.ts";

/** An example starts three processes one after the other, and waits until a lease expires. */
const exampleMsMax = 4 * patienceMs;

interface Store {
  readonly name: string;
  readonly start: () => Promise<Server | { readonly reason: string }>;
  readonly rules: (report: Report, drivers: Drivers, env: Readonly<Record<string, string>>) => Promise<void>;
  /** The last line that the example for this store must print. */
  readonly last: RegExp;
}

const stores: readonly Store[] = [
  {
    name: "postgres",
    start: async () => {
      const found = await findOrInstall(postgres);
      return found.folder === null ? found : startPostgres(found.folder);
    },
    rules: postgresRules,
    last: /^the report was written by second$/,
  },
  {
    name: "redis",
    start: async () => {
      const found = await findOrInstall(redis);
      return found.folder === null ? found : startRedis(found.folder);
    },
    rules: redisRules,
    last: /^the job was done by second$/,
  },
  {
    name: "s3",
    start: async () => {
      const server = await installS3Server();
      return server.command === null ? server : startS3(server.command[0] ?? "");
    },
    rules: s3Rules,
    last: /^written by second, last with token \d+$/,
  },
];

/** `endpoint` is the `host:port` of a node. */
export async function runGuards(report: Report, endpoint: string): Promise<void> {
  const problem = await installExamples();
  if (problem !== null) {
    report.skip("the guards work with real stores", problem);
    return;
  }
  const required = createRequire(join(root, "examples", "package.json"));
  const drivers = {
    pg: required("pg"),
    redis: required("redis"),
    ioredis: required("ioredis"),
    s3: required("@aws-sdk/client-s3"),
  } as Drivers;
  for (const { name, start, rules, last } of stores) {
    const rule = `the guard for ${name} works with a real server`;
    const server = await start().catch((error: Error) => {
      report.fail(rule, error.message);
      return null;
    });
    if (server === null) continue;
    if ("reason" in server) {
      report.skip(rule, server.reason);
      continue;
    }
    try {
      await rules(report, drivers, server.env);
      await report.rule(`examples/${name}.mjs: the write of a paused holder is rejected`, async () => {
        const lines = await example(name, { ...server.env, LOCKMGR_ENDPOINTS: endpoint });
        const output = lines.join("\n");
        const [, early] = /^first +holds \S+ with token (\d+)$/m.exec(output) ?? [];
        const [, late] = /^second +holds \S+ with token (\d+)$/m.exec(output) ?? [];
        ok(Number(late) > Number(early), output);
        match(output, /^second +has written$/m);
        match(
          output,
          new RegExp(
            `^first +was rejected: fencing token ${early} for .* is stale: .* already accepted token ${late}$`,
            "m",
          ),
        );
        match(lines.at(-1) ?? "", last);
      });
      if (name === "postgres") {
        await migration(report, { ...server.env, LOCKMGR_ENDPOINTS: endpoint });
        await runOtherLanguages(report, drivers, { ...server.env, LOCKMGR_ENDPOINTS: endpoint });
      }
    } finally {
      await server.stop();
    }
  }
  await otherExamples(report, { LOCKMGR_ENDPOINTS: endpoint });
  await report.rule("examples/shutdown.mjs: at SIGTERM, the lock passes on only after the work", () =>
    checkShutdown(endpoint),
  );
  await report.rule(replicaRule, () => checkReplica([process.execPath, join(replicaFolder, "replica.mjs")], endpoint));
}

async function migration(report: Report, env: Readonly<Record<string, string>>): Promise<void> {
  await report.rule("examples/migrate.mjs: replicas that start together apply each step once", async () => {
    const outputs = await Promise.all([example("migrate", env), example("migrate", env)]);
    deepEqual(outputs.sort(), [["applied step 1", "applied step 2", "the schema is ready"], ["the schema is ready"]]);
  });
}

async function otherExamples(report: Report, env: Readonly<Record<string, string>>): Promise<void> {
  await report.rule("examples/leader.mjs: a paused leader detects at its next check that it was replaced", async () => {
    const output = (await example("leader", env)).join("\n");
    for (const line of [
      /^first +leads with token \d+$/m,
      /^leader: first \(first is at /m,
      /^second +leads with token \d+$/m,
      /^leader: second \(second is at /m,
      /^first +no longer leads: /m,
    ]) {
      match(output, line);
    }
  });
  await report.rule("examples/worker-pool.mjs: a semaphore never grants more permits than its limit", async () => {
    const lines = await example("worker-pool", env);
    equal(lines.length, 13);
    match(lines.at(-1) ?? "", /^all done; at most [1-4] of 4 were taken$/);
  });
}

/** Runs an example and returns the lines that it printed. */
async function example(name: string, env: Readonly<Record<string, string>>): Promise<string[]> {
  const folder = join(root, "examples");
  const { code, output, stdout } = await run(process.execPath, [`${name}.mjs`], {
    cwd: folder,
    env,
    withinMs: exampleMsMax,
  });
  equal(code, 0, output);
  return stdout.trimEnd().split("\n");
}
