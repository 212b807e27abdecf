// Runs the bundles of `lockmgr`. `scripts/bundle-cli.ts` puts this module beside them, as CommonJS. The build also
// stores their bytecode, for its own Node.js. Every other Node.js compiles the source. Loading code takes most of the
// time of a run, but it writes no cache: a job of root must not load code from a shared temporary directory.

import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { Script } from "node:vm";

type Bundle = "main" | "commands" | "thread";

/** V8 rejects the bytecode of another version or of other flags, but not that of another platform. */
export const bytecodeFile = (name: Bundle): string =>
  join(__dirname, `${name}-${process.version}-${process.platform}-${process.arch}.bytecode`);

export function compile(name: Bundle): Script {
  const [filename, bytecode] = [join(__dirname, `${name}.js`), bytecodeFile(name)];
  return new Script(readFileSync(filename, "utf8"), {
    filename,
    ...(existsSync(bytecode) && { cachedData: readFileSync(bytecode) }),
  });
}

/** The source of a bundle is an expression: a function with these parameters. */
export function runBundle(name: Bundle): void {
  compile(name).runInThisContext()(require, __filename);
}
