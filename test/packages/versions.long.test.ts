// The manifests of the packages agree with the repository, all parts have one version, and the release script rejects
// a commit that is not ready.

import { accessSync, constants, readFileSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { at, withCluster } from "../support/nodes/cluster.ts";
import { temporaryDirectory } from "../support/nodes/node-process.ts";
import { root } from "../support/run.ts";
import { suite } from "../support/suite.ts";
import { attempt, freshClone, must } from "./projects.ts";

const test = suite("packages/versions");

const [own, client, server] = [".", "packages/lockmgr", "packages/lockmgr-server"].map((folder) =>
  JSON.parse(readFileSync(join(root, folder, "package.json"), "utf8")),
);
const setVersion = "node scripts/release/set-version.ts";
const release = "node scripts/release/release.ts";
const dryRun = `${release} --image 127.0.0.1:9/lockmgr --dry-run`;
let clone: string;

test.before(async () => {
  clone = await freshClone();
  await must(clone, `${setVersion} 90.1.2 && git commit -am version && git branch ready`);
});
test.before.each(async () => void (await must(clone, "git reset --hard ready && git tag -d $(git tag)")));

test("the packages have the exports and the dependencies that the repository is tested with", () => {
  for (const key of ["main", "types", "exports"]) assert.equal(client[key], own[key]);
  for (const key of ["dependencies", "imports", "engines"]) assert.equal(server[key], own[key]);
});

test("npx can run the command of a new build", () => accessSync(join(root, own.bin.lockmgr), constants.X_OK));

test("all parts have the same version", async () => {
  const program = 'import("./scripts/release/versions.ts").then((it) => console.log(it.versionProblems().join()))';
  assert.is(await must(root, `node -e '${program}'`), "");
});

test("the command line, the node and the list of members show the version with the commit", async () => {
  const expected = `${own.version}+${(await must(root, "git rev-parse HEAD")).slice(0, 8)}`;
  for (const command of ["", "run", "serve"])
    assert.is(await must(root, `node ${own.bin.lockmgr} ${command} --version`), expected, command);
  await withCluster({ size: 1 }, async ({ sites }) => {
    const list = `node ${own.bin.lockmgr} member list --endpoints ${at(sites, 0).grpc}`;
    assert.match(await must(root, list), expected);
  });
});

test("an archive knows its commit, and takes none from a repository around it", async () => {
  const record = "mkdir dist && node scripts/record-commit.ts && cat dist/*";
  const commit = (await must(clone, "git rev-parse HEAD~")).slice(0, 8);
  assert.is(
    await must(clone, `git archive --prefix=old/ HEAD~ scripts | tar -x && cd old && ${record}`),
    `"${commit}"`,
  );
  assert.match(
    (await attempt(clone, `mkdir copy && cp -r scripts copy && cd copy && ${record}`)).output,
    "No such file",
  );
  await must(clone, "rm -r old copy");
});

test("set-version leaves the old version in no POM, and in no dependency on a Java artifact", async () => {
  const old = own.version.replaceAll(".", "\\.");
  const search = (version: string) =>
    `git grep -E '<version>${version}<|:lockmgr-[a-z-]+:${version}' -- '*.xml' '*.md'`;
  assert.is((await attempt(clone, search(old))).output, "");
  assert.match(await must(clone, search("90.1.2")), "clients/java/client/pom.xml");
});

test("the path of the Go module has the major version from 2, and no .git for GitHub", async () => {
  const cases = [
    ["https://github.com/a/b", "0.2.0", "github.com/a/b/clients/go"],
    ["https://github.com/a/b.git", "1.0.0", "github.com/a/b/clients/go"],
    ["https://github.com/a/b", "2.0.0", "github.com/a/b/clients/go/v2"],
    ["https://git.example.test/a/b/c.git", "10.1.0", "git.example.test/a/b/c.git/clients/go/v10"],
  ];
  const program = `import("./scripts/release/go-module.ts").then((it) =>
    ${JSON.stringify(cases)}.map(([address, version]) => console.log(it.modulePath(address, version))))`;
  assert.is(await must(root, `node -e '${program}'`), cases.map(([, , path]) => path).join("\n"));
});

test("set-version leaves the old version in no manifest, and dates the changelog", async () => {
  const manifests = "'*package.json' '*.toml' '*.py' '*.go' '*.java' Dockerfile helm src/client test/deploy/goldens";
  assert.is(
    (await attempt(clone, `git grep -E '[-":= ]${own.version.replaceAll(".", "\\.")}("|$)' -- ${manifests}`)).output,
    "",
  );
  assert.match(
    await must(clone, "cat CHANGELOG.md"),
    /^## \[Unreleased\]\n\n## \[90\.1\.2\] - \d{4}-\d\d-\d\d\n\n### Added/,
  );
});

const homepage = "https://git.example.test/team/lockmgr";
const preparePage = (call: string): Promise<string> =>
  must(clone, `node -e 'import("./scripts/release/package-pages.ts").then((it) => it.${call})'`);

for (const name of ["lockmgr", "lockmgr-server"]) {
  test(`the page of ${name} on npm links to the repository`, async () => {
    const folder = temporaryDirectory();
    const path = join(folder, `${name}-90.1.2.tgz`);
    await must(clone, `tar -czf "${path}" -C packages ${name}/package.json ${name}/README.md`);
    await preparePage(`linkTarball(${JSON.stringify({ name, path })}, "${homepage}.git")`);
    const read = (file: string) => must(folder, `tar -xzOf "${path}" package/${file}`);
    assert.is(JSON.parse(await read("package.json")).repository.url, `git+${homepage}.git`);
    assert.match(await read("README.md"), `[repository](${homepage})`);
  });
}

test("the page on PyPI links to the repository, and needs no checkout", async () => {
  await preparePage(`stagePython("HEAD", "${homepage}.git")`);
  const readme = await must(clone, "cat dist/python/README.md");
  assert.match(readme, `[repository](${homepage})`);
  assert.not.match(readme, /checkout|clients\/python|npm/);
  assert.match(await must(clone, "cat dist/python/pyproject.toml"), `Repository = "${homepage}"`);
  assert.is(await must(clone, "git status --porcelain"), "");
});

const withOld = (path: string) => `git checkout HEAD~ -- ${path} && git commit -m old && ${dryRun}`;
for (const [command, problem] of [
  [`${setVersion} v91.0.0`, 'invalid version: "v91.0.0" (expected MAJOR.MINOR.PATCH)'],
  [`${setVersion} 9.9.9`, "invalid version: 9.9.9 (minimum 90.1.2)"],
  [`${setVersion} 90.1.2`, "CHANGELOG.md already has version 90.1.2"],
  [`${setVersion} 90.1.10`, "CHANGELOG.md lists no changes"],
  [release, "give either --dry-run or --publish"],
  ["npm run release --dry-run -- --publish", "give either --dry-run or --publish"],
  [`${release} --dry-run --image a/b:1`, "invalid --image: a/b:1"],
  [`${dryRun} --repository git@example.test:a/b`, "invalid --repository: git@example.test:a/b"],
  [`${dryRun} --repository https://me:secret@example.test/a`, "invalid --repository"],
  [`${dryRun} --maven-group lockmgr`, "invalid --maven-group: lockmgr"],
  [`${dryRun} --maven-group test.example`, "--maven-group needs --repository"],
  [withOld("clients/java/client/pom.xml"), "wrong version in clients/java/client/pom.xml"],
  [`echo >> LICENSE && ${dryRun}`, "there are uncommitted changes"],
  [withOld("Dockerfile"), `wrong version in Dockerfile: ${own.version} (expected 90.1.2)`],
  [withOld("CHANGELOG.md"), "CHANGELOG.md does not begin with version 90.1.2"],
  [`git tag v90.1.2 HEAD~ && ${dryRun}`, "the tag v90.1.2 belongs to another commit"],
  ["node scripts/release/archive.ts --repository a/b", "invalid --repository: a/b"],
  ["npm pack", "use 'npm run pack' instead"],
] as const) {
  test(`rejected: ${command}`, async () => {
    const { code, output } = await attempt(clone, command);
    assert.match(output, problem);
    assert.is.not(code, 0);
  });
}

test.run();
