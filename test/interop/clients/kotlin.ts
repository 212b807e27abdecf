// Compiles and runs the example for Kotlin's coroutines in examples/java-patterns.

import assert from "node:assert/strict";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { delimiter, join } from "node:path";
import { blocksOf, isShown, printsOf } from "../../docs/page.ts";
import { cachedFolder } from "../../support/cache.ts";
import { temporaryDirectory } from "../../support/nodes/node-process.ts";
import { patienceMs } from "../../support/patience.ts";
import { root, run } from "../../support/run.ts";
import { coordinatesOf, dependenciesOf, downloadLibraries, javaFolder, pomOf, quickStart } from "./java-build.ts";

const artifacts = [
  "org.jetbrains.kotlin:kotlin-compiler-embeddable:2.5.0",
  "org.jetbrains.kotlinx:kotlinx-coroutines-core-jvm:1.11.0",
];

const patience = `java.time.Duration.ofMillis(${patienceMs})`;

/** The default times are too short for a busy machine. */
const connectTo = (endpoint: string): string =>
  `LockClient.builder("${endpoint}").ttl(${patience}).connectTimeout(${patience}).connect()`;

/**
 * Runs the example, and then cancels its function where Kotlin drops a result. The only thread of the coroutines is
 * blocked from before the grant until the cancellation. The sleep lets the future complete: a slow client can only let
 * a wrong form pass, and never fail the right one.
 */
const programWith = (endpoint: string): string => `
  import kotlinx.coroutines.*
  import lockmgr.*

  object Check {
    @JvmStatic fun main(args: Array<String>) {
      main()
      val name = "kotlin/cancelled"
      ${connectTo(endpoint)}.use { client ->
        runBlocking {
          val job = launch(start = CoroutineStart.UNDISPATCHED) { client.locked(name) { awaitCancellation() } }
          while (client.check(name).holders().isEmpty()) Thread.sleep(10)
          Thread.sleep(200)
          job.cancelAndJoin()
        }
        for (work in listOf(kotlinx.coroutines.flow.flowOf(1), sequence { yield(1) })) {
          val error = runCatching { client.callWithLock<Any, RuntimeException>(name) { work } }.exceptionOrNull()
          check((error as? LockException)?.code() == LockException.Code.INVALID) { "callWithLock has returned $work" }
        }
        client.acquire(LockRequest.of(name).waitAtMost(${patience}))
      }
    }
  }`;

async function runExample(endpoint: string): Promise<void> {
  const blocks = blocksOf(readFileSync(join(root, "examples/java-patterns/README.md"), "utf8"));
  const { text } = blocks.find(({ language }) => language === "kotlin") ?? assert.fail("the page shows no Kotlin");
  const cwd = temporaryDirectory();
  const example = text.replace('LockClient.connect("localhost:9090")', connectTo(endpoint));
  assert.notEqual(example, text, "the example connects in another way");
  writeFileSync(join(cwd, "Example.kt"), example);
  writeFileSync(join(cwd, "Check.kt"), programWith(endpoint));
  const compiler = await fetchCompiler();
  const client = join(javaFolder, "client");
  const libraries = compiler.split(delimiter).filter((path) => /kotlin-stdlib|kotlinx-coroutines/.test(path));
  const classpath = [".", join(client, "target", "classes"), dependenciesOf(client), ...libraries].join(delimiter);
  const java = async (...args: readonly string[]): Promise<string> => {
    const { code, output, stdout } = await run("java", [...quickStart, ...args], { cwd, withinMs: 5 * patienceMs });
    assert.equal(code, 0, output);
    return stdout;
  };
  const flags = ["-no-stdlib", "-no-reflect", "-Werror", "-jvm-target", "25", "-cp", classpath];
  await java("-cp", compiler, "org.jetbrains.kotlin.cli.jvm.K2JVMCompiler", ...flags, "Example.kt", "Check.kt");
  const printed = await java("-cp", classpath, "Check");
  assert.ok(isShown(printed, printsOf(text)), `expected\n${printsOf(text)}\nprinted\n${printed}`);
}

/** Returns the class path of the compiler, which includes the libraries of the example. */
async function fetchCompiler(): Promise<string> {
  const folder = cachedFolder("kotlin", ...artifacts);
  const dependencies = artifacts.map((each) => `<dependency>${coordinatesOf(each)}</dependency>`).join("");
  await downloadLibraries(folder, pomOf("kotlin", `<dependencies>${dependencies}</dependencies>`));
  const jars = readdirSync(folder).filter((name) => name.endsWith(".jar"));
  return jars.map((name) => join(folder, name)).join(delimiter);
}

export const kotlinChecks = {
  "the Kotlin example of examples/java-patterns does what it says, and a cancellation leaves no lock held": runExample,
};
