// Every way to install lockmgr gives a node that serves, a command that takes a lock, and a client that a program can
// import. Each is tried in an empty project outside the checkout. The tests download dependencies.

import { copyFileSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import * as assert from "uvu/assert";
import { isReady, planSites, type Site, spawnChild, temporaryDirectory } from "../support/nodes/node-process.ts";
import { patienceMs, until } from "../support/patience.ts";
import { root } from "../support/run.ts";
import { suite } from "../support/suite.ts";
import { installed, linkedProject, loaders } from "./loaders.ts";
import { bytesUnder, checkTypes, commitAll, freshClone, must, projectWith } from "./projects.ts";

const test = suite("packages/installing");

const { version } = JSON.parse(readFileSync(join(root, "package.json"), "utf8"));
let address: string;

test.before(async () => {
  address = `git+${pathToFileURL(await freshClone())}`;
});

const readme = readFileSync(join(root, "README.md"), "utf8");
/** The commands in the README that the pattern finds, for the repository at this address. */
function documented(pattern: RegExp, repository: string): string {
  const commands = readme.match(pattern) ?? [];
  assert.match(commands.join(), "git+file:///path/to/lockmgr", `the README has no command for ${pattern}`);
  return commands.join(" && ").replace("git+file:///path/to/lockmgr", `"${repository}"`);
}
const installCommands = (repository: string): string =>
  documented(/(?<=^\$ )(printf|npm install) [^#\n]*/gm, repository);
const npxCommand = (repository: string): string => documented(/(?<=`)npx [^`]*git\+[^`]*/g, repository);

/** 11.10 is one of the versions that refuse every git address with `allow-git=root`. */
const npmVersions = { oldest: "10.9.11", faulty: "11.10.0", former: "11.21.3", newest: "12.2.3" };

/** The environment of a user with this npm. */
async function withNpm(npmVersion: string): Promise<Record<string, string>> {
  const PATH = `${join(await installed("npm", `npm@${npmVersion}`), ".bin")}:${process.env.PATH}`;
  const env = { PATH, npm_config_audit: "false", npm_config_prefer_offline: "true", npm_config_yes: "true" };
  assert.is(await must(root, "npm --version", env), npmVersion);
  return env;
}

function emptyProject(): string {
  const project = temporaryDirectory();
  writeFileSync(join(project, "package.json"), "{}");
  return project;
}

/** Starts a node with a shell command, as a user does, and checks that it serves all its files. */
async function withNode(project: string, command: string, env: object, use: (site: Site) => Promise<void>) {
  const site = (await planSites(1, temporaryDirectory()))[0] as Site;
  const child = spawnChild(["sh", "-c", command], {
    cwd: project,
    env: { ...process.env, ...site.env, ...env },
    // npx starts the node through a shell, which passes no signal on.
    detached: true,
  });
  const end = (): void => void (child.stdout?.closed || process.kill(-(child.pid as number), "SIGKILL"));
  process.once("exit", end);
  let output = "";
  for (const stream of [child.stdout, child.stderr]) stream?.on("data", (text) => (output += text));
  const closed = new Promise((resolve) => child.once("close", resolve));
  try {
    await until(`\`${command}\` serves`, () => {
      assert.is(child.exitCode, null, `${command}\n${output}`);
      return isReady(site.httpPort, false);
    });
    assert.match(await (await fetch(`${site.http}/openapi.json`)).text(), version);
    assert.match(await (await fetch(`${site.http}/console/main.js`)).text(), "Release by force");
    await use(site);
  } finally {
    process.off("exit", end);
    end();
    await closed;
  }
}

/** Takes a lock with the command, and returns its token. */
const tokenOfCommand = (project: string, command: string, site: Site, env = {}): Promise<string> =>
  must(project, `${command} run job --ttl 5m -- printenv LOCK_TOKEN`, { LOCKMGR_ENDPOINTS: site.grpc, ...env });

/** Takes a lock with `import`, then with `require`, and returns their tokens. */
function tokensOfProgram(project: string, site: Site): Promise<string> {
  const program = `
    import { createRequire } from "node:module";
    import * as imported from "lockmgr";
    import "lockmgr/guards";
    for (const { connect } of [imported, createRequire(import.meta.url)("lockmgr")]) {
      const client = await connect("${site.grpc}", { ttlMs: 300_000, connectTimeoutMs: ${patienceMs} });
      await client.withLock("job", ({ token }) => console.log(token));
      await client.close();
    }`;
  writeFileSync(join(project, "program.mjs"), program);
  return must(project, "node program.mjs");
}

async function checkProject(project: string): Promise<void> {
  await withNode(project, "npx --no -- lockmgr-server", {}, async (site) => {
    assert.is(await tokenOfCommand(project, "npx --no -- lockmgr", site), "1");
    assert.is(await tokensOfProgram(project, site), "2\n3");
  });
  await checkTypes(project, project);
}

const checkLoaders = (project: string): Promise<void> =>
  withNode(root, "node dist/src/main.js", {}, async (site) => {
    for (const check of Object.values(loaders)) await check(project, site.grpc);
  });

/** The oldest compiler that the types support, with types of Node.js that it can read. */
const compiler = "typescript@5.4.5 @types/node@20.14.15";

test("from the packed packages", async () => {
  const folder = temporaryDirectory();
  for (const name of ["lockmgr", "lockmgr-server"]) {
    await must(join(root, "packages", name), `npm pack --pack-destination "${folder}"`);
  }
  const project = await projectWith(`--ignore-scripts --engine-strict "${folder}"/*.tgz ${compiler}`);
  const bytes = bytesUnder(join(project, "node_modules", "lockmgr-server", "dist"));
  assert.ok(bytes < 12_000_000, `${bytes} bytes`);
  await checkProject(project);
});

// Each installation of lockmgr from git compiles it. So the versions of npm get a small package that is built in the
// same way, by `prepare` and with the same settings.
for (const npmVersion of Object.values(npmVersions)) {
  test(`npm ${npmVersion} builds from git with the commands of the README, and in a later \`npm ci\``, async () => {
    const repository = temporaryDirectory();
    const scripts = { prepare: "cp source.sh built.sh" };
    const manifest = { name: "small", version: "1.0.0", private: true, bin: "built.sh", scripts };
    writeFileSync(join(repository, "package.json"), JSON.stringify(manifest));
    writeFileSync(join(repository, "source.sh"), "#!/bin/sh\necho built\n");
    copyFileSync(join(root, ".npmrc"), join(repository, ".npmrc"));
    await commitAll(repository);
    const small = `git+${pathToFileURL(repository)}`;

    const [project, npm] = [emptyProject(), await withNpm(npmVersion)];
    const withEmptyCache = () => ({ ...npm, npm_config_cache: temporaryDirectory() });
    for (const command of [installCommands(small), "rm -r node_modules && npm ci"]) {
      await must(project, command, withEmptyCache());
      assert.is(await must(project, "node_modules/.bin/small"), "built", command);
    }
    assert.is(await must(temporaryDirectory(), npxCommand(small), withEmptyCache()), "built");
  });
}

test("with `npm install` from a git address, in the newest npm", async () => {
  const project = emptyProject();
  await must(project, `${installCommands(address)} ${compiler}`, await withNpm(npmVersions.newest));
  await checkProject(project);
  await checkLoaders(project);
});

test("with `npm install -g` from a git address", async () => {
  const prefix = temporaryDirectory();
  const command = documented(/(?<=`)npm install -g [^`]*/g, address);
  await must(prefix, `${command} --prefix "${prefix}" --no-audit --prefer-offline`);
  await withNode(prefix, "bin/lockmgr-server", {}, async (site) => {
    assert.is(await tokenOfCommand(prefix, "bin/lockmgr", site), "1");
  });
});

test("as a link to a checkout, in test runners and bundlers", () => checkLoaders(linkedProject()));

test("with `npx` from a git address", async () => {
  const project = temporaryDirectory();
  // npx installs into the cache of npm. This one shares only the downloads with that of the user.
  const env = { npm_config_cache: join(project, "cache"), npm_config_prefer_offline: "true", npm_config_yes: "true" };
  mkdirSync(env.npm_config_cache);
  await must(project, 'mkdir -p "$(npm config get cache)/_cacache" && ln -s "$(npm config get cache)/_cacache" cache/');
  const command = npxCommand(address);
  assert.match(await must(project, `${command} --version`, env), new RegExp(`^${version}\\+[0-9a-f]{8}$`));
  await withNode(project, `${command} serve`, env, async (site) => {
    assert.is(await tokenOfCommand(project, command, site, env), "1");
  });
});

test.run();
