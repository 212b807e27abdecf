// Tests the starter in a shop with JPA, PostgreSQL and Actuator, which a real Prometheus scrapes. It has one replica
// for each version of Spring Boot. The timeouts are those of SPRING.md, so a check that depends on them allows stalls.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { delimiter, join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { type Client, connect } from "../../../src/client/index.ts";
import { applicationQueries, startPrometheus } from "../../deploy/prometheus.ts";
import { findOrInstall, postgres } from "../../support/debian.ts";
import { at, type Cluster, withCluster } from "../../support/nodes/cluster.ts";
import { patienceMs, until } from "../../support/patience.ts";
import type { Report } from "../../support/report.ts";
import { root, run } from "../../support/run.ts";
import { type Server, startPostgres } from "../../support/servers.ts";
import { assertSafe, despiteStalls } from "../../support/stalls.ts";
import { quickStart } from "../clients/java-build.ts";
import { resultsOf } from "./results.ts";
import { type Build, build, javaOptions, type Replica, request, send, start } from "./shop-replica.ts";

interface Shop {
  readonly cluster: Cluster;
  readonly operator: Client;
  readonly replicas: readonly Replica[];
  readonly query: (sql: string) => Promise<string>;
}

const bareLibraries =
  /\/(spring-(boot(-autoconfigure)?|core|jcl|beans|context|aop|expression)|commons-logging|micrometer-(obs|com)\w+)-\d/;
const schema = `CREATE TABLE orders (id bigserial PRIMARY KEY, items int DEFAULT 0);
  INSERT INTO orders DEFAULT VALUES;
  CREATE TABLE audit (id bigint)`;
/** The `waitAtMost` of the first example. */
const waitMs = 2_000;
const tomcatThreads = 200;

/** After `buildJava`. */
export async function runShop(report: Report, boots: readonly string[]): Promise<void> {
  const builds = await Promise.all(boots.map(build));
  await withCluster({ size: 1 }, async (cluster) => {
    const endpoint = at(cluster.sites, 0).grpc;
    for (const each of builds) {
      await report.rule(`spring: the starter needs only the core of Boot ${each.major}`, () => runBare(each, endpoint));
    }
    const { folder, reason } = await findOrInstall(postgres);
    if (folder === null) return report.skip("spring: a shop with the starter loses no update", reason);
    const operator = await connect(endpoint, {
      lease: false,
      connectTimeoutMs: patienceMs,
      requestTimeoutMs: patienceMs,
    });
    const database = await startPostgres(folder);
    const query = async (sql: string) => {
      const { code, output } = await run(join(folder, "psql"), ["-XAtq", "--command", sql], { env: database.env });
      assert.equal(code, 0, output);
      return output.trim();
    };
    const replicas: Replica[] = [];
    try {
      await query(readFileSync(join(root, "sql", "lockmgr-fence.sql"), "utf8"));
      await query(schema);
      for (const each of builds) {
        const rule = `spring: on Boot ${each.major}, the tests of SPRING.md pass, and the defaults lose no update`;
        await report.rule(rule, () => runTests(each, database));
        // The next run has a new node, whose tokens start again.
        await query("TRUNCATE lock_fences");
      }
      for (const each of builds) replicas.push(await start(each, database, endpoint));
      for (const check of [checkOrders, checkJobs, checkOutages]) {
        await check(report, { cluster, operator, replicas, query });
      }
    } finally {
      await Promise.all(replicas.map(({ stop }) => stop()));
      await Promise.all([database.stop(), operator.close()]);
    }
  });
}

async function runBare({ own, libraries }: Build, endpoint: string): Promise<void> {
  const classpath = [...own, ...libraries.filter((jar) => bareLibraries.test(jar))].join(delimiter);
  // It has no parser for the shop's application.yaml.
  const settings = ["--spring.config.name=none", `--lockmgr.endpoints=${endpoint}`, "--lockmgr.ttl=5m"];
  const { code, output } = await run("java", [...quickStart, "-cp", classpath, "bare.Bare", ...settings]);
  assert.equal(code, 0, output);
  assert.match(output, /holding \[bare\/7\]/);
}

async function runTests(shop: Build, database: Server): Promise<void> {
  const launcher = ["org.junit.platform.console.ConsoleLauncher", "execute", "--select-package=shop"];
  const { code, output } = await run("java", [...javaOptions(shop, database), ...launcher], {
    env: { LOCKMGR_SERVER: join(root, "dist", "src", "cli", "main.js"), LOCKMGR_TEST_NODE: "" },
    withinMs: 2 * patienceMs,
  });
  assert.equal(code, 0, output);
  assert.match(output, / 25 tests successful/);
}

const newOrder = ({ query }: Shop): Promise<string> => query("INSERT INTO orders DEFAULT VALUES RETURNING id");
const timedRule = (report: Report, name: string, check: () => Promise<void>): Promise<void> =>
  report.rule(name, () => despiteStalls(name, check));

async function checkOrders(report: Report, shop: Shop): Promise<void> {
  const { operator, replicas, query } = shop;
  const itemsOf = async (id: string) => Number(await query(`SELECT items FROM orders WHERE id = ${id}`));

  await report.rule("spring: a shop with the starter loses no update in 200 concurrent requests", async () => {
    const id = await newOrder(shop);
    const counts: string[] = [];
    const callers = replicas.flatMap((replica) => Array.from({ length: 4 }, () => replica));
    // A caller that gets a 503 knows that it has added nothing, and goes on.
    const addItems = async (replica: Replica) => {
      const giveUpAt = performance.now() + patienceMs;
      for (let left = 200 / callers.length; left > 0;) {
        const [status, body] = await request(replica, "POST", `/orders/${id}`);
        if (status === 503 && performance.now() < giveUpAt) continue;
        assert.equal(status, 200, body);
        counts.push(body);
        left -= 1;
      }
    };
    await Promise.all(callers.map(addItems));
    assert.deepEqual([await itemsOf(id), new Set(counts).size], [200, 200]);
  });

  await report.rule("spring: Actuator shows the waits, and no name of a lock", async () => {
    for (const replica of replicas) {
      const path = "/actuator/metrics/lockmgr.client.wait.duration?tag=group:order&tag=outcome:granted";
      const { measurements } = JSON.parse(await send(replica, "GET", path)) as { measurements: unknown[] };
      assert.deepEqual(measurements[0], { statistic: "COUNT", value: 200 / replicas.length });
      assert.doesNotMatch(await send(replica, "GET", "/actuator/prometheus"), /order\/\d/);
    }
  });

  await timedRule(report, "spring: a method fences its transaction with its token", async () => {
    const id = await newOrder(shop);
    const counts = await Promise.all(replicas.map((replica) => send(replica, "POST", `/fenced/${id}`)));
    assert.deepEqual(counts.sort(), ["1", "2"]);
    assert.equal(await query(`SELECT token > 200 FROM lock_fences WHERE resource = 'order/${id}'`), "t");
  });

  for (const replica of replicas) {
    const boot = `on Boot ${replica.major}`;
    await timedRule(report, `spring: ${boot}, a lost lock rolls back, and REQUIRES_NEW commits`, async () => {
      const id = await newOrder(shop);
      let hasEnded = false;
      const checkout = request(replica, "POST", `/checkout/${id}`).finally(() => {
        hasEnded = true;
      });
      await until("the order is changed", () => hasEnded || replica.output().includes(`checking out order ${id}.`));
      const [busy, problem] = await request(replica, "POST", `/orders/${id}`);
      await operator.forceRelease(`order/${id}`, { reason: "the checkout hangs" });
      const [status] = await checkout;
      assertSafe((await itemsOf(id)) === 0, "the order has changed without its lock");
      assert.deepEqual([busy, JSON.parse(problem).detail, status], [503, "WAIT_TIMEOUT", 500]);
      assert.equal(await query(`SELECT count(*) FROM audit WHERE id = ${id}`), "1");
      const loss = new RegExp(`LockException: lost the lock .*order/${id}\\b`);
      await until("the loss is logged", () => loss.test(replica.output()));
    });

    await report.rule(`spring: ${boot}, the configuration of SPRING.md gets no warning`, () => {
      assert.match(replica.output(), /Started Shop/);
      assert.doesNotMatch(replica.output(), /open-in-view| WARN .*WithLock/);
    });
  }
}

async function checkJobs(report: Report, { cluster, operator, replicas }: Shop): Promise<void> {
  const postToAll = (path: string) => Promise.all(replicas.map((replica) => send(replica, "POST", path)));

  await report.rule("spring: a job runs once, a manual run is never skipped, and results are recorded", async () => {
    const runs = () => replicas.flatMap(({ output }) => output().match(/the report has the token/g) ?? []).length;
    assert.equal(await send(at(replicas, 0), "POST", "/report-now"), "returned");
    await postToAll("/report");
    assert.deepEqual(await postToAll("/report-now"), ["LOCK_DELAYED", "LOCK_DELAYED"]);
    assert.deepEqual(await resultsOf(cluster, "nightly/report", 2), [true, true]);
    await until("the report has run by hand, and once for the tick", () => runs() === 2);
    assert.equal(await send(at(replicas, 0), "POST", "/export"), "done failed");
    assert.deepEqual(await resultsOf(cluster, "nightly/export", 2), ["java.io.IOException", true]);
  });

  await report.rule("spring: another replica repeats a failed job, and all skip it after a success", async () => {
    const [first, second] = [at(replicas, 0), at(replicas, 1)];
    const runsOf = ({ output }: Replica) => output().match(/billing with the token \d+/g)?.length ?? 0;
    const failing = send(first, "POST", "/bill");
    await until("the first replica runs the job", () => runsOf(first) === 1);
    const repeating = send(second, "POST", "/bill");
    await until("the second replica waits", async () => (await operator.check("billing/turn")).queueLength === 1);
    await send(first, "POST", "/invoices/failed");
    assert.equal(await failing, "billing has failed");
    await until("the second replica runs the job", () => runsOf(second) === 1);
    await send(second, "POST", "/invoices/ok");
    assert.equal(await repeating, "returned");
    assert.deepEqual(await postToAll("/bill"), ["returned", "returned"]);
    assert.deepEqual(replicas.map(runsOf), [1, 1]);
    assert.deepEqual(await resultsOf(cluster, "billing/done", 1), [true]);
  });

  await report.rule("spring: a job with @Retryable runs all attempts under one grant, and fails", async () => {
    await postToAll("/tick");
    for (const { major, output } of replicas) {
      // These are the defaults of Spring Retry and of Spring 7.
      const attempts = major === 3 ? 3 : 4;
      assert.deepEqual(await resultsOf(cluster, `import/${major}`, 1), ["java.lang.IllegalStateException"]);
      const failure = /Unexpected error occurred in scheduled task\s+(.*)\n/;
      await until("the scheduler logs the failure", () => failure.test(output()));
      assert.equal(failure.exec(output())?.[1], `java.lang.IllegalStateException: attempt ${attempts} has failed`);
      const tokens = output().match(/importing with the token \d+/g) ?? [];
      assert.deepEqual([tokens.length, new Set(tokens).size], [attempts, 1]);
    }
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
      await answer("slowWaits", "order", async () => {
        for (const replica of replicas) await request(replica, "POST", "/orders/1");
      });
    } finally {
      await prometheus.stop();
    }
  });
}

async function checkOutages(report: Report, shop: Shop): Promise<void> {
  const { cluster, replicas } = shop;
  const id = await newOrder(shop);
  const floodAll = async (probeMsMax: number) => {
    await Promise.all(replicas.map((replica) => flood(replica, id, probeMsMax)));
  };
  const name = "spring: with more requests than threads, the shop answers its liveness probe while the node";

  at(cluster.nodes, 0).signal("SIGSTOP");
  // The client may need its request timeout of 10 s to notice.
  await timedRule(report, `${name} hangs`, () => floodAll(5 * waitMs + 10_000));
  await cluster.kill(0);
  await timedRule(report, `${name} is dead`, () => floodAll(5 * waitMs));

  await report.rule("spring: after an outage, the shop works again, and no rejected request has written", async () => {
    await cluster.restart(0);
    for (const replica of replicas) {
      await until("the shop adds an item", async () => (await request(replica, "POST", `/orders/${id}`))[0] === 200);
    }
    assert.equal(await send(at(replicas, 0), "GET", `/orders/${id}`), String(replicas.length));
  });
}

/** During an outage, all writes get a 503. The probe answers meanwhile, and so does a read from the database. */
async function flood(replica: Replica, id: string, probeMsMax: number): Promise<void> {
  const startedAt = performance.now();
  let open = tomcatThreads + 50;
  const write = () =>
    request(replica, "POST", `/orders/${id}`).finally(() => {
      open -= 1;
    });
  const slowestMs = async (path: string) => {
    let slowest = 0;
    while (open > 0) {
      const sentAt = performance.now();
      await send(replica, "GET", path);
      slowest = Math.max(slowest, performance.now() - sentAt);
      await pause(100);
    }
    return slowest;
  };
  const [responses, probeMs, readMs] = await Promise.all([
    Promise.all(Array.from({ length: open }, write)),
    slowestMs("/actuator/health/liveness"),
    slowestMs(`/orders/${id}`),
  ]);
  assert.deepEqual(new Set(responses.map(([status]) => status)), new Set([503]));
  assert.ok(performance.now() - startedAt >= 2 * waitMs, "no request has waited for a thread");
  assert.ok(Math.max(probeMs, readMs) < probeMsMax, `the probe took ${probeMs} ms, and a read ${readMs} ms`);
}
