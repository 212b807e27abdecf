// Builds the driver of the Java client, and checks what only concerns the Java modules.

import assert from "node:assert/strict";
import { cpSync, mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { basename, delimiter, dirname, join, relative } from "node:path";
import { pairsClasspath } from "../../../bench/libraries/languages.ts";
import { type Block, blocksOf, isShown, printsOf } from "../../docs/page.ts";
import { type Placed, withExamples } from "../../released/programs/pages.ts";
import { emptyBuildFolder } from "../../support/cache.ts";
import { at, withCluster } from "../../support/nodes/cluster.ts";
import { temporaryDirectory } from "../../support/nodes/node-process.ts";
import { type RunResult, root, run } from "../../support/run.ts";
import type { Toolchain } from "../../support/toolchains.ts";
import { type Command, startDriver } from "./driver.ts";
import { buildJava, classpathGoal, dependenciesOf, findJdk21, javaFolder, maven, quickStart } from "./java-build.ts";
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

interface Installation {
  readonly checkout: string;
  /** The option of Maven that selects the local repository with the installed modules. */
  readonly repository: string;
}

let installation: Promise<Installation> | null = null;

/** The checks share one installation. */
function installed(endpoint: string): Promise<Installation> {
  installation ??= install(endpoint);
  return installation;
}

const readPage = () => readFileSync(join(root, "docs", "use", "JAVA.md"), "utf8");

export const javaChecks = {
  "all modules compile without warnings, pass their tests and linters, and install": async (endpoint: string) => {
    await installed(endpoint);
  },
  "the program of the benchmark compiles without warnings, and passes the linters": async () => {
    const cwd = join(root, "bench", "libraries", "java");
    const flags = ["-Xlint:all,-path", "-Werror", "-proc:none", "-cp", await pairsClasspath(javaFolder)];
    stdoutOf(await run("javac", [...flags, "-d", temporaryDirectory(), "Pairs.java"], { cwd }));
    stdoutOf(await maven(["-Plint", "spotless:check", "checkstyle:check"], { cwd }));
  },
  [replicaRule]: (endpoint: string) => {
    const client = join(javaFolder, "client");
    const classpath = [join(client, "target", "classes"), dependenciesOf(client)].join(delimiter);
    return checkReplica(["java", ...quickStart, "-cp", classpath, join(replicaFolder, "Replica.java")], endpoint);
  },
  "the tests for virtual threads pass on a JDK that has them": testVirtualThreads,
  "the programs of docs/use/JAVA.md, also the released ones, do what it says, also with other gRPC and Protobuf": (
    endpoint: string,
  ) => withExamples(pages, endpoint, (examples) => runExamples(endpoint, examples)),
  "the test of docs/use/TESTING.md passes in a new project, in several JVMs at once": runKitExample,
};

/** Runs the command of the page with all checks. It uses a copy, because other parts run the classes of the checkout. */
async function install(endpoint: string): Promise<Installation> {
  const checkout = temporaryDirectory();
  for (const folder of [javaFolder, join(root, "proto")]) {
    const filter = (path: string) => basename(path) !== "target";
    cpSync(folder, join(checkout, relative(root, folder)), { recursive: true, filter });
  }
  // Among the tests, the example gets the same linters.
  cpSync(join(replicaFolder, "Replica.java"), join(checkout, "clients/java/client/src/test/java/Replica.java"));
  const repository = `-Dmaven.repo.local=${newRepository()}`;
  const command = /^\$ mvn (.*\binstall\b.*)$/m.exec(readPage())?.[1] ?? assert.fail("the page installs nothing");
  const args = command.split(" ").filter((arg) => !["-DskipTests", "-q"].includes(arg));
  const env = { LOCKMGR_TEST_ENDPOINT: endpoint, LOCKMGR_SERVER: server };
  assertTested(await maven([...args, "-Plint", repository], { cwd: checkout, env }));
  return { checkout, repository };
}

/** A local repository that shares the user's downloads, but keeps the group lockmgr to itself. */
function newRepository(): string {
  const own = temporaryDirectory();
  const shared = /([^:]*)\/io\/grpc\//.exec(dependenciesOf(join(javaFolder, "client")))?.[1] ?? assert.fail("no gRPC");
  for (const group of readdirSync(shared).filter((name) => name !== "lockmgr")) {
    symlinkSync(join(shared, group), join(own, group));
  }
  return own;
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
  const { checkout, repository } = await installed(endpoint);
  const jdk = await findJdk21();
  if (jdk.folder === null) return console.log(`NOT TESTED: virtual threads in the Java client: ${jdk.reason}`);
  const args = ["surefire:test", "-Dgroups=virtual-threads", `-Djvm=${join(jdk.folder, "bin", "java")}`, repository];
  const cwd = join(checkout, relative(root, javaFolder));
  assert.equal(assertTested(await maven(args, { cwd, env: { LOCKMGR_TEST_ENDPOINT: endpoint } })), 0);
}

const pages = {
  paths: ["docs/use/JAVA.md"],
  readme: "clients/java/README.md",
  older: { "9e4d005c": [] },
  examplesIn: (page: string) => blocksOf(page).filter(({ language }) => ["java", "java fragment"].includes(language)),
};

/** Makes new projects with the dependency of the page. */
async function runExamples(endpoint: string, examples: readonly Placed<Block>[]): Promise<void> {
  const { repository } = await installed(endpoint);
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
  stdoutOf(await maven([...classpathGoal, repository], { cwd }));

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
async function runKitExample(endpoint: string): Promise<void> {
  const { checkout, repository } = await installed(endpoint);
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
  const parent = readFileSync(join(checkout, relative(root, javaFolder), "pom.xml"), "utf8");
  const junit = `org.junit.jupiter:junit-jupiter:${/<junit.version>(.*)</.exec(parent)?.[1]}`;
  const dependencies = [kit, junit].map((each) => `<dependency>${coordinatesOf(each)}<scope>test</scope></dependency>`);
  const build = /<build>.*?<\/build>/s.exec(parent)?.[0];
  writeFileSync(join(cwd, "pom.xml"), pomOf("app", `<dependencies>${dependencies.join("")}</dependencies>${build}`));
  const options = ["-Dmaven.compiler.release=17", `-DforkCount=${jvms.length}`, `-DargLine=${quickStart.join(" ")}`];
  const printed = stdoutOf(await maven(["test", ...options, repository], { cwd }));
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
