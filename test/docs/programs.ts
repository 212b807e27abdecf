// The programs of a page: type-checked against the package, and compiled to files that its shell can run. A program
// without an `import` continues after `connect`, with a client of its own.

import { execFileSync } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "../support/run.ts";
import { type Block, printsOf, type Step } from "./page.ts";

/** What the programs of readers would do under a lock. The pages of releases use these, too. */
const standIns =
  "async function buildReport(held: { token: number; signal: AbortSignal }) { held.signal.throwIfAborted(); }";
const connected = `import { connect, LockError } from "lockmgr"; await using client = await connect("localhost:9090");`;
const options =
  "--target es2022 --lib es2023,esnext.disposable,dom --module nodenext --strict --skipLibCheck --types node";

/** The step that runs each program, in the order of the blocks. */
export function compilePrograms(blocks: readonly Block[], folder: string, forTest: (text: string) => string): Step[] {
  if (blocks.length === 0) return [];
  mkdirSync(join(folder, "programs"));
  const programs = blocks.map((block) => {
    const name = `programs/line-${block.line}`;
    // On the first line, so that the lines of errors are right.
    const beginning = /^import /m.test(block.text) ? standIns : `${standIns} ${connected}`;
    writeFileSync(join(folder, `${name}.mts`), `${forTest(`${beginning} ${block.text}`)}\nexport {};`);
    return { name, block };
  });
  const files = programs.map(({ name }) => `${name}.mts`);
  try {
    const compiler = join(root, "node_modules", "typescript", "bin", "tsc");
    execFileSync(process.execPath, [compiler, ...options.split(" "), "--ignoreConfig", ...files], {
      cwd: folder,
      encoding: "utf8",
    });
  } catch (error) {
    throw new Error((error as { stdout: string }).stdout);
  }
  return programs.map(({ name, block }) => ({
    line: block.line,
    text: `node ${name}.mjs`,
    output: printsOf(block.text),
    exitCodes: [],
  }));
}
