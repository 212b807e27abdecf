// All parts of lockmgr have the version of package.json. This file knows where else that version is written.

import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { filesUnder, root } from "../setup.ts";

const read = (path: string) => readFileSync(join(root, path), "utf8");
const afterName = /"name": "lockmgr(?:-server)?",\s+"version": "/;
const inChart = /^(?:version|appVersion): /;
const inRenderedChart = /chart: lockmgr-(?:istio-)?|io\/version: "/;
const artifact = "lockmgr-(?:parent|client|junit|shedlock|spring-boot-starter|spring-integration)";
/** In a POM, or in the short form of Gradle. */
const afterArtifact = new RegExp(`<artifactId>lockmgr-[\\w-]+</artifactId>\\s*<version>|:${artifact}:`);

const poms = filesUnder("clients/java").filter((path) => /(?<!\/target\/.*)\/pom\.xml$/.test(path));
const pages = ["README.md", ...filesUnder("docs").filter((path) => path.endsWith(".md"))];
const pagesWithArtifacts = pages.filter((path) => new RegExp(`(?:${afterArtifact.source})\\d`).test(read(path)));

/** A file, with the text that comes before the version. */
type Place = readonly [path: string, before: RegExp];

const prefixes: readonly Place[] = [
  ["package.json", afterName],
  ["package-lock.json", afterName],
  ["packages/lockmgr/package.json", afterName],
  ["packages/lockmgr-server/package.json", afterName],
  ["examples/package-lock.json", afterName],
  ["src/client/version.ts", /version = "/],
  ["clients/go/client.go", /^const Version = "/],
  ["clients/java/client/src/main/java/lockmgr/LockClient.java", /String VERSION = "/],
  ["clients/python/src/lockmgr/_options.py", /^VERSION = "/],
  ...[...poms, ...pagesWithArtifacts].map((path): Place => [path, afterArtifact]),
  ["proto/openapi.json", /^ {4}"version": "/],
  ["Dockerfile", /^ARG VERSION=/],
  ["helm/lockmgr/Chart.yaml", inChart],
  ["helm/lockmgr-istio/Chart.yaml", inChart],
  ...filesUnder("test/deploy/goldens").map((path): Place => [path, inRenderedChart]),
];
const places = prefixes.map(([path, before]) => ({
  path,
  pattern: new RegExp(`(?<=${before.source})\\d[\\w.+-]*`, "gm"),
}));

export const { version }: { version: string } = JSON.parse(read("package.json"));

/** One line for each place that has another version than package.json, or none. */
export const versionProblems = () =>
  places.flatMap(({ path, pattern }) =>
    (read(path).match(pattern) ?? ["none"])
      .filter((found) => found !== version)
      .map((found) => `wrong version in ${path}: ${found} (expected ${version})`),
  );

export function writeVersion(next: string): void {
  for (const { path, pattern } of places) writeFileSync(join(root, path), read(path).replace(pattern, next));
}
