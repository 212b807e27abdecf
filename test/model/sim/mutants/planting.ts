// Plants a mutant and runs a hunt for it, in a process of its own. Only the changed file is compiled, in memory, and a
// module hook loads it. Nothing is written to disk.

import { spawn } from "node:child_process";
import { readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { transform } from "esbuild";
import type { Contract, Hunt, Mutant, Report } from "./mutant.ts";

/** The compiled form of this file is in dist/test/model/sim/mutants. */
export const root = new URL("../../../../../", import.meta.url);

/** Ends a hunt whose mutant makes it hang. */
const huntMsMax = 15 * 60_000;

const compiled = (path: string): URL => new URL(`dist/${path.replace(/\.ts$/, ".js")}`, root);

export type Change = Pick<Mutant, "name" | "file" | "search" | "replace">;

/** The text of the source file with the bug in it. Throws unless the text to replace occurs exactly once. */
export function mutated({ name, file, search, replace = "" }: Change): string {
  const text = readFileSync(new URL(`src/${file}`, root), "utf8");
  const places = text.split(search).length - 1;
  if (places !== 1) throw new Error(`${name}: ${file} contains the text to replace ${places} times instead of once`);
  return text.replace(search, () => replace);
}

/** The environment of a process that runs the mutant. Types are not checked, because a bug may break them. */
async function environmentOf(mutant: Mutant, hunt: Hunt): Promise<NodeJS.ProcessEnv> {
  const { code } = await transform(mutated(mutant), { loader: "ts", target: "es2023", sourcefile: mutant.file });
  return {
    ...process.env,
    NODE_OPTIONS: `${process.env.NODE_OPTIONS ?? ""} --import ${new URL("./preload.js", import.meta.url)}`,
    NO_COLOR: "1",
    MUTANT_TESTS: hunt.says.source,
    MUTANT_URL: compiled(`src/${mutant.file}`).href,
    // Unlike tsc, esbuild keeps the extensions of imports.
    MUTANT_CODE: code.replace(/((?:from|import) "\.[^"]*\.c?)ts"/g, '$1js"'),
  };
}

/** Runs a program of the project with the mutant, until it ends or prints its `lastLine`. Returns its output. */
async function outputOf(
  mutant: Mutant,
  hunt: Hunt,
  [program, ...args]: [string, ...string[]],
  lastLine: RegExp,
): Promise<string> {
  const child = spawn(process.execPath, [fileURLToPath(compiled(program)), ...args], {
    cwd: root,
    env: await environmentOf(mutant, hunt),
    stdio: ["ignore", "pipe", "pipe"],
    timeout: huntMsMax,
    killSignal: "SIGKILL",
  });
  const kill = (): void => void child.kill("SIGKILL");
  process.on("exit", kill);
  let output = "";
  for (const stream of [child.stdout, child.stderr]) {
    stream.setEncoding("utf8").on("data", (text: string) => {
      output += text;
      // A failed test may leave threads and sockets open.
      if (lastLine.test(output)) kill();
    });
  }
  return new Promise((resolve, reject) => {
    child.on("error", reject).on("close", (code, signal) => {
      process.off("exit", kill);
      resolve(lastLine.test(output) ? output : `${output}\nthe process ended early with ${code ?? signal}`);
    });
  });
}

async function runContract(mutant: Mutant, hunt: Contract): Promise<Report> {
  const output = await outputOf(mutant, hunt, [hunt.test], /^ {2}Duration:/m);
  const failed = [...output.matchAll(/FAIL .*?"(.*)"/g)].map(([, name]) => name as string);
  const message = failed.find((name) => hunt.says.test(name));
  return message === undefined ? { isFound: false, message: output.trim() } : { isFound: true, message };
}

/** Runs one of the hunts of a mutant. */
export async function hunted(mutant: Mutant, hunt: Hunt): Promise<Report> {
  if ("test" in hunt) return runContract(mutant, hunt);
  const reportLine = /^report (.*)\n/m;
  const order = JSON.stringify({ ...hunt, says: hunt.says.source });
  const output = await outputOf(mutant, hunt, ["test/model/sim/mutants/hunt.ts", order], reportLine);
  const [, report] = reportLine.exec(output) ?? [];
  return report === undefined ? { isFound: false, message: output.trim() } : (JSON.parse(report) as Report);
}
