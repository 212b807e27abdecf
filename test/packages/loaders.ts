// Test runners and bundlers, which load the SDK in their own way. Each runs the same program in a project that has
// `lockmgr`, with its default settings.

import { cpSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { build, type Format } from "esbuild";
import * as assert from "uvu/assert";
import { blocksOf } from "../docs/page.ts";
import { cachedFolder, installOnce } from "../support/cache.ts";
import { fetchStep } from "../support/fetching.ts";
import { temporaryDirectory } from "../support/nodes/node-process.ts";
import { patienceMs } from "../support/patience.ts";
import { root } from "../support/run.ts";
import { must } from "./projects.ts";

/** Defines `use(sdk, other, name)`, which connects with `sdk` and expects the errors of `other`. */
const program = `
  async function use(sdk, other, name) {
    const endpoint = process.env.LOCKMGR_ENDPOINTS;
    const codeOf = (error) => (error instanceof other.LockError ? error.code : String(error));
    const patient = { connectTimeoutMs: ${patienceMs}, requestTimeoutMs: ${patienceMs} };
    const client = await sdk.connect(endpoint, { ttlMs: 600_000, renewMs: 100, ...patient });
    try {
      const lock = await client.acquire(name);
      // The time that is left only grows by a renewal, and the event loop is blocked until it does.
      let isRenewed = false;
      for (let step = 0, last = lock.remainingMs; !isRenewed && step < ${patienceMs / 10}; step++) {
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 10);
        const left = lock.remainingMs;
        isRenewed = left > last;
        last = left;
      }
      const waited = await client.acquire(name, { waitMs: 20 }).catch(codeOf);
      let next;
      await new Promise((onQueued) => (next = client.acquire(name, { onQueued })));
      await lock.release();
      await (await next).release();
      const nested = await client.withLock(name, () => client.acquire(name).catch(codeOf));
      return [isRenewed, waited, nested].join(" ");
    } finally {
      await client.close();
    }
  }`;
const expected = "true WAIT_TIMEOUT DEADLOCK";

/** Installs exact versions of npm packages into the cache, and returns their `node_modules`. */
export async function installed(name: string, ...packages: readonly string[]): Promise<string> {
  const folder = cachedFolder(name, ...packages);
  const problem = await installOnce(folder, (target) =>
    fetchStep("npm", ["install", "--prefix", target, "--ignore-scripts", "--no-audit", ...packages], { cwd: target }),
  );
  assert.is(problem, null, problem ?? "");
  return join(folder, "node_modules");
}

/** A new folder in the project, with these files. */
function folderWith(project: string, files: Readonly<Record<string, string>>): string {
  const folder = mkdtempSync(join(project, "case-"));
  for (const [name, text] of Object.entries({ "package.json": "{}", ...files }))
    writeFileSync(join(folder, name), text);
  return folder;
}

/** The tests of a runner, in which `mocks` is its object with the fake timers. */
const runnerTests = (mocks: string, other: string): string => `${program}
  test("real timers", async () => expect(await use(sdk, ${other}, process.cwd())).toBe("${expected}"), ${4 * patienceMs});
  test("fake timers", async () => {
    ${mocks}.useFakeTimers();
    expect(await use(${other}, sdk, process.cwd())).toBe("${expected}");
    const client = await sdk.connect(process.env.LOCKMGR_ENDPOINTS, { ttlMs: 600_000, connectTimeoutMs: ${patienceMs} });
    await client.acquire(process.cwd());
    const timers = ${mocks}.getTimerCount();
    await client.close();
    expect(timers).toBe(0);
  }, ${4 * patienceMs});`;

type Check = (project: string, endpoint: string) => Promise<void>;

const installedJest = (): Promise<string> => installed("jest", "jest@30.5.2");

/** Jest runs a single file in its own process, which a handle that is left open would keep alive. */
const underJest: Check = async (project, endpoint) => {
  const tools = await installedJest();
  const cwd = folderWith(project, {
    "lock.test.js": `const sdk = require("lockmgr"); ${runnerTests("jest", "sdk")}`,
  });
  const command = `node "${tools}/jest/bin/jest.js" --cacheDirectory cache --json`;
  assert.is(JSON.parse(await must(cwd, command, { LOCKMGR_ENDPOINTS: endpoint })).numPassedTests, 2);
};

export const installedVitest = (): Promise<string> => installed("vitest", "vitest@5.1.2", "vite@8.4.6");

/** Vitest writes a JSON report only to a file. */
const vitestReport = "--reporter json --outputFile report.json >&2 && cat report.json";

const underVitest =
  (pool: string): Check =>
  async (project, endpoint) => {
    const tools = await installedVitest();
    const cwd = folderWith(project, {
      "lock.test.mjs": `
        import { createRequire } from "node:module";
        import * as sdk from "lockmgr";
        ${runnerTests("vi", 'createRequire(import.meta.url)("lockmgr")')}`,
    });
    const command = `node "${tools}/vitest/vitest.mjs" run --globals --pool ${pool} ${vitestReport}`;
    assert.is(JSON.parse(await must(cwd, command, { LOCKMGR_ENDPOINTS: endpoint })).numPassedTests, 2);
  };

/** Bundles `main.mjs` of the folder into its folder `out`. */
type Bundler = (folder: string) => Promise<void>;

const esbuild =
  (format: Format): Bundler =>
  async (folder) => {
    const outfile = format === "esm" ? "out/main.mjs" : "out/main.cjs";
    const options = { bundle: true, minify: true, platform: "node", logLevel: "silent" } as const;
    const { warnings } = await build({ ...options, absWorkingDir: folder, entryPoints: ["main.mjs"], format, outfile });
    assert.equal(warnings, []);
  };

const webpack: Bundler = async (folder) => {
  const tools = await installed("webpack", "webpack@5.114.6");
  const script = `
    const options = { entry: "./main.mjs", target: "node", mode: "production", output: { path: __dirname + "/out" } };
    require(${JSON.stringify(join(tools, "webpack"))})(options, (error, stats) => {
      console.log(error ?? stats.toString("errors-warnings"));
    });`;
  writeFileSync(join(folder, "build.cjs"), script);
  assert.match(await must(folder, "node build.cjs"), /^(webpack.* compiled successfully)?$/);
};

/** Registers OpenTelemetry outside of the bundle, as its automatic instrumentation does, and prints the spans. */
const tracing = `
  const exporter = require(${JSON.stringify(join(root, "dist/test/support/tracing.js"))}).registerTracing();
  if (require("node:worker_threads").isMainThread) {
    process.on("exit", () => console.log([...new Set(exporter.getFinishedSpans().map(({ name }) => name))].sort().join()));
  }`;

const inBundle =
  (bundle: Bundler): Check =>
  async (project, endpoint) => {
    const folder = folderWith(project, {
      "required.cjs": 'module.exports = require("lockmgr");',
      "main.mjs": `
        import * as sdk from "lockmgr";
        import { fencedRedisCommands } from "lockmgr/guards";
        import required from "./required.cjs";
        ${program}
        fencedRedisCommands({ eval: async () => [0, "2"] }, { fenceKey: "fence", token: 1, commands: [] })
          .catch((error) => console.log(error instanceof sdk.LockError))
          .then(() => use(required, sdk, process.cwd()))
          .then(console.log);`,
    });
    await bundle(folder);
    const files = readdirSync(join(folder, "out")).filter((file) => !file.endsWith(".txt"));
    assert.is(files.length, 1, `more than one file: ${files}`);
    const cwd = temporaryDirectory();
    cpSync(join(folder, "out"), cwd, { recursive: true });
    writeFileSync(join(cwd, "tracing.cjs"), tracing);
    const outputOf = (flags: string) => must(cwd, `node ${flags} ${files[0]} 2>&1`, { LOCKMGR_ENDPOINTS: endpoint });
    assert.is(await outputOf(""), `true\n${expected}`);
    assert.is(await outputOf("--require ./tracing.cjs"), `true\n${expected}\nlockmgr.acquire,lockmgr.hold`);
  };

export const loaders: Readonly<Record<string, Check>> = {
  "under Jest": underJest,
  "under Vitest with threads": underVitest("threads"),
  "under Vitest with forks": underVitest("forks"),
  "in a CommonJS bundle of esbuild": inBundle(esbuild("cjs")),
  "in an ES module bundle of esbuild": inBundle(esbuild("esm")),
  "in a bundle of webpack": inBundle(webpack),
};

/** With the fake timers of `mocks`, a reset must wait for the node several times. */
const withFakeTimers = (mocks: string): string => `
  test("fake timers", async () => {
    ${mocks};
    const node = await startTestNode({ ttlMs: 600_000, requestTimeoutMs: ${patienceMs} });
    await node.client.acquire("a", { lockDelayMs: 600_000 });
    await node.reset();
    await node.client.acquire("a", { waitMs: 0 }).finally(node.close);
  });`;

/** Runs the example of the page in two processes at once; the second then has a test with fake timers. */
export async function checkTestingPage(project: string, runner: "node:test" | "Jest" | "Vitest"): Promise<void> {
  const example = blocksOf(readFileSync(join(root, "docs/use/TESTING.md"), "utf8"))[0]?.text ?? "";
  const globals = example.replace(/^import \{ test \}.*/m, "");
  const required = globals.replace(/^import (.*) from (".*");/gm, "const $1 = require($2);").replace(" as ", ": ");
  const timeout = `--testTimeout ${patienceMs}`;
  async function outputOf(extension: string, text: string, mocks: string, args: string): Promise<string> {
    const files = { [`a.test.${extension}`]: text, [`b.test.${extension}`]: text + withFakeTimers(mocks) };
    return must(folderWith(project, files), `node ${args}`, { LOCKMGR_SERVER: join(root, "dist/src/cli/main.js") });
  }
  if (runner === "node:test") {
    const args = "--test --test-concurrency 2 --test-reporter tap";
    assert.match(await outputOf("mjs", example, "test.mock.timers.enable()", args), "# pass 3");
  } else if (runner === "Jest") {
    const args = `"${await installedJest()}/jest/bin/jest.js" --cacheDirectory cache --json -w 2 ${timeout}`;
    assert.is(JSON.parse(await outputOf("js", required, "jest.useFakeTimers()", args)).numPassedTests, 3);
  } else {
    const args = `"${await installedVitest()}/vitest/vitest.mjs" run --globals --maxWorkers 2 ${timeout} ${vitestReport}`;
    assert.is(JSON.parse(await outputOf("mjs", globals, "vi.useFakeTimers()", args)).numPassedTests, 3);
  }
}

/** A project that uses this checkout, as after `npm link`. */
export function linkedProject(): string {
  const project = temporaryDirectory();
  mkdirSync(join(project, "node_modules"));
  symlinkSync(root, join(project, "node_modules", "lockmgr"));
  return project;
}
