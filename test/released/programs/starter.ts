// The tests and the applications of the last release's Spring Boot starter are programs for that release. They stay
// as the release compiles them, and run with today's starter and client. Their sources and libraries come from the
// history, and the expectations are fixed here, because test/interop/spring follows today's manual.

import assert from "node:assert/strict";
import { readdirSync, writeFileSync } from "node:fs";
import { delimiter, join } from "node:path";
import { lastRelease, releasedFile, testsAllReleases } from "../../../tools/releases.ts";
import {
  buildReleasedJava,
  dependenciesOf,
  downloadLibraries,
  javac,
  javaFolder,
  quickStart,
} from "../../interop/clients/java-build.ts";
import { type Database, withDatabase } from "../../interop/guards/database.ts";
import { postgresUrl } from "../../interop/guards/packages.ts";
import { resultsOf } from "../../interop/spring/results.ts";
import { cachedFolder } from "../../support/cache.ts";
import { at, type Cluster, withCluster } from "../../support/nodes/cluster.ts";
import { temporaryDirectory } from "../../support/nodes/node-process.ts";
import { freePort } from "../../support/nodes/ports.ts";
import { patienceMs } from "../../support/patience.ts";
import type { Report } from "../../support/report.ts";
import { run } from "../../support/run.ts";
import { startServer } from "../../support/servers.ts";
import { installExamples } from "../../support/toolchains.ts";
import { runJunit } from "./junit.ts";

const boots = testsAllReleases ? ["3.5.16", "4.2.1"] : ["4.2.1"];
const shopFiles = [
  ...["Audit", "Bare", "Billing", "Checkout", "Invoices", "JobRoutes", "Jobs", "LockFailures"],
  ...["Order", "OrderRepository", "Orders", "Routes", "Shop"],
].map((name) => `${name}.java`);
const bareLibraries =
  /\/(spring-(boot(-autoconfigure)?|core|jcl|beans|context|aop|expression)|commons-logging|micrometer-(obs|com)\w+)-\d/;

/** These call a package-private class, which no application can. */
const excludedTests = ["aClassWithoutParameterNamesCanUsePositions", "tooManyNamesAreInvalidBeforeTheyAreBuilt"];

/** The classes of the starter among the built modules in this folder. */
export const starterOf = (modules: string): string => join(modules, "spring-boot-starter/target/classes");

/** After `buildJava`. */
export async function runReleasedStarter(report: Report): Promise<void> {
  const rule = (name: string, check: () => Promise<void>) => report.rule(`java of ${lastRelease}: ${name}`, check);
  if (testsAllReleases) {
    await rule("the tests of its starter pass with today's starter", () =>
      withCluster({ size: 1 }, (cluster) => runTests(cluster)),
    );
  }
  await installExamples();
  await withDatabase(report, async (database) => {
    await database.observer.query(await releasedFile(lastRelease, "sql/lockmgr-fence.sql"));
    for (const boot of boots) {
      await rule(`its shop and its bare application work with today's starter and Boot ${boot}`, async () => {
        const { own, libraries } = await compileShop(boot);
        await withCluster({ size: 1 }, async (cluster) => {
          await runBare([...own, ...libraries.filter((jar) => bareLibraries.test(jar))], cluster);
          await runShop([...own, ...libraries], cluster, database);
        });
      });
    }
  });
}

async function runTests({ sites }: Cluster): Promise<void> {
  const tests = join(await buildReleasedJava(), "spring-boot-starter/target/test-classes");
  const selection = [`--scan-classpath=${tests}`, `--exclude-methodname=.*#(${excludedTests.join("|")})`];
  await runJunit([tests, starterOf(javaFolder)], selection, at(sites, 0).grpc);
}

/** `own` has the applications, and today's starter and client. The sources must also compile with these two. */
async function compileShop(boot: string): Promise<{ own: string[]; libraries: string[] }> {
  const sourceOf = (file: string) => releasedFile(lastRelease, `test/interop/spring/shop/${file}`);
  const pom = await sourceOf("pom.xml");
  const folder = cachedFolder("spring-shop", boot, pom);
  await downloadLibraries(folder, pom, [`-Dboot.version=${boot}`, `-Pboot${Number.parseInt(boot, 10)}`]);
  const libraries = readdirSync(folder)
    .filter((name) => name.endsWith(".jar"))
    .map((name) => join(folder, name));
  // An application does not get the optional libraries of the client.
  const grpc = dependenciesOf(join(javaFolder, "client"))
    .split(delimiter)
    .filter((jar) => !/micrometer|opentelemetry|reactor|junit/.test(jar));
  const artifactsOf = (modules: string) => [starterOf(modules), join(modules, "client/target/classes"), ...grpc];
  const classes = temporaryDirectory();
  for (const file of shopFiles) writeFileSync(join(classes, file), await sourceOf(file));
  const compile = (modules: string, target: string) =>
    javac([...artifactsOf(modules), ...libraries].join(delimiter), target, [
      "-parameters",
      ...shopFiles.map((file) => join(classes, file)),
    ]);
  await compile(javaFolder, temporaryDirectory());
  await compile(await buildReleasedJava(), classes);
  return { own: [classes, ...artifactsOf(javaFolder)], libraries };
}

const argumentsOf = (classpath: readonly string[], main: string, { sites }: Cluster): string[] => [
  ...[...quickStart, "-cp", classpath.join(delimiter), main],
  `--lockmgr.endpoints=${at(sites, 0).grpc}`,
  "--lockmgr.ttl=5m",
  `--lockmgr.request-timeout=${patienceMs}ms`,
];

async function runBare(classpath: readonly string[], cluster: Cluster): Promise<void> {
  const { code, output } = await run("java", argumentsOf(classpath, "bare.Bare", cluster));
  assert.equal(code, 0, output);
  assert.match(output, /holding \[bare\/7\]/);
}

async function runShop(classpath: readonly string[], cluster: Cluster, { env, observer }: Database): Promise<void> {
  await observer.query(`DROP TABLE IF EXISTS orders; TRUNCATE lock_fences;
    CREATE TABLE orders (id bigint PRIMARY KEY, items int); INSERT INTO orders VALUES (7, 0), (8, 0)`);
  const port = await freePort();
  const shop = await startServer(temporaryDirectory(), {
    program: "java",
    args: [
      ...argumentsOf(classpath, "shop.Shop", cluster),
      ...["--server.address=127.0.0.1", `--server.port=${port}`, "--report.cron=-", "--billing.cron=-"],
      `--spring.datasource.url=jdbc:${postgresUrl(env)}`,
      "--management.endpoints.web.exposure.include=metrics",
      "--spring.jpa.open-in-view=false",
    ],
    port,
    signal: "SIGKILL",
    env: {},
  });
  const deadline = performance.now() + patienceMs;
  const send = async (path: string, method = "POST"): Promise<string> => {
    const response = await fetch(`http://127.0.0.1:${port}${path}`, {
      method,
      signal: AbortSignal.timeout(patienceMs),
    });
    // An order waits for two seconds. A caller that gets a 503 has added nothing, and asks again.
    if (response.status === 503 && performance.now() < deadline) return response.text().then(() => send(path, method));
    assert.ok(response.ok, `${path}: ${response.status}\n${shop.output()}`);
    return response.text();
  };
  try {
    const requests = 50;
    await Promise.all(Array.from({ length: requests }, () => send("/orders/7")));
    assert.equal(await send("/fenced/8"), "1");
    const { rows } = await observer.query("SELECT items FROM orders ORDER BY id");
    assert.deepEqual(rows, [{ items: requests }, { items: 1 }]);
    assert.deepEqual((await observer.query("SELECT resource FROM lock_fences")).rows, [{ resource: "order/8" }]);

    for (const _ of ["runs", "is skipped"]) assert.equal(await send("/report"), "");
    assert.deepEqual(await resultsOf(cluster, "nightly/report", 1), [true]);
    assert.equal(await send("/export"), "done failed");
    assert.deepEqual(await resultsOf(cluster, "nightly/export", 2), ["java.io.IOException", true]);
    assert.equal(await send("/hang"), "LOST");

    const waits = "/actuator/metrics/lockmgr.client.wait.duration?tag=group:order&tag=outcome:granted";
    const { measurements }: { measurements: unknown[] } = JSON.parse(await send(waits, "GET"));
    assert.deepEqual(measurements[0], { statistic: "COUNT", value: requests + 1 });
  } finally {
    await shop.stop();
  }
}
