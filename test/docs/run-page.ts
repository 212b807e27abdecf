// Runs the examples of a page in their order, and compares their output with what the page shows.

import { chmodSync, mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Lack } from "../support/needs.ts";
import { removeDirectory, temporaryDirectory } from "../support/nodes/node-process.ts";
import { isInstalled, root } from "../support/run.ts";
import { installGrpcurl, pathWithTools } from "../support/toolchains.ts";
import { type Block, blocksOf, isShown, type Step, stepsOf } from "./page.ts";
import { compilePrograms } from "./programs.ts";
import { movePorts, reservePorts, type Server, serverCommand, startServer } from "./servers.ts";
import { openShell } from "./shell.ts";

const isProgram = ({ language }: Block): boolean => language === "js" || language === "ts";
/** Programs that a machine may lack. */
const tools = ["curl", "jq", "openssl"] as const;
const usesServer = /localhost|lockmgr|^(node|sh) /m;
/** Runs this very test. */
const wholeSuite = /^npm test *(#.*)?$/gm;

interface PageOptions {
  readonly text?: string;
  /** The folder that the page calls `examples`. */
  readonly examples?: string;
  /** Whether a new node already serves the ports that the pages name. */
  readonly isServed?: boolean;
}

/** Installs grpcurl if the page uses it, and returns what is still missing for its examples. */
export async function preparePage(page: string): Promise<Lack> {
  const blocks = blocksOf(readFileSync(join(root, page), "utf8"));
  const uses = (tool: string) => blocks.some(({ language, text }) => language === "sh" && text.includes(`${tool} `));
  const missing = tools.find((tool) => uses(tool) && !isInstalled(tool));
  return missing ?? (uses("grpcurl") && !isInstalled("grpcurl") ? (await installGrpcurl()).reason : "");
}

/** Throws an error that names the line of the first example that does not do what the page says. */
export async function runPage(page: string, options: PageOptions = {}): Promise<void> {
  const { text, examples = join(root, "examples"), isServed = false } = options;
  const blocks = blocksOf(text ?? readFileSync(join(root, page), "utf8"));
  if (!blocks.some((block) => block.language === "sh" || isProgram(block))) return;
  const reserved = isServed ? null : await reservePorts();
  const distance = reserved?.distance ?? 0;
  const forTest = (example: string) => movePorts(example, distance);
  const folder = readersFolder(blocks, examples);
  let server: Server | null = null;
  const shell = openShell(folder, {
    PATH: `${join(folder, "bin")}:${join(root, "node_modules", ".bin")}:${pathWithTools()}`,
    HOME: folder,
    LOCKMGR_ENDPOINTS: forTest("localhost:9090"),
    // npm then writes only what its scripts write.
    NPM_CONFIG_LOGLEVEL: "silent",
  });
  const start = async (command: string) => {
    await server?.stop();
    server = await startServer(command, { folder, distance });
    return { output: server.output(), exitCodes: [] };
  };
  const runStep = async (step: Step) => {
    const startsServer = serverCommand.test(step.text);
    if (startsServer && step.text.includes("\n")) throw new Error(`${step.line}: an empty line must follow the server`);
    if (server === null && !isServed && !startsServer && usesServer.test(step.text)) await start("npm start");
    const result = startsServer ? await start(step.text) : await shell.run({ ...step, text: forTest(step.text) });
    check(step, { ...result, output: movePorts(result.output, -distance) });
  };
  try {
    const programs = compilePrograms(blocks.filter(isProgram), folder, forTest);
    for (const block of blocks.map((one) => ({ ...one, text: one.text.replace(wholeSuite, "") }))) {
      if (block.language === "sh") for (const step of stepsOf(block)) await runStep(step);
      else if (isProgram(block)) await runStep(programs.shift() as Step);
    }
  } catch (error) {
    throw new Error(`${page}:${error instanceof Error ? error.message : error}`);
  } finally {
    shell.close();
    await (server as Server | null)?.stop();
    reserved?.release();
    removeDirectory(folder);
  }
}

function check(step: Step, { output, exitCodes }: { output: string; exitCodes: readonly number[] }): void {
  const problem =
    step.output === null
      ? // A page that shows no output must not hide an error.
        /"code":\s*\d+,\s*"message"/.test(output) && "an error that the page does not show"
      : !isShown(output, step.output) && `expected\n${step.output}`;
  const codes = exitCodes.join() !== step.exitCodes.join() && `exit codes: ${exitCodes}; expected: ${step.exitCodes}`;
  if (problem || codes) throw new Error(`${step.line}\n$ ${step.text}\n${output}\n${problem || codes}`);
}

/**
 * A folder like the repository, with `lockmgr` on the path, and with the scripts that the page calls the reader's own.
 */
function readersFolder(blocks: readonly Block[], examples: string): string {
  const folder = temporaryDirectory();
  const program = (name: string, text: string) => {
    writeFileSync(join(folder, name), `#!/bin/sh\n${text}\n`);
    chmodSync(join(folder, name), 0o755);
  };
  const hidden = /^(\.|data$|node_modules$)/;
  for (const name of readdirSync(root).filter((entry) => !hidden.test(entry)))
    symlinkSync(name === "examples" ? examples : join(root, name), join(folder, name));
  for (const name of ["bin", "node_modules"]) mkdirSync(join(folder, name));
  for (const name of readdirSync(join(root, "node_modules")))
    symlinkSync(join(root, "node_modules", name), join(folder, "node_modules", name));
  symlinkSync(root, join(folder, "node_modules", "lockmgr"));
  program("bin/lockmgr", `exec node "${join(root, "dist/src/cli/main.js")}" "$@"`);
  program("bin/npx", 'exec "$@"');
  writeFileSync(join(folder, ".curlrc"), "silent\nshow-error\n");
  const ownScripts = blocks.flatMap(({ text }) =>
    [...text.matchAll(/(?<=^|\s)\.\/([\w-]+\.sh)\b/g)].map(([, name]) => name as string),
  );
  for (const name of new Set(ownScripts)) program(name, `echo "${name} $*"`);
  return folder;
}
