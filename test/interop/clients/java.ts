// Builds the driver of the Java client, and checks what only concerns the Java modules.

import assert from "node:assert/strict";
import { cpSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { delimiter, dirname, join, relative } from "node:path";
import { pairsClasspath } from "../../../bench/libraries/languages.ts";
import { type Block, blocksOf, isShown, printsOf } from "../../docs/page.ts";
import { type Placed, withExamples } from "../../released/programs/pages.ts";
import { emptyBuildFolder } from "../../support/cache.ts";
import { throwIfSkipped } from "../../support/needs.ts";
import { at, withCluster } from "../../support/nodes/cluster.ts";
import { temporaryDirectory } from "../../support/nodes/node-process.ts";
import { type RunResult, root, run } from "../../support/run.ts";
import type { Toolchain } from "../../support/toolchains.ts";
import { type Command, startDriver } from "./driver.ts";
import {
  buildJava,
  classpathGoal,
  coordinatesOf,
  dependenciesOf,
  installArguments,
  javac,
  javaFolder,
  maven,
  pomOf,
  quickStart,
  repositoryOption,
} from "./java-build.ts";
import { checkReplica, replicaFolder, replicaRule } from "./replica.ts";
import { expect, patient } from "./scenario.ts";

/** The BOMs that an application may import: none, and the oldest supported gRPC and Protobuf. */
const boms: Readonly<Record<string, readonly string[]>> = {
  plain: [],
  managed: ["io.grpc:grpc-bom:1.64.0", "com.google.protobuf:protobuf-bom:3.25.9"],
};

/** With this option of JAVA.md, the JVM warns about none of the client's libraries. */
const nativeAccess = "--enable-native-access=ALL-UNNAMED";

const server = join(root, "dist", "src", "cli", "main.js");
const replica = join(replicaFolder, "Replica.java");
const partitions = join(root, "examples", "partitions", "Partitions.java");
const periodicJob = join(root, "examples", "periodic-job", "Job.java");
const benchmarkFolder = join(root, "bench", "libraries", "java");

function stdoutOf({ code, output, stdout }: RunResult): string {
  assert.equal(code, 0, withErrorsFirst(output));
  return stdout;
}

/** The summary of CI has only the first lines of a failure. Maven names the failed tests after "Results:". */
function withErrorsFirst(output: string): string {
  const end = output.slice(Math.max(0, output.lastIndexOf("[INFO] Results:")));
  return [...(end.match(/\[ERROR\] +\S.*/g) ?? []), output].join("\n");
}

export async function buildJavaDriver(): Promise<Toolchain> {
  const { folder, reason } = await buildJava();
  if (folder === null) return { command: null, reason };
  const [client, own] = [join(folder, "client"), emptyBuildFolder("java-driver")];
  const [jar, archive] = [join(own, "driver.jar"), join(own, "classes.jsa")];
  const contents = ["-C", "classes", ".", "-C", "test-classes", "lockmgr/driver"];
  stdoutOf(await run("jar", ["--create", "--file", jar, ...contents], { cwd: join(client, "target") }));
  // The JVM would write its warnings between the responses.
  const flags = [...quickStart, "-Xlog:disable", "-cp", [jar, dependenciesOf(client)].join(delimiter)];
  const commandWith = (flag: string) => ["java", flag, ...flags, "lockmgr.driver.Driver"];
  await rehearse(commandWith(`-XX:ArchiveClassesAtExit=${archive}`));
  return { command: commandWith(`-XX:SharedArchiveFile=${archive}`), reason: "" };
}

/** Lets a driver load the usual classes and end. With their archive, later ones start in half the time. */
const rehearse = (command: readonly string[]): Promise<void> =>
  withCluster({ size: 1 }, async ({ sites }) => {
    let onEnd: (error: Error) => void;
    const ended = new Promise<Error>((resolve) => {
      onEnd = resolve;
    });
    const driver = startDriver(command, (error) => onEnd(error));
    const failed = ended.then((error) => ({ error: "INTERNAL", message: `${error}\n${driver.stderr()}` }) as const);
    const commands: readonly Command[] = [
      { op: "connect", endpoints: `localhost:${at(sites, 0).grpcPort}`, ...patient },
      { op: "lock", names: ["a"] },
      { op: "check", name: "a" },
      { op: "unlock", lock: 2 },
      { op: "close" },
    ];
    try {
      for (const one of commands) await expect(Promise.race([driver.send(one).response, failed]));
    } finally {
      driver.signal("SIGTERM");
      await ended;
    }
  });

const readPage = () => readFileSync(join(root, "docs", "use", "JAVA.md"), "utf8");

/** By default, Surefire looks only into classes with certain names. */
const allTests = ["surefire:test", "-Dsurefire.includes=**/*.java"];

/** `buildJava` has compiled the modules, and fails after any warning. */
export const javaLinters = {
  "all modules, the examples and the benchmark pass the linters": lint,
  "the examples and the benchmark compile without warnings": async () => {
    const args = [
      "-Xlint:all,-path,-try",
      "-Werror",
      replica,
      periodicJob,
      partitions,
      join(benchmarkFolder, "Pairs.java"),
    ];
    await javac(await pairsClasspath(javaFolder), temporaryDirectory(), args);
  },
};

export const javaChecks = {
  "all modules pass their tests": async (endpoint: string) => {
    const env = { LOCKMGR_TEST_ENDPOINT: endpoint, LOCKMGR_SERVER: server };
    // This goal compiles nothing, so other parts can run the classes at the same time.
    assertTested(await maven([...allTests, repositoryOption], { env }));
  },
  [replicaRule]: (endpoint: string) =>
    checkReplica(["java", ...quickStart, "-cp", clientClasspath(), replica], endpoint),
};

export const javaPageChecks = {
  "docs/use/JAVA.md shows the command that has installed the modules": async () =>
    assert.ok(readPage().includes(`\n$ mvn ${installArguments.join(" ")}\n`)),
  "the programs of Java's pages, also the released ones, do what they say, also with other gRPC and Protobuf": (
    endpoint: string,
  ) => withExamples(pages, endpoint, runExamples),
  "the example for metrics in docs/use/JAVA.md compiles": async () => {
    const example = blocksOf(readPage()).find(({ language }) => language === "java metrics");
    const cwd = temporaryDirectory();
    writeFileSync(join(cwd, "Clients.java"), example?.text ?? assert.fail("no metrics are shown"));
    await javac(clientClasspath(), cwd, [join(cwd, "Clients.java")]);
  },
  "the test of docs/use/TESTING.md passes in a new project, in several JVMs at once": runKitExample,
};

export function clientClasspath(): string {
  const client = join(javaFolder, "client");
  return [join(client, "target", "classes"), dependenciesOf(client)].join(delimiter);
}

/** One project has all others as its modules, because loading the linters costs more than running them. */
async function lint(): Promise<void> {
  const cwd = emptyBuildFolder("java-lint");
  cpSync(replica, join(cwd, "src/test/java/Replica.java"));
  cpSync(partitions, join(cwd, "src/test/java/Partitions.java"));
  cpSync(periodicJob, join(cwd, "src/test/java/Job.java"));
  cpSync(join(root, "test/interop/spring/shop"), join(cwd, "src/test/java/shop"), { recursive: true });
  cpSync(join(javaFolder, "checkstyle.xml"), join(cwd, "checkstyle.xml"));
  const path = `<relativePath>${relative(cwd, javaFolder)}</relativePath>`;
  const parent = `<parent>${coordinatesOf("lockmgr:lockmgr-parent:[0,1000)")}${path}</parent>`;
  const modules = [javaFolder, benchmarkFolder].map((folder) => relative(cwd, folder));
  writeFileSync(join(cwd, "pom.xml"), pomOf("all", parent + modulesOf(modules)));
  stdoutOf(await maven(["-Plint", "spotless:check", "checkstyle:check"], { cwd }));
}

function assertTested(result: RunResult): void {
  const sums = [...stdoutOf(result).matchAll(/Tests run: (\d+), Failures: 0, Errors: 0, Skipped: (\d+)$/gm)];
  assert.ok(
    sums.some(([, all, skipped]) => Number(all) > Number(skipped)),
    `no test has run\n${result.output}`,
  );
  const hasSkipped = sums.some(([, , skipped]) => skipped !== "0");
  throwIfSkipped(hasSkipped, result.output, "Linux", "OpenSSL 3");
}

/** This example needs a library, so reactor.ts runs it. */
export const usesReactor = ({ text }: Block): boolean => text.includes("\nimport reactor.");

const pages = {
  paths: ["docs/use/JAVA.md"],
  further: "examples/java-patterns/README.md",
  released: "docs/use/JAVA-REFERENCE.md",
  readme: "clients/java/README.md",
  examplesIn: (page: string) =>
    blocksOf(page).filter((block) => ["java", "java fragment"].includes(block.language) && !usesReactor(block)),
};

/** Makes new projects with the dependency of the page. */
async function runExamples(examples: readonly Placed<Block>[]): Promise<void> {
  const blocks = blocksOf(readPage());
  const dependency = blocks.find(({ language }) => language === "xml")?.text ?? assert.fail("no dependency is shown");
  const cwd = temporaryDirectory();
  for (const [name, imported] of Object.entries(boms)) {
    mkdirSync(join(cwd, name));
    const managed = `<dependencyManagement><dependencies>${imported.map(bomOf).join("")}</dependencies></dependencyManagement>`;
    writeFileSync(join(cwd, name, "pom.xml"), pomOf(name, `${managed}<dependencies>${dependency}</dependencies>`));
  }
  writeFileSync(join(cwd, "pom.xml"), pomOf("all", modulesOf(Object.keys(boms))));
  stdoutOf(await maven([...classpathGoal, repositoryOption], { cwd }));

  const programs = examples.map(({ language, line, text, version, endpoint }) => {
    const { name, source } = programOf(text, line, endpoint);
    // Two versions of an example have the same name.
    const own = `of_${version}`;
    const file = join(cwd, own, `${name}.java`);
    return { name: `${own}.${name}`, file, source: `package ${own}; ${source}`, text, runs: language === "java" };
  });
  for (const { file, source } of programs) {
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, source);
  }
  const runner = join(cwd, "Runner.java");
  writeFileSync(runner, runnerSource);
  const classpath = (project: string) => [cwd, dependenciesOf(join(cwd, project))].join(delimiter);
  await javac(classpath("plain"), cwd, [runner, ...programs.map(({ file }) => file)]);
  const runnable = programs.filter(({ runs }) => runs);
  for (const [project, chosen] of Object.entries({ plain: runnable, managed: [at(runnable, 0)] })) {
    const args = [...quickStart, nativeAccess, "-cp", classpath(project), "Runner", ...chosen.map(({ name }) => name)];
    const result = await run("java", args, { cwd });
    const outputs = stdoutOf(result).split("\f");
    if (project === "plain") assert.doesNotMatch(result.output, /^WARNING: .*(Unsafe|restricted method|gencode)/im);
    for (const [index, { name, text }] of chosen.entries()) {
      const printed = at(outputs, index + 1);
      assert.ok(isShown(printed, printsOf(text)), `${name}: expected\n${printsOf(text)}\nprinted\n${printed}`);
    }
  }
}

/** Runs programs in one JVM, each after a form feed. A thread that one of them leaves behind keeps it from ending. */
const runnerSource = `public class Runner {
  public static void main(String[] names) throws Exception {
    for (var name : names) {
      System.out.print("\\f");
      Class.forName(name).getMethod("main", String[].class).invoke(null, (Object) new String[0]);
    }
  }
}`;

/** The project has the artifact that the page names, and finds the server in its node_modules. */
async function runKitExample(): Promise<void> {
  const page = readFileSync(join(root, "docs", "use", "TESTING.md"), "utf8");
  const example = blocksOf(page).find(({ language }) => language === "java") ?? assert.fail("no test is shown");
  const kit = /`(lockmgr:lockmgr-junit:[^`]+)`/.exec(page)?.[1] ?? assert.fail("no artifact is named");
  const cwd = temporaryDirectory();
  const imports = `import java.time.Duration; import lockmgr.junit.LockmgrExtension; import org.junit.jupiter.api.Test;
    import org.junit.jupiter.api.extension.RegisterExtension; import static org.junit.jupiter.api.Assertions.*;`;
  const jvms = ["first", "second"];
  for (const name of jvms) {
    const folder = join(cwd, "src", "test", "java", name);
    mkdirSync(folder, { recursive: true });
    const file = join(folder, `${/class (\w+)/.exec(example.text)?.[1]}.java`);
    writeFileSync(file, `package ${name}; ${imports} ${example.text}`);
  }
  mkdirSync(join(cwd, "node_modules", ".bin"), { recursive: true });
  symlinkSync(server, join(cwd, "node_modules", ".bin", "lockmgr"));
  // The versions of JUnit and of the plugins are those that are downloaded already.
  const parent = readFileSync(join(javaFolder, "pom.xml"), "utf8");
  const junit = `org.junit.jupiter:junit-jupiter:${/<junit.version>(.*)</.exec(parent)?.[1]}`;
  const dependencies = [kit, junit].map((each) => `<dependency>${coordinatesOf(each)}<scope>test</scope></dependency>`);
  const build = /<build>.*?<\/build>/s.exec(parent)?.[0];
  writeFileSync(join(cwd, "pom.xml"), pomOf("app", `<dependencies>${dependencies.join("")}</dependencies>${build}`));
  const options = ["-Dmaven.compiler.release=25", `-DforkCount=${jvms.length}`];
  const printed = stdoutOf(await maven(["test", ...options, repositoryOption], { cwd }));
  assert.match(printed, new RegExp(`Tests run: ${jvms.length}, Failures: 0, Errors: 0, Skipped: 0$`, "m"));
}

const modulesOf = (folders: readonly string[]) =>
  `<packaging>pom</packaging><modules>${folders.map((folder) => `<module>${folder}</module>`).join("")}</modules>`;

const bomOf = (bom: string) => `<dependency>${coordinatesOf(bom)}<type>pom</type><scope>import</scope></dependency>`;

/** A block is a whole program, or statements that use a `client`. */
function programOf(text: string, line: number, endpoint: string): { name: string; source: string } {
  const own = /^public (?:final )?class (\w+)/m.exec(text)?.[1];
  if (own !== undefined) return { name: own, source: text };
  const imports = /^import .*$/gm;
  const packages = ["lockmgr", "java.nio.file", "java.time", "java.util", "java.util.concurrent"];
  const source = `${packages.map((name) => `import ${name}.*;`).join(" ")} ${text.match(imports)?.join(" ") ?? ""}
    public class Line${line} {
      public static void main(String[] args) throws Exception {
        try (var client = LockClient.builder("${endpoint}").connectTimeout(Duration.ofMillis(${patient.connectTimeoutMs})).connect()) {
          ${text.replace(imports, "")}
        }
      }
    }`;
  return { name: `Line${line}`, source };
}
