// From a fresh clone to a release, in order. npm publishes to a registry in this process, and `docker` is a script that
// records its arguments; `npm run containers` tests the image itself. The tests download dependencies.

import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { temporaryDirectory } from "../cluster/node-process.ts";
import { suite } from "../suite.ts";
import { attempt, freshClone, must } from "./projects.ts";
import { startRegistry } from "./registry.ts";

const test = suite("packages/release");

const version = "90.1.2";
const image = "127.0.0.1:9/lockmgr";
const names = ["lockmgr", "lockmgr-server"];
const tarballOf = (name: string) => join(clone, "packages", name, `${name}-${version}.tgz`);
let clone: string;
let registry: Awaited<ReturnType<typeof startRegistry>>;

test.before(async () => {
  registry = await startRegistry();
  clone = await freshClone();
  await must(clone, `npm run set-version -- ${version} && git commit -am version`);
  assert.match(await must(clone, "npm config get registry", registry.env), /^http:\/\/127\.0\.0\.1:/);
  for (const name of names) await must(join(clone, "packages", name), "npm pack");
});

/** Runs the release script, and returns what it did and what exists afterwards. */
async function release(flag: string) {
  const bin = temporaryDirectory();
  writeFileSync(join(bin, "docker"), '#!/bin/sh\necho "recorded: $*"\n', { mode: 0o755 });
  const env = { ...registry.env, PATH: `${bin}:${process.env.PATH}` };
  const { code, output } = await attempt(clone, `npm run release -- --image ${image} ${flag}`, env);
  const pushed = output.match(/(?<=^recorded: push ).*/gm) ?? [];
  const tags = await must(clone, "git tag --points-at HEAD");
  return { output, state: { code, pushed, packages: [...registry.packages.keys()], tags } };
}

test("a dry run builds the image, and publishes nothing", async () => {
  const { output, state } = await release("--dry-run");
  assert.equal(state, { code: 0, pushed: [], packages: [], tags: "" }, output);
  const commit = await must(clone, "git rev-parse HEAD");
  assert.match(
    output,
    `recorded: build --build-arg REVISION=${commit} --tag ${image}:${version} --tag ${image}:latest .`,
  );
});

test("a release stops at the first failure", async () => {
  registry.forbidden.add("lockmgr-server");
  const { output, state } = await release("--publish");
  assert.equal(state, { code: 1, pushed: [`${image}:${version}`], packages: ["lockmgr"], tags: "" }, output);
});

test("the same command completes the release, with the tarballs that `npm pack` writes", async () => {
  registry.forbidden.clear();
  const packed = names.map((name) => readFileSync(tarballOf(name), "base64"));
  const { output, state } = await release("--publish");
  const pushed = [`${image}:${version}`, `${image}:latest`];
  assert.equal(state, { code: 0, pushed, packages: names, tags: `clients/go/v${version}\nv${version}` }, output);
  const published = names.map((name) => registry.packages.get(name)?._attachments[`${name}-${version}.tgz`]?.data);
  assert.ok(published.join() === packed.join());
});

test("other contents are not released under a published version", async () => {
  await must(clone, "git tag -d $(git tag) && echo >> LICENSE && git commit -am other");
  const { output, state } = await release("--publish");
  assert.match(output, `lockmgr@${version} is already published with other contents`);
  assert.equal(state, { code: 1, pushed: [], packages: names, tags: "" });
});

test.run();
