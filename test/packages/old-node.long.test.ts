// On a Node.js below the minimum, every way to start lockmgr ends with one line that names the minimum.

import assert from "node:assert/strict";
import { existsSync, readFileSync, realpathSync } from "node:fs";
import { dirname, join } from "node:path";
import { needing } from "../support/needs.ts";
import { temporaryDirectory } from "../support/nodes/node-process.ts";
import { root } from "../support/run.ts";
import { suite } from "../support/suite.ts";
import { attempt, freshClone, must, projectWith } from "./projects.ts";
import { minimumNodeVersion, releaseNode } from "./release-node.ts";

const test = suite("packages/old-node");
const testOnLinux = needing("Linux", test);

let clone: string;
let project: string;

test.before(async () => {
  clone = await freshClone();
  const folder = temporaryDirectory();
  await must(join(root, "packages/lockmgr-server"), `npm pack --pack-destination "${folder}"`);
  project = await projectWith(`--ignore-scripts "${folder}"/*.tgz`);
});

const pathWith = (node: string) => ({ PATH: `${dirname(node)}:${process.env.PATH}` });

async function assertRefused(version: string, cwd: string, command: string): Promise<void> {
  const node = realpathSync(await releaseNode(version));
  const { code, output } = await attempt(cwd, command, pathWith(node));
  const line = `lockmgr needs Node.js ${minimumNodeVersion} or later, but ${node} is ${version}\n`;
  assert.deepEqual({ command, code, output }, { command, code: 64, output: line });
}

// Ubuntu 22.04 has Node.js 12, on which the npm of this machine does not run.
for (const version of ["12.22.12", "20.20.2", "24.24.0", "26.5.0"]) {
  testOnLinux(`the programs of a checkout and of the npm package refuse Node.js ${version}`, async () => {
    for (const command of ["node dist/src/main.js --help", "node dist/src/cli/main.js --version"]) {
      await assertRefused(version, root, command);
    }
    for (const command of ["lockmgr-server --help", "lockmgr serve --help", "lockmgr run --help"]) {
      await assertRefused(version, project, `node_modules/.bin/${command}`);
    }
  });
}

for (const version of ["20.20.2", "24.24.0", "26.5.0"]) {
  testOnLinux(`the npm scripts refuse Node.js ${version} before they install anything`, async () => {
    // An installation from git runs `prepare`.
    for (const script of ["start", "test", "build", "prepare"]) {
      await assertRefused(version, clone, `npm run --silent ${script}`);
    }
    assert.ok(!existsSync(join(clone, "node_modules")));
  });
}

testOnLinux("the minimum itself is accepted", async () => {
  const env = pathWith(await releaseNode(minimumNodeVersion));
  assert.match(await must(project, "node_modules/.bin/lockmgr --version", env), /^\d+\.\d+\.\d+/);
});

test("the npm package and the CI workflow have the same minimum as the checkout", () => {
  const read = (path: string) => readFileSync(join(root, path), "utf8");
  assert.equal(JSON.parse(read("packages/lockmgr-server/package.json")).engines.node, `>=${minimumNodeVersion}`);
  assert.ok(read(".github/workflows/ci.yml").includes(`node-version: ${minimumNodeVersion}\n`));
});

test.run();
