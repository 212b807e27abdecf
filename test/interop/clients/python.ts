// Installs the Python client, and checks what only concerns that client. All programs use its wheel, for which pip
// has written the bytecode. The scenarios and the page use current dependencies, and its own tests the oldest ones.

import assert from "node:assert/strict";
import { cpSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { delimiter, join } from "node:path";
import { type Block, blocksOf, isShown, printsOf } from "../../docs/page.ts";
import { type Placed, withExamples } from "../../released/programs/pages.ts";
import { buildOnce, cachedFolder, emptyBuildFolder } from "../../support/cache.ts";
import { throwIfSkipped } from "../../support/needs.ts";
import { at, withCluster } from "../../support/nodes/cluster.ts";
import { temporaryDirectory } from "../../support/nodes/node-process.ts";
import { patienceMs, until } from "../../support/patience.ts";
import { protect } from "../../support/protection.ts";
import { type RunOptions, type RunResult, root, run } from "../../support/run.ts";
import { pythonEnvironment, requirementsIn, type Toolchain } from "../../support/toolchains.ts";
import { kitEnvironment, kitExample } from "./kits.ts";
import { checkReloading } from "./python-reloading.ts";
import { checkView } from "./python-view.ts";
import { checkReplica, replicaFolder, replicaRule } from "./replica.ts";
import type { Service } from "./scenario.ts";

const folder = join(root, "clients", "python");
/** Python outside the client, which gets the same linters. */
const otherFolders = [
  replicaFolder,
  join(root, "examples", "periodic-job"),
  join(root, "examples", "partitions"),
  join(root, "packages", "wheel"),
  join(root, "bench", "libraries", "python"),
  join(root, "test", "cluster", "operations"),
];

/** What `buildPythonDriver` has installed, which the checks use. */
const installed = { developerPrograms: "", python: "", client: "" };
/** mypy notices changed files itself. Runs with other options would replace each other's entries. */
export const mypyCache = (name: string): string => cachedFolder("mypy", name, installed.developerPrograms);

function outputOf({ code, output }: RunResult): string {
  assert.equal(code, 0, output);
  return output;
}

/** The list of texts with this key in pyproject.toml, which must be on one line. */
function declared(key: string): string[] {
  const list = new RegExp(`^${key} = (.*)`, "m").exec(readFileSync(join(folder, "pyproject.toml"), "utf8"));
  return JSON.parse(list?.[1] ?? assert.fail(`pyproject.toml has no ${key}`));
}

export async function develop(command: string, args: readonly string[], env: RunOptions["env"] = {}): Promise<string> {
  const PATH = [installed.developerPrograms, process.env.PATH].join(delimiter);
  return outputOf(await run(command, args, { cwd: folder, env: { PATH, ...env }, withinMs: 5 * patienceMs }));
}

const installedOnce = buildOnce("python", async () => ({ driver: await install(), installed }));

export async function buildPythonDriver(): Promise<Toolchain> {
  const built = await installedOnce();
  Object.assign(installed, built.installed);
  return built.driver;
}

async function install(): Promise<Toolchain> {
  const tools = [...requirementsIn(join(folder, "requirements-dev.txt")), ...declared("requires")];
  const developer = await pythonEnvironment("python-developer", tools);
  if (developer.folder === null) return { command: null, reason: developer.reason };
  // The client does not need OpenTelemetry, but the driver does.
  const dependencies = declared("dependencies");
  const user = await pythonEnvironment("python-user", [...dependencies, "opentelemetry-api"]);
  if (user.folder === null) return { command: null, reason: user.reason };
  installed.developerPrograms = developer.folder;
  installed.python = join(user.folder, "python");
  installed.client = emptyBuildFolder("python-client");
  // Other checkouts share the environments, so the wheel goes into a folder of this one.
  await develop("pip", [
    "install",
    "--no-index",
    "--no-deps",
    "--no-build-isolation",
    "--target",
    installed.client,
    ".",
  ]);
  const driver = join(folder, "tests", "driver.py");
  return { command: ["env", `PYTHONPATH=${installed.client}`, installed.python, driver], reason: "" };
}

/** After `buildPythonDriver`: the command for a program with the client in the folder `client`. Default: today's. */
export const pythonCommand = (program: string, client: string = installed.client): string[] => [
  "env",
  `PYTHONPATH=${client}`,
  installed.python,
  "-B",
  program,
];

/** The files that need other surroundings than a plain node. Each has a check of its own. */
const specialTests = ["test_keeper", "test_network", "test_runtimes", "test_testing"];

/** Prints the functions of a file that are named like tests. unittest passes over those outside a `TestCase`. */
const listTests = `import ast, sys
for node in ast.walk(ast.parse(open(sys.argv[1], "rb").read())):
    if isinstance(node, (ast.FunctionDef, ast.AsyncFunctionDef)) and node.name.startswith("test"): print(node.name)`;

async function runTests(files: readonly string[], env: RunOptions["env"], python = "python"): Promise<void> {
  const outputs: string[] = [];
  for (const file of files) {
    const args = ["-m", "unittest", "discover", "-v", "tests", `${file}.py`];
    const output = await develop(python, args, { PYTHONPATH: installed.client, ...env });
    // An exception in a thread or in a keeper does not fail a test.
    assert.doesNotMatch(output, /Traceback/);
    assert.match(output, /^Ran [1-9]/m, `unittest finds no test in ${file}.py`);
    const written = (await develop(python, ["-I", "-S", "-c", listTests, `tests/${file}.py`])).match(/\S+/g) ?? [];
    const unrun = written.filter((name) => !output.includes(`${name} (${file}.`));
    assert.ok(unrun.length === 0, `unittest has not run ${unrun.join(", ")} of ${file}.py: use a TestCase`);
    outputs.push(output);
  }
  const skipping = outputs.filter((output) => /^OK \(.*skipped=/m.test(output));
  throwIfSkipped(skipping.length > 0, skipping.join(""), "Linux", "user namespaces");
}

export const pythonLinters = {
  "ruff and mypy find nothing": async () => {
    await develop("ruff", ["format", "--no-cache", "--diff", "--config", "pyproject.toml", ".", ...otherFolders]);
    await develop("ruff", ["check", "--no-cache", "--config", "pyproject.toml", ".", ...otherFolders]);
    await develop("mypy", ["--cache-dir", mypyCache("sources"), "src", "tests", ...otherFolders]);
  },
  "the stubs match the schema": async () => {
    const fresh = temporaryDirectory();
    await develop("./generate.sh", [fresh]);
    assert.ok(stubsIn(fresh) === stubsIn(join(folder, "src")), "the stubs are stale: run `npm run generate`");
  },
};

export const pythonChecks = {
  [replicaRule]: (endpoint: string) => checkReplica(pythonCommand(join(replicaFolder, "replica.py")), endpoint),
  "the tests of the package pass": () =>
    withCluster({ size: 1 }, async ({ sites }) => {
      const { grpc, http } = at(sites, 0);
      const files = readdirSync(join(folder, "tests"))
        .flatMap((name) => /^(test_\w+)\.py$/.exec(name)?.[1] ?? [])
        .filter((file) => !specialTests.includes(file));
      await runTests(files, { LOCKMGR_ENDPOINTS: grpc, LOCKMGR_HTTP: http });
    }),
  "the keeper survives its own errors, frees its sockets and limits its work": () => runTests(["test_keeper"], {}),
  "names, proxies and certificate authorities work": (endpoint: string) => {
    const { node, certificate } = protect(temporaryDirectory());
    return withCluster({ size: 1, env: node }, ({ sites }) =>
      runTests(["test_network"], {
        ...certificate,
        LOCKMGR_ENDPOINTS: endpoint,
        LOCKMGR_TLS_ENDPOINT: at(sites, 0).grpc,
      }),
    );
  },
  "it runs under gevent, eventlet, gunicorn, uWSGI, Celery and agents, and read-only": async (endpoint: string) => {
    const tools = requirementsIn(join(folder, "requirements-runtimes.txt"));
    const found = await pythonEnvironment("python-runtimes", [...tools, ...declared("dependencies")]);
    assert.ok(found.folder !== null, found.reason);
    await runTests(["test_runtimes"], { LOCKMGR_ENDPOINTS: endpoint }, join(found.folder, "python"));
  },
  "the node continues the spans of the OpenTelemetry SDK": async (endpoint: string, { spans = [] }: Service) => {
    const env = { PYTHONPATH: installed.client, LOCKMGR_ENDPOINTS: endpoint };
    const calls: Record<"call" | "traceId" | "spanId", string>[] = JSON.parse(
      await develop("python", ["tests/traced.py"], env),
    );
    assert.ok(calls.length > 0, "the program has made no calls");
    for (const { call, traceId, spanId } of calls) {
      await until(`the node has exported a child of the span "${call}"`, () =>
        spans.some((span) => span.traceId === traceId && span.parentSpanId === spanId),
      );
    }
  },
};

export const pythonPageChecks = {
  "under the reloaders of Flask and Django, new code leads as examples/python-web says": () =>
    checkReloading(installed.client, declared("dependencies")),
  "the Django view of docs/use/PYTHON.md reads after the grant, and responds with 503 to a busy lock and an outage":
    () => checkView(installed.client, declared("dependencies")),
  "the programs of docs/use/PYTHON*.md do what they say, also those of the releases": (endpoint: string) =>
    withExamples(pages, endpoint, runExamples),
  "the test kit and its example in docs/use/TESTING.md work in two processes of pytest": async (
    _endpoint: string,
    service: Service,
  ) => {
    const [cwd, packages] = [temporaryDirectory(), temporaryDirectory()];
    cpSync(installed.client, packages, { recursive: true });
    cpSync(join(folder, "tests", "test_testing.py"), join(cwd, "test_testing.py"));
    writeFileSync(join(cwd, "test_page.py"), kitExample("python"));
    const env = { ...kitEnvironment(service), PYTHONPATH: packages };
    const args = ["-m", "pytest", "-n", "2", "-W", "error", "test_page.py", "test_testing.py", "-rp"];
    const result = await run(join(installed.developerPrograms, "python"), args, { cwd, env, withinMs: 5 * patienceMs });
    assert.match(outputOf(result), /^PASSED test_page\.py/m);
    throwIfSkipped(/\d+ skipped/.test(result.output), result.output);
  },
};

function stubsIn(sources: string): string {
  const stubs = join(sources, "lockmgr", "v1");
  return readdirSync(stubs)
    .filter((name) => name.includes("_pb2"))
    .map((name) => readFileSync(join(stubs, name), "utf8"))
    .join("");
}

const pages = {
  paths: ["docs/use/PYTHON.md"],
  further: "examples/python-web/README.md",
  released: "docs/use/PYTHON-REFERENCE.md",
  readme: "clients/python/README.md",
  examplesIn: (page: string) => blocksOf(page).filter(({ language }) => language === "python"),
};

/** Checks the types of each program against the installed package, and runs it. */
async function runExamples(examples: readonly Placed<Block>[]): Promise<void> {
  const blocks = examples.map((block) => ({ ...block, line: `${block.line}_of_${block.version}` }));
  assert.ok(blocks.length > 0, "the page has no programs");
  const directory = temporaryDirectory();
  const fileOf = (line: string) => join(directory, `line_${line}.py`);
  for (const { text, line, endpoint } of blocks) {
    const beginning = text.includes("import ") ? "" : `import lockmgr\nclient = lockmgr.connect("${endpoint}")\n`;
    writeFileSync(fileOf(line), beginning + text);
  }
  const { python, client } = installed;
  const env = { PYTHONPATH: client };
  await develop("mypy", ["--cache-dir", mypyCache("pages"), "--python-executable", python, directory], env);
  for (const { text, line } of blocks) {
    const result = await run(python, [fileOf(line)], { env });
    const [output, expected] = [outputOf(result), printsOf(text.replaceAll("# prints", "// prints"))];
    assert.ok(isShown(result.stdout, expected), `line ${line}: expected\n${expected}\nprinted\n${output}`);
  }
}
