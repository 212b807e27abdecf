// Runs JUnit tests that a release has compiled, with today's client and the libraries for Spring.

import assert from "node:assert/strict";
import { delimiter } from "node:path";
import { quickStart } from "../../interop/clients/java-build.ts";
import { releasedTestsClasspath } from "../../interop/spring/main.ts";
import { patienceMs } from "../../support/patience.ts";
import { run } from "../../support/run.ts";

/** After `buildJava`. `selection` has options of JUnit's console launcher. */
export async function runJunit(
  classes: readonly string[],
  selection: readonly string[],
  endpoint: string,
): Promise<void> {
  const classpath = [...classes, await releasedTestsClasspath()].join(delimiter);
  const launcher = ["org.junit.platform.console.ConsoleLauncher", "execute", "--fail-if-no-tests", "--disable-banner"];
  const { code, output } = await run("java", [...quickStart, "-cp", classpath, ...launcher, ...selection], {
    env: { LOCKMGR_TEST_ENDPOINT: endpoint },
    withinMs: 4 * patienceMs,
  });
  assert.equal(code, 0, output);
  assert.doesNotMatch(output, /[1-9]\d* (tests|containers) (skipped|aborted)/);
}
