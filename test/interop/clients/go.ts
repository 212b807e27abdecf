// Builds the driver of the Go client, and checks what only concerns that client.

import assert from "node:assert/strict";
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { blocksOf, isShown, printsOf } from "../../docs/page.ts";
import { withExamples } from "../../released/programs/pages.ts";
import { emptyBuildFolder } from "../../support/cache.ts";
import { runFetching } from "../../support/fetching.ts";
import { has, Missing, throwIfSkipped } from "../../support/needs.ts";
import { temporaryDirectory } from "../../support/nodes/node-process.ts";
import { patienceMs } from "../../support/patience.ts";
import { type RunOptions, type RunResult, root, run } from "../../support/run.ts";
import { goFlags, type Toolchain } from "../../support/toolchains.ts";
import { kitEnvironment, kitExample } from "./kits.ts";
import { checkReplica, replicaFolder, replicaRule } from "./replica.ts";
import type { Service } from "./scenario.ts";

const folder = join(root, "clients", "go");
/** A module of its own. */
const otel = "otellockmgr";
const compileMsMax = 1_800_000;

function stdoutOf({ code, output, stdout }: RunResult): string {
  assert.equal(code, 0, output);
  return stdout;
}

export async function go(command: string, args: readonly string[], options: RunOptions = {}): Promise<string> {
  const flags = await goFlags();
  return stdoutOf(await run("go", [command, ...flags, ...args], { cwd: folder, withinMs: compileMsMax, ...options }));
}

export async function goTest(args: readonly string[], options: RunOptions): Promise<string> {
  const output = await go("test", ["-count=1", "-vet=off", "-v", `-timeout=${patienceMs}ms`, ...args], options);
  throwIfSkipped(/^ *--- SKIP: /m.test(output), output);
  return output;
}

/** `go test ./...` passes in silence over a file with a build constraint, and over a module in a subfolder. */
export async function assertAllTestsFound(module: string): Promise<void> {
  const format = '{{range .TestGoFiles}}{{println (print $.Dir "/" .)}}{{end}}';
  const found = (await go("list", ["-f", format + format.replace(".Test", ".XTest"), "./..."], { cwd: module })).split(
    "\n",
  );
  const unrun = readdirSync(module, { recursive: true, encoding: "utf8" }).filter(
    (path) => path.endsWith("_test.go") && !path.startsWith(`${otel}/`) && !found.includes(join(module, path)),
  );
  assert.ok(unrun.length === 0, `go test ./... does not run ${unrun.join(", ")}`);
}

/** Its tests start their own nodes, and run with its example. */
const kit = "lockmgr/lockmgrtest";

export async function buildGoDriver(): Promise<Toolchain> {
  if (!has("Go")) return { command: null, reason: "go" };
  stdoutOf(await runFetching("go", ["mod", "download"], { cwd: folder }));
  const program = join(emptyBuildFolder("go-driver"), "driver");
  await go("build", ["-o", program, "./internal/driver"]);
  return { command: ["env", "GORACE=halt_on_error=1", program], reason: "" };
}

export const goLinters = {
  "gofmt and go vet find nothing": async () => {
    const bench = join(root, "bench", "libraries", "go");
    const crowd = join(root, "test", "released", "large", "crowd.go");
    const job = join(root, "examples", "periodic-job", "job.go");
    const partitions = join(root, "examples", "partitions", "partitions.go");
    assert.equal(stdoutOf(await run("gofmt", ["-d", folder, replicaFolder, job, partitions, bench, crowd])), "");
    await go("vet", ["./..."]);
    await go("vet", [join(replicaFolder, "replica.go")]);
    await go("vet", [job]);
    await go("vet", [partitions]);
    await go("vet", [crowd]);
    for (const cwd of [join(folder, otel), bench]) {
      stdoutOf(await runFetching("go", ["mod", "download"], { cwd }));
      await go("vet", ["./..."], { cwd });
    }
  },
  "the stubs match the schema": async () => {
    const fresh = temporaryDirectory();
    const buf = join(root, "node_modules", ".bin", "buf");
    stdoutOf(await runFetching(buf, ["generate", "--output", fresh], { cwd: folder }));
    assert.ok(stubsIn(fresh) === stubsIn(folder), "the stubs are stale: run `npm run generate`");
  },
};

export const goChecks = {
  "the driver and the tests have the race detector": async () => {
    if ((await goFlags()).includes("-race=false")) throw new Missing("cgo");
  },
  [replicaRule]: async (endpoint: string) => {
    const program = join(temporaryDirectory(), "replica");
    await go("build", ["-o", program, join(replicaFolder, "replica.go")]);
    await checkReplica([program], endpoint);
  },
  "the tests of all packages pass": async (endpoint: string) => {
    await assertAllTestsFound(folder);
    const packages = (await go("list", ["./..."])).split("\n").filter((name) => name !== "" && name !== kit);
    await goTest(packages, { env: { LOCKMGR_ENDPOINTS: endpoint } });
  },
  "the observer for OpenTelemetry passes its tests, and the example of GO.md compiles": async (endpoint: string) => {
    const cwd = join(folder, otel);
    stdoutOf(await runFetching("go", ["mod", "download"], { cwd }));
    await assertAllTestsFound(cwd);
    assert.match(await goTest(["./..."], { cwd, env: { LOCKMGR_ENDPOINTS: endpoint } }), /^--- PASS/m);
    const page = blocksOf(readFileSync(join(root, "docs/use/GO.md"), "utf8"));
    const example = join(temporaryDirectory(), "example.go");
    const imports = 'import ("context"; "go.opentelemetry.io/otel"; "lockmgr"; "lockmgr/otellockmgr")';
    writeFileSync(example, `package example\n${imports}\n${page.find(({ text }) => text.includes(`${otel}.`))?.text}`);
    await go("vet", [example], { cwd });
  },
};

export const goPageChecks = {
  "the programs of docs/use/GO*.md and docs/use/migration do what the pages say, also those of the releases": (
    endpoint: string,
  ) => withExamples(pages, endpoint, runExamples),
  "the test kit and its example in docs/use/TESTING.md work in two processes of go test": async (
    _endpoint: string,
    service: Service,
  ) => {
    const cwd = temporaryDirectory();
    writeFileSync(join(cwd, "page_test.go"), `${kitExample("go")}\n`);
    assert.equal(stdoutOf(await run("gofmt", ["-d", cwd])), "");
    for (const args of [
      ["init", "example"],
      ["edit", "-require=lockmgr@v0.0.0", `-replace=lockmgr=${folder}`],
      ["tidy"],
    ]) {
      stdoutOf(await runFetching("go", ["mod", ...args], { cwd }));
    }
    assert.match(await goTest(["-p=2", ".", kit], { cwd, env: kitEnvironment(service) }), /^--- PASS: TestLostLock/m);
  },
};

function stubsIn(module: string): string {
  const stubs = join(module, "generated", "lockmgrv1");
  return readdirSync(stubs)
    .map((name) => readFileSync(join(stubs, name), "utf8"))
    .join("");
}

/** The blocks that begin with `package` are programs. The others continue the first one. */
function programsOf(page: string): string[] {
  const blocks = blocksOf(page).flatMap(({ language, text }) => (language === "go" ? [text] : []));
  const whole = blocks.filter((text) => text.startsWith("package "));
  const [first = ""] = whole;
  const rest = blocks.filter((text) => !whole.includes(text));
  const continued = `${first.slice(0, first.indexOf("defer client.Close()")).replace('"fmt"', '"errors"; "fmt"; "time"')}
    work := context.Context.Err
    ${rest.map((text) => `{\n${text}\n}`).join("\n")}
  }`;
  return [...whole, continued];
}

const fragmentImports = [
  ..."context database/sql errors log log/slog net/http os os/signal syscall time google.golang.org/grpc".split(" "),
  ..."lockmgr lockmgr/guards lockmgr/generated/lockmgrv1".split(" "),
];

/** A fragment has functions that are only compiled. Each becomes a package, with the imports that it uses. */
function fragmentsOf(page: string): string[] {
  const fragments = blocksOf(page).filter(({ language, text }) => language === "go fragment" && !text.includes(otel));
  return fragments.map(({ text }) => {
    const used = fragmentImports.filter((path) => new RegExp(`\\b${basename(path)}\\.[A-Z]`).test(text));
    return ["package fragment", ...used.map((path) => `import "${path}"`), text].join("\n");
  });
}

const pages = {
  paths: ["docs/use/GO.md", "docs/use/migration/ETCD.md", "docs/use/migration/CONSUL.md"],
  further: "examples/go-patterns/README.md",
  released: "docs/use/GO-REFERENCE.md",
  readme: "clients/go/README.md",
  examplesIn: (page: string) => programsOf(page).map((text) => ({ text })),
};

async function runExamples(programs: readonly { readonly text: string }[]): Promise<void> {
  const page = readFileSync(join(root, "docs/use/GO.md"), "utf8");
  const cwd = temporaryDirectory();
  for (const [index, { text }] of programs.entries()) {
    mkdirSync(join(cwd, `example${index}`));
    writeFileSync(join(cwd, `example${index}`, "main.go"), text);
  }
  await install(/^\$ go (mod edit .*)$/m.exec(page)?.[1] ?? assert.fail("the page installs nothing"), cwd);
  await go("build", ["-mod=readonly", "-o", "bin/", "./..."], { cwd });
  for (const [index, text] of fragmentsOf(page + readFileSync(join(root, pages.further), "utf8")).entries()) {
    mkdirSync(join(cwd, `fragment${index}`));
    writeFileSync(join(cwd, `fragment${index}`, "fragment.go"), text);
  }
  // With -o, Go builds only programs.
  await go("build", ["-mod=readonly", "./fragment..."], { cwd });
  for (const [index, { text }] of programs.entries()) {
    const printed = stdoutOf(await run(join(cwd, "bin", `example${index}`), []));
    assert.ok(isShown(printed, printsOf(text)), `expected\n${printsOf(text)}\nprinted\n${printed}`);
  }
}

/** Installs the client as the page says. */
async function install(edit: string, cwd: string): Promise<void> {
  for (const command of ["mod init example", edit, "mod tidy"]) {
    const args = command.split(" ").map((arg) => arg.replace("/path/to/lockmgr", root));
    stdoutOf(await runFetching("go", args, { cwd }));
  }
}
