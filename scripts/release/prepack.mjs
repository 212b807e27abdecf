// Fills a folder of `packages` with the compiled files of its package. `npm pack` runs this first. The files keep the
// paths that they have in the repository, so they find each other in the same way.

import { cpSync, existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { filesUnder, root, setUp } from "../setup.mjs";

const name = process.argv[2];
const fill = { lockmgr: fillClient, "lockmgr-server": fillServer }[name];
if (fill === undefined) throw new Error(`unknown package: ${name} (expected lockmgr or lockmgr-server)`);
const folder = join(root, "packages", name);

const read = (path) => readFileSync(join(root, path), "utf8");
const matches = (text, pattern) => [...text.matchAll(pattern)].map(([, found]) => found);

// The settings of `npm pack` must not apply to the installation of the dependencies.
process.env.npm_config_ignore_scripts = "true";
process.env.npm_config_dry_run = "false";
await setUp();
for (const old of ["dist", "proto"]) rmSync(join(folder, old), { recursive: true, force: true });
for (const file of ["LICENSE", "dist/THIRD-PARTY-LICENSES"]) cpSync(join(root, file), join(folder, file));
await fill();

async function fillServer() {
  // Lists the sources, because `dist` still contains the compiled form of files that were deleted.
  const sources = filesUnder("src").filter(
    (path) => /(?<!\.d)\.c?ts$/.test(path) && !/^src\/(console\/|main\.ts)/.test(path),
  );
  for (const source of sources) copyCompiled(join("dist", source.replace(/ts$/, "js")));
  // All commands share the bundle that `run` has for the thread of the client, so the package contains it once.
  writeFileSync(
    join(folder, "dist/src/client/host/thread.bundle.cjs"),
    `const loader = JSON.stringify(require.resolve("../../commonjs/cli/run/bundles.js"));
exports.threadSource = "require(" + loader + ").runBundle('thread')";
`,
  );
  // Without the bytecode, which suits only the Node.js of this machine.
  for (const path of filesUnder("dist/src/commonjs")) if (!path.endsWith(".bytecode")) copyCompiled(path);
  // Not the bundles of the server: it runs the libraries that npm installs, so that users can audit and update them.
  writeFileSync(join(folder, "dist/src/main.js"), '#!/usr/bin/env node\nimport "./serve.js";\n', { mode: 0o755 });
  for (const whole of ["proto", "dist/console"]) cpSync(join(root, whole), join(folder, whole), { recursive: true });
  if (existsSync(join(root, "dist/commit.json"))) copyCompiled("dist/commit.json");
}

/** Copies the exported files and all that they import. */
async function fillClient() {
  const files = new Set(matches(read("packages/lockmgr/package.json"), /"\.\/(dist\/.+?)"/g));
  for (const path of files) {
    const text = copyCompiled(path);
    for (const imported of matches(text, /\b(?:from|import|require)[ (]"(\..+?)"/g)) {
      // Type declarations import each other by the names of their sources.
      files.add(join(dirname(path), imported.replace(/\.c?ts$/, ".d$&")));
    }
  }
}

/** Copies a file without the link to its source map, and returns its text. */
function copyCompiled(path) {
  const text = read(path).replace(/^\/\/# sourceMappingURL=.*/m, "");
  mkdirSync(dirname(join(folder, path)), { recursive: true });
  writeFileSync(join(folder, path), text);
  return text;
}
