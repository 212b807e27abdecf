// The SDK: its exports with `import` and `require`, its types, a test double of each type, and the results of a program
// that uses every method. That program also runs with the released SDK against today's node.

import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import * as assert from "uvu/assert";
import { temporaryDirectory } from "../../support/nodes/node-process.ts";
import { suite } from "../../support/suite.ts";
import { b606a57, differences, missing, released, runNode, today, withNode } from "./builds.ts";
import { hasKits, kitTestOf, todaysServer } from "./kits.ts";

const test = suite("released/programs/sdk");

const releases = { ...released, ...(b606a57 && { b606a57 }) };

/** The entries of the package, and the file in which each release declares their names. */
const entries = { "": "index.d.ts", "/guards": "guards/index.d.cts", "/testing": "testing/index.d.cts" };
type Entry = keyof typeof entries;
const entriesOf = (release: string): Entry[] =>
  (Object.keys(entries) as Entry[]).filter((entry) => entry !== "/testing" || hasKits(release));

/** A project that has today's package as `lockmgr`, and that of a release as `released`. */
function newProject(release: string): string {
  const project = temporaryDirectory();
  const modules = join(project, "node_modules");
  mkdirSync(join(modules, "released"), { recursive: true });
  // The compiler takes two packages of one name and version for the same package.
  const manifest = { ...JSON.parse(readFileSync(join(release, "package.json"), "utf8")), name: "released" };
  writeFileSync(join(modules, "released/package.json"), JSON.stringify(manifest));
  symlinkSync(join(release, "dist"), join(modules, "released/dist"));
  symlinkSync(today, join(modules, "lockmgr"));
  symlinkSync(join(today, "node_modules/@types"), join(modules, "@types"));
  return project;
}

/** Checks of all names that an entry of the release exports. They compile only if today's types are compatible. */
function typeChecks(release: string, entry: Entry): string {
  const declarations = readFileSync(join(release, "dist/src/client", entries[entry]), "utf8");
  const types = [...declarations.matchAll(/^export (type )?\{(.*?)\}/gms)].flatMap(([, areTypes, list = ""]) =>
    list.split(",").flatMap((name) => (areTypes || /^\s*type /.test(name) ? (/(\w+)\s*$/.exec(name)?.[1] ?? []) : [])),
  );
  types.push(...(declarations.match(/(?<=^export interface )\w+/gm) ?? []));
  assert.ok(types.length > (entry === "/testing" ? 0 : 10), declarations);
  const helpers = JSON.stringify(fileURLToPath(new URL("./sdk-types.js", import.meta.url)));
  const hasRuleOfDoubles = release !== b606a57 && release !== released["9e4d005c"];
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
    ...(hasRuleOfDoubles ? types.map(doubleOf) : []),
    // The checks can fail: the other way round, something is lost, and Client has gained two members in a8c864a7.
    ...(entry === "" && !hasRuleOfDoubles
      ? ["export type Control = None<Lost<typeof New, typeof Old>>;", doubleOf("Client")]
      : []
    ).map((line) => `// @ts-expect-error\n${line}`),
    // Results may gain fields, but no other values. Error codes were added after b606a57.
    release !== b606a57 ? "export const values: typeof Old = New;" : "",
  ].join("\n");
}

for (const [name, release] of Object.entries(releases)) {
  test(`import and require give everything that ${name} exported`, async () => {
    const program = join(newProject(release), "exports.cjs");
    writeFileSync(
      program,
      `const list = (how, module) => Object.keys(module).map((name) => console.log(how, name, typeof module[name]));
      for (const entry of ${JSON.stringify(entriesOf(name))}) {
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

  test(`what compiled against ${name} still compiles, as an ES module and as CommonJS`, async () => {
    const project = newProject(release);
    for (const extension of ["mts", "cts"]) {
      for (const entry of entriesOf(name))
        writeFileSync(join(project, `${entry || "sdk"}.${extension}`), typeChecks(release, entry));
    }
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
}

const program = fileURLToPath(new URL("./sdk-program.js", import.meta.url));

const resultsOf = (build: string, nodeBuild: string): Promise<unknown> =>
  withNode(nodeBuild, async ({ site }) => {
    const { code, stdout, stderr } = await runNode([program, build, site.grpc]);
    assert.is(code, 0, stderr);
    return JSON.parse(stdout);
  });

const ofToday = await resultsOf(today, today);

for (const [name, build] of Object.entries(released)) {
  const expected = await resultsOf(build, build);

  test(`a program for ${name} gets the same results and errors`, async () => {
    assert.equal(differences(expected, ofToday), []);
  });

  test(`the SDK of ${name} works with today's node`, async () => {
    assert.equal(differences(expected, await resultsOf(build, today)), []);
  });

  if (!hasKits(name)) continue;
  test(`a test for ${name} passes with its own kit and with today's`, async () => {
    const file = join(newProject(build), "page.mjs");
    for (const kit of ["released/testing", "lockmgr/testing"]) {
      writeFileSync(file, kitTestOf(build, "js fragment").replace("lockmgr/testing", kit));
      const { stdout, stderr } = await runNode(["--test-reporter=tap", file], todaysServer);
      assert.match(stdout, "# pass 1\n# fail 0", stdout + stderr);
    }
  });
}

test.run();
