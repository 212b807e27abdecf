// What sets a step apart from a plain run: its TTL, its owner and metadata, and the record of its failure. The
// principal may only hold locks under one prefix, as that of a pipeline does.

import assert from "node:assert/strict";
import { copyFileSync, readFileSync, realpathSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { acquireTicket, connect } from "../../src/client/index.ts";
import { accessFileOf, authorizationOf } from "../cluster/access/access-clients.ts";
import { needing } from "../support/needs.ts";
import { at, type Cluster, startCluster, withCluster } from "../support/nodes/cluster.ts";
import { temporaryDirectory } from "../support/nodes/node-process.ts";
import { until } from "../support/patience.ts";
import { suite } from "../support/suite.ts";
import { command, type Ended, endCommands, lockmgr } from "./commands.ts";
import { openTerminal } from "./terminal.ts";

const test = suite("cli/steps");
const token = String(authorizationOf("ci").authorization).replace("Bearer ", "");
let cluster: Cluster;

const envOf = ({ sites }: Cluster) => ({ LOCKMGR_ENDPOINTS: at(sites, 0).grpc, LOCKMGR_TOKEN: token });
const call = (line: string, ...more: readonly string[]) => command([...line.split(" "), ...more], envOf(cluster));

async function exits(expected: number, line: string, ...more: readonly string[]): Promise<Ended> {
  const ended = await call(line, ...more);
  assert.equal(ended.code, expected, `${line}: ${ended.stderr}`);
  return ended;
}

function newFile() {
  const file = join(temporaryDirectory(), "ticket");
  return { file, detach: `--detach 10m --save-ticket ${file}`, ticket: () => readFileSync(file, "utf8").trim() };
}

/** The newest holder of the lock while the command of this run is running. */
async function holderDuring(name: string, options: string, ...more: readonly string[]) {
  const { stdout } = await exits(0, `run ${name} ${options}`, ...more, "--", ...lockmgr, "check", name, "--json");
  return JSON.parse(stdout).holders.at(-1);
}

/** The owner and exit code of each failed run, as soon as the history has the end of every hold. */
async function failures(name: string): Promise<[string, number][]> {
  let records: { owner: string; ended_at: string | null; hold: { exit_code?: number } }[] = [];
  await until("all holds have ended", async () => {
    ({ records } = JSON.parse((await exits(0, `history ${name} --json`)).stdout));
    return records.length > 0 && records.every(({ ended_at }) => ended_at !== null);
  });
  return records.flatMap(({ owner, hold }) => (hold.exit_code ? [[owner, hold.exit_code] as [string, number]] : []));
}

test.before(async () => {
  const file = join(temporaryDirectory(), "access.json");
  writeFileSync(file, accessFileOf({ ci: { hold: ["ci/"] } }));
  cluster = await startCluster({ size: 1, env: { THREADS: "shared", ACCESS_FILE: file } });
});
test.after.each(endCommands);
test.after(() => cluster.stop());

test("only a step has a TTL of one minute, and --ttl takes precedence", async () => {
  const { detach, ticket } = newFile();
  const ttlMs = async (options: string) => (await holderDuring("ci/ttl", options)).ttl_ms;
  assert.equal(await ttlMs(detach), 60_000);
  assert.equal(await ttlMs(`--ticket ${ticket()} ${detach} --ttl 5m`), 300_000);
  assert.equal(await ttlMs(`--ticket ${ticket()}`), 60_000);
  assert.equal(await ttlMs("--grace 1s"), 10_000);
});

test("a step uses a lower LEASE_MAX_TTL_MS and says so, but does not lower its --ttl", () =>
  withCluster({ size: 1, env: { THREADS: "shared", LEASE_MAX_TTL_MS: "50000" } }, async (strict) => {
    const { file, ticket } = newFile();
    const env = { LOCKMGR_ENDPOINTS: at(strict.sites, 0).grpc };
    const step = (...args: string[]) => command(["run", "a", "--detach", "50s", "--save-ticket", file, ...args], env);
    const explicit = await step("--ttl", "1m", "--", "true");
    assert.match(`${explicit.code} ${explicit.stderr}`, /^64 .*--ttl must be at most 50s/);
    const { stdout, stderr } = await step("--", ...lockmgr, "check", "a", "--json");
    assert.equal(JSON.parse(stdout).holders[0].ttl_ms, 50_000);
    assert.equal(stderr, "lockmgr: using --ttl 50s, because the node has LEASE_MAX_TTL_MS=50000\n");
    const cleanup = await command(["release", "--ticket", ticket(), "--exit-code", "1"], env);
    assert.deepEqual(cleanup, { code: 0, stdout: "released\n", stderr: "" });
  }));

test("a step keeps the owner and the metadata of its own ticket, each unless it sets another", async () => {
  const { detach, ticket } = newFile();
  await exits(0, "acquire ci/names --shared --detach 10m --owner neighbour --metadata other");
  await exits(0, `run ci/names --shared ${detach} --owner first --metadata v1 -- true`);
  for (const [options, expected] of [
    [[], ["first", "v1"]],
    [["--owner=second"], ["second", "v1"]],
    [["--metadata=v2"], ["second", "v2"]],
    [["--metadata="], ["second", ""]],
  ] as const) {
    const { owner, metadata } = await holderDuring("ci/names", `--shared --ticket ${ticket()} ${detach}`, ...options);
    assert.deepEqual([owner, metadata], expected);
  }
});

test("a step keeps the owner and the metadata of a library's ticket", async () => {
  await using client = await connect(at(cluster.sites, 0).grpc, { token, owner: "producer", ttlMs: 300_000 });
  const ticket = await acquireTicket(client, "ci/library", 600_000, { metadata: { job: 5 } });
  const { owner, metadata } = await holderDuring("ci/library", `--ticket ${ticket}`);
  assert.deepEqual([owner, metadata], ["producer", '{"job":5}']);
});

test("the cleanup records a failed step once, whichever files it gets and however often it runs", async () => {
  const [first, second, copy] = [newFile(), newFile(), newFile()];
  await exits(0, `run ci/once ${first.detach} --owner pipeline -- true`);
  await exits(3, `run ci/once --ticket ${first.ticket()} ${second.detach} -- sh -c`, "exit 3");
  copyFileSync(second.file, copy.file);
  for (const stdout of ["released\n", "nothing to release\n"]) {
    const files = [first.file, second.file, copy.file, `${copy.file}-missing`];
    assert.deepEqual(await call("release --exit-code 1 --ticket-file", ...files), { code: 0, stdout, stderr: "" });
  }
  assert.deepEqual(await failures("ci/once"), [["pipeline", 3]]);
});

for (const [index, [options, expected]] of (
  [
    [[], []],
    [["--exit-code", "0"], []],
    [["--exit-code", "64"], [["pipeline", 64]]],
  ] as const
).entries()) {
  test(`for an unmarked ticket, the cleanup with [${options}] records ${expected.length} failures`, async () => {
    const [name, { file, detach }] = [`ci/unmarked-${index}`, newFile()];
    await exits(0, `run ${name} ${detach} --owner pipeline -- true`);
    await exits(0, `release --ticket-file ${file}`, ...options);
    assert.deepEqual(await failures(name), expected);
    assert.doesNotMatch((await call(`history ${name} --expect-success 1h`)).stdout, /succeeded/);
  });
}

test("the cleanup of a spent ticket records nothing, and leaves the next holder alone", async () => {
  const [done, next] = [newFile(), newFile()];
  await exits(0, `run ci/spent ${done.detach} -- true`);
  await exits(0, `run ci/spent --ticket ${done.ticket()} -- true`);
  await exits(0, `run ci/spent ${next.detach} -- true`);
  assert.equal((await exits(0, `release --exit-code 1 --ticket-file ${done.file}`)).stdout, "nothing to release\n");
  await exits(0, `run ci/spent --ticket ${next.ticket()} -- true`);
  assert.deepEqual(await failures("ci/spent"), []);
});

test("the cleanup records the failure of several semaphores for one of them, and names it", async () => {
  const { file, detach } = newFile();
  await exits(1, `run ci/many-a --lock ci/many-b -n 2 --limit 3 ${detach} --owner pipeline -- false`);
  assert.match((await exits(0, `release --ticket-file ${file}`)).stderr, /recording the failure for ci\/many-a,/);
  assert.deepEqual([await failures("ci/many-a"), await failures("ci/many-b")], [[["pipeline", 1]], []]);
});

test("a refused run or acquire shows the holder's metadata as one short line, and all of it in JSON", async () => {
  const metadata = `freeze\n\u001b[2J${"x".repeat(200)}`;
  await exits(0, "acquire ci/frozen --detach 10m --metadata", metadata);
  await exits(0, "acquire ci/plain --detach 10m");
  for (const line of [
    "run ci/frozen -w 0 -- true",
    "run ci/frozen -w 1s -- true",
    "acquire ci/frozen",
    "acquire ci/frozen --detach 1m",
    "acquire ci/frozen --request-id a",
  ]) {
    assert.match((await exits(11, line)).stderr, /^.*; holder's metadata: "freeze\\n\\u\{1b\}\[2Jx{62}…".*\n$/, line);
  }
  const { error } = JSON.parse((await exits(11, "acquire ci/frozen --json")).stderr);
  assert.equal(error.details.holder.metadata, metadata);
  assert.doesNotMatch((await exits(11, "acquire ci/plain")).stderr, /metadata/);
});

needing("script of util-linux", test)("on a terminal, a waiting run shows the holder's metadata", async () => {
  await exits(0, "acquire ci/waiting --detach 10m --owner on-call --metadata", "incident\t7");
  const terminal = await openTerminal(realpathSync(temporaryDirectory()), envOf(cluster));
  try {
    terminal.type(`'${lockmgr.join("' '")}' run ci/waiting -- true\n`);
    await until("the run waits", () => /waiting for .*\r\n/.test(terminal.screen()));
    assert.match(terminal.screen(), /position 1 in the queue, held by on-call; holder's metadata: "incident\\t7"\r\n/);
  } finally {
    terminal.close();
  }
});

test.run();
