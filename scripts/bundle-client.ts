// Bundles the compiled SDK, so that it works with every module loader and inside the bundle of a program. The results
// contain no dynamic import, look for no file and import no package. `npm run build` and the Dockerfile run this after
// the compiler.

import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { type BuildOptions, build, type Format, type PluginBuild, transform } from "esbuild";

const root = dirname(import.meta.dirname);
const client = "dist/src/client";
/** The index of grpc-js only re-exports these files, which a client never uses. */
const grpcServer = /grpc-js.build.src.server(-credentials|-interceptors)?\.js$/;
/** Each channel leads to one IP address and has no service config, so nothing can select these load balancers. */
const grpcBalancers = /grpc-js.build.src.load-balancer-(outlier-detection|(weighted-)?round-robin)\.js$/;
/** The generated methods that decode a request or encode a response. esbuild removes no method of a used object. */
const serverCodecs = [
  /^(export const (?:\w+Request|ClientMessage) = \{\n(?: .*\n)*?) {4}decode\(.*\n(?: {5}.*\n)* {4}\},\n/gm,
  /^(export const (?:\w+Response|ServerMessage) = \{\n) {4}encode\(.*\n(?: {5}.*\n)* {4}\},\n/gm,
];

const read = (path: string) => readFileSync(join(root, path), "utf8");
const matches = (text: string, pattern: RegExp) => [...text.matchAll(pattern)].map(([, found = ""]) => found);

const common = {
  absWorkingDir: root,
  bundle: true,
  platform: "node",
  target: "node26",
  logLevel: "warning",
  logOverride: { "empty-import-meta": "error" },
} satisfies BuildOptions;

await bundleThread();
await Promise.all([bundleInterface("esm", "index.bundle.js"), bundleInterface("cjs", "index.bundle.cjs")]);

/** The worker thread and its libraries become one string, which other bundlers pass on unchanged. */
async function bundleThread(): Promise<void> {
  const { outputFiles, metafile } = await build({
    ...common,
    entryPoints: [`${client}/host/thread.js`],
    format: "iife",
    minify: true,
    // For readable stack traces.
    keepNames: true,
    lineLimit: 120,
    banner: { js: '"use strict";' },
    footer: { js: "//# sourceURL=lockmgr-thread.js" },
    // grpc-js loads it only for channelz and ORCA, which the client does not use.
    external: ["@grpc/proto-loader"],
    plugins: [{ name: "unused-code", setup: omitUnusedCode }],
    write: false,
    metafile: true,
  });
  const [thread] = outputFiles;
  if (thread === undefined) throw new Error("esbuild wrote no bundle of the thread");
  // esbuild chooses the quotes that need the fewest escapes.
  const { code } = await transform(`exports.threadSource = ${JSON.stringify(thread.text)};`);
  writeFileSync(join(root, client, "host", "thread.bundle.cjs"), code);

  const inputs = Object.keys(metafile.inputs).sort();
  const libraries = new Set(matches(inputs.join("\n"), /^(.*node_modules\/(?:@.+?\/)?.+?\/)/gm));
  const licenses = [...libraries].map((library) => licenseOf(library, inputs));
  writeFileSync(join(root, "dist", "THIRD-PARTY-LICENSES"), licenses.join("\n"));
}

function omitUnusedCode({ onLoad }: PluginBuild): void {
  onLoad({ filter: grpcBalancers }, () => ({ contents: "exports.setup = () => {};" }));
  onLoad({ filter: grpcServer }, () => ({ contents: "" }));
  onLoad({ filter: /generated.lockmgr.v1.lock\.js$/ }, ({ path }) => ({
    contents: serverCodecs.reduce((code, codec) => code.replace(codec, "$1"), readFileSync(path, "utf8")),
  }));
}

/** What runs in the program's thread. CommonJS files stay outside, so both formats and the guards share them. */
function bundleInterface(format: Format, name: string) {
  const errors = { path: "./required-errors.cjs", external: true };
  return build({
    ...common,
    entryPoints: [`${client}/index.js`],
    outfile: `${client}/${name}`,
    format,
    // The package has this code twice. The names stay, for stack traces.
    minifyWhitespace: true,
    minifySyntax: true,
    lineLimit: 120,
    external: [`./${client}/*.cjs`],
    plugins: [{ name: "errors", setup: ({ onResolve }) => onResolve({ filter: /\/errors\.cjs$/ }, () => errors) }],
    inject: [`${client}/threads/real-timers.js`],
  });
}

/** The licence files of a library. If it has none, the copyright notices at the top of its bundled files. */
function licenseOf(library: string, inputs: readonly string[]): string {
  const { name, version, license } = JSON.parse(read(`${library}package.json`));
  const files = readdirSync(join(root, library)).filter((file) => /^(licen[cs]e|notice)/i.test(file));
  const notices = inputs
    .filter((path) => path.startsWith(library))
    .flatMap((path) => matches(read(path), /^(\/\/ Copyright.*\n(?:\/\/.*\n)*)/gm));
  const texts = files.length > 0 ? files.map((file) => read(library + file)) : [...new Set(notices)];
  if (texts.length === 0) throw new Error(`cannot bundle ${name}: it has no licence file and no copyright notice`);
  return [`=== ${name} ${version}: ${license}\n`, ...texts].join("\n");
}
