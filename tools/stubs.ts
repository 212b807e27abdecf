// The last step of `npm run generate`: writes the Go and Python stubs. Maven generates Java's in every build. A missing
// toolchain fails the command, but only after the other language has its stubs.

import { delimiter, join } from "node:path";
import { runFetching } from "../test/support/fetching.ts";
import { type Lack, lacking } from "../test/support/needs.ts";
import { type RunResult, root, run } from "../test/support/run.ts";
import { pythonEnvironment, requirementsIn } from "../test/support/toolchains.ts";
import { remedies } from "./ci/needs.ts";

async function generatePython(cwd: string): Promise<RunResult> {
  const packages = requirementsIn(join(cwd, "requirements-dev.txt")).filter((line) => /^(grpcio|protobuf)/.test(line));
  const { folder } = await pythonEnvironment("python-generator", packages);
  return run("./generate.sh", [], { cwd, env: { PATH: [folder, process.env.PATH].join(delimiter) } });
}

const clients: readonly (readonly [directory: string, lack: Lack, generate: (cwd: string) => Promise<RunResult>])[] = [
  ["clients/go", lacking("Go"), (cwd) => runFetching("go", ["generate"], { cwd })],
  ["clients/python", lacking("Python"), generatePython],
];

for (const [directory, lack, generate] of clients) {
  const { code, output } =
    lack === "" ? await generate(join(root, directory)) : { code: 1, output: `${lack} is missing (${remedies[lack]})` };
  if (code === 0) {
    console.log(`generated the stubs in ${directory}`);
  } else {
    console.error(`cannot generate the stubs in ${directory}: ${output}`);
    process.exitCode = 1;
  }
}
