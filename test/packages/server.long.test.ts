// The archive and the npm package have every part that the server loads, also the parts that it loads late. Both run
// outside the checkout, from a read-only folder, with an empty PATH. The archive never runs as root.

import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { chmodSync, existsSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { Client, credentials } from "@grpc/grpc-js";
import * as assert from "uvu/assert";
import { needing } from "../support/needs.ts";
import { isReady, planSites, type Site, spawnChild, temporaryDirectory } from "../support/nodes/node-process.ts";
import { freePort } from "../support/nodes/ports.ts";
import { until } from "../support/patience.ts";
import { root } from "../support/run.ts";
import { suite } from "../support/suite.ts";
import { attempt, must, projectWith } from "./projects.ts";
import { releaseNode, releaseNodeVersion } from "./release-node.ts";

const test = suite("packages/server");

const read = (...path: string[]): string => readFileSync(join(...path), "utf8");
const { version, dependencies } = JSON.parse(read(root, "package.json"));
const name = `lockmgr-${version}-${process.platform}-${process.arch}`;
const folder = temporaryDirectory();
const unpacked = join(folder, "read only", name);
const archive = [join(unpacked, "bin/lockmgr")];
const npmPackage = [process.execPath, join(folder, "read only/node_modules/.bin/lockmgr")];

const repository = "https://git.example.test/team/lockmgr";
let packedNode = process.execPath;

test.before(async () => {
  if (process.platform === "linux") packedNode = await releaseNode();
  await must(root, `"${packedNode}" scripts/release/archive.ts "${folder}" --repository ${repository}.git`);
  await must(join(root, "packages/lockmgr-server"), `npm pack --pack-destination "${folder}"`);
  const project = await projectWith(`--ignore-scripts "${folder}"/*.tgz`);
  await must(folder, `mv "${project}" "read only" && tar -xzf ${name}.tar.gz -C "read only"`);
  await must(folder, 'chmod 777 . && chmod -R a+rX,a-w "read only"');
});
test.after(async () => void (await must(folder, "chmod -R u+w .")));

function start(command: readonly string[], env: object = {}) {
  // Root could write to the read-only folder. But another user may be unable to reach root's Node.js.
  const user = process.getuid?.() === 0 && command[0] !== process.execPath ? { uid: 65534, gid: 65534 } : {};
  const variables = Object.entries({ PATH: "", ...env }).map((entry) => entry.join("="));
  const child = spawnChild(["/usr/bin/env", "-i", ...variables, ...command], { cwd: folder, ...user });
  const started = { child, output: "", ended: once(child, "close").then(([code, signal]) => code ?? signal) };
  for (const stream of [child.stdout, child.stderr]) stream?.on("data", (text) => (started.output += text));
  return started;
}

async function outputOf(command: readonly string[], env: object = {}): Promise<string> {
  const started = start(command, env);
  assert.is(await started.ended, 0, started.output);
  return started.output.trim();
}

async function newSite(): Promise<Site> {
  const directory = temporaryDirectory();
  chmodSync(directory, 0o777);
  return (await planSites(1, directory))[0] as Site;
}

/** The node must end with exit code 0 after SIGTERM. */
async function withNode(lockmgr: readonly string[], site: Site, env: object, use: () => Promise<unknown>) {
  const node = start([...lockmgr, "serve"], { ...site.env, ...env });
  try {
    await until("the node serves", () => node.child.exitCode !== null || isReady(site.httpPort, false));
    await use();
  } finally {
    node.child.kill("SIGTERM");
    assert.is(await node.ended, 0, node.output);
  }
}

const get = async (site: Site, path: string): Promise<string> => (await fetch(site.http + path)).text();
const runArgs = (site: Site): string[] => ["--endpoints", site.grpc, "run", "job", "--ttl", "5m", "--"];

async function acquire(site: Site, lock: string): Promise<string> {
  const body = JSON.stringify({ owner: "me", ttl_ms: 300_000 });
  return (await fetch(`${site.http}/v1/locks/${lock}:acquire`, { method: "POST", body })).text();
}

async function reflectedServices(site: Site): Promise<string> {
  const client = new Client(site.grpc, credentials.createInsecure());
  const method = "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo";
  const call = client.makeBidiStreamRequest(method, (bytes: Buffer) => bytes, String);
  // Field 7, list_services.
  call.end(Buffer.from("\x3a\x01*"));
  return (await call.toArray().finally(() => client.close())).join();
}

for (const [source, lockmgr] of Object.entries({ archive, "npm package": npmPackage })) {
  test(`the ${source} serves the console and reflection, and exports spans`, async () => {
    const [site, port] = [await newSite(), await freePort()];
    let spans = "";
    const collector = createServer((request, response) => {
      request.on("data", (bytes) => (spans += bytes)).on("end", () => response.end());
    }).listen(port, "127.0.0.1");
    const env = { OTEL_EXPORTER_OTLP_ENDPOINT: `http://127.0.0.1:${port}`, OTEL_BSP_SCHEDULE_DELAY: 10 };
    await withNode(lockmgr, site, env, async () => {
      assert.match(await get(site, "/console/main.js"), "Release by force");
      assert.match(await get(site, "/openapi.json"), version);
      assert.match(await reflectedServices(site), "lockmgr.v1.LockService");
      assert.match(await acquire(site, "traced-lock"), "granted");
      await until("the span arrives", () => spans.includes("traced-lock"));
    }).finally(() => collector.close());
  });

  test(`the ${source} keeps locks through large snapshots, a restart, a backup and a restore`, async () => {
    const [site, restored] = [await newSite(), await newSite()];
    const backup = `${site.dataDir}.backup`;
    // Enough for the thread that compresses snapshots.
    const locks = Array.from({ length: 800 }, () => randomBytes(100).toString("hex"));
    const snapshotIndex = async () =>
      /^lockmgr_storage_snapshot_index\S* (\d+)/m.exec(await get(site, "/metrics"))?.[1];
    await withNode(lockmgr, site, { SNAPSHOT_ENTRIES: 100 }, async () => {
      for (const lock of locks) assert.match(await acquire(site, lock), "granted");
      await until("a snapshot has most locks", async () => Number(await snapshotIndex()) >= 500);
      await outputOf([...lockmgr, "--endpoints", site.grpc, "snapshot", "save", backup]);
    });
    await outputOf([...lockmgr, "snapshot", "save", `${backup}.offline`, "--data-dir", site.dataDir]);
    await outputOf([...lockmgr, "snapshot", "restore", backup, "--data-dir", restored.dataDir]);
    await withNode(lockmgr, site, {}, async () => assert.match(await acquire(site, `${locks[0]}`), '"held"'));
    await withNode(lockmgr, restored, {}, () => outputOf([...lockmgr, "--endpoints", restored.grpc, "member", "list"]));
  });

  test(`\`init\` of the ${source} prepares a secure node, and other commands load no certificate library`, async () => {
    const { dataDir: cluster, grpc, httpPort, regionPort } = await newSite();
    const loadsLibrary = async (...args: string[]) =>
      (await outputOf([...lockmgr, ...args], { NODE_DEBUG: "module,esm" })).includes("@peculiar/x509");
    assert.ok(await loadsLibrary("init", cluster, "--nodes", `n1=${grpc}`));
    const node = start([...lockmgr, "serve", "--dir", `${cluster}/n1`], {
      HTTP_PORT: httpPort,
      REGION_PORT: regionPort,
    });
    try {
      await until("the node serves", () => node.child.exitCode !== null || isReady(httpPort, true));
      assert.not(await loadsLibrary("--profile", `${cluster}/operator`, "member", "list"));
      assert.not(await loadsLibrary("--profile", `${cluster}/operator`, "run", "job", "--ttl=5m", "--", "/bin/echo"));
    } finally {
      node.child.kill("SIGTERM");
      assert.is(await node.ended, 0, node.output);
    }
  });

  test(`\`run\` of the ${source} passes on exit codes and signals, and its guardian ends the command`, async () => {
    const site = await newSite();
    const shell = (script: string) => start([...lockmgr, ...runArgs(site), "/bin/sh", "-c", script]);
    await withNode(lockmgr, site, {}, async () => {
      const failing = shell("echo $LOCK_TOKEN; exit 42");
      assert.equal([await failing.ended, failing.output], [42, "1\n"]);
      for (const signal of ["SIGTERM", "SIGKILL"] as const) {
        const job = shell("trap 'exit 7' TERM; echo running; while :; do /bin/sleep 0.1; done");
        await until("the command runs", () => job.output.includes("running"));
        job.child.kill(signal);
        await until("the command has closed its output", () => job.child.stdout?.closed === true);
        assert.is(await job.ended, signal === "SIGTERM" ? 7 : signal, job.output);
      }
    });
  });
}

test("the archive has a checksum, the systemd units and all licences, and below 70 MB", async () => {
  await must(folder, `${process.platform === "darwin" ? "shasum" : "sha256sum"} -c ${name}.tar.gz.sha256`);
  assert.ok(statSync(join(folder, `${name}.tar.gz`)).size < 70_000_000);
  await must(unpacked, `cmp libexec/node "${packedNode}"`);
  for (const path of ["LICENSE", "deploy/systemd/lockmgr.service"]) assert.is(read(unpacked, path), read(root, path));
  assert.match(read(unpacked, "libexec/LICENSE"), "Node.js is licensed");
  const licenses = read(unpacked, "dist/THIRD-PARTY-LICENSES");
  for (const library of Object.keys(dependencies)) assert.ok(licenses.includes(`=== ${library} `), library);
});

test("a release packs the major version of Node.js that these tests pack", () =>
  assert.match(read(root, ".github/workflows/release.yml"), `node-version: ${releaseNodeVersion.split(".")[0]}\n`));

test("the Node.js of the archive accepts its bytecode, although another one has built the checkout", async () => {
  const program = 'require("./dist/src/commonjs/cli/run/bundles.js").compile("main").cachedDataRejected';
  assert.is(await must(unpacked, `libexec/node -p 'String(${program})'`), "false");
});

test("the archive has the manual, and the wheel links to the repository", async () => {
  assert.ok(existsSync(join(unpacked, "docs/README.md")));
  const program = 'from importlib.metadata import metadata; print(metadata("lockmgr-server")["Project-URL"])';
  assert.is(await must(folder, `PYTHONPATH=$(ls *.whl) python3 -c '${program}'`), `Repository, ${repository}`);
});

test("pip and uv install both wheels, which take a lock without Node.js", async () => {
  const release = temporaryDirectory();
  await must(folder, `cp ${name}.tar.gz* *.whl* "${release}"`);
  assert.is((await must(root, `scripts/release/trial.sh "${release}"`)).match(/^\d+ passed/gm)?.length, 2);
});

test("the launcher works through symbolic links, and ignores another Node.js", async () => {
  await must(folder, `ln -s "read only/${name}/bin" bin && ln -s bin/lockmgr first && ln -s "$PWD/first" second`);
  await must(folder, "printf '#!/bin/sh\\nexit 9' > node && chmod 755 node");
  for (const link of ["bin/lockmgr", "./first", "second"]) {
    assert.match(await outputOf([link, "--version"], { PATH: folder }), version);
  }
});

test("the launcher passes on arguments and environment, except for the shell's own variables", async () => {
  const site = await newSite();
  const env = { PATH: "", "app.mode": "a b\n$c", BASH_ENV: "$(echo startup >&2)" };
  const args = ["", "a  b", "*", "$HOME"];
  const program = [join(unpacked, "libexec/node"), "-p", "JSON.stringify([process.argv.slice(1), process.env])"];
  await withNode(archive, site, {}, async () => {
    const [given, inherited] = JSON.parse(await outputOf([...archive, ...runArgs(site), ...program, ...args], env));
    const kept = Object.entries(inherited).filter(([key]) => !/^(LOCK|__CF_|PWD$|SHLVL$|_$)/.test(key));
    assert.equal([given, Object.fromEntries(kept)], [args, env]);
  });
});

/** Returns a program that runs the archive in a root directory with bash and all libraries except libatomic. */
async function withoutLibatomic(): Promise<{ program: string; libraries: string }> {
  const place = temporaryDirectory();
  const needed = `ldd /bin/bash /bin/readlink "${packedNode}"`;
  for (const command of [
    `mkdir -p root/bin root/libraries && tar -xzf "${folder}/${name}.tar.gz" -C root --no-same-owner`,
    "cp /bin/bash /bin/readlink root/bin",
    `cp $(${needed} | awk '/=>/ && !/libatomic/ { print $3 }' | sort -u) root/libraries`,
    `cp --parents $(${needed} | awk '/ld-linux/ { print $1; exit }') root`,
  ]) {
    await must(place, command);
  }
  const program = join(place, "lockmgr");
  const enter = `LD_LIBRARY_PATH=/libraries exec unshare --map-root-user --root="${place}/root"`;
  writeFileSync(program, `#!/bin/sh\n${enter} /${name}/bin/lockmgr "$@"\n`, { mode: 0o755 });
  return { program, libraries: join(place, "root/libraries") };
}

needing("user namespaces", test)("without libatomic, the launcher and a test kit name its package", async () => {
  const { program, libraries } = await withoutLibatomic();
  const { code, output } = await attempt(root, `"${program}" --version`);
  assert.is(code, 127, output);
  assert.match(output, /^lockmgr needs libatomic\.so\.1: install the package libatomic1 .*\n$/);

  const kit = 'require("lockmgr/testing").startTestNode().catch((error) => console.log(error.message))';
  assert.match(await must(root, `node -e '${kit}'`, { LOCKMGR_SERVER: program }), output.trim());

  // The launcher does not know this folder, but the loader does.
  await must(libraries, `cp $(ldd "${packedNode}" | awk '/libatomic/ { print $3 }') .`);
  assert.match(await must(root, `"${program}" --version`), version);
});

const checkRuntime = (call: string, env = {}) =>
  attempt(root, `node -e 'import("./scripts/release/node-runtime.ts").then((it) => it.${call})'`, env);

for (const [platform, line, foreign] of [
  ["linux", "libc.so.6 => /lib/aarch64-linux-gnu/libc.so.6 (0x1)\n\t/lib/ld-linux-aarch64.so.1 (0x2)", null],
  ["linux", "libnode.so.108 => /lib64/libnode.so.108 (0x1)", "/lib64/libnode.so.108"],
  ["linux", "libuv.so.1 => /opt/conda/lib/libuv.so.1 (0x1)", "/opt/conda/lib/libuv.so.1"],
  ["linux", "libc.so.6 => /nix/store/glibc/lib/libc.so.6 (0x1)", "/nix/store/glibc/lib/libc.so.6"],
  ["linux", "libstdc++.so.6 => /opt/gcc/lib/libstdc++.so.6 (0x1)", null],
  ["darwin", "node:\n\t/usr/lib/libSystem.B.dylib (compatibility version 1.0.0)", null],
  ["darwin", "node:\n\t/opt/homebrew/libuv.dylib (compatibility version 2.0.0)", "/opt/homebrew/libuv.dylib"],
] as const) {
  const library = /lib[\w+]+(?=\.)/.exec(line)?.[0];
  test(`a Node.js for ${platform} ${foreign ? `that needs ${foreign} is refused` : `may use ${library}`}`, async () => {
    const tools = temporaryDirectory();
    for (const tool of ["ldd", "otool"]) writeFileSync(join(tools, tool), `#!/bin/sh\necho '${line}'`, { mode: 0o755 });
    const env = { PATH: `${tools}:${process.env.PATH}` };
    const { code, output } = await checkRuntime(`checkLibraries("node", "${platform}")`, env);
    assert.equal([code, /may lack: (.*)\. Use/.exec(output)?.[1] ?? null], [foreign ? 1 : 0, foreign]);
  });
}

test("a Node.js without its licence is refused, even beside the licence of another program", async () => {
  const { code, output } = await checkRuntime(`licenseFile("${root}/bin/node")`);
  assert.is(code, 1);
  assert.match(output, "its licence is neither in");
});

test.run();
