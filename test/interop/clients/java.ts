// Builds the driver of the Java client, and checks what only concerns the Java modules.

import assert from "node:assert/strict";
import { cpSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { basename, delimiter, dirname, join } from "node:path";
import { pairsClasspath } from "../../../bench/libraries/languages.ts";
import { type Block, blocksOf, isShown, printsOf } from "../../docs/page.ts";
import { type Placed, withExamples } from "../../released/programs/pages.ts";
import { emptyBuildFolder } from "../../support/cache.ts";
import { at, withCluster } from "../../support/nodes/cluster.ts";
import { temporaryDirectory } from "../../support/nodes/node-process.ts";
import { type RunResult, root, run } from "../../support/run.ts";
import type { Toolchain } from "../../support/toolchains.ts";
import { type Command, startDriver } from "./driver.ts";
import {
  buildJava,
  classpathGoal,
  dependenciesOf,
  findJdk21,
  installArguments,
  javaFolder,
  maven,
  quickStart,
  repositoryOption,
} from "./java-build.ts";
import { checkReplica, replicaFolder, replicaRule } from "./replica.ts";
import { expect, patient } from "./scenario.ts";

/** The BOMs that an application may import: none, and the oldest gRPC with the next major version of Protobuf. */
const boms: Readonly<Record<string, readonly string[]>> = {
  plain: [],
  managed: ["io.grpc:grpc-bom:1.64.0", "com.google.protobuf:protobuf-bom:4.36.2"],
};

const server = join(root, "dist", "src", "cli", "main.js");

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

export const javaChecks = {
  "all modules pass their tests and linters": async (endpoint: string) => {
    const env = { LOCKMGR_TEST_ENDPOINT: endpoint, LOCKMGR_SERVER: server };
    // These goals compile nothing, so other parts can run the classes at the same time.
    assertTested(await maven([...lintGoals, "surefire:test", repositoryOption], { env }));
  },
  "the example of a replica compiles without warnings, and passes the linters": async () => {
    const cwd = temporaryDirectory();
    cpSync(javaFolder, cwd, { recursive: true, filter: (path) => !["target", "src"].includes(basename(path)) });
    cpSync(join(replicaFolder, "Replica.java"), join(cwd, "src/test/java/Replica.java"));
    await lintProgram(clientClasspath(), "src/test/java/Replica.java", cwd);
  },
  "the program of the benchmark compiles without warnings, and passes the linters": async () => {
    await lintProgram(await pairsClasspath(javaFolder), "Pairs.java", join(root, "bench", "libraries", "java"));
  },
  [replicaRule]: (endpoint: string) =>
    checkReplica(["java", ...quickStart, "-cp", clientClasspath(), join(replicaFolder, "Replica.java")], endpoint),
  "the tests for virtual threads pass on a JDK that has them": testVirtualThreads,
};

export const javaPageChecks = {
  "docs/use/JAVA.md shows the command that has installed the modules": async () =>
    assert.ok(readPage().includes(`\n$ mvn ${installArguments.join(" ")}\n`)),
  "the programs of docs/use/JAVA.md, also the released ones, do what it says, also with other gRPC and Protobuf": (
    endpoint: string,
  ) => withExamples(pages, endpoint, runExamples),
  "the test of docs/use/TESTING.md passes in a new project, in several JVMs at once": runKitExample,
};

const lintGoals = ["-Plint", "spotless:check", "checkstyle:check"];

function clientClasspath(): string {
  const client = join(javaFolder, "client");
  return [join(client, "target", "classes"), dependenciesOf(client)].join(delimiter);
}

/** `cwd` has the POM with the linters. */
async function lintProgram(classpath: string, file: string, cwd: string): Promise<void> {
  const flags = [...quickStart.map((flag) => `-J${flag}`), "-Xlint:all,-path,-try", "-Werror", "-proc:none"];
  stdoutOf(await run("javac", [...flags, "-cp", classpath, "-d", temporaryDirectory(), file], { cwd }));
  stdoutOf(await maven([...lintGoals, "--non-recursive"], { cwd }));
}

/** Returns the number of skipped tests. */
function assertTested(result: RunResult): number {
  const sums = [...stdoutOf(result).matchAll(/Tests run: (\d+), Failures: 0, Errors: 0, Skipped: (\d+)$/gm)];
  assert.ok(
    sums.some(([, all, skipped]) => Number(all) > Number(skipped)),
    `no test has run\n${result.output}`,
  );
  return sums.reduce((sum, [, , skipped]) => sum + Number(skipped), 0);
}

async function testVirtualThreads(endpoint: string): Promise<void> {
  const jdk = await findJdk21();
  if (jdk.folder === null) return console.log(`NOT TESTED: virtual threads in the Java client: ${jdk.reason}`);
  const args = [
    "surefire:test",
    "-Dgroups=virtual-threads",
    `-Djvm=${join(jdk.folder, "bin", "java")}`,
    repositoryOption,
  ];
  assert.equal(assertTested(await maven(args, { env: { LOCKMGR_TEST_ENDPOINT: endpoint } })), 0);
}

const pages = {
  paths: ["docs/use/JAVA.md"],
  readme: "clients/java/README.md",
  older: { "9e4d005c": [] },
  examplesIn: (page: string) => blocksOf(page).filter(({ language }) => ["java", "java fragment"].includes(language)),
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
  const modules = Object.keys(boms).map((name) => `<module>${name}</module>`);
  writeFileSync(join(cwd, "pom.xml"), pomOf("all", `<packaging>pom</packaging><modules>${modules.join("")}</modules>`));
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
  const files = programs.map(({ file }) => file);
  const classpath = (project: string) => ["-cp", [".", dependenciesOf(join(cwd, project))].join(delimiter)];
  stdoutOf(await run("javac", ["-encoding", "UTF-8", ...classpath("plain"), ...files], { cwd }));
  const runnable = programs.filter(({ runs }) => runs);
  const runs = [
    ...runnable.map((program) => ({ ...program, project: "plain" })),
    { ...at(runnable, 0), project: "managed" },
  ];
  for (const { name, text, project } of runs) {
    const printed = stdoutOf(await run("java", [...quickStart, ...classpath(project), name], { cwd }));
    assert.ok(isShown(printed, printsOf(text)), `${name}: expected\n${printsOf(text)}\nprinted\n${printed}`);
  }
}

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
  const options = ["-Dmaven.compiler.release=17", `-DforkCount=${jvms.length}`, `-DargLine=${quickStart.join(" ")}`];
  const printed = stdoutOf(await maven(["test", ...options, repositoryOption], { cwd }));
  assert.match(printed, new RegExp(`Tests run: ${jvms.length}, Failures: 0, Errors: 0, Skipped: 0$`, "m"));
}

const pomOf = (name: string, content: string) =>
  `<project><modelVersion>4.0.0</modelVersion>${coordinatesOf(`example:${name}:1`)}${content}</project>`;

const bomOf = (bom: string) => `<dependency>${coordinatesOf(bom)}<type>pom</type><scope>import</scope></dependency>`;

function coordinatesOf(text: string): string {
  const [group, artifact, version] = text.split(":");
  return `<groupId>${group}</groupId><artifactId>${artifact}</artifactId><version>${version}</version>`;
}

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
