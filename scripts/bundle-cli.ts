// Bundles the command line, which would spend most of its time in finding and compiling modules: `lockmgr run`, its
// guardian, the other commands, and the thread of their client. `npm run build` and the Dockerfile run this after the
// compiler. `src/cli/run/bundles.ts` loads the results. An argument names another root for them.

import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { dirname, join } from "node:path";
import { setFlagsFromString } from "node:v8";
import { type BuildOptions, build, type Plugin } from "esbuild";

const root = dirname(import.meta.dirname);
const folder = join(process.argv[2] ?? root, "dist/src/commonjs/cli/run");
const licence = readFileSync(join(root, "node_modules", "commander", "LICENSE"), "utf8");

const threadModule = 'exports.threadSource = "require(" + JSON.stringify(__filename) + ").runBundle(`thread`)";';
const threadFromBundle: Plugin = {
  name: "thread",
  setup: ({ onLoad }) => onLoad({ filter: /thread\.bundle\.cjs$/ }, () => ({ contents: threadModule })),
};

const common: BuildOptions = {
  absWorkingDir: root,
  outdir: folder,
  bundle: true,
  platform: "node",
  target: "node26",
  format: "cjs",
  logLevel: "warning",
  minifyWhitespace: true,
  lineLimit: 120,
  // For koffi and the guardian, which are found relative to src/cli/run. `installedProgram` reads its ending.
  define: { "import.meta.url": "moduleUrl" },
};
const preamble = `"use strict";
const moduleUrl = new URL("../../../cli/run/bundle.cjs", require("node:url").pathToFileURL(__filename)).href;`;
const asFunction = { banner: { js: `(function (require, __filename) { ${preamble}` }, footer: { js: "})" } };

// V8 would accept old bytecode for a new source of the same length.
rmSync(folder, { recursive: true, force: true });
mkdirSync(folder, { recursive: true });
// Node.js starts CommonJS faster than an ES module, and the guardian must keep the name guardian.js.
writeFileSync(join(folder, "package.json"), '{ "type": "commonjs" }\n');

await Promise.all([
  build({ ...common, entryPoints: ["dist/src/cli/run/bundles.js"] }),
  build({
    ...common,
    ...asFunction,
    entryPoints: ["dist/src/cli/run/main.js"],
    footer: { js: `})\n/*! This file contains Commander.\n\n${licence}*/` },
    plugins: [threadFromBundle],
  }),
  build({
    ...common,
    ...asFunction,
    entryPoints: { commands: "dist/src/cli/commands/main.js" },
    // Few commands need these.
    external: ["@grpc/proto-loader", "@peculiar/x509", "lmdb", "reflect-metadata"],
    plugins: [threadFromBundle],
  }),
  build({
    ...common,
    ...asFunction,
    entryPoints: ["dist/src/client/host/thread.js"],
    minify: true,
    // As in the bundle of the SDK, whose list of licences also covers this one.
    external: ["@grpc/proto-loader"],
  }),
  build({
    ...common,
    entryPoints: ["dist/src/cli/run/guardian.js"],
    banner: { js: preamble },
  }),
]);

const bundles: typeof import("../dist/src/cli/run/bundles.js") = createRequire(import.meta.url)(
  join(folder, "bundles.js"),
);
for (const name of ["main", "commands", "thread"] as const) {
  // Otherwise V8 compiles a function only at its first call. The bytecode is valid for the flags at the time of saving.
  setFlagsFromString("--no-lazy");
  const script = bundles.compile(name);
  setFlagsFromString("--lazy");
  writeFileSync(bundles.bytecodeFile(name), script.createCachedData());
}
