// What a node loads when it runs from its bundles.

import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { threadsOf } from "../../../src/host/placement.ts";
import { launch, planSites, type Site, temporaryDirectory, untilReady } from "../../support/nodes/node-process.ts";
import { suite } from "../../support/suite.ts";

const test = suite("host/bundles");

/** Runs in every thread, and prints the files that the thread has loaded. */
const observer = `process.on("exit", () => {
  for (const file of Object.keys(require.cache)) require("node:fs").writeSync(2, file + "\\n");
});`;

const all = (text: string, pattern: RegExp): string[] =>
  [...new Set([...text.matchAll(pattern)].map(([, found]) => found as string))].sort();

test("a node runs its bundles, and loads no library that it does not need", async () => {
  const folder = temporaryDirectory();
  const [site] = (await planSites(1, folder)) as [Site];
  writeFileSync(join(folder, "observer.cjs"), observer);
  const nodeArgs = ["--require", join(folder, "observer.cjs")];
  const node = await untilReady(launch(site, { nodeArgs, env: { THREADS: "shared" } }));
  node.signal("SIGTERM");
  await node.ended;
  assert.equal(all(node.stderr(), /dist.server.(\w+)\.cjs$/gm), ["serve", "shared"]);
  assert.match(node.stderr(), "lmdb");
  assert.equal(all(node.stderr(), /node_modules.(@grpc|@opentelemetry|@fastify|ajv|piscina|protobufjs|pino)/g), []);
});

test("the bundle of a thread contains its own actors, and no others", () => {
  for (const { name, actors } of threadsOf({ threads: "separate", ioThreads: 1 })) {
    const text = readFileSync(new URL(`../../../server/${name}.cjs.map`, import.meta.url), "utf8");
    const pure = all(text, /"\.\.\/\.\.\/src\/actors\/(\w+)\/receive\.ts"/g);
    const io = all(text, /"\.\.\/\.\.\/src\/(?:\w+\/)+(clients|peers|storage)\.ts"/g);
    const history = all(text, /"\.\.\/\.\.\/src\/storage\/history\/(history)\.ts"/g);
    assert.equal([...pure, ...io, ...history].sort(), [...actors].sort(), name);
  }
});

test("the bundles have only characters of one byte, because one other would double the memory for their text", () => {
  for (const name of ["serve", "shared"]) {
    const text = readFileSync(new URL(`../../../server/${name}.cjs`, import.meta.url), "utf8");
    assert.is(/.{0,40}[\u0100-\uffff]/.exec(text)?.[0], undefined, name);
  }
});

test.run();
