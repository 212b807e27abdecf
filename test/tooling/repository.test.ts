// Facts about the repository that neither the compiler nor biome can check.

import { execFileSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { channels } from "../../src/actors/core/topology.ts";
import { root } from "../../tools/releases.ts";
import { needing } from "../support/needs.ts";

const read = (path: string): string => readFileSync(join(root, path), "utf8");

const test = suite("repository");

test("the diagram in docs/internals/ARCHITECTURE.md shows the channels of the topology", () => {
  const diagram = /```mermaid\n([\s\S]*?)```/.exec(read("docs/internals/ARCHITECTURE.md"))?.[1] ?? "";
  const drawn = [...diagram.matchAll(/^\s*(\w+) --> (\w+(?: & \w+)*)\s*$/gm)].flatMap(([, from, to = ""]) =>
    to.split(" & ").map((receiver) => `${from} --> ${receiver}`),
  );
  assert.equal(drawn.sort(), channels.map(([from, to]) => `${from} --> ${to}`).sort());
});

const testWithGit = needing("a git checkout", test);

const trackedFiles = (): string[] =>
  execFileSync("git", ["ls-files", "--cached", "--others", "--exclude-standard", "-z"], { cwd: root })
    .toString()
    .split("\0")
    .filter((path) => path !== "" && existsSync(join(root, path)));

testWithGit("a suite that is named by a path names only folders that contain its file", () => {
  const misnamed = trackedFiles()
    .filter((path) => /^test\/.*\.test\.ts$/.test(path))
    .flatMap((path) =>
      [...read(path).matchAll(/\bsuite(?:<.*>)?\(\s*"([\w/-]+)\/[^"]*"/g)]
        .filter(([, folders]) => !path.includes(`/${folders}/`))
        .map(([, folders]) => `${path} is not in ${folders}`),
    );
  assert.equal(misnamed, []);
});

testWithGit("no tracked file contains the address of a package registry or a path of a developer's machine", () => {
  const forbidden = [/registry\.[a-z]+(js)?\.(org|com)/, /\/(home|Users)\/\w+/, /(^|[\s"'`(=:])\/(root|work)\//m];
  const strays = trackedFiles().flatMap((path) => {
    const text = read(path);
    return forbidden.flatMap((pattern) => {
      const found = pattern.exec(text);
      return found === null ? [] : [`${path}: ${found[0]}`];
    });
  });
  assert.equal(strays, []);
});

test.run();
