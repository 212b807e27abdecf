// The SDK: its exports with `import` and `require`, its types, a test double of each type, and the results of a program
// that uses every method. That program also runs with the released SDK against today's node.

import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import * as assert from "uvu/assert";
import { temporaryDirectory } from "../../support/nodes/node-process.ts";
import { suite } from "../../support/suite.ts";
import { differences, missing, released, runNode, today, withNode } from "./builds.ts";
import { kitTestOf, todaysServer } from "./kits.ts";

const test = suite("released/programs/sdk");

/** The entries of the package, and the file in which the release declares their names. */
const entries = { "": "index.d.ts", "/guards": "guards/index.d.cts", "/testing": "testing/index.d.cts" };
type Entry = keyof typeof entries;
const allEntries = Object.keys(entries) as Entry[];

/** A project that has today's package as `lockmgr`, and that of the last release as `released`. */
function newProject(): string {
  const project = temporaryDirectory();
  const modules = join(project, "node_modules");
  mkdirSync(join(modules, "released"), { recursive: true });
  // The compiler takes two packages of one name and version for the same package.
  const manifest = { ...JSON.parse(readFileSync(join(released, "package.json"), "utf8")), name: "released" };
  writeFileSync(join(modules, "released/package.json"), JSON.stringify(manifest));
  symlinkSync(join(released, "dist"), join(modules, "released/dist"));
  symlinkSync(today, join(modules, "lockmgr"));
  symlinkSync(join(today, "node_modules/@types"), join(modules, "@types"));
  return project;
}

/** Checks of all names that an entry of the release exports. They compile only if today's types are compatible. */
function typeChecks(entry: Entry): string {
  const file = join(released, "dist/src/client", entries[entry]);
  const declarations = readFileSync(file, "utf8");
  const types = [...declarations.matchAll(/^export (type )?\{(.*?)\}/gms)].flatMap(([, areTypes, list = ""]) =>
    list.split(",").flatMap((name) => (areTypes || /^\s*type /.test(name) ? (/(\w+)\s*$/.exec(name)?.[1] ?? []) : [])),
  );
  types.push(...(declarations.match(/(?<=^export interface )\w+/gm) ?? []));
  assert.ok(types.length > (entry === "" ? 10 : 0), declarations);
  const helpers = JSON.stringify(fileURLToPath(new URL("./sdk-types.js", import.meta.url)));
  const doubleOf = (name: string) => `export const doubleOf${name} = (double: Old.${name}): New.${name} => double;`;
  return [
    `import type { Lost, Narrowed, None } from ${helpers} with { "resolution-mode": "import" };`,
    `import * as Old from "released${entry}";`,
    `import * as New from "lockmgr${entry}";`,
    ...[["typeof Old", "typeof New"], ...types.map((name) => [`Old.${name}`, `New.${name}`])].map(
      ([old, now], index) =>
        `export type Check${index} = [None<Lost<${old}, ${now}>>, None<Narrowed<${old}, ${now}>>];`,
    ),
    // A test double has exactly the members of the released type.
    ...types.map(doubleOf),
    // The checks can fail.
    "// @ts-expect-error",
    "export type Control = None<Lost<typeof Old & { lost: 1 }, typeof New>>;",
    // Results may gain fields, but no other values.
    "export const values: typeof Old = New;",
  ].join("\n");
}

test(`import and require give everything that the last release exported`, async () => {
  const program = join(newProject(), "exports.cjs");
  writeFileSync(
    program,
    `const list = (how, module) => Object.keys(module).map((name) => console.log(how, name, typeof module[name]));
      for (const entry of ${JSON.stringify(allEntries)}) {
        list("require" + entry, require(process.argv[2] + entry));
        import(process.argv[2] + entry).then((module) => list("import" + entry, module));
      }
      require(process.argv[2] + "/package.json");`,
  );
  const exportsOf = async (specifier: string): Promise<string[]> => {
    const { code, stdout, stderr } = await runNode([program, specifier]);
    assert.is(code, 0, stderr);
    return stdout.trim().split("\n");
  };
  assert.equal(missing(await exportsOf("released"), await exportsOf("lockmgr")), []);
});

test(`what compiled against the last release still compiles, as an ES module and as CommonJS`, async () => {
  const project = newProject();
  for (const extension of ["mts", "cts"]) {
    for (const entry of allEntries) writeFileSync(join(project, `${entry || "sdk"}.${extension}`), typeChecks(entry));
  }
  // The upgrade step in the changelog: a double of Client implements two more methods.
  const step = `import type { Client as Today } from "lockmgr";
    declare module ${JSON.stringify(join(released, "dist/src/client/api/interface.js"))} {
      interface Client extends Pick<Today, "runAsLeader" | "sharePartitions"> {}
    }`;
  writeFileSync(join(project, "step.mts"), step);
  const compilerOptions = {
    module: "nodenext",
    lib: ["ES2023"],
    types: ["node"],
    strict: true,
    exactOptionalPropertyTypes: true,
    noEmit: true,
  };
  writeFileSync(join(project, "tsconfig.json"), JSON.stringify({ compilerOptions }));
  const { code, stdout, stderr } = await runNode([join(today, "node_modules/typescript/bin/tsc"), "-p", project]);
  assert.is(code, 0, stdout + stderr);
});

const program = fileURLToPath(new URL("./sdk-program.js", import.meta.url));

const resultsOf = (build: string, nodeBuild: string): Promise<unknown> =>
  withNode(nodeBuild, async ({ site }) => {
    const { code, stdout, stderr } = await runNode([program, build, site.grpc]);
    assert.is(code, 0, stderr);
    return JSON.parse(stdout);
  });

const ofToday = await resultsOf(today, today);

const expected = await resultsOf(released, released);

test(`a program for the last release gets the same results and errors`, async () => {
  assert.equal(differences(expected, ofToday), []);
});

test(`the SDK of the last release works with today's node`, async () => {
  assert.equal(differences(expected, await resultsOf(released, today)), []);
});

test(`a test for the last release passes with its own kit and with today's`, async () => {
  const file = join(newProject(), "page.mjs");
  for (const kit of ["released/testing", "lockmgr/testing"]) {
    writeFileSync(file, kitTestOf("js fragment").replace("lockmgr/testing", kit));
    const { stdout, stderr } = await runNode(["--test-reporter=tap", file], todaysServer);
    assert.match(stdout, "# pass 1\n# fail 0", stdout + stderr);
  }
});

test.run();
