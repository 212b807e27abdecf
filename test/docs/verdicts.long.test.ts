// Plays each case of `history --expect-success` against a node: those below, and the table of hand-overs in HISTORY.md.
// A case begins with a list of steps, and has its own lock and period.

import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import * as assert from "uvu/assert";
import { command, endCommands, startCommand } from "../cli/commands.ts";
import { accessFileOf, authorizationOf } from "../cluster/access/access-clients.ts";
import { at, type Cluster, startCluster } from "../support/nodes/cluster.ts";
import { temporaryDirectory } from "../support/nodes/node-process.ts";
import { until } from "../support/patience.ts";
import { root } from "../support/run.ts";
import { suite } from "../support/suite.ts";

const test = suite("docs/verdicts");
let cluster: Cluster;

interface Scene {
  readonly lock: string;
  /** The host of the current step. */
  owner: string;
  ticket: string;
  /** The arguments of the check. */
  since: string;
  token: string;
}

const tokenOf = (name: string): string => String(authorizationOf(name).authorization).replace("Bearer ", "");
const token = tokenOf("admin");
const lockmgr = (line: string, more: readonly string[] = [], LOCKMGR_TOKEN = token) =>
  command([...line.split(" ").filter(Boolean), ...more], {
    LOCKMGR_ENDPOINTS: at(cluster.sites, 0).grpc,
    LOCKMGR_TOKEN,
  });

async function succeeds(line: string): Promise<string> {
  const { code, stdout, stderr } = await lockmgr(line);
  assert.is(code, 0, stderr);
  return stdout.trim();
}

async function run({ lock, owner }: Scene, options: string, script: string, expected: number): Promise<void> {
  const { code, stderr } = await lockmgr(`run ${lock} --owner ${owner} --ttl 5m ${options} -- sh -c`, [script]);
  assert.is(code, expected, stderr);
}

async function post(path: string, body: object) {
  const request = { method: "POST", headers: { authorization: `Bearer ${token}` }, body: JSON.stringify(body) };
  const response = await fetch(`${at(cluster.sites, 0).http}/v1/${path}`, request);
  const text = await response.text();
  assert.ok(response.ok, text);
  return JSON.parse(text);
}

/** Acquires and releases the lock as a library does. */
async function hold({ lock, owner, ticket }: Scene, acquire: object, release: object): Promise<void> {
  const { lease_id } = await post("leases", { owner, ttl_ms: 300_000 });
  const { granted } = await post(`locks/${lock}:${ticket ? "takeOver" : "acquire"}`, { lease_id, ...acquire });
  await post(`locks/${lock}:release`, { lease_id, token: granted.token, ...release });
}

const untilHistory = ({ lock }: Scene, text: string): Promise<void> =>
  until(`the history says "${text}"`, async () => (await succeeds(`history ${lock}`)).includes(text));

async function restart(env = {}): Promise<void> {
  await cluster.restart(0, env);
  await succeeds("run other --ttl 5m -- true");
}

/** What a case has changed for all locks is undone after it. */
let needsRestart = false;

const steps: Readonly<Record<string, (scene: Scene) => unknown>> = {
  "nothing happens": () => undefined,
  succeeds: (scene) => run(scene, "", "true", 0),
  fails: (scene) => run(scene, "", "exit 3", 3),
  "succeeds with --shared": (scene) => run(scene, "--shared", "true", 0),
  "succeeds with a permit": (scene) => run(scene, "--limit 2", "true", 0),
  "fails with a permit": (scene) => run(scene, "--limit 2", "exit 3", 3),
  "succeeds with the ticket": (scene) => run(scene, `--ticket ${scene.ticket}`, "true", 0),
  "fails with the ticket": (scene) => run(scene, `--ticket ${scene.ticket}`, "exit 3", 3),
  "has its command killed": (scene) => run(scene, "", "kill -9 $$", 137),
  "reaches --hold-at-most": (scene) => run(scene, "--hold-at-most 1s", "sleep 600", 20),
  "reaches --hold-at-most and exits with 0": (scene) =>
    run(scene, "--hold-at-most 1s", "trap 'exit 0' TERM; sleep 600 & wait", 20),
  waits: async (scene) => {
    const env = { LOCKMGR_ENDPOINTS: at(cluster.sites, 0).grpc, LOCKMGR_TOKEN: token };
    startCommand(`run ${scene.lock} --owner ${scene.owner} --ttl 5m -- true`.split(" "), env);
    await untilHistory(scene, "still waiting");
  },
  "is refused": (scene) => run(scene, "-w 0", "true", 11),
  "runs another job with --lock job": (scene) => run({ ...scene, lock: "other" }, `--lock ${scene.lock}`, "true", 0),
  "returns from a block": (scene) => hold(scene, {}, { result: { returned: true } }),
  "throws in a block": (scene) => hold(scene, {}, { result: { error_type: "TypeError" } }),
  "releases without a result": (scene) => hold(scene, { metadata: "lockmgr run: exit code 0" }, {}),
  "takes over without a result": (scene) => hold(scene, { ticket: scene.ticket }, {}),
  "holds it shared": ({ lock, owner }) => succeeds(`acquire ${lock} --shared --owner ${owner} --ttl 1h`),
  "holds the lock": ({ lock, owner }) => succeeds(`acquire ${lock} --owner ${owner} --ttl 1h`),
  "an operator forces it": async ({ lock }) =>
    assert.is((await lockmgr(`force-release ${lock} --reason`, ["exit code 0"])).code, 0),
  "lets its lease expire": async (scene) => {
    await succeeds(`acquire ${scene.lock} --owner ${scene.owner} --ttl 1s`);
    await untilHistory(scene, "expired");
  },
  detaches: async (scene) => {
    scene.ticket = await succeeds(`acquire ${scene.lock} --owner ${scene.owner} --detach 1h`);
  },
  "fails and detaches": async (scene) => {
    const file = join(temporaryDirectory(), "ticket");
    await run(scene, `--detach 1h --save-ticket ${file}`, "exit 3", 3);
    scene.ticket = readFileSync(file, "utf8").trim();
  },
  "the ticket is released": ({ ticket }) => succeeds(`release --ticket ${ticket}`),
  "has a wrong token": async ({ lock }) => assert.is((await lockmgr(`run ${lock} -- true`, [], tokenOf("x"))).code, 77),
  "the check has a wrong token": (scene) => {
    scene.token = tokenOf("x");
  },
  "the history begins": (scene) => {
    scene.since = "25h";
  },
  "the service is down for a while": async () => {
    await succeeds("history other");
    await cluster.kill(0);
    await sleep(5_000);
    await restart();
  },
  "its record becomes too old": async (scene) => {
    await untilHistory(scene, "exit code 0");
    await cluster.kill(0);
    await sleep(1_000);
    needsRestart = true;
    await restart({ HISTORY_AGE_MAX: "1s" });
    await until("the record is removed", async () => {
      await succeeds("run other --ttl 5m -- true");
      return !(await succeeds(`history ${scene.lock}`)).includes("exit code 0");
    });
  },
  "no node answers": async () => {
    needsRestart = true;
    await cluster.kill(0);
  },
};

test.before(async () => {
  const file = join(temporaryDirectory(), "access.json");
  writeFileSync(file, accessFileOf({ admin: { manage: [""] } }));
  const env = { THREADS: "shared", LOCK_MAX_TIMEOUT_MS: "3600000", LOCK_MIN_TIMEOUT_MS: "1000", ACCESS_FILE: file };
  cluster = await startCluster({ size: 1, env });
  await succeeds("run other --ttl 5m -- true");
});
test.before.each(async () => {
  if (!needsRestart) return;
  needsRestart = false;
  await cluster.kill(0);
  await restart();
});
test.after.each(endCommands);
test.after(() => cluster.stop());

/** The steps, of which some name their host; the exit code and the line of the check; and its options. */
type Case = readonly [story: string, exitCode: number, line: string, options?: string];

const cases: readonly Case[] = [
  ["a: succeeds", 0, "succeeded on a at …"],
  ["a: returns from a block", 0, "succeeded on a at …"],
  ["a: fails, b: succeeds", 0, "succeeded on b at …"],
  ["a: succeeds, b: fails", 0, "succeeded on a at …"],
  ["a: fails", 2, "no success: failed on a at …: exit code 3"],
  ["a: throws in a block", 2, "no success: failed on a at …: threw TypeError"],
  ["a: has its command killed", 2, "no success: failed on a at …: SIGKILL"],
  ["a: reaches --hold-at-most", 2, "no success: failed on a at …: exit code 20, stopped at its maximum hold time"],
  [
    "a: reaches --hold-at-most and exits with 0",
    2,
    "no success: failed on a at …: exit code 20, stopped at its maximum hold time",
  ],
  ["a: holds the lock", 2, "no success: still running or held on a since …"],
  [
    "a: holds the lock, b: is refused",
    2,
    "no success: still running or held on a …; tried on b at …: refused: held by a …",
  ],
  ["a: holds the lock, b: waits", 2, "no success: still running or held on a …; still waiting on b since …"],
  ["nothing happens", 2, "no success: no attempt reached the lock"],
  ["a: has a wrong token", 2, "no success: no attempt reached the lock"],
  ["the service is down for a while", 2, "no success: no attempt reached the lock; outage from …"],
  // Holds without a result.
  ["a: lets its lease expire", 3, "unknown: no result on a at …: expired after …"],
  ["a: holds the lock, an operator forces it", 3, "unknown: no result on a at …: forced …"],
  ["a: releases without a result", 3, "unknown: no result on a at …: released after …"],
  ["a: fails, b: lets its lease expire", 3, "unknown: no result on b at …; failed on a at …"],
  ["a: fails, b: runs another job with --lock job", 3, "unknown: no result on b at …; failed on a at …"],
  ["a: succeeds, b: runs another job with --lock job", 0, "succeeded on a at …"],
  // Modes.
  ["a: succeeds with --shared", 2, "no success: no attempt reached the lock (exclusive runs since …)"],
  ["a: succeeds with a permit", 2, "no success: no attempt reached the lock (exclusive runs since …)"],
  [
    "a: succeeds with --shared, a: holds it shared, b: is refused",
    2,
    "no success: tried on b at … (exclusive runs since …)",
  ],
  ["a: fails, b: succeeds with --shared", 2, "no success: failed on a at … (exclusive runs since …)"],
  ["a: fails, b: succeeds with --shared", 0, "succeeded on b at … (shared runs since …)", "--mode shared"],
  [
    "a: fails with a permit, b: succeeds with a permit",
    0,
    "succeeded on b at … (semaphore runs since …)",
    "--mode semaphore",
  ],
  [
    "a: succeeds with a permit, b: releases without a result",
    0,
    "succeeded on a at … (semaphore runs since …)",
    "--mode semaphore",
  ],
  // Missing records.
  ["the history begins, a: succeeds", 0, "succeeded on a at …"],
  ["the history begins, a: fails", 3, "unknown: the history has a gap …; failed on a at …"],
  ["a: succeeds, b: fails", 3, "unknown: there are more records than --limit; failed on b at …", "--limit 1"],
  [
    "a: succeeds, its record becomes too old",
    3,
    "unknown: the history has a gap …: records were removed (HISTORY_AGE_MAX, …",
  ],
  ["the check has a wrong token", 77, "unknown: cannot read the history: …"],
  ["no node answers", 70, "unknown: cannot read the history: …"],
];

const page = readFileSync(join(root, "docs/operate/HISTORY.md"), "utf8");
const casesOfPage = (/^\| in the period .*\n.*\n((?:\|.*\n)+)/m.exec(page)?.[1] ?? "")
  .split("\n")
  .filter(Boolean)
  .map((row): Case => {
    const cells = row
      .replace(/`(\w)` /g, "$1: ")
      .replaceAll("`", "")
      .split("|");
    const [, story = "", options = "", exitCode, line = ""] = cells.map((cell) => cell.trim());
    return [story, Number(exitCode), line, options];
  });

const played = new Set<string>();

for (const [index, [story, exitCode, line, options = ""]] of [...cases, ...casesOfPage].entries()) {
  test(`${story}: the check ${options && `with ${options} `}exits with ${exitCode}`, async () => {
    const scene: Scene = { lock: `job-${index}`, owner: "", ticket: "", since: new Date().toISOString(), token };
    for (const text of story.split(", ")) {
      const [, owner = "", name = ""] = /^(?:(\w): )?(.*)$/.exec(text) ?? [];
      assert.ok(steps[name], `unknown step: ${name}`);
      played.add(name);
      scene.owner = owner;
      await steps[name](scene);
    }
    const check = `history ${scene.lock} --expect-success ${scene.since} ${options}`;
    const { code, stdout, stderr } = await lockmgr(check, [], scene.token);
    const pattern = line.replace(/[()]/g, "\\$&").replaceAll("…", ".*");
    // A stall of the node is an outage.
    const rest = String.raw`(; outage .*)?( \((\w+ )?runs since .*\))?`;
    assert.match(stdout, RegExp(`^${scene.lock}: ${pattern}${rest}\n$`), stdout + stderr);
    assert.match(stdout, /runs since \d{4}-\d\d-\d\d \d\d:\d\d:\d\d \S+\)\n$/);
    assert.is(code, exitCode);
  });
}

test("the cases use every step", () => assert.equal([...played].sort(), Object.keys(steps).sort()));

test.run();
