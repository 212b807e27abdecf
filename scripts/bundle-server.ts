// Bundles the server, so that each thread of a node reads one file with only its own code. `npm run build` and the
// Dockerfile run this after the compiler. It writes only to dist/server, where src/main.ts finds the bundles.

import { readdirSync, readFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { build, type PluginBuild } from "esbuild";

const root = dirname(import.meta.dirname);

/** Libraries that stay in node_modules: those that look for their own files, and those that few nodes need. */
const unbundled = [
  "lmdb",
  "@grpc/proto-loader",
  "@opentelemetry/core",
  "@opentelemetry/resources",
  "@opentelemetry/sdk-*",
  "@opentelemetry/exporter-*",
  "@fastify/ajv-compiler",
  "@fastify/fast-json-stringify-compiler",
  "light-my-request",
];

const threads = readdirSync(join(root, "src/transport/threads")).map((file) => `src/transport/threads/${file}`);

const programs = [
  "src/serve.ts",
  "src/storage/database-probe.ts",
  "src/storage/history/history-process.ts",
  "src/storage/snapshot/compression-job.ts",
];

await Promise.all([...programs, ...threads].map(bundle));

/** CommonJS starts faster than an ES module, and needs less memory. */
function bundle(entry: string) {
  const name = basename(entry, ".ts");
  const setup = ({ onLoad }: PluginBuild) =>
    onLoad({ filter: /\.[cm]?js$/ }, ({ path }) => ({ contents: withoutPositions(path) }));
  return build({
    absWorkingDir: root,
    entryPoints: [entry],
    outfile: `dist/server/${name}.cjs`,
    bundle: true,
    platform: "node",
    target: "node26",
    format: "cjs",
    banner: { js: '"use strict"; const bundleUrl = require("node:url").pathToFileURL(__filename).href;' },
    define: { "import.meta.url": "bundleUrl" },
    // The other threads use gRPC only to join a cluster.
    external: ["clients", "shared"].includes(name) ? unbundled : [...unbundled, "@grpc/grpc-js"],
    plugins: [{ name: "server", setup }],
    // Each thread keeps the text of its bundle in memory. The names stay, for stack traces.
    minifyWhitespace: true,
    lineLimit: 120,
    sourcemap: true,
    sourcesContent: false,
    logLevel: "warning",
  });
}

/** With --enable-source-maps, every thread keeps its map in memory. So the maps have only the files of libraries. */
function withoutPositions(path: string): string {
  const map = JSON.stringify({ version: 3, sources: [basename(path)], mappings: "AAAA" });
  return `${readFileSync(path, "utf8")}\n//# sourceMappingURL=data:application/json;base64,${btoa(map)}`;
}
