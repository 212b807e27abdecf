// Plays the three pipelines of docs/use/PIPELINES.md as printed, with a real node and git repositories. For GitHub and
// GitLab, this test is the runner: it knows only the conditions that the page uses.

import assert from "node:assert/strict";
import { globSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type Client, connect } from "../../src/client/index.ts";
import { lockmgr } from "../cli/commands.ts";
import { installedRuntime } from "../interop/node/runtimes.ts";
import { needing } from "../support/needs.ts";
import { at, type Cluster, startCluster } from "../support/nodes/cluster.ts";
import { temporaryDirectory } from "../support/nodes/node-process.ts";
import { patienceMs, until } from "../support/patience.ts";
import { root, run } from "../support/run.ts";
import { suite } from "../support/suite.ts";
import { blocksOf } from "./page.ts";

const test = suite("docs/pipelines");

const blocks = blocksOf(readFileSync(join(root, "docs/use/PIPELINES.md"), "utf8"));
const blockWith = (start: string): string =>
  blocks.find(({ text }) => text.startsWith(start))?.text ?? assert.fail(`no block begins with ${start}`);
const [workflow, gitlabJobs] = [blockWith("name: Deploy"), blockWith("workflow:")];

let cluster: Cluster;
let client: Client;
let env: Readonly<Record<string, string>>;

async function shell(script: string, cwd: string): Promise<string> {
  const { code, output } = await run("sh", ["-ec", script], { cwd, env });
  assert.equal(code, 0, output);
  return output.trim();
}

/** A repository with the scripts of the page. Each step of a deployment adds a line to the log. */
async function newProject() {
  const [origin, log] = [temporaryDirectory(), join(temporaryDirectory(), "log")];
  writeFileSync(log, "");
  for (const step of ["migrate", "roll-back", "roll-out"]) {
    const script = `version=$(git log -1 --format=%s); echo "${step} $version" >> '${log}'`;
    writeFileSync(join(origin, `${step}.sh`), `#!/bin/sh\n${script}\n[ "${step} $version" != "migrate broken" ]\n`, {
      mode: 0o755,
    });
  }
  await shell(
    `${blockWith("cat > is-head.sh")}\n${blockWith("cat > deploy.sh")}\ngit init -qb main; git add .`,
    origin,
  );
  return {
    lines: () => readFileSync(log, "utf8").split("\n").slice(0, -1),
    /** Returns a function that makes a new checkout of this commit. */
    push: async (version: string): Promise<Checkout> => {
      const identity = "-c user.name=test -c user.email=test@example.com";
      const commit = await shell(`git ${identity} commit -q --allow-empty -m ${version}; git rev-parse HEAD`, origin);
      return async () => {
        const folder = temporaryDirectory();
        await shell(`git clone -q '${origin}' .; git checkout -q ${commit}`, folder);
        return folder;
      };
    },
  };
}

type Checkout = () => Promise<string>;

/** The steps or jobs that have a command, which YAML folds into one line. */
const commandsIn = (yaml: string, separator: RegExp): { readonly keys: string; readonly command: string }[] =>
  yaml.split(separator).flatMap((part) => {
    const [keys = "", folded] = part.split(/(?:run|script): >\n/);
    return folded === undefined ? [] : [{ keys, command: folded.trim().replace(/\n */g, " ") }];
  });

/** Each resolves with the exit codes of the commands that it has run. */
const runners: Readonly<Record<string, (checkout: Checkout) => Promise<(number | null)[]>>> = {
  shell: async (checkout) => [(await run("sh", ["deploy.sh"], { cwd: await checkout(), env })).code],
  GitHub: async (checkout) => {
    const options = { cwd: await checkout(), env: { ...env, RUNNER_TEMP: temporaryDirectory() } };
    const codes: (number | null)[] = [];
    let hasMigrationFailed = false;
    for (const { keys, command } of commandsIn(workflow, /^ +- /m)) {
      const conditions: Readonly<Record<string, boolean>> = {
        "success()": codes.every((code) => code === 0),
        "always()": true,
        "failure() && steps.migrate.outcome == 'failure'": hasMigrationFailed,
      };
      if (!(conditions[/if: (.*)/.exec(keys)?.[1] ?? "success()"] ?? assert.fail(keys))) continue;
      const { code } = await run("bash", ["-ec", command], options);
      codes.push(code);
      if (keys.includes("id: migrate\n")) hasMigrationFailed = code !== 0;
    }
    return codes;
  },
  GitLab: async (checkout) => {
    const artifacts = new Map<string, string>();
    const codes: (number | null)[] = [];
    for (const { keys, command } of commandsIn(gitlabJobs, /\n\n/)) {
      if (codes.some((code) => code !== 0) && !keys.includes("when: always")) continue;
      const cwd = await checkout();
      for (const [name, text] of artifacts) writeFileSync(join(cwd, name), text);
      codes.push((await run("bash", ["-ec", command], { cwd, env })).code);
      for (const name of globSync("*.ticket", { cwd })) {
        const text = readFileSync(join(cwd, name), "utf8");
        assert.equal(artifacts.get(name) ?? text, text, `two jobs have saved ${name}`);
        artifacts.set(name, text);
      }
    }
    return codes;
  },
};

test.before(async () => {
  cluster = await startCluster({ size: 1, env: { THREADS: "shared" } });
  const endpoint = at(cluster.sites, 0).grpc;
  client = await connect(endpoint, { ttlMs: 300_000, connectTimeoutMs: patienceMs });
  const bin = temporaryDirectory();
  writeFileSync(join(bin, "lockmgr"), `#!/bin/sh\nexec '${lockmgr.join("' '")}' "$@"\n`, { mode: 0o755 });
  env = { PATH: `${bin}:${process.env.PATH}`, HOME: bin, LOCKMGR_ENDPOINTS: endpoint, LOCKMGR_PROFILE: "" };
});
test.after(() => client.close().finally(() => cluster.stop()));

for (const [name, skipped, deployed, failed, stepsOfFailure] of [
  ["shell", [3], [0], [1], ["migrate", "roll-back"]],
  ["GitHub", [3, 0], [0, 0, 0, 0], [0, 1, 0, 0], ["migrate", "roll-back"]],
  ["GitLab", [3, 0], [0, 0, 0, 0], [0, 1, 0], ["migrate"]],
] as const) {
  const deploy = runners[name] ?? assert.fail(name);

  needing("a git checkout", test)(`${name}: a commit that is outdated while it waits is skipped`, async () => {
    const { push, lines } = await newProject();
    const lock = await client.acquire("deploy");
    const older = deploy(await push("older"));
    await until("it waits", async () => (await client.check("deploy")).queueLength === 1);
    const newer = deploy(await push("newer"));
    await lock.release();
    assert.deepEqual([await older, await newer, lines()], [skipped, deployed, ["migrate newer", "roll-out newer"]]);
    assert.deepEqual((await client.check("deploy")).holders, []);
  });

  needing("a git checkout", test)(`${name}: a failed migration frees the lock, and is no success`, async () => {
    const { push, lines } = await newProject();
    const commit = await push("broken");
    const since = new Date().toISOString();
    assert.deepEqual([await deploy(commit), lines()], [failed, stepsOfFailure.map((step) => `${step} broken`)]);
    assert.deepEqual((await client.check("deploy")).holders, []);
    const { code, output } = await run("sh", ["-c", `lockmgr history deploy --expect-success ${since}`], { env });
    assert.equal(code, 2, output);
  });
}

needing("micromamba", test)("the workflow passes actionlint", async () => {
  const actionlint = await installedRuntime("actionlint=1.7.12");
  const shellcheck = await installedRuntime("shellcheck=0.11.0");
  assert.ok(actionlint && shellcheck);
  const cwd = temporaryDirectory();
  writeFileSync(join(cwd, "deploy.yml"), `${workflow}\n`);
  const { code, output } = await run(actionlint, ["-shellcheck", shellcheck, "deploy.yml"], { cwd });
  assert.equal(code, 0, output);
});

test.run();
