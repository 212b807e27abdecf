// Tests the provider for ShedLock and the registry for Spring Integration with both major versions of these frameworks,
// in instances of a Spring Boot application. This test decides when a tick happens and when a job ends, so no rule
// depends on a clock. The part `java` runs the JUnit tests of these artifacts and of the starter with the older
// frameworks. The word "shop" selects the application with the starter, and "all" adds the starter's JUnit tests with
// the newer frameworks, and the shutdown of web servers. The word "shutdown" selects only the latter.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { basename, delimiter, join } from "node:path";
import { createInterface } from "node:readline";
import { type Client, connect } from "../../../src/client/index.ts";
import { lastRelease, releasedFile } from "../../../tools/releases.ts";
import { cachedFolder, emptyBuildFolder } from "../../support/cache.ts";
import { throwIfSkipped } from "../../support/needs.ts";
import { at, type Cluster, leaderOf, withCluster } from "../../support/nodes/cluster.ts";
import { temporaryDirectory } from "../../support/nodes/node-process.ts";
import { patienceMs, until } from "../../support/patience.ts";
import type { Report } from "../../support/report.ts";
import { root, run } from "../../support/run.ts";
import { buildJava, dependenciesOf, downloadLibraries, javac, javaFolder, quickStart } from "../clients/java-build.ts";
import { resultsOf } from "./results.ts";
import { runShop } from "./shop.ts";
import { starterClasses } from "./shop-replica.ts";
import { runBootShutdown, runPlainShutdown } from "./shutdown.ts";

interface Frameworks {
  readonly boot: string;
  readonly shedlock: string;
  /** The profile of pom.xml that adds libraries. */
  readonly profile?: "tests";
}

interface Instance {
  /** Sends a command of Application.java. */
  readonly send: (command: string) => void;
  /** Removes and returns the first reported line with this beginning, if there is one. */
  readonly poll: (beginning: string) => string | undefined;
  readonly next: (beginning: string) => Promise<string>;
  /** Sends SIGTERM, and returns all output when the process has ended. */
  readonly terminate: () => Promise<string>;
  readonly kill: () => void;
}

const older: Frameworks = { boot: "3.5.16", shedlock: "6.10.0" };
const newer: Frameworks = { boot: "4.2.1", shedlock: "7.12.0" };
const forTests: Frameworks = { ...newer, profile: "tests" };
const sources = join(root, "test", "interop", "spring");
export const programs = ["Application.java", "Examples.java"].map((name) => join(sources, name));
const modules = ["shedlock", "spring-integration"];
const lockName = "hourly report/eu";

export async function runSpring(report: Report, word: string): Promise<void> {
  const { reason } = await buildJava();
  if (reason) return report.skip("spring: applications with ShedLock and Spring Integration", reason);
  if (word === "all" || word === "shutdown") {
    for (const frameworks of [older, newer]) {
      await download(frameworks);
      await runBootShutdown(report, frameworks.boot, await compile(frameworks, programs));
    }
    await runPlainShutdown(report, springClasspath());
  }
  if (word === "shutdown") return;
  await runShop(report, [older.boot, newer.boot]);
  if (word === "shop") return;
  for (const frameworks of [older, newer, forTests]) await download(frameworks);
  const olderPath = await compile(older, programs);
  const newerPath = await compile(newer, programs);
  const tested = word === "all" ? [...modules, "spring-boot-starter"] : modules;
  const testsPath = await compile(forTests, tested.flatMap(testsOf));
  await withCluster({ size: 3 }, async (cluster) => {
    const endpoints = cluster.sites.map(({ grpc }) => grpc).join(",");
    const instances = [olderPath, newerPath, newerPath].map((classpath) => start(classpath, endpoints));
    try {
      await report.rule(`spring: the JUnit tests pass with Boot ${newer.boot} and ShedLock ${newer.shedlock}`, () =>
        runJunit([testsPath, starterClasses].join(delimiter), at(cluster.sites, 0).grpc),
      );
      for (const instance of instances) await instance.next("started");
      const operator = await connect(endpoints, {
        lease: false,
        connectTimeoutMs: patienceMs,
        requestTimeoutMs: patienceMs,
      });
      await runApplications(report, cluster, instances, operator).finally(() => operator.close());
    } finally {
      for (const instance of instances) instance.kill();
    }
  });
}

/** Each step continues the one before, so the first failure ends the part. */
async function runApplications(
  report: Report,
  cluster: Cluster,
  instances: readonly Instance[],
  operator: Client,
): Promise<void> {
  const [first, second, third] = [at(instances, 0), at(instances, 1), at(instances, 2)];
  let lastToken = 0;

  /** Returns the only instance that runs the job, after all others have skipped it. */
  async function runnerAmong(ticked: readonly Instance[]): Promise<Instance> {
    const outcomes = await Promise.all(ticked.map(outcomeOf));
    assert.deepEqual(outcomes.map((line) => line.replace(/ \d+$/, "")).sort(), [
      ...ticked.slice(1).map(() => "ended"),
      "running",
    ]);
    const runner = outcomes.findIndex((line) => line.startsWith("running"));
    const token = Number(at(outcomes, runner).split(" ")[1]);
    assert.ok(token > lastToken, `the token ${token} follows ${lastToken}`);
    lastToken = token;
    return at(ticked, runner);
  }

  async function finish(runner: Instance): Promise<void> {
    const holders = async () => (await operator.check(lockName)).holders.map(({ token }) => token);
    assert.deepEqual(await holders(), [lastToken]);
    runner.send("finish");
    assert.equal(await runner.next("ended"), "ended");
    assert.equal(runner.poll("published"), `published ${lastToken}`);
    assert.deepEqual(await holders(), []);
  }

  const skip = async (late: Instance) => assert.equal(await outcomeOf(at(tick(late), 0)), "ended");
  /** Ends lockAtLeastFor, as the time until the next tick would. */
  const passTime = () => operator.forceRelease(lockName, { reason: "the next tick is due" });

  for (const instance of [first, second]) {
    instance.send("examples");
    const worked = "worked report order/7 order/7 billing/invoice/7 rates exports account/1 account/2 scheduler";
    assert.equal(await instance.next("worked"), worked);
  }
  report.pass("spring: the examples for Redisson and Curator work with both versions of Spring");

  await finish(await runnerAmong(tick(...instances)));
  await skip(first);
  await passTime();
  report.pass("spring: one of three instances runs a tick, and a late instance skips it");

  assert.deepEqual(await resultsOf(cluster, lockName, 1), [undefined]);
  report.pass("spring: a job with ShedLock records no result");

  // The stopped leader takes the requests of the tick with it.
  let leader = await leaderOf(cluster);
  at(cluster.nodes, leader).signal("SIGSTOP");
  for (const instance of instances) while (instance.poll("did tick") !== undefined);
  for (const instance of tick(...instances)) await instance.next("did tick");
  await cluster.kill(leader);
  await finish(await runnerAmong(instances));
  await cluster.restart(leader);
  await passTime();
  report.pass("spring: a tick runs once if the leader is killed while the instances ask for the lock");

  await runnerAmong(tick(second));
  leader = await leaderOf(cluster);
  await cluster.kill(leader);
  await skip(first);
  await finish(second);
  await skip(third);
  await passTime();
  await finish(await runnerAmong(tick(...instances)));
  await passTime();
  report.pass("spring: a tick runs once if the leader is killed during the job, and so does the next tick");

  await runnerAmong(tick(third));
  second.send("hold");
  await second.next("did hold");
  third.send("close");
  const [lastWords] = await Promise.all([second.terminate(), third.next("did close")]);
  assert.match(lastWords, /lock "endless" may stay held until 2/);
  assert.deepEqual(
    (await operator.check(lockName)).holders.map(({ token }) => token),
    [lastToken],
  );
  third.send("finish");
  await third.next("published");
  report.pass("spring: a job keeps its lock while its application shuts down, and a lock left behind is named");

  first.send("connect");
  await first.next("did connect");
  await cluster.stop();
  first.send("lock");
  assert.match(await first.next("ended"), /^ended with net\.javacrumbs\.shedlock\.support\.LockException: .*"other"/);
  report.pass("spring: an outage is an error, and no skipped job");
}

function tick(...instances: readonly Instance[]): readonly Instance[] {
  for (const instance of instances) instance.send("tick");
  return instances;
}

/** "running TOKEN", "ended" for a skipped job, or "ended with ERROR". */
async function outcomeOf(instance: Instance): Promise<string> {
  let line: string | undefined;
  await until("an instance runs or skips the job", () => {
    line = instance.poll("running") ?? instance.poll("ended");
    return line !== undefined;
  });
  return line ?? "";
}

function start(classpath: string, endpoints: string): Instance {
  const settings = [
    `--lockmgr.endpoints=${endpoints}`,
    "--report.cron=-",
    "--spring.lifecycle.timeout-per-shutdown-phase=100ms",
  ];
  // The application ends with its input, so it does not outlive this process.
  const child = spawn("java", [...quickStart, "-cp", classpath, "Application", ...settings]);
  const reported: string[] = [];
  let output = "";
  let hasEnded = false;
  for (const input of [child.stdout, child.stderr]) {
    createInterface({ input }).on("line", (line) => {
      output += `${line}\n`;
      if (line.startsWith("> ")) reported.push(line.slice(2));
    });
  }
  child.once("close", () => {
    hasEnded = true;
  });
  child.stdin.on("error", (error) => {
    output += `${error.message}\n`;
  });
  const poll: Instance["poll"] = (beginning) => {
    assert.ok(!hasEnded, `an instance has ended:\n${output}`);
    const index = reported.findIndex((line) => line.startsWith(beginning));
    return index < 0 ? undefined : reported.splice(index, 1)[0];
  };
  return {
    send: (command) => void child.stdin.write(`${command}\n`),
    poll,
    next: async (beginning) => {
      let line: string | undefined;
      await until(`an instance reports "${beginning}"`, () => {
        line = poll(beginning);
        return line !== undefined;
      });
      return line ?? "";
    },
    terminate: async () => {
      child.kill("SIGTERM");
      await until("an instance ends", () => hasEnded);
      return output;
    },
    kill: () => void child.kill("SIGKILL"),
  };
}

const pom = readFileSync(join(sources, "pom.xml"), "utf8");
const librariesOf = ({ boot, shedlock, profile }: Frameworks): string =>
  cachedFolder("spring", boot, shedlock, profile ?? "", pom);

/** Returns null on success, otherwise the error. */
const download = (frameworks: Frameworks): Promise<void> =>
  downloadLibraries(librariesOf(frameworks), pom, [
    `-Dboot.version=${frameworks.boot}`,
    `-Dshedlock.version=${frameworks.shedlock}`,
    ...(frameworks.profile === undefined ? [] : [`-P${frameworks.profile}`]),
  ]);

function testsOf(module: string): string[] {
  const folder = join(javaFolder, module, "src", "test", "java");
  const names = readdirSync(folder, { recursive: true, encoding: "utf8" });
  return names.filter((name) => name.endsWith(".java")).map((name) => join(folder, name));
}

/** The class path of an application with these frameworks, and with the artifacts that were built in `folder`. */
export function springClasspath(folder: string = javaFolder, frameworks: Frameworks = older): string {
  return [
    ...["client", ...modules].map((module) => join(folder, module, "target", "classes")),
    join(librariesOf(frameworks), "*"),
    // The client's own JUnit must not mix with that of Spring Boot.
    ...dependenciesOf(join(javaFolder, "client"))
      .split(delimiter)
      .filter((entry) => !basename(entry).startsWith("junit")),
  ].join(delimiter);
}

/** Compiles against the artifacts as they were built, and the frameworks of an application. Returns the class path. */
async function compile(frameworks: Frameworks, files: readonly string[]): Promise<string> {
  const classes = emptyBuildFolder(`spring-${frameworks.profile ?? frameworks.boot}`);
  const classpath = [classes, springClasspath(javaFolder, frameworks)].join(delimiter);
  await javac([classpath, starterClasses].join(delimiter), classes, ["-parameters", ...files]);
  return classpath;
}

/** Returns null on success, otherwise the error. */
export const downloadSpring = (): Promise<void> => download(older);

/** Downloads the libraries that the JUnit tests of the releases need, and returns their class path. */
export async function releasedTestsClasspath(): Promise<string> {
  const frameworks: Frameworks = { ...older, profile: "tests" };
  await download(frameworks);
  return springClasspath(javaFolder, frameworks);
}

/**
 * Compiles the application of the last release with that release's artifacts, in `folder`. One instance keeps them,
 * and one runs with today's.
 */
export async function runReleasedApplication(folder: string, endpoint: string): Promise<void> {
  const classes = temporaryDirectory();
  const files = programs.map((program) => join(classes, basename(program)));
  for (const file of files)
    writeFileSync(file, await releasedFile(lastRelease, `test/interop/spring/${basename(file)}`));
  await javac(springClasspath(), temporaryDirectory(), files);
  await javac(springClasspath(folder), classes, files);
  const operator = await connect(endpoint, {
    lease: false,
    connectTimeoutMs: patienceMs,
    requestTimeoutMs: patienceMs,
  });
  const instances = [folder, javaFolder].map((each) =>
    start([classes, springClasspath(each)].join(delimiter), endpoint),
  );
  try {
    for (const instance of instances) await instance.next("started");
    for (const [index, runner] of instances.entries()) {
      runner.send("examples");
      assert.equal(
        await runner.next("worked"),
        "worked report order/7 order/7 billing/invoice/7 rates exports account/1 account/2 scheduler",
      );
      runner.send("tick");
      const outcome = await outcomeOf(runner);
      const { token } = at((await operator.check(lockName)).holders, 0);
      assert.equal(outcome, `running ${token}`);
      assert.equal(await outcomeOf(at(tick(at(instances, 1 - index)), 0)), "ended");
      runner.send("finish");
      assert.equal(await runner.next("ended"), "ended");
      assert.equal(runner.poll("published"), `published ${token}`);
      await operator.forceRelease(lockName, { reason: "the next tick is due" });
    }
  } finally {
    for (const instance of instances) instance.kill();
    await operator.close();
  }
}

async function runJunit(classpath: string, endpoint: string): Promise<void> {
  const launcher = ["org.junit.platform.console.ConsoleLauncher", "execute", "--fail-if-no-tests", "--disable-banner"];
  const packages = ["shedlock", "integration", "spring"].map((name) => `--select-package=lockmgr.${name}`);
  const { code, output } = await run("java", [...quickStart, "-cp", classpath, ...launcher, ...packages], {
    env: { LOCKMGR_TEST_ENDPOINT: endpoint },
    withinMs: 4 * patienceMs,
  });
  assert.equal(code, 0, output);
  throwIfSkipped(/[1-9]\d* (tests|containers) (skipped|aborted)/.test(output), output);
}
