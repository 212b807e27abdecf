// Installs third-party tools into the shared cache, each with the tools of its language, and builds the programs in Go
// and Python from the .proto files. If an installation fails, the result contains the reason.

import { cpSync, existsSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { delimiter, join } from "node:path";
import { buildOnce, cachedFolder, emptyBuildFolder, installOnce } from "./cache.ts";
import type { Found } from "./debian.ts";
import { fetchStep } from "./fetching.ts";
import { isInstalled, type RunOptions, type RunResult, root, run } from "./run.ts";

export interface Toolchain {
  /** The command that starts the client, or null if it could not be installed. */
  readonly command: readonly string[] | null;
  /** Why it could not be installed, or an empty string. */
  readonly reason: string;
}

const stepMsMax = 1_800_000;

const grpcurl = "github.com/fullstorydev/grpcurl/cmd/grpcurl@v1.9.4";
const goGenerators = {
  "protoc-gen-go": "google.golang.org/protobuf/cmd/protoc-gen-go@v1.36.12",
  "protoc-gen-go-grpc": "google.golang.org/grpc/cmd/protoc-gen-go-grpc@v1.6.2",
};
const versitygw = "github.com/versity/versitygw/cmd/versitygw@v1.8.0";
const schemathesis = "schemathesis==4.32.5";
const protos = [
  "com/geastalt/lock/grpc/lock.proto",
  "lowkey/v1/lock.proto",
  ...["types", "lock", "election"].map((name) => `lockmgr/v1/${name}.proto`),
];
const goModule = "lockmgr.test/interop";

/** The folder that contains grpcurl after `installGrpcurl`. */
export const toolsDirectory: string = cachedFolder("grpcurl", grpcurl);

const missing = (reason: string): Toolchain => ({ command: null, reason });

/** Builds something from the working tree. A failure is a defect, and not a tool that this machine lacks. */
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

export const installGrpcurl = (): Promise<Toolchain> => goProgram("grpcurl", grpcurl);

/** Installs an S3 server that stores objects as files. */
export const installS3Server = (): Promise<Toolchain> => goProgram("versitygw", versitygw);

async function goProgram(name: string, module: string): Promise<Toolchain> {
  const folder = cachedFolder(name, module);
  const problem = await installOnce(folder, async (GOBIN) =>
    isInstalled("go")
      ? fetchStep("go", ["install", module], { env: { GOBIN } })
      : `go is not installed, so ${name} cannot be built`,
  );
  return problem === null ? { command: [join(folder, name)], reason: "" } : missing(problem);
}

/** Installs the dependencies of `examples` in that folder. Returns null on success, otherwise the error. */
export const installExamples: () => Promise<string | null> = buildOnce("examples", async () => {
  const folder = join(root, "examples");
  const installed = join(folder, "node_modules", ".package-lock.json");
  const lock = join(folder, "package-lock.json");
  if (existsSync(installed) && statSync(installed).mtimeMs > statSync(lock).mtimeMs) return null;
  return fetchStep("npm", ["ci"], { cwd: folder });
});

/** Builds the Go program in `go` with newly generated stubs. */
export async function buildGoClient(): Promise<Toolchain> {
  if (!isInstalled("go")) return missing("go is not installed");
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
  const problem = await fetchStep("go", ["mod", "download"], { cwd: folder });
  if (problem !== null) return missing(problem);
  await build("go", ["build", ...(await goFlags()), "-o", program, "."], { cwd: folder });
  return { command: [program], reason: "" };
}

/** A Python environment in the shared cache, with the packages that `pip install` installs for these arguments. */
export async function pythonEnvironment(name: string, packages: readonly string[]): Promise<Found> {
  const python = await run("python3", ["-c", "import sys; print(sys.executable, sys.version)"]);
  if (python.code !== 0) return { folder: null, reason: `python3 does not run: ${python.output}` };
  const folder = cachedFolder(name, python.stdout, ...packages);
  const problem = await installOnce(folder, async (target) => {
    const created = await run("python3", ["-m", "venv", target], { withinMs: stepMsMax });
    if (created.code !== 0) return created.output;
    return fetchStep(join(target, "bin", "pip"), ["install", "--quiet", ...packages]);
  });
  return problem === null ? { folder: join(folder, "bin"), reason: "" } : { folder: null, reason: problem };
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
