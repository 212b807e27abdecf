// Builds the program of each language. The libraries of the peers go into caches, never into a package of lockmgr.

import { cpSync, readdirSync, readFileSync, rmSync, statSync } from "node:fs";
import { delimiter, join } from "node:path";
import { fileURLToPath } from "node:url";
import { classpathGoal, dependenciesOf, javac, maven } from "../../test/interop/clients/java-build.ts";
import { cachedFolder, emptyBuildFolder, installOnce } from "../../test/support/cache.ts";
import { fetchStep } from "../../test/support/fetching.ts";
import { Missing } from "../../test/support/needs.ts";
import { isInstalled, type RunResult, root, run } from "../../test/support/run.ts";
import { pythonEnvironment, requirementsIn } from "../../test/support/toolchains.ts";
import { buildRelease, type Release } from "../../tools/releases.ts";
import { executable } from "../runtime.ts";
import { jvmWarmUpSeconds } from "../system.ts";
import { findPeers, type Wanted } from "../systems/peers.ts";

export interface Language {
  readonly name: string;
  readonly tools: readonly string[];
  /** The other libraries, by their servers. */
  readonly peers: Readonly<Record<string, string>>;
  /** Until runtime and node have compiled their code. */
  readonly warmUpSeconds: number;
  /** Returns the command of the program, with the library of a release. Default: that of the checkout. */
  readonly build: (release?: Release) => Promise<string[]>;
}

const folder = join(root, "bench", "libraries");
const buildMsMax = 1_800_000;
const sourcesOf = async (release?: Release) => (release === undefined ? root : buildRelease(release));
const problemOf = ({ code, output }: RunResult) => (code === 0 ? null : output);

function check(problem: string | null): void {
  if (problem !== null) throw new Error(problem);
}

/** Ends this process if a tool of a language or the program of a server is missing. */
export function exitIfMissing(languages: readonly Language[], servers: readonly Wanted[]): void {
  const missing = [
    ...languages
      .flatMap(({ tools }) => tools.filter((tool) => !isInstalled(tool)))
      .map((tool) => `${tool} is not in PATH. Install it, or choose other --rows.`),
    ...findPeers(servers, []).missing,
  ];
  if (missing.length === 0) return;
  console.error([...new Set(missing)].join("\n"));
  process.exit(69);
}

/** Builds the package at `path` in the Go module, with the client of a release or of the checkout. */
export async function buildGo(name: string, path: string, release?: Release): Promise<string> {
  const cwd = emptyBuildFolder(`bench-go-${name}-${release ?? "checkout"}`);
  cpSync(join(folder, "go"), cwd, { recursive: true });
  if (release !== undefined) rmSync(join(cwd, "observer.go"));
  const client = join(await sourcesOf(release), "clients", "go");
  check(problemOf(await run("go", ["mod", "edit", `-replace=lockmgr=${client}`], { cwd })));
  check(await fetchStep("go", ["mod", "download"], { cwd }));
  check(
    problemOf(
      await run("go", ["build", "-buildvcs=false", "-ldflags=-w", "-o", "program", path], {
        cwd,
        withinMs: buildMsMax,
      }),
    ),
  );
  return join(cwd, "program");
}

export const go: Language = {
  name: "Go",
  tools: ["go"],
  peers: { etcd: "etcd" },
  warmUpSeconds: 10,
  build: async (release) => [await buildGo("pairs", ".", release)],
};

export const python: Language = {
  name: "Python",
  tools: ["python3"],
  peers: { etcd: "aetcd" },
  warmUpSeconds: 10,
  build: async (release) => {
    const found = await pythonEnvironment("bench-python", requirementsIn(join(folder, "python", "requirements.txt")));
    if (found.folder === null) throw new Missing(found.reason);
    const path = `PYTHONPATH=${join(await sourcesOf(release), "clients", "python", "src")}`;
    // As after an installation, only the first start compiles the modules.
    const cache = `PYTHONPYCACHEPREFIX=${emptyBuildFolder(`bench-python-${release ?? "checkout"}`)}`;
    return [
      "env",
      "-u",
      "PYTHONDONTWRITEBYTECODE",
      path,
      cache,
      join(found.folder, "python"),
      join(folder, "python", "pairs.py"),
    ];
  },
};

/** Compiles a copy, once for each content, because tests may run Maven in the checkout at the same time. */
async function compileJavaClient(sources: string): Promise<string> {
  const files = ["clients/java", "proto"]
    .flatMap((part) => readdirSync(join(sources, part), { recursive: true }).map((path) => `${part}/${path}`))
    .filter((path) => !path.includes("/target/") && statSync(join(sources, path)).isFile());
  const copy = cachedFolder("bench-java-client", ...files.map((path) => readFileSync(join(sources, path), "utf8")));
  const compile = async (target: string) => {
    for (const path of files) cpSync(join(sources, path), join(target, path));
    const cwd = join(target, "clients", "java");
    const build = async (...goal: string[]) => problemOf(await maven(["--quiet", "-pl", "client", ...goal], { cwd }));
    return (await build("compile")) ?? build(...classpathGoal);
  };
  check(await installOnce(copy, compile));
  return join(copy, "clients", "java");
}

/** The class path for Pairs.java, with the compiled client in `modules`. */
export async function pairsClasspath(modules: string): Promise<string> {
  const cwd = join(folder, "java");
  const peers = cachedFolder("bench-java", readFileSync(join(cwd, "pom.xml"), "utf8"));
  const fetch = async (target: string) => {
    const output = `-Dmdep.outputFile=${join(target, "target", "classpath")}`;
    return problemOf(await maven(["--quiet", "dependency:build-classpath", output], { cwd }));
  };
  check(await installOnce(peers, fetch));
  const dependencies = [join(modules, "client"), peers].map(dependenciesOf);
  return [join(modules, "client", "target", "classes"), ...dependencies].join(delimiter);
}

export const java: Language = {
  name: "Java",
  tools: ["mvn", "java", "javac"],
  peers: { zookeeper: "Curator", redis: "Redisson" },
  warmUpSeconds: jvmWarmUpSeconds,
  build: async (release) => {
    const modules = await compileJavaClient(await sourcesOf(release));
    const classes = emptyBuildFolder(`bench-java-${release ?? "checkout"}`);
    const classpath = [classes, await pairsClasspath(modules)].join(delimiter);
    await javac(classpath, classes, [join(folder, "java", "Pairs.java")]);
    return ["java", "-cp", classpath, "Pairs"];
  },
};

export const typescript: Language = {
  name: "TypeScript",
  tools: ["npm"],
  peers: { etcd: "etcd3", redis: "redis-semaphore" },
  warmUpSeconds: 10,
  build: async (release) => {
    const packages = ["redis-semaphore@6.0.0", "ioredis@6.2.0", "etcd3@1.1.2"];
    const peer = cachedFolder("bench-typescript", ...packages);
    check(
      await installOnce(peer, (target) =>
        fetchStep("npm", ["install", "--ignore-scripts", "--prefix", target, ...packages]),
      ),
    );
    const program = fileURLToPath(new URL("pairs.js", import.meta.url));
    return ["env", `NODE_PATH=${join(peer, "node_modules")}`, executable, program, await sourcesOf(release)];
  },
};
