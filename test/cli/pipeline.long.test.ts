// `run --detach --save-ticket` and `release --ticket-file` with a real node.

import {
  existsSync,
  linkSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmdirSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { dirname, join } from "node:path";
import * as assert from "uvu/assert";
import { type Client, connect } from "../../src/client/index.ts";
import { needing } from "../support/needs.ts";
import { at, type Cluster, startCluster } from "../support/nodes/cluster.ts";
import { temporaryDirectory } from "../support/nodes/node-process.ts";
import { patienceMs, until } from "../support/patience.ts";
import { suite } from "../support/suite.ts";
import { runs } from "./command-log.ts";
import { type Ended, endCommands, lockmgr, type Running, startCommand } from "./commands.ts";

const test = suite("cli/pipeline");

let cluster: Cluster;
let client: Client;
let locks = 0;

const start = (args: readonly string[]): Running =>
  startCommand(args, { LOCKMGR_ENDPOINTS: at(cluster.sites, 0).grpc });

/** A pipeline with its own file. Its steps are shell scripts, which get that file as `$0`. */
function newPipeline(name = `deploy-${++locks}`, file = join(temporaryDirectory(), "ticket")) {
  const since = new Date().toISOString();
  const ticket = (): string => readFileSync(file, "utf8").trim();
  const detach = ["--detach", "10m", "--save-ticket", file];
  const step = (options: readonly string[], script: string): Running =>
    start(["run", name, "--ttl", "5m", ...options, "--", "sh", "-c", script, file]);
  return {
    name,
    file,
    ticket,
    first: (script: string, ...more: string[]) => step([...detach, ...more], script),
    next: (script: string, ...more: string[]) => step(["--ticket", ticket(), ...detach, ...more], script),
    last: (script: string, ...more: string[]) => step(["--ticket", ticket(), ...more], script),
    cleanUp: (...more: string[]) => start(["release", "--ticket-file", file, ...more]).ended,
    verdict: () => start(["history", name, "--expect-success", since]).ended,
  };
}
type Pipeline = ReturnType<typeof newPipeline>;

/** Prints its process id when its traps are set. */
const looping = "echo $$; while :; do sleep 0.05; done 2>/dev/null";
const untilRunning = (step: Running): Promise<void> =>
  until("the command runs", () => step.stdout().endsWith("\n") || !step.isRunning());
const holders = async ({ name }: Pipeline) => (await client.check(name)).holders;
const untilQueued = ({ name }: Pipeline): Promise<void> =>
  until("a step waits", async () => (await client.check(name)).queueLength === 1);

async function assertExit(step: Running | Promise<Ended>, expected: number | string, message?: RegExp): Promise<Ended> {
  const ended = await ("ended" in step ? step.ended : step);
  assert.is(ended.code, expected, `${ended.code}: ${ended.stdout}${ended.stderr}`);
  if (message !== undefined) assert.match(ended.stdout + ended.stderr, message);
  return ended;
}

/** The lock is free, the next step neither runs nor queues, and the history has no success. */
async function assertAbandoned(pipeline: Pipeline, verdict: RegExp): Promise<void> {
  assert.equal([await holders(pipeline), pipeline.ticket()], [[], ""]);
  const [later] = await Promise.all([
    assertExit(pipeline.last("echo ran"), 64, /the previous step has not passed the lock on/),
    assertExit(pipeline.cleanUp(), 0, /^nothing to release\n$/),
  ]);
  assert.is(later.stdout, "");
  const { code, stdout } = await pipeline.verdict();
  assert.match(stdout, verdict);
  assert.is.not(code, 0);
}

test.before(async () => {
  cluster = await startCluster({ size: 1, env: { THREADS: "shared" } });
  client = await connect(at(cluster.sites, 0).grpc, { ttlMs: 300_000, connectTimeoutMs: patienceMs });
  // The history begins with this run, so the period of each pipeline has no gap.
  await assertExit(start(["run", "other", "--ttl", "5m", "--", "true"]), 0);
});
test.after.each(endCommands);
test.after(() => client.close().finally(() => cluster.stop()));

test("a second pipeline waits through all steps of the first, whose last step alone records a success", async () => {
  const pipeline = newPipeline();
  const second = newPipeline(pipeline.name);
  const printToken = 'echo "$LOCK_TOKEN"';
  const steps = [await pipeline.first(printToken).ended];
  assert.match(readFileSync(pipeline.file, "utf8"), /^lmt1[\w-]{40}\n$/);
  const waiting = second.first(printToken);
  await untilQueued(pipeline);
  steps.push(await pipeline.next(printToken).ended);
  assert.equal([(await holders(pipeline)).map(({ detached }) => detached), waiting.stdout()], [[true], ""]);
  await assertExit(pipeline.verdict(), 2, /no success: queued/);
  steps.push(await pipeline.last(printToken).ended, await waiting.ended);
  for (const { code, stderr } of steps) assert.equal([code, stderr], [0, ""]);
  const tokens = steps.map(({ stdout }) => Number(stdout));
  assert.ok(tokens.every((token, index) => token > (tokens[index - 1] ?? 0)));
  await assertExit(pipeline.verdict(), 0, /succeeded/);

  // The file of the first pipeline is stale now.
  assert.is((await assertExit(pipeline.next("echo ran"), 12)).stdout, "");
  await assertExit(pipeline.cleanUp("--json"), 0, /^{"released":false}\n$/);
  assert.is((await holders(second)).length, 1);
  await assertExit(second.cleanUp("--json"), 0, /^{"released":true}\n$/);
  assert.equal(await holders(second), []);
});

for (const [what, script, exitCode] of [
  ["fails", "exit 3", 3],
  ["exits with a code that run also uses", "exit 20", 20],
  ["is killed, but not through run", "kill -9 $$", 137],
] as const) {
  test(`a step whose command ${what} passes the lock on, and the rollback is no success`, async () => {
    const pipeline = newPipeline();
    assert.is((await assertExit(pipeline.first(script), exitCode)).stderr, "");
    await assertExit(pipeline.next("true"), 0);
    await assertExit(pipeline.last("echo rolled back"), 0, /^rolled back\n$/);
    await assertExit(pipeline.verdict(), 2, RegExp(`no success: failed .*: exit code ${exitCode}`));
    assert.equal(await holders(pipeline), []);
  });
}

test("a step whose command is missing passes the lock on, and release --ticket accepts its ticket", async () => {
  const pipeline = newPipeline();
  const { name, file } = pipeline;
  await assertExit(
    start(["run", name, "--ttl", "5m", "--detach", "10m", "--save-ticket", file, "--", `${file}.sh`]),
    127,
  );
  await assertExit(start(["release", "--ticket", pipeline.ticket()]), 0, /^released\n$/);
  await assertExit(pipeline.verdict(), 2, /no success: failed .*: exit code 127/);
});

for (const [signal, effect, trap, exitCode, result] of [
  ["SIGTERM", "kills the command", "", 143, "SIGTERM"],
  ["SIGINT", "the command handles with exit code 0", "trap 'exit 0' INT;", 130, "SIGINT"],
  ["SIGTERM", "the command handles with exit code 5", "trap 'exit 5' TERM;", 5, "exit code 5"],
  ["SIGHUP", "kills the command", "", 129, "SIGHUP"],
] as const) {
  test(`after a ${signal} that ${effect}, the step releases the lock and exits with ${exitCode}`, async () => {
    const pipeline = newPipeline();
    await assertExit(pipeline.first("true"), 0);
    const step = pipeline.next(`${trap} ${looping}`, "--json");
    await untilRunning(step);
    step.signal(signal);
    assert.equal(JSON.parse((await assertExit(step, exitCode)).stderr), {
      error: { code: "ABORTED", message: `the lock was not passed on: ${signal} has stopped the step` },
    });
    await assertAbandoned(pipeline, RegExp(`no success: failed .*: ${result}`));
  });
}

test("a step that handles a signal for a reload passes the lock on", async () => {
  const pipeline = newPipeline();
  const step = pipeline.first(`trap 'exit 0' HUP; ${looping}`);
  await untilRunning(step);
  step.signal("SIGHUP");
  await assertExit(step, 0);
  await assertExit(pipeline.last("true"), 0);
  await assertExit(pipeline.verdict(), 0);
});

test("a last step that is stopped is no success, even if its command exits with 0", async () => {
  const pipeline = newPipeline();
  await assertExit(pipeline.first("true"), 0);
  const step = pipeline.last(`trap 'exit 0' TERM; ${looping}`);
  await untilRunning(step);
  step.signal("SIGTERM");
  await assertExit(step, 0);
  await assertExit(pipeline.verdict(), 2, /no success: failed .*: SIGTERM/);
});

const stops: readonly (readonly [string, string[], (name: string) => unknown, RegExp])[] = [
  ["a yield", [], (name) => client.askYield(name, { reason: "hotfix" }), /no success: failed .*: exit code 20/],
  ["its maximum hold", ["--hold-at-most", "1s"], () => undefined, /no success: failed/],
  ["a force-release", [], (name) => client.forceRelease(name, { reason: "stuck" }), /unknown: no result .*: forced/],
];

for (const [what, options, stop, verdict] of stops) {
  test(`after ${what}, a step leaves no ticket and exits with 20, even if its command exits with 0`, async () => {
    const pipeline = newPipeline();
    const step = pipeline.first(`trap 'exit 0' TERM; ${looping}`, ...options);
    await untilRunning(step);
    await stop(pipeline.name);
    await assertExit(step, 20);
    await assertAbandoned(pipeline, verdict);
  });
}

needing("/proc", test)("after SIGKILL, the command ends, and the lock lasts only as long as its lease", async () => {
  const pipeline = newPipeline();
  await assertExit(pipeline.first("true"), 0);
  const step = pipeline.next(looping);
  await untilRunning(step);
  step.signal("SIGKILL");
  await assertExit(step, "SIGKILL");
  await until("the command has ended", () => !runs(Number(step.stdout())));
  const holder = at(await holders(pipeline), 0);
  assert.not(holder.detached);
  // Instead of waiting for its TTL.
  await client.revokeLease(holder.leaseId);
  await assertAbandoned(pipeline, /unknown: no result/);
});

test("a ticket that is not used in time frees the lock, and its step does not run", async () => {
  const pipeline = newPipeline();
  await assertExit(pipeline.first("true", "--detach", "1s"), 0);
  await using _ = await client.acquire(pipeline.name, { waitMs: patienceMs });
  assert.is((await assertExit(pipeline.last("echo ran"), 12)).stdout, "");
  await assertExit(pipeline.cleanUp(), 0, /^nothing to release\n$/);
  assert.equal(
    (await holders(pipeline)).map(({ leaseId }) => leaseId),
    [client.leaseId],
  );
});

test("a step that does not get the lock leaves the file alone, and its cleanup frees nothing", async () => {
  const pipeline = newPipeline();
  const other = newPipeline(pipeline.name);
  await assertExit(pipeline.first("true"), 0);
  const ticket = pipeline.ticket();
  await assertExit(pipeline.next("echo ran", "--shared"), 64, /other locks or modes/);
  const waiting = other.first("echo ran");
  await untilQueued(other);
  waiting.signal("SIGTERM");
  await assertExit(waiting, 143, /^$/);
  await assertExit(other.cleanUp(), 0, /^nothing to release\n$/);
  assert.equal([existsSync(other.file), pipeline.ticket()], [false, ticket]);
  await assertExit(pipeline.last("true"), 0);
});

test("the file is empty during the command, and is replaced instead of overwritten", async () => {
  const pipeline = newPipeline();
  const { file } = pipeline;
  writeFileSync(file, "stale");
  linkSync(file, `${file}-before`);
  await assertExit(pipeline.first('cat "$0" && ln "$0" "$0-during"'), 0, /^$/);
  const texts = readdirSync(dirname(file)).map((name) => readFileSync(join(dirname(file), name), "utf8"));
  assert.equal(texts.sort(), ["", `${pipeline.ticket()}\n`, "stale"]);
});

const unwritable: readonly (readonly [string, (file: string) => void, RegExp])[] = [
  ["is in a missing directory", (file) => rmdirSync(dirname(file)), /ENOENT/],
  ["is a directory", (file) => mkdirSync(file), /not a regular file/],
  ["is a symbolic link", (file) => symlinkSync("target", file), /not a regular file/],
];

for (const [what, prepare, cause] of unwritable) {
  test(`if the file ${what}, the step releases the lock before its command runs`, async () => {
    const pipeline = newPipeline();
    const file = join(temporaryDirectory(), "next");
    prepare(file);
    await assertExit(pipeline.first("true"), 0);
    assert.is((await assertExit(pipeline.next("echo ran", "--save-ticket", file), 74, cause)).stdout, "");
    assert.equal([await holders(pipeline), lstatSync(file, { throwIfNoEntry: false })?.isFile() ?? false], [[], false]);
    await assertExit(pipeline.verdict(), 2, /no success: failed .*: exit code 74/);
  });
}

test("if the ticket cannot be saved after the command, the step releases the lock and fails", async () => {
  const pipeline = newPipeline();
  const { stderr } = await assertExit(pipeline.first('rm "$0" && rmdir "$(dirname "$0")"', "--json"), 74);
  const { code, message } = JSON.parse(stderr).error;
  assert.match(message, /^the command has ended with exit code 0, but the lock was not passed on: cannot save the/);
  assert.equal([code, await holders(pipeline)], ["IO", []]);
  await assertExit(pipeline.verdict(), 2, /no success: failed .*: exit code 74/);
});

test("if the service rejects the duration, the step releases the lock and names the limit", async () => {
  const pipeline = newPipeline();
  await assertExit(pipeline.first("true", "--detach", "2d"), 70, /--detach must be at most 1d.*LEASE_MAX_TTL_MS/);
  await assertAbandoned(pipeline, /no success: failed .*: exit code 70/);
});

test("a private ticket file stays private", async () => {
  const pipeline = newPipeline();
  writeFileSync(pipeline.file, "", { mode: 0o600 });
  await assertExit(pipeline.first("true"), 0);
  assert.is(lstatSync(pipeline.file).mode & 0o777, 0o600);
  await assertExit(pipeline.cleanUp(), 0);
});

test("a step passes on all its locks, in their mode", async () => {
  const [pipeline, further] = [newPipeline(), newPipeline()];
  const options = ["--lock", further.name, "-n", "2", "--limit", "3"];
  await assertExit(pipeline.first("true", ...options), 0);
  await assertExit(pipeline.next("true", ...options), 0);
  assert.equal(
    (await holders(further)).map(({ detached, permits }) => [detached, permits]),
    [[true, 2]],
  );
  await assertExit(pipeline.cleanUp(), 0, /^released\n$/);
  assert.equal(await holders(further), []);
});

test("a run inside a step detects a deadlock, and a step inside a run keeps its lock after that run", async () => {
  const [outer, inner] = [newPipeline(), newPipeline()];
  const run = `${lockmgr.map((word) => `'${word}'`).join(" ")} run --ttl 5m`;
  await assertExit(outer.first(`${run} ${outer.name} -- true`), 11, /deadlock/);
  await assertExit(outer.last(`${run} ${inner.name} --detach 10m --save-ticket '${inner.file}' -- true`), 0);
  assert.equal([(await holders(outer)).length, (await holders(inner)).length], [0, 1]);
  await assertExit(inner.last("true"), 0);
  await assertExit(inner.verdict(), 0);
});

test("the cleanup reports a damaged or unreadable file, and still releases the ticket of another", async () => {
  const pipeline = newPipeline();
  const damaged = `${pipeline.file}-damaged`;
  await assertExit(pipeline.first("true"), 0);
  writeFileSync(damaged, `${pipeline.ticket()}.exit-0\n`);
  await assertExit(start(["release", "--ticket-file", damaged, pipeline.file]), 64, /in \S+-damaged: .* is damaged/);
  assert.equal(await holders(pipeline), []);
  await assertExit(pipeline.cleanUp(dirname(damaged)), 74, /cannot read the ticket in .*EISDIR/);
});

test("wrong options give exit code 64", async () => {
  for (const [line, message] of [
    ["run a --detach 1m -- true", /--detach needs --save-ticket/],
    ["run a --save-ticket missing/ticket -- true", /--save-ticket needs --detach/],
    ["run a --detach 10ms --save-ticket missing/ticket -- true", /--detach must be at least 1s/],
    ["run a --detach 999d --save-ticket missing/ticket -- true", /--detach in milliseconds must be .* from 1000 to/],
    ["release a --ticket-file missing/ticket", /--ticket-file takes no lock name/],
    ["release --ticket-file missing/ticket --exit-code 256", /--exit-code must be at most 255/],
    ["release a --lease 1 --token 1 --exit-code 1", /cannot be used with/],
    ["release --ticket t --ticket-file missing/ticket", /cannot be used with/],
  ] as const) {
    await assertExit(start(line.split(" ")), 64, message);
  }
});

test.run();
