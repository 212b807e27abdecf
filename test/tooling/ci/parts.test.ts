// The table of `.ci/run`, against the files of this checkout.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { suite } from "uvu";
import {
  affectedBy,
  type Files,
  fingerprintOf,
  partsThatRun,
  readFiles,
  strayTests,
} from "../../../tools/ci/inputs.ts";
import { type Part, parts } from "../../../tools/ci/parts.ts";
import { has, needing } from "../../support/needs.ts";
import { root } from "../../support/run.ts";

const plain = suite("ci/parts");
const test = needing("a git checkout", plain);

const files: Files = has("a git checkout") ? readFiles(root) : new Map();
const remembered = parts.filter(({ when }) => when === "changed");
const all = remembered.map(({ name }) => name);
const before = remembered.map((part) => fingerprintOf(part, parts, files));

const withFile = (path: string): Files =>
  new Map(files).set(path, { digest: "changed", imports: files.get(path)?.imports ?? [] });
const runsAfter = (changed: Files): string[] =>
  remembered.filter((part, index) => fingerprintOf(part, parts, changed) !== before[index]).map(({ name }) => name);

for (const [index, part] of remembered.entries()) {
  test(`${part.name} runs after a change of each of its inputs`, () => {
    for (const pattern of new Set([...part.tests, ...part.inputs])) {
      const isMatch = (path: string) => path === pattern || (path.startsWith(pattern) && !path.endsWith(".md"));
      const path = pattern === "*.md" ? "README.md" : [...files.keys()].find(isMatch);
      assert.ok(path !== undefined, `no file matches ${pattern}`);
      assert.notEqual(fingerprintOf(part, parts, withFile(path)), before[index], path);
    }
  });
}

const effects: Readonly<Record<string, readonly string[]>> = {
  "clients/go/lock.go": [
    "go",
    "go-lint",
    "go-protocol",
    "go-networks",
    "go-pages",
    "go-released",
    "versions",
    "together",
    "drills",
    "periodic-job",
    "partitions",
  ],
  "docs/use/PYTHON.md": ["python-pages", "versions", "docs", "fencing-programs"],
  "docs/use/PIPELINES.md": ["versions", "docs", "pipeline-programs"],
  "src/actors/raft/leader.ts": all.filter((name) => !/^(python|go|java|spring)|protocol|tooling|programs/.test(name)),
  "src/transport/api/new.ts": all.filter((name) => !/protocol|tooling|lint|programs/.test(name)),
  "test/cli/terminal.ts": ["cli"],
  ".github/dependabot.yml": [],
  "package-lock.json": all,
  "src/unknown/new.ts": all,
  "clients/unknown/main.rs": all,
};

for (const [path, expected] of Object.entries(effects)) {
  test(`a change of ${path} runs ${expected === all ? "every part" : `${expected.length} parts`}`, () => {
    assert.deepEqual(runsAfter(withFile(path)).sort(), [...expected].sort());
    const affected = affectedBy([path], parts, files).filter(({ when }) => when !== "always");
    assert.deepEqual(affected.map(({ name }) => name).sort(), [...expected].sort());
  });
}

test("a part runs if an input is removed, or if test code that it imports from another part changes", () => {
  const without = new Map(files);
  without.delete("helm/lockmgr/values.yaml");
  assert.ok(runsAfter(without).includes("charts"));
  assert.ok(runsAfter(withFile("test/docs/page.ts")).includes("go-pages"));
});

/** These run programs that other parts run too, with a real Prometheus or in a container. */
const repeaters = ["test/deploy/runbook/ordinary-day.nightly.test.ts", "test/deploy/on-engine.ts"];

test("a change of a page runs each slow test that reads it, also one of the nightly tier", () => {
  for (const path of files.keys()) {
    if (!/^test\/(?!released|tooling|interop\/site).*\.ts$/.test(path) || repeaters.includes(path)) continue;
    // Quick tests always run.
    if (/(?<!\.(medium|long|nightly))\.test\.ts$/.test(path)) continue;
    const code = readFileSync(join(root, path), "utf8");
    const isRun = ({ commands }: Part) => !path.includes(".nightly.") || commands.some((each) => each.includes(path));
    const named = code.matchAll(/\broot, "([\w/-]+\.md)"|\bexample\("([A-Z-]+)"/g);
    const pages = new Set(named.map(([, page, guide]) => page ?? `docs/use/${guide}.md`));
    const readers = pages.size === 0 ? [] : affectedBy([path], parts, files).filter(isRun);
    for (const page of pages) {
      const isInput = readers.some(({ inputs }) => inputs.includes(page) || inputs.includes("*.md"));
      assert.ok(isInput, `${path} reads ${page}`);
    }
  }
  const commands = affectedBy(["docs/use/FENCING.md"], parts, files).flatMap((part) => part.commands);
  assert.ok(commands.includes("npm run interop -- fencing all"));
});

test("every test file belongs to a part", () => assert.deepEqual(strayTests(parts, files), []));

test("no medium or long test file runs in two parts", () => {
  for (const path of files.keys()) {
    if (/\.(medium|long)\.test\.ts$/.test(path)) assert.equal(partsThatRun(path, parts).length, 1, path);
  }
});

test("the required tier has every linter, the released data and all clients, and uses only the toolchains", () => {
  const tier = parts.filter(({ isRequired }) => isRequired);
  for (const name of ["test", "lint", "types", "python-lint", "go-lint", "java-lint", "released-data", "together"]) {
    assert.ok(
      tier.some((part) => part.name === name),
      name,
    );
  }
  assert.deepEqual(new Set(tier.flatMap(({ tools }) => tools)), new Set(["python", "go", "java"]));
});

test("a test file that no part runs is found", () => {
  for (const path of ["test/new/a.test.ts", "test/interop/clients/a.long.test.ts", "src/a.test.ts", "a/b_test.go"]) {
    assert.deepEqual(strayTests(parts, withFile(path)), [path]);
  }
  assert.deepEqual(strayTests(parts, withFile("test/cli/new/a.long.test.ts")), []);
});

test("a test in Python, Go or Java is stray unless it is where the runner of its language looks", () => {
  const isStray = {
    "clients/python/tests/test_new.py": false,
    "clients/python/tests/new_test.py": true,
    "clients/python/tests/runtimes/test_new.py": true,
    "packages/wheel/test_new.py": true,
    "packages/wheel/test_installed_too.py": true,
    "clients/go/guards/new_test.go": false,
    "clients/go/_new_test.go": true,
    "clients/go/guards/testdata/new_test.go": true,
    "examples/fenced-write/new_test.go": true,
    "clients/java/client/src/test/java/lockmgr/NewTest.java": false,
    "test/interop/spring/NewTest.java": true,
    "clients/java/client/src/it/java/NewIT.java": true,
  };
  for (const [path, is] of Object.entries(isStray))
    assert.deepEqual(strayTests(parts, withFile(path)), is ? [path] : []);
});

plain.run();
