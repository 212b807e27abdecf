// The part `released` of the interop tests. The driver of the last release is a program for that release.
// It runs unchanged with today's client, against today's node and that of the release, and with its own client against
// today's node. Its commands are fixed here, because today's scenarios may use newer ones.

import assert from "node:assert/strict";
import { readdirSync, writeFileSync } from "node:fs";
import { delimiter, join } from "node:path";
import { buildRelease, lastRelease, root } from "../../../tools/releases.ts";
import { go } from "../../interop/clients/go.ts";
import { buildReleasedJava, dependenciesOf, javac, javaFolder, quickStart } from "../../interop/clients/java-build.ts";
import { languages } from "../../interop/clients/languages.ts";
import { pythonCommand } from "../../interop/clients/python.ts";
import { type Context, expect, patient, runScenarioOnce } from "../../interop/clients/scenario.ts";
import { downloadSpring, runReleasedApplication, springClasspath } from "../../interop/spring/main.ts";
import { at, type Cluster, withCluster } from "../../support/nodes/cluster.ts";
import { temporaryDirectory } from "../../support/nodes/node-process.ts";
import { until } from "../../support/patience.ts";
import { newProfile } from "../../support/profiles.ts";
import type { Report } from "../../support/report.ts";
import { run } from "../../support/run.ts";
import { goDoubles, type JavaType, javaDoubles, javaTypes } from "./doubles.ts";
import { runReleasedFences } from "./fences.ts";
import { kitChecks } from "./kits.ts";
import { metricChecks } from "./metrics.ts";
import { runReleasedStarter, starterOf } from "./starter.ts";

interface Programs {
  /** The commands of the release's driver with today's client, and with the client of the release. */
  readonly upgraded: readonly string[];
  readonly unchanged: readonly string[];
  /** Further rules. `endpoint` is today's node. */
  readonly checks: Readonly<Record<string, (endpoint: string) => Promise<void>>>;
}

const programsIn = { python: pythonPrograms, go: goPrograms, java: javaPrograms };

/** Runs the rules of the languages whose name contains `word`. */
export async function runReleased(report: Report, word: string): Promise<void> {
  const all = ["typescript", "python", "go", "java"] as const;
  const named = all.filter((language) => language.includes(word));
  assert.ok(named.length > 0, `no language contains "${word}"; use one of ${all.join(", ")}`);
  // Of TypeScript, only the fences are tested here, because they need PostgreSQL. sdk.long.test.ts has the rest.
  const withDrivers = named.filter((language) => language !== "typescript");
  if (withDrivers.length > 0) await runClients(report, withDrivers);
  if (named.includes("typescript")) await runReleasedFences(report);
}

async function runClients(report: Report, chosen: (keyof typeof programsIn)[]): Promise<void> {
  const installed: typeof chosen = [];
  for (const language of chosen) {
    const { command, reason } = await languages[language].driver();
    if (command === null) report.skip(`the programs of the last release in ${language}`, reason);
    else installed.push(language);
  }
  if (installed.includes("java")) await downloadSpring();
  const folder = await buildRelease(lastRelease);
  const runAll = async (today: Cluster, old: Cluster) => {
    for (const language of installed) {
      const { upgraded, unchanged, checks } = await programsIn[language](folder);
      for (const [rule, command, cluster] of [
        ["its program works with today's client", upgraded, today],
        ["today's client works with its node", upgraded, old],
        ["its client works with today's node", unchanged, today],
      ] as const) {
        const scenario = { rule, run: useClient };
        await report.rule(`${language} of ${lastRelease}: ${rule}`, () =>
          runScenarioOnce(scenario, command, { cluster }),
        );
      }
      for (const [rule, check] of Object.entries(checks)) {
        await report.rule(`${language} of ${lastRelease}: ${rule}`, () => check(at(today.sites, 0).grpc));
      }
      await report.rule(`${language} of ${lastRelease}: its program with metrics works with today's client`, () =>
        metricChecks[language](at(today.sites, 0).grpc),
      );
      if (language === "java") await runReleasedStarter(report);
      await report.rule(`${language} of ${lastRelease}: its test passes with its own kit and with today's`, () =>
        kitChecks[language](),
      );
    }
  };
  const program = join(folder, "dist/src/main.js");
  await withCluster({ size: 1 }, (today) => withCluster({ size: 1, program }, (old) => runAll(today, old)));
}

async function useClient(context: Context): Promise<void> {
  await useLocks(context);
  await useElectionsAndQueries(context);
  await useReentrance(context);
  await useHandOverAndProfile(context);
  await useWithinAndResults(context);
  await useObserver(context);
  const lock = await context.hold();
  const closed = context.send({ op: "close" });
  await expect(lock.lost(), { reason: "closed" });
  await lock.unlock();
  await expect(closed);
  await context.untilLockHas({ holders: 0, waiters: 0 });
}

async function useLocks({ name, hold, request, enqueue, other, untilLockHas }: Context): Promise<void> {
  const first = await hold({ metadata: { job: "größe" } });
  const { owner, token, metadata } = at((await other.check(name)).holders, 0);
  assert.deepEqual([owner, token, JSON.parse(metadata)], [name, await first.token(), { job: "größe" }]);
  await expect(first.state(), { held: true });
  await expect(request({ waitMs: 0 }).response, { error: "LOCKED", holder: name });
  const cancelled = await enqueue();
  await cancelled.cancel();
  await expect(cancelled.response, { error: "ABORTED" });
  await untilLockHas({ holders: 1, waiters: 0 });

  const both = await enqueue({ names: [name, `${name}/second`], priority: 3 });
  await expect(first.unlock());
  assert.ok((await both.token()) > token);
  assert.ok((await other.verify(`${name}/second`, await both.token())).current);
  await expect(both.unlock());

  const readers = [await hold({ shared: true }), await hold({ shared: true })];
  for (const reader of readers) await expect(reader.unlock());
  const permits = await hold({ limit: 3, permits: 2 });
  await expect(request({ limit: 3, permits: 2, waitMs: 0 }).response, { error: "LOCKED" });
  await other.forceRelease(name, { reason: "gone" });
  await expect(permits.lost(), { reason: "forced" });
  await expect(permits.state(), { held: false });

  const job = `${name}/job`;
  await expect((await hold({ names: [job], holdAtLeastMs: 3_600_000 })).unlock());
  assert.equal((await other.check(job)).delays.length, 1);
}

async function useElectionsAndQueries({ name: owner, campaign, observe, watch, send }: Context): Promise<void> {
  const name = `${owner}/election`;
  const leader = campaign({ name, value: "first" });
  const token = await leader.token();
  await expect(send({ op: "verify", name, token }), { current: true, holder: owner });
  assert.deepEqual(
    (await send({ op: "check", name })).holders?.map(({ metadata }) => metadata),
    ["first"],
  );
  const [leaders, events] = [observe(name), watch({ name })];
  assert.equal((await leaders.leader())?.value, "first");
  assert.equal((await events.event()).token, token);
  await expect(leader.proclaim("second"));
  assert.equal((await leaders.leader())?.value, "second");
  assert.equal((await events.event()).kind, "proclaimed");
  await expect(leader.resign());
  assert.equal(await leaders.leader(), null);
  await expect(send({ op: "verify", name, token }), { current: false });
  for (const reader of [leaders, events]) await expect(reader.stop());
}

async function useReentrance({ hold, request, enqueue, untilLockHas }: Context): Promise<void> {
  const outer = await hold();
  await expect(request({ inside: outer.id }).response, { error: "DEADLOCK" });
  await expect(request({ inside: outer.id, reentrant: true, metadata: "other" }).response, { error: "INVALID" });
  const beside = await enqueue({ reentrant: true });
  const inner = await hold({ inside: outer.id, reentrant: true });
  assert.equal(await inner.token(), await outer.token());
  await expect(inner.unlock());
  await untilLockHas({ holders: 1, waiters: 1 });
  await expect(outer.unlock());
  assert.ok((await beside.token()) > (await outer.token()));
  await expect(beside.unlock());
}

/** The worker is another client, which takes its endpoint from a profile. */
async function useHandOverAndProfile({ name, send, request, hold, enqueue, proxy }: Context): Promise<void> {
  const detach = async () =>
    (await send({ op: "detach", names: [name], forMs: 3_600_000 })).ticket ?? assert.fail("no ticket");
  const ticket = await detach();
  await expect(send({ op: "close" }));
  const { profile, save } = newProfile();
  save("lockmgr.env", `LOCKMGR_ENDPOINTS=127.0.0.1:${proxy.port}`);
  await expect(send({ op: "connect", profile, ...patient }));

  const waiter = await enqueue();
  await expect(request({ ticket, shared: true }).response, { error: "INVALID" });
  const worker = await hold({ ticket });
  await expect(request({ ticket }).response, { error: "NOT_HELD" });
  await expect(worker.unlock());
  assert.ok((await waiter.token()) > (await worker.token()));
  await expect(waiter.unlock());

  const unused = await detach();
  await expect(send({ op: "releaseTicket", ticket: unused }));
  await expect(send({ op: "releaseTicket", ticket: unused }), { error: "NOT_HELD" });
}

async function useWithinAndResults({ name, hold, send, cluster }: Context): Promise<void> {
  const job = { names: [`${name}/result`], recordResult: true };
  const outer = await hold(job);
  const inner = await hold({ names: job.names, within: outer.id, reentrant: true });
  assert.equal(await inner.token(), await outer.token());
  for (const lock of [inner, outer]) await expect(lock.unlock());
  await expect(send({ op: "unlock", lock: (await hold(job)).id, throws: true }));
  await until("the history has the result of both blocks", async () => {
    const response = await fetch(`${at(cluster.sites, 0).http}/v1/history?lock=${at(job.names, 0)}`);
    return /"error_type":"[^"]*JobFailed".*"returned":true/s.test(await response.text());
  });
}

async function useObserver({ name, send, request, hold, other, proxy }: Context): Promise<void> {
  await expect(send({ op: "close" }));
  await expect(send({ op: "connect", endpoints: `127.0.0.1:${proxy.port}`, hasObserver: true, ...patient }));
  const names = [`${name}/observed`];
  const blocker = await other.acquire(at(names, 0));
  await expect(request({ names, waitMs: 0 }).response, { error: "LOCKED" });
  await expect(request({ names, waitMs: 1, shared: true }).response, { error: "WAIT_TIMEOUT" });
  await blocker.release();
  await expect((await hold({ names, limit: 2 })).unlock());
  const { observed = [] } = await send({ op: "observed", count: 4 });
  assert.deepEqual(
    observed.map((event) => [
      event.kind,
      event.names,
      event.mode,
      event.kind === "hold" ? event.ending : event.outcome,
    ]),
    [
      ["request", names, "exclusive", "busy"],
      ["request", names, "shared", "timed-out"],
      ["request", names, "semaphore", "granted"],
      ["hold", names, "semaphore", "released"],
    ],
  );
}

async function pythonPrograms(folder: string): Promise<Programs> {
  const [driver, client] = [join(folder, "clients/python/tests/driver.py"), join(folder, "clients/python/src")];
  const requiredIn = async (client?: string): Promise<Record<string, string[]>> => {
    const [command = "", ...args] = pythonCommand(join(root, "test/released/programs/required.py"), client);
    const { code, output, stdout } = await run(command, args);
    assert.equal(code, 0, output);
    return JSON.parse(stdout);
  };
  const checks = {
    "every public name stays, and no type gains a required member": async () => {
      const [released, today] = [await requiredIn(client), await requiredIn()];
      assert.ok("Client" in released);
      for (const [name, members] of Object.entries(released)) {
        const added = today[name]?.filter((member) => !members.includes(member));
        assert.deepEqual({ name, added }, { name, added: [] });
      }
    },
  };
  return { upgraded: pythonCommand(driver), unchanged: pythonCommand(driver, client), checks };
}

async function goPrograms(folder: string): Promise<Programs> {
  const [module, scratch] = [join(folder, "clients/go"), temporaryDirectory()];
  const driver = readdirSync(join(module, "internal/driver")).map((file) => join(module, "internal/driver", file));
  // Go builds a list of files with the module of its working directory.
  await go("build", ["-o", join(scratch, "upgraded"), ...driver]);
  await go("build", ["-o", join(scratch, "unchanged"), ...driver], { cwd: module });
  const checks = {
    "a test double of each interface compiles": async () => {
      const doubles = goDoubles(module);
      assert.match(doubles.join(""), /var _ LockServiceClient/);
      for (const source of doubles) {
        writeFileSync(join(scratch, "doubles.go"), source);
        await go("build", [join(scratch, "doubles.go")]);
      }
    },
  };
  return { upgraded: [join(scratch, "upgraded")], unchanged: [join(scratch, "unchanged")], checks };
}

/** The driver stays as the release has compiled it, like a library of a user that is not built again. */
async function javaPrograms(): Promise<Programs> {
  const built = await buildReleasedJava();
  const driverWith = (modules: string) => {
    const classes = [join(modules, "client/target/classes"), join(built, "client/target/test-classes")];
    const classpath = [...classes, dependenciesOf(join(javaFolder, "client"))].join(delimiter);
    return ["java", ...quickStart, "-Xlog:disable", "-cp", classpath, "lockmgr.driver.Driver"];
  };
  const types = await javaTypes(built);
  const signaturesOf = (all: readonly JavaType[]) =>
    all.flatMap(({ name, members }) => [
      name,
      ...members.map((member) => `${name}: ${member.replace(/ (abstract|default) /, " ")}`),
    ]);
  const checks = {
    "every public type, method and constructor stays, unless the changelog has its step": async () => {
      const today = new Set(signaturesOf(await javaTypes(javaFolder)));
      assert.deepEqual(
        signaturesOf(types).filter((signature) => !today.has(signature)),
        [],
      );
    },
    "its driver and a test double of each interface compile": async () => {
      const [scratch, doubles] = [temporaryDirectory(), javaDoubles(types).join("")];
      // The upgrade step in the changelog: a double of LockClient implements two more methods.
      const step = `
        public void runAsLeader(lockmgr.LockRequest request, LeaderWork work) {}
        public void sharePartitions(String group, int count, PartitionWork work) {}`;
      const upgraded = doubles.replace("implements lockmgr.LockClient {", `$&${step}`);
      assert.notEqual(upgraded, doubles);
      writeFileSync(join(scratch, "Doubles.java"), upgraded);
      const driver = join(built, "client/src/test/java/lockmgr/driver");
      const files = readdirSync(driver).map((file) => join(driver, file));
      await javac([springClasspath(), starterOf(javaFolder)].join(delimiter), scratch, [
        join(scratch, "Doubles.java"),
        ...files,
      ]);
    },
    "its application with ShedLock and the Spring registry works with its own artifacts and with today's": (
      endpoint: string,
    ) => runReleasedApplication(built, endpoint),
  };
  return { upgraded: driverWith(javaFolder), unchanged: driverWith(built), checks };
}
