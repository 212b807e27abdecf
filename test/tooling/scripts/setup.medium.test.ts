// scripts/setup.ts, with the real compiler, in a project of one file.

import assert from "node:assert/strict";
import { cpSync, readdirSync, readFileSync, symlinkSync, utimesSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { suite } from "uvu";
import { temporaryDirectory } from "../../support/nodes/node-process.ts";
import { root, run } from "../../support/run.ts";

const test = suite("scripts/setup");

test("a changed source is compiled although it is older than the end of the last build", async () => {
  const cwd = temporaryDirectory();
  const write = (path: string, text: string) => writeFileSync(join(cwd, path), text);
  for (const path of ["scripts", "src/check-node.cjs", "package-lock.json"])
    cpSync(join(root, path), join(cwd, path), { recursive: true });
  for (const name of readdirSync(join(cwd, "scripts"))) if (name.startsWith("bundle-")) write(`scripts/${name}`, "");
  symlinkSync(join(root, "node_modules"), join(cwd, "node_modules"));
  const output = { rootDir: "src", outDir: "dist", incremental: true, tsBuildInfoFile: "dist/.tsbuildinfo" };
  write("tsconfig.json", JSON.stringify({ compilerOptions: { ...output, lib: ["es5"], types: [] }, include: ["src"] }));
  write("tsconfig.base.json", "{}");
  write("package.json", JSON.stringify({ ...JSON.parse(readFileSync(join(root, "package.json"), "utf8")), bin: {} }));

  for (const [seconds, word] of [
    [1e9, "first"],
    [1e9 + 1, "second"],
  ] as const) {
    write("src/a.ts", `export const word = "${word}";`);
    utimesSync(join(cwd, "src/a.ts"), seconds, seconds);
    const { code, output } = await run(process.execPath, ["scripts/setup.ts"], { cwd });
    assert.equal(code, 0, output);
    assert.match(readFileSync(join(cwd, "dist/a.js"), "utf8"), new RegExp(word));
  }
});

test.run();
