// Tests the starter in a shop with JPA, PostgreSQL and Actuator, which a real Prometheus scrapes. It has one replica
// for each version of Spring Boot.

import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { delimiter, join } from "node:path";
import { applicationQueries, startPrometheus } from "../../deploy/prometheus.ts";
import { cachedFolder, emptyBuildFolder } from "../../support/cache.ts";
import { findOrInstall, postgres } from "../../support/debian.ts";
import { at, type Cluster, until, withCluster } from "../../support/nodes/cluster.ts";
import { temporaryDirectory } from "../../support/nodes/node-process.ts";
import { freePort } from "../../support/nodes/ports.ts";
import { patienceMs } from "../../support/patience.ts";
import type { Report } from "../../support/report.ts";
import { root, run } from "../../support/run.ts";
import { type Server, startPostgres, startServer } from "../../support/servers.ts";
import { dependenciesOf, downloadLibraries, javac, javaFolder, quickStart } from "../clients/java-build.ts";
import { resultsOf } from "./results.ts";

interface Replica extends Server {
  readonly address: string;
}

interface Build {
  readonly boot: string;
  /** The application, the starter and the client. */
  readonly own: readonly string[];
  readonly libraries: readonly string[];
}

const sources = join(root, "test", "interop", "spring", "shop");
export const shopPrograms: readonly string[] = readdirSync(sources)
  .filter((name) => name.endsWith(".java"))
  .map((name) => join(sources, name));
export const starterClasses: string = join(javaFolder, "spring-boot-starter", "target", "classes");

const bareLibraries =
  /\/(spring-(boot(-autoconfigure)?|core|jcl|beans|context|aop|expression)|commons-logging|micrometer-(obs|com)\w+)-\d/;

/** After `buildJava`. */
export async function runShop(report: Report, boots: readonly string[]): Promise<void> {
  const builds = await Promise.all(boots.map(build));
  await withCluster({ size: 1 }, async (cluster) => {
    const settings = [
      `--lockmgr.endpoints=${at(cluster.sites, 0).grpc}`,
      "--lockmgr.ttl=5m",
      `--lockmgr.request-timeout=${patienceMs}ms`,
    ];
    for (const { boot, own, libraries } of builds) {
      await report.rule(`spring: the starter needs only the core of Boot ${boot}`, async () => {
        const classpath = [...own, ...libraries.filter((jar) => bareLibraries.test(jar))].join(delimiter);
        const { code, output } = await run("java", [...quickStart, "-cp", classpath, "bare.Bare", ...settings]);
        assert.equal(code, 0, output);
        assert.match(output, /holding \[bare\/7\]/);
      });
    }
    const { folder, reason } = await findOrInstall(postgres);
    if (folder === null) return report.skip("spring: a shop with the starter loses no update", reason);
    const database = await startPostgres(folder);
    const query = async (sql: string) => {
      const { code, output } = await run(join(folder, "psql"), ["-XAt", "--command", sql], { env: database.env });
      assert.equal(code, 0, output);
      return output.trim();
    };
    const replicas: Replica[] = [];
    try {
      await query(readFileSync(join(root, "sql", "lockmgr-fence.sql"), "utf8"));
      await query("CREATE TABLE orders (id bigint PRIMARY KEY, items int); INSERT INTO orders VALUES (7, 0), (8, 0)");
      for (const each of builds) replicas.push(await start(each, database, settings));
      await checkShop(report, cluster, replicas, query);
    } finally {
      await Promise.all(replicas.map(({ stop }) => stop()));
      await database.stop();
    }
  });
}

async function checkShop(
  report: Report,
  cluster: Cluster,
  replicas: readonly Replica[],
  query: (sql: string) => Promise<string>,
): Promise<void> {
  const postToAll = (path: string) => Promise.all(replicas.map((replica) => send(replica, "POST", path)));

  await report.rule("spring: a shop with the starter loses no update in 200 concurrent requests", async () => {
    await Promise.all(Array.from({ length: 200 / replicas.length }, () => postToAll("/orders/7")));
    assert.equal(await query("SELECT items FROM orders WHERE id = 7"), "200");
  });

  await report.rule("spring: Actuator shows the waits, and no name of a lock", async () => {
    for (const replica of replicas) {
      const path = "/actuator/metrics/lockmgr.client.wait.duration?tag=group:order&tag=outcome:granted";
      const { measurements } = JSON.parse(await send(replica, "GET", path)) as { measurements: unknown[] };
      assert.deepEqual(measurements[0], { statistic: "COUNT", value: 200 / replicas.length });
      assert.doesNotMatch(await send(replica, "GET", "/actuator/prometheus"), /order\/7/);
    }
  });

  await report.rule("spring: a method fences its transaction with its token", async () => {
    assert.deepEqual((await postToAll("/fenced/8")).sort(), ["1", "2"]);
    assert.equal(await query("SELECT resource FROM lock_fences WHERE token > 200"), "order/8");
  });

  await report.rule("spring: a job runs once, and the history has its result, also that of a future", async () => {
    await postToAll("/report");
    assert.deepEqual(await resultsOf(cluster, "nightly/report", 1), [true]);
    assert.equal(await send(at(replicas, 0), "POST", "/export"), "done failed");
    assert.deepEqual(await resultsOf(cluster, "nightly/export", 2), ["java.io.IOException", true]);
  });

  await report.rule("spring: Prometheus answers the queries of MONITORING.md for each replica", async () => {
    const jobs = replicas.map(({ address }) => address).sort();
    const prometheus = await startPrometheus({
      scrape_configs: jobs.map((job_name) => ({
        job_name,
        metrics_path: "/actuator/prometheus",
        static_configs: [{ targets: [job_name] }],
      })),
    });
    const answer = async (name: keyof ReturnType<typeof applicationQueries>, group: string, cause = async () => {}) => {
      let found: string[] = [];
      await until(`${name} has the group ${group} of each replica`, async () => {
        await cause();
        found = (await prometheus.query(applicationQueries()[name]))
          .filter(({ labels, value }) => labels.group === group && value > 0)
          .map(({ labels }) => labels.job ?? "");
        return found.length >= jobs.length;
      });
      assert.deepEqual(found.sort(), jobs);
    };
    try {
      await postToAll("/report");
      assert.deepEqual(new Set(await postToAll("/hang")), new Set(["LOST"]));
      await answer("skippedRuns", "nightly");
      await answer("lostLocks", "nightly");
      // A rate needs requests between two scrapes.
      await answer("slowWaits", "order", async () => void (await postToAll("/orders/7")));
    } finally {
      await prometheus.stop();
    }
  });
}

async function send({ address, output }: Replica, method: string, path: string): Promise<string> {
  const response = await fetch(`http://${address}${path}`, { method, signal: AbortSignal.timeout(patienceMs) });
  assert.ok(response.ok, `${path}: ${response.status}\n${output()}`);
  return response.text();
}

async function build(boot: string): Promise<Build> {
  const pom = readFileSync(join(sources, "pom.xml"), "utf8");
  const folder = cachedFolder("spring-shop", boot, pom);
  await downloadLibraries(folder, pom, [`-Dboot.version=${boot}`]);
  const libraries = readdirSync(folder)
    .filter((name) => name.endsWith(".jar"))
    .map((name) => join(folder, name));
  const [classes, client] = [emptyBuildFolder(`spring-shop-${boot}`), join(javaFolder, "client")];
  // An application does not get the optional libraries of the client.
  const grpc = dependenciesOf(client)
    .split(delimiter)
    .filter((jar) => !/micrometer|opentelemetry|reactor|junit/.test(jar));
  const own = [classes, starterClasses, join(client, "target", "classes"), ...grpc];
  await javac([...own, ...libraries].join(delimiter), classes, ["-parameters", ...shopPrograms]);
  return { boot, own, libraries };
}

async function start({ own, libraries }: Build, { env }: Server, settings: readonly string[]): Promise<Replica> {
  const port = await freePort();
  const address = `127.0.0.1:${port}`;
  const server = await startServer(temporaryDirectory(), {
    program: "java",
    args: [
      ...[...quickStart, "-cp", [...own, ...libraries].join(delimiter), "shop.Shop", ...settings],
      ...["--server.address=127.0.0.1", `--server.port=${port}`, "--report.cron=-"],
      `--spring.datasource.url=jdbc:postgresql://${env.PGHOST}:${env.PGPORT}/${env.PGDATABASE}?user=${env.PGUSER}`,
      "--spring.jpa.open-in-view=false",
      "--management.endpoints.web.exposure.include=metrics,prometheus",
    ],
    port,
    signal: "SIGKILL",
    env: {},
  });
  return { ...server, address };
}
