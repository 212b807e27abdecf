// Installs third-party tools into the shared cache, each with the tools of its language, and builds the programs in Go
// and Python from the .proto files. Only a missing language is a result. A failed installation or build throws.

import { cpSync, existsSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { delimiter, join } from "node:path";
import { buildOnce, cachedFolder, emptyBuildFolder, installOnce } from "./cache.ts";
import type { Found } from "./debian.ts";
import { fetchStep, throwIfFailed } from "./fetching.ts";
import { has, type Need } from "./needs.ts";
import { type RunOptions, type RunResult, root, run } from "./run.ts";

/** The command that starts a program, or what this machine lacks. */
export type Toolchain =
  { readonly command: readonly string[]; readonly reason: "" } | { readonly command: null; readonly reason: Need };

const stepMsMax = 1_800_000;

const grpcurl = "github.com/fullstorydev/grpcurl/cmd/grpcurl@v1.9.4";
const goGenerators = {
  "protoc-gen-go": "google.golang.org/protobuf/cmd/protoc-gen-go@v1.36.12",
  "protoc-gen-go-grpc": "google.golang.org/grpc/cmd/protoc-gen-go-grpc@v1.6.2",
};
const versitygw = "github.com/versity/versitygw/cmd/versitygw@v1.12.0";
const schemathesis = "schemathesis==4.32.5";
const protos = [
  "com/geastalt/lock/grpc/lock.proto",
  "lowkey/v1/lock.proto",
  ...["types", "lock", "election"].map((name) => `lockmgr/v1/${name}.proto`),
];
const goModule = "lockmgr.test/interop";

/** The folder that contains grpcurl after `installGrpcurl`. */
export const toolsDirectory: string = cachedFolder("grpcurl", grpcurl);

const missing = (reason: Need): Toolchain => ({ command: null, reason });

async function build(command: string, args: readonly string[], options: RunOptions = {}): Promise<void> {
  const { code, output } = await run(command, args, { withinMs: stepMsMax, ...options });
  if (code !== 0) throw new Error(`${command} ${args.join(" ")}\n${output}`);
}

let cgo: Promise<RunResult> | undefined;

/**
 * The flags of all builds from the working tree, so that each package is compiled once: also for other checkouts, because
 * of -trimpath. The race detector needs cgo. Stack traces do not need the debugging data, which take long to link.
 */
export async function goFlags(): Promise<string[]> {
  cgo ??= run("go", ["env", "CGO_ENABLED"]);
  return ["-buildvcs=false", "-trimpath", "-ldflags=-w", `-race=${(await cgo).stdout.trim() === "1"}`];
}

export const installGrpcurl: () => Promise<Toolchain> = buildOnce("grpcurl", () => goProgram("grpcurl", grpcurl));

/** Installs an S3 server that stores objects as files. Two parts need it, and it takes minutes to compile. */
export const installS3Server: () => Promise<Toolchain> = buildOnce("s3", () => goProgram("versitygw", versitygw));

async function goProgram(name: string, module: string): Promise<Toolchain> {
  const folder = cachedFolder(name, module);
  if (!existsSync(folder) && !has("Go")) return missing("go");
  throwIfFailed(await installOnce(folder, (GOBIN) => fetchStep("go", ["install", module], { env: { GOBIN } })));
  return { command: [join(folder, name)], reason: "" };
}

/** Installs the dependencies of `examples` in that folder. */
export const installExamples: () => Promise<void> = buildOnce("examples", async () => {
  const folder = join(root, "examples");
  const installed = join(folder, "node_modules", ".package-lock.json");
  const lock = join(folder, "package-lock.json");
  if (existsSync(installed) && statSync(installed).mtimeMs > statSync(lock).mtimeMs) return;
  throwIfFailed(await fetchStep("npm", ["ci"], { cwd: folder }));
});

/** Builds the Go program in `go` with newly generated stubs. */
export async function buildGoClient(): Promise<Toolchain> {
  if (!has("Go")) return missing("go");
  const folder = emptyBuildFolder("go-stubs");
  cpSync(join(root, "test", "interop", "foreign", "go"), folder, { recursive: true });
  const packages = protos.map((proto) => `M${proto}=${goModule}/gen/${proto.replace(/\/[^/]+$/, "")}`);
  const plugins: object[] = [];
  for (const [name, module] of Object.entries(goGenerators)) {
    const { command, reason } = await goProgram(name, module);
    if (command === null) return missing(reason);
    plugins.push({ local: command, out: join(folder, "gen"), opt: ["paths=source_relative", ...packages] });
  }
  const template = join(folder, "buf.gen.yaml");
  // Every JSON document is also valid YAML.
  writeFileSync(template, JSON.stringify({ version: "v2", plugins }));
  const paths = protos.flatMap((proto) => ["--path", join("proto", proto)]);
  const program = join(folder, "client");
  const buf = join(root, "node_modules", ".bin", "buf");
  await build(buf, ["generate", "--template", template, ...paths], { cwd: root });
  throwIfFailed(await fetchStep("go", ["mod", "download"], { cwd: folder }));
  await build("go", ["build", ...(await goFlags()), "-o", program, "."], { cwd: folder });
  return { command: [program], reason: "" };
}

/** A Python environment in the shared cache, with the packages that `pip install` installs for these arguments. */
export async function pythonEnvironment(name: string, packages: readonly string[]): Promise<Found> {
  if (!has("Python")) return { folder: null, reason: "python" };
  const python = await run("python3", ["-c", "import sys; print(sys.executable, sys.version)"]);
  const folder = cachedFolder(name, python.stdout, ...packages);
  const problem = await installOnce(folder, async (target) => {
    const created = await run("python3", ["-m", "venv", target], { withinMs: stepMsMax });
    if (created.code !== 0) return created.output;
    return fetchStep(join(target, "bin", "pip"), ["install", "--quiet", ...packages]);
  });
  throwIfFailed(problem);
  return { folder: join(folder, "bin"), reason: "" };
}

/** The packages in a requirements file of pip. */
export const requirementsIn = (file: string): string[] =>
  readFileSync(file, "utf8")
    .split("\n")
    .filter((line) => line !== "" && !line.startsWith("#"));

/** Installs schemathesis, which tests a server against its OpenAPI document. */
export async function installSchemathesis(): Promise<Toolchain> {
  const { folder, reason } = await pythonEnvironment("schemathesis", [schemathesis]);
  return folder === null ? missing(reason) : { command: [join(folder, "schemathesis")], reason: "" };
}

/** The Python program in `python` with newly generated stubs. */
export async function buildPythonClient(): Promise<Toolchain> {
  const sources = join(root, "test", "interop", "foreign", "python");
  const { folder, reason } = await pythonEnvironment("python-grpc", requirementsIn(join(sources, "requirements.txt")));
  if (folder === null) return missing(reason);
  const python = join(folder, "python");
  const stubs = emptyBuildFolder("python-stubs");
  const protoRoot = join(root, "proto");
  await build(python, [
    "-m",
    "grpc_tools.protoc",
    `--proto_path=${protoRoot}`,
    `--python_out=${stubs}`,
    `--grpc_python_out=${stubs}`,
    ...protos.map((proto) => join(protoRoot, proto)),
  ]);
  return {
    command: ["env", "PYTHONDONTWRITEBYTECODE=1", `PYTHONPATH=${stubs}`, python, join(sources, "client.py")],
    reason: "",
  };
}

/** A PATH that starts with the folder of grpcurl. */
export const pathWithTools = (): string => [toolsDirectory, process.env.PATH ?? ""].join(delimiter);
