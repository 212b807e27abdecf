// The examples, the recipes and the tutorial of the last release are programs for that release. They run with today's
// libraries and node, against real stores and queues.

import assert from "node:assert/strict";
import { cpSync, readFileSync, symlinkSync } from "node:fs";
import { delimiter, join } from "node:path";
import { buildRelease, lastRelease, releasedFile, root } from "../../../tools/releases.ts";
import { runPage } from "../../docs/run-page.ts";
import { go } from "../../interop/clients/go.ts";
import { dependenciesOf, javaFolder, quickStart } from "../../interop/clients/java-build.ts";
import { languages } from "../../interop/clients/languages.ts";
import { pythonCommand } from "../../interop/clients/python.ts";
import { checkReplica, replicaRule } from "../../interop/clients/replica.ts";
import { withDatabase } from "../../interop/guards/database.ts";
import { migration, otherExamples, storeExample } from "../../interop/guards/examples.ts";
import { builds, type Language } from "../../interop/guards/languages.ts";
import type { Environment } from "../../interop/guards/packages.ts";
import { contained, type Example, fencedWrites } from "../../interop/guards/postgres.ts";
import { findOrInstall, redis } from "../../support/debian.ts";
import { fetchStep, throwIfFailed } from "../../support/fetching.ts";
import { has, Missing } from "../../support/needs.ts";
import { at, withCluster } from "../../support/nodes/cluster.ts";
import { temporaryDirectory } from "../../support/nodes/node-process.ts";
import type { Report } from "../../support/report.ts";
import { run } from "../../support/run.ts";
import { startRedis, startS3 } from "../../support/servers.ts";
import { installExamples, installS3Server } from "../../support/toolchains.ts";
import { uniqueJobs } from "./unique-job.ts";

/** `folder` has the examples of the release, and `endpoint` is today's node. */
type Group = (report: Report, folder: string, endpoint: string) => Promise<void>;

export async function runReleasedExamples(all: Report): Promise<void> {
  await installExamples();
  const report: Report = { ...all, rule: (name, check) => all.rule(`${lastRelease}: ${name}`, check) };
  const folder = await examplesOf();
  for (const page of ["docs/use/RECIPES.md", "docs/use/TUTORIAL.md"]) {
    await report.rule(`the examples of ${page} do what it says`, async () =>
      runPage(page, { text: await releasedFile(lastRelease, page), examples: folder }),
    );
  }
  await withCluster({ size: 1 }, async ({ sites }) => {
    for (const [name, group] of Object.entries({ withoutStores, withPostgres, withRedis, withS3 })) {
      await contained(report, `${lastRelease}: the group ${name}`, group(report, folder, at(sites, 0).grpc));
    }
  });
}

/** Copies the examples to a place where their imports, and the `replace` in go.mod, find today's libraries. */
async function examplesOf(): Promise<string> {
  const checkout = temporaryDirectory();
  cpSync(join(await buildRelease(lastRelease), "examples"), join(checkout, "examples"), { recursive: true });
  for (const path of ["clients", "examples/node_modules"]) symlinkSync(join(root, path), join(checkout, path));
  return join(checkout, "examples");
}

const withoutStores: Group = async (report, folder, endpoint) => {
  await otherExamples(report, endpoint, folder);
  const [replicas, client] = [join(folder, "replica"), join(javaFolder, "client")];
  const commands = {
    python: async () => pythonCommand(join(replicas, "replica.py")),
    go: async () => {
      const program = join(temporaryDirectory(), "replica");
      await go("build", ["-o", program, join(replicas, "replica.go")]);
      return [program];
    },
    java: async () => {
      const classpath = [join(client, "target", "classes"), dependenciesOf(client)].join(delimiter);
      return ["java", ...quickStart, "-cp", classpath, join(replicas, "Replica.java")];
    },
  };
  for (const language of ["python", "go", "java"] as const) {
    await report.rule(`${language}: ${replicaRule}`, async () => {
      const { command, reason } = await languages[language].driver();
      if (command === null) throw new Missing(reason);
      await checkReplica(await commands[language](), endpoint);
    });
  }
};

const withPostgres: Group = (report, folder, endpoint) =>
  withDatabase(report, async (database) => {
    if (!has("Go")) throw new Missing("go");
    const notes = join(folder, "fenced-write");
    const sqlOf = (file: string) => readFileSync(join(notes, file), "utf8");
    // The triggers of the release take the place of today's, and reject a note that is written without a fence.
    const schema = `${await releasedFile(lastRelease, "sql/lockmgr-fence.sql")} ${sqlOf("schema.sql")}`;
    await database.observer.query(`DROP FUNCTION note_fence, require_fence CASCADE; ${schema}`);
    // As after every upgrade of a module, Go raises the versions in go.mod to those that today's client requires.
    await go("list", ["-mod=mod", "-deps", "."], { cwd: notes });
    const examples: Example[] = [];
    for (const language of Object.keys(builds) as Language[]) {
      const build = await builds[language]();
      if (typeof build === "string") throw new Missing(build);
      examples.push({ language, command: await build.example(notes) });
    }
    const env = { ...database.env, LOCKMGR_ENDPOINTS: endpoint };
    await fencedWrites(report, examples, database, endpoint);
    await Promise.all([storeExample(report, "postgres", env, folder), migration(report, env, folder)]);
  });

async function goStoreExample(report: Report, store: "redis" | "s3", folder: string, env: Environment): Promise<void> {
  await report.rule(`examples/fenced-stores: two holders in turn write to ${store}`, async () => {
    if (!has("Go")) throw new Missing("go");
    const [cwd, program] = [join(folder, "fenced-stores"), join(temporaryDirectory(), "example")];
    throwIfFailed(await fetchStep("go", ["mod", "download"], { cwd }));
    await go("build", ["-mod=mod", "-o", program, "."], { cwd });
    // The SDK of AWS must not look for credentials outside the environment.
    const options = { env: { ...env, AWS_EC2_METADATA_DISABLED: "true" } };
    for (const line of ["first", "second"]) {
      const { output } = await run("sh", ["-c", `echo ${line} | "$@"`, "sh", program, store, "list"], options);
      assert.match(output, /^holds token \d+; type a line\nstored\n$/);
    }
  });
}

const withRedis: Group = async (report, folder, endpoint) => {
  const programs = await findOrInstall(redis);
  if (programs.folder === null) throw new Missing(programs.reason);
  const server = await startRedis(programs.folder);
  const env = { ...server.env, LOCKMGR_ENDPOINTS: endpoint };
  await Promise.all([
    storeExample(report, "redis", env, folder),
    uniqueJobs(report, folder, env),
    goStoreExample(report, "redis", folder, env),
  ]).finally(server.stop);
};

const withS3: Group = async (report, folder, endpoint) => {
  const { command, reason } = await installS3Server();
  if (command === null) throw new Missing(reason);
  const server = await startS3(at(command, 0));
  const env = { ...server.env, LOCKMGR_ENDPOINTS: endpoint };
  await storeExample(report, "s3", env, folder);
  await goStoreExample(report, "s3", folder, env);
  await server.stop();
};
