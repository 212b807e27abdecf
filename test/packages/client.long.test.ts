// The package `lockmgr` as other programs use it: installed from its tarball, with `import`, `require` and its types.

import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { blocksOf } from "../docs/page.ts";
import {
  kill,
  launch,
  type NodeProcess,
  planSites,
  type Site,
  temporaryDirectory,
  untilReady,
} from "../support/nodes/node-process.ts";
import { patienceMs } from "../support/patience.ts";
import { root } from "../support/run.ts";
import { suite } from "../support/suite.ts";
import { leasesUnderVite } from "./development.ts";
import { checkTestingPage, loaders } from "./loaders.ts";
import { bytesUnder, checkTypes, must, projectWith } from "./projects.ts";

const test = suite("packages/client");

let project: string;
let node: NodeProcess;

test.before(async () => {
  const folder = temporaryDirectory();
  node = await untilReady(launch((await planSites(1, folder))[0] as Site));
  await must(join(root, "packages", "lockmgr"), `npm pack --pack-destination "${folder}"`);
  project = await projectWith(`--offline "${folder}"/*.tgz`);
});
test.after(async () => void (await kill(node)));

function outputOf(file: string, program: string): Promise<string> {
  writeFileSync(join(project, file), program);
  return must(project, `node ${file} 2>&1`);
}

for (const [file, beginning] of [
  ["import.mjs", 'import { connect, LockError } from "lockmgr"'],
  ["require.cjs", 'const { connect, LockError } = require("lockmgr")'],
] as const) {
  test(`a program takes a lock: ${file}`, async () => {
    const program = `${beginning};
      const options = { ttlMs: 300_000, connectTimeoutMs: ${patienceMs}, requestTimeoutMs: ${patienceMs} };
      connect("${node.site.grpc}", options).then(async (client) => {
        const lock = await client.acquire("${file}");
        const error = await client.acquire("${file}", { waitMs: 0 }).catch((error) => error);
        console.log(lock.state, error instanceof LockError, error.code);
        await client.close();
      });`;
    assert.is(await outputOf(file, program), "held true LOCKED");
  });
}

test("under the development server of Vite, the examples in the manual keep one client, and new code leads", async () =>
  assert.is(await leasesUnderVite(), 1));

for (const signal of ["SIGINT", "SIGTERM"]) {
  test(`the handler of SDK.md releases the lock at ${signal}, and then ends the other resources`, async () => {
    const blocks = blocksOf(readFileSync(join(root, "docs/use/SDK.md"), "utf8"));
    const program = `import { createClient } from "lockmgr";
      const connect = () => createClient("${node.site.grpc}", { ttlMs: 300_000, requestTimeoutMs: ${patienceMs} });
      const [client, other] = [connect(), connect()];
      const server = (await import("node:http")).createServer();
      // This request never ends.
      server.listen(0, "127.0.0.1", () => fetch("http://127.0.0.1:" + server.address().port).catch(() => {}));
      await new Promise((resolve) => server.once("request", resolve));
      const pool = { end: () => other.withLock("${signal}", () => console.log("${signal}")).then(() => other.close()) };
      ${blocks.find(({ text }) => text.includes("pool.end()"))?.text}
      await client.acquire("${signal}");
      process.kill(process.pid, "${signal}");`;
    assert.is(await outputOf("signal.mjs", program), signal);
  });
}

test("the handler of SDK.md frees no lock under running work, with `acquire` or `withLock`", async () => {
  const blocks = blocksOf(readFileSync(join(root, "docs/use/SDK.md"), "utf8"));
  const [handler, job] = ["pool.end()", "importBatch"].map(
    (part) => blocks.find(({ text }) => text.includes(part))?.text,
  );
  const program = `import { once } from "node:events";
    import { setTimeout as sleep } from "node:timers/promises";
    import { createClient } from "lockmgr";
    const connect = () => createClient("${node.site.grpc}", { ttlMs: 300_000, requestTimeoutMs: ${patienceMs} });
    const [client, other] = [connect(), connect()];
    const server = (await import("node:http")).createServer().listen(0, "127.0.0.1");
    const pool = { end: async () => {
      console.log("held:", (await other.list({ prefix: "import" })).length);
      await other.close();
    } };
    const step = async (name, token) => {
      await sleep(300);
      console.log(name, (await other.verify(name, token)).current);
    };
    const importBatch = (token) => {
      process.kill(process.pid, "SIGTERM");
      return once(server, "close").then(() => step("import", token));
    };
    ${handler}
    await new Promise((resolve) => {
      const work = ({ token, signal }) => once(signal, "abort", resolve()).then(() => step("import/block", token));
      client.withLock("import/block", work).catch(() => {});
    });
    ${job}`;
  assert.is(await outputOf("jobs.mjs", program), "import true\nimport/block true\nheld: 0");
});

test("`import`, `require` and the guards have the same error class", async () => {
  const program = `
    import { createRequire } from "node:module";
    import { LockError } from "lockmgr";
    import { fencedRedisCommands } from "lockmgr/guards";
    const write = fencedRedisCommands({ eval: async () => [0, "2"] }, { fenceKey: "fence", token: 1, commands: [] });
    const error = await write.catch((error) => error);
    console.log(createRequire(import.meta.url)("lockmgr").LockError === LockError, error instanceof LockError);`;
  assert.is(await outputOf("both.mjs", program), "true true");
});

test("the worker thread starts with a variable whose name is not UTF-8, and with options for the process", async () => {
  const program = `require("lockmgr").connect("${node.site.grpc}", { connectTimeoutMs: ${patienceMs} })
    .then((client) => client.close()).then(() => console.log("closed"));`;
  writeFileSync(join(project, "variables.cjs"), program);
  const command = `env "$(printf 'x\\377=1')" NODE_OPTIONS=--use-openssl-ca node variables.cjs`;
  assert.is(await must(project, command), "closed");
});

for (const [where, check] of Object.entries(loaders)) {
  test(`the SDK works ${where}`, () => check(project, node.site.grpc));
}

for (const runner of ["node:test", "Jest", "Vitest"] as const) {
  test(`the example of TESTING.md passes under ${runner}`, () => checkTestingPage(project, runner));
}

test("without a server, the test kit says how to install one", async () => {
  writeFileSync(
    join(project, "none.cjs"),
    'require("lockmgr/testing").startTestNode().catch((e) => console.log(e.message))',
  );
  assert.match(await must(project, `PATH=/none "${process.execPath}" none.cjs`), /npm install .*LOCKMGR_SERVER/);
});

test("the types work in both kinds of modules, and reject wrong calls", () => checkTypes(project, root));

test("a project grows by one package of less than 700 kB", () => {
  assert.equal(readdirSync(join(project, "node_modules")), [".package-lock.json", "lockmgr"]);
  const bytes = bytesUnder(join(project, "node_modules"));
  assert.ok(bytes < 700_000, `${bytes} bytes`);
});

test("the package has its own licence, and those of the bundled libraries", () => {
  const read = (path: string) => readFileSync(join(project, "node_modules", "lockmgr", path), "utf8");
  assert.match(read("LICENSE"), "MIT");
  const licenses = read("dist/THIRD-PARTY-LICENSES");
  assert.equal(licenses.match(/(?<=^=== )\S+/gm), ["@bufbuild/protobuf", "@grpc/grpc-js", "@js-sdsl/ordered-map"]);
  for (const text of [
    "TERMS AND CONDITIONS FOR USE",
    "Redistributions in binary form",
    "Permission is hereby granted",
  ]) {
    assert.match(licenses, text);
  }
});

test.run();
