// The manual of the archive, and the warning about an old Node.js. server.long.test.ts builds and runs the archive.

import { existsSync, readdirSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { pathToFileURL } from "node:url";
import * as assert from "uvu/assert";
import { temporaryDirectory } from "../support/nodes/node-process.ts";
import { root } from "../support/run.ts";
import { suite } from "../support/suite.ts";

const test = suite("packages/archive");

const script = (name: string) => import(pathToFileURL(join(root, "scripts/release", name)).href);
const { stageManual } = await script("manual.ts");
const { endOfLifeWarning } = await script("node-runtime.ts");
const { stageServer } = await script("server-tree.ts");

const pathsIn = (folder: string): string[] => readdirSync(folder, { recursive: true, encoding: "utf8" }).sort();

test("the manual has all pages and the files for monitoring, and no link leaves the archive", () => {
  const folder = temporaryDirectory();
  stageServer(folder);
  stageManual(folder);
  for (const path of ["docs", "deploy/prometheus", "deploy/grafana"]) {
    const visible = pathsIn(join(root, path)).filter((file) => !/(^|\/)\./.test(file));
    assert.equal(pathsIn(join(folder, path)), visible);
  }
  for (const page of pathsIn(folder).filter((path) => path.endsWith(".md"))) {
    const prose = readFileSync(join(folder, page), "utf8").replace(/^\s*```[\s\S]*?^\s*```/gm, "");
    for (const link of prose.match(/(?<=\]\()(?!\w+:)[^)#\s]+/g) ?? []) {
      const targets = [link, ...(prose.includes(`](${link}#`) && !link.endsWith(".md") ? [`${link}/README.md`] : [])];
      for (const target of targets) assert.ok(existsSync(join(folder, dirname(page), target)), `${page}: ${target}`);
    }
  }
  assert.match(readFileSync(join(folder, "CONTRIBUTING.md"), "utf8"), "tools/ci/parts.ts (in the repository)");
});

for (const [version, lastDay, nextDay] of [
  ["26.5.1", "2029-04-30", "2029-05-01"],
  ["27.0.0", "2030-04-30", "2030-05-01"],
] as const) {
  test(`Node.js ${version} is packed with a warning only after ${lastDay}`, () => {
    assert.is(endOfLifeWarning(version, new Date(lastDay)), null);
    assert.match(endOfLifeWarning(version, new Date(nextDay)), `${version}, whose security fixes ended on ${lastDay}`);
  });
}

test.run();
