// Bundles the web console from src/console into dist/console, from where a node serves it. `npm run build` and the
// Dockerfile run this after the compiler has checked the types.

import { readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { build } from "esbuild";

const root = dirname(import.meta.dirname);
const licence = readFileSync(join(root, "node_modules", "preact", "LICENSE"), "utf8");

await build({
  absWorkingDir: root,
  entryPoints: ["main.tsx", "styles/main.css", "index.html", "icon.svg"].map((name) => `src/console/${name}`),
  entryNames: "[name]",
  outdir: "dist/console",
  loader: { ".html": "copy", ".svg": "copy" },
  bundle: true,
  minify: true,
  format: "esm",
  target: ["chrome123", "firefox120", "safari17.5"],
  banner: { js: `/*! This file contains Preact.\n\n${licence}*/` },
  logLevel: "warning",
});
