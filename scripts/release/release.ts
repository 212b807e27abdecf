// `npm run release -- --image REPOSITORY --dry-run|--publish`: publishes the current commit as two npm packages and an
// image, and tags it. `--repository` adds the public Go module, and `--maven-group` the Java artifacts. Everything is
// checked and built before anything is published. After a failure, the same command completes the release. See
// docs/internals/RELEASING.md.

import { spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { npmCommand } from "../processes.ts";
import { root } from "../setup.ts";
import { checkCredentials, isOnCentral, publish, upload } from "./central.ts";
import { type Command, fail, outputOf, run } from "./commands.ts";
import { commitModule, goModules, modulePath } from "./go-module.ts";
import { buildBundle, checkGroup } from "./maven-bundle.ts";
import { pack, type Tarball } from "./pack.ts";
import { linkTarball, stagePython } from "./package-pages.ts";
import { checkAddress } from "./repository.ts";
import { version, versionProblems } from "./versions.ts";

const git = (...args: string[]) => outputOf(["git", ...args]);
const isTagged = (tag: string) => git("tag", "--list", tag) !== "";

const usage = "--image HOST/NAME [--repository URL [--maven-group GROUP]] --dry-run|--publish";
const options = readOptions();
const { repository: address, "maven-group": group } = options;
const commit = git("rev-parse", "HEAD");
const [image, latest] = [`${options.image}:${version}`, `${options.image}:latest`];

checkCommit();
if (options.publish && group !== undefined) checkCredentials();
const goCommit = address === undefined ? commit : commitModule(commit, modulePath(address, version));
// Go finds the versions of a module in a subfolder by tags that begin with its path.
const tags: Record<string, string> = {
  [`v${version}`]: commit,
  ...Object.fromEntries(goModules.map((path) => [`${path}/v${version}`, goCommit])),
};
checkTags();
if (options.publish) run(["npm", "whoami"]);
const tarballs = pack();
if (address !== undefined) for (const tarball of tarballs) linkTarball(tarball, address);
const unpublished = tarballs.filter((tarball) => !isPublished(tarball));
stagePython(commit, address);
const needsBundle = group !== undefined && address !== undefined && !(await isOnCentral(group, commit));
const bundle = needsBundle ? buildBundle({ commit, group, address }) : null;
run(["docker", "build", "--build-arg", `REVISION=${commit}`, "--tag", image, "--tag", latest, "."]);
const deployment = options.publish && bundle !== null ? await upload(bundle) : null;

const command = (...words: Command) => ({ text: words.join(" "), perform: () => run(words) });
// The image comes first: it can be replaced, and a version on npm or Maven Central cannot.
const steps = [
  command("docker", "push", image),
  ...unpublished.map(({ path }) => command("npm", "publish", path, "--loglevel=warn")),
  ...(bundle === null
    ? []
    : [{ text: `publish ${bundle} on Maven Central`, perform: () => publish(deployment as string) }]),
  command("docker", "push", latest),
  ...Object.entries(tags)
    .filter(([tag]) => !isTagged(tag))
    .map(([tag, target]) => command("git", "tag", "--message", version, tag, target)),
];
if (options.publish) {
  for (const step of steps) await step.perform();
  console.log(`Published ${version}. Now push the tags: git push origin HEAD ${Object.keys(tags).join(" ")}`);
} else {
  console.log(["Nothing was published. --publish would run:", ...steps.map(({ text }) => text)].join("\n  "));
}
if (address === undefined) console.log("Without --repository, `go get` cannot fetch the Go client.");
else console.log(`The Go module is ${modulePath(address, version)}.`);
if (group === undefined) console.log("Without --maven-group, the release has no Java artifacts.");

function readOptions() {
  try {
    const { values } = parseArgs({
      options: {
        image: { type: "string" },
        repository: { type: "string" },
        "maven-group": { type: "string" },
        "dry-run": { type: "boolean" },
        publish: { type: "boolean" },
      },
    });
    // npm keeps a --dry-run that comes before `--` for itself.
    const isDryRun = values["dry-run"] === true || process.env.npm_config_dry_run === "true";
    if (isDryRun === (values.publish === true)) throw new Error("give either --dry-run or --publish");
    if (!/^\w[\w.:-]*(\/[a-z0-9._-]+)+$/.test(values.image ?? "")) {
      throw new Error(`invalid --image: ${values.image ?? "missing"} (expected HOST/NAME, without a tag)`);
    }
    if (values.repository !== undefined) checkAddress(values.repository);
    if (values["maven-group"] !== undefined) {
      checkGroup(values["maven-group"]);
      if (values.repository === undefined) throw new Error("--maven-group needs --repository");
    }
    return values;
  } catch (error) {
    fail(`${(error as Error).message}\nusage: npm run release -- ${usage}`);
  }
}

function checkCommit(): void {
  const problems = versionProblems();
  if (git("status", "--porcelain") !== "") problems.push("there are uncommitted changes; commit or remove them");
  if (!readFileSync(join(root, "CHANGELOG.md"), "utf8").includes(`## [Unreleased]\n\n## [${version}] - `)) {
    problems.push(`CHANGELOG.md does not begin with version ${version}; use npm run set-version`);
  }
  if (problems.length > 0) fail(problems.join("\n"));
}

function checkTags(): void {
  const taken = Object.keys(tags).filter((tag) => isTagged(tag) && git("rev-parse", `${tag}^{commit}`) !== tags[tag]);
  if (taken.length > 0) fail(taken.map((tag) => `the tag ${tag} belongs to another commit`).join("\n"));
}

/** Whether the registry has exactly this tarball. Fails if it has another one under the same version. */
function isPublished({ name, path }: Tarball): boolean {
  const id = `${name}@${version}`;
  const { status, stdout, stderr } = spawnSync(...npmCommand(["view", id, "dist.integrity", "--json"]), {
    encoding: "utf8",
  });
  if (status !== 0 && stdout.includes('"E404"')) return false;
  if (status !== 0) fail(`npm view ${id} failed:\n${stderr}`);
  if (!stdout.includes(createHash("sha512").update(readFileSync(path)).digest("base64"))) {
    fail(`${id} is already published with other contents; choose a new version`);
  }
  console.log(`${id} is already published`);
  return true;
}
