// The examples of examples/node-web for development servers, under the real ones.

import { cpSync, mkdirSync, readdirSync, readFileSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { temporaryDirectory } from "../support/nodes/node-process.ts";
import { exampleOf, leasesAfterReloads } from "../support/reloading.ts";
import { root } from "../support/run.ts";
import { installed, installedVitest } from "./loaders.ts";

const page = readFileSync(join(root, "examples/node-web/README.md"), "utf8");
const files = {
  "package.json": '{"type":"module"}',
  "locks.js": exampleOf(page, "locks.js"),
  "leader.js": exampleOf(page, "leader.js"),
};
// The client is made again only if its module imports the saved file.
files["locks.js"] += '\nimport "./work.js";';

const saved = [
  "work.js",
  (version: string) => `export async function step(lock) {
    await lock.proclaim("${version}");
    await new Promise((resolve) => setTimeout(resolve, 100));
  }`,
] as const;

/** A folder with the tools, and a copy of the SDK. A bundler would take a linked one for the program's own code. */
export function projectWith(tools: string): string {
  const cwd = temporaryDirectory();
  for (const path of ["package.json", "dist/src/client"]) {
    cpSync(join(root, path), join(cwd, "node_modules/lockmgr", path), { recursive: true });
  }
  for (const name of readdirSync(tools)) symlinkSync(join(tools, name), join(cwd, "node_modules", name));
  return cwd;
}

/** As SvelteKit and Remix do, the server loads its modules through Vite for each request. */
export async function leasesUnderVite(): Promise<number> {
  const server = `import http from "node:http";
    import { createServer } from "vite";
    const options = { server: { middlewareMode: true, ws: false }, optimizeDeps: { noDiscovery: true } };
    const vite = await createServer({ ...options, appType: "custom", cacheDir: "cache" });
    const load = (_, response) => vite.ssrLoadModule("/leader.js").finally(() => response.end());
    http.createServer(load).listen(process.argv[2], "127.0.0.1");`;
  return leasesAfterReloads({
    cwd: projectWith(await installedVitest()),
    files: { ...files, "server.js": server },
    command: (port) => [process.execPath, "server.js", String(port)],
    saved,
  });
}

export const installedNext = (): Promise<string> =>
  installed("next", "next@16.5.3", "react@19.3.1", "react-dom@19.3.1");

export async function leasesUnderNext(): Promise<number> {
  const tools = await installedNext();
  const cwd = projectWith(tools);
  mkdirSync(join(cwd, "app"));
  const next = [process.execPath, join(tools, "next/dist/bin/next"), "dev", "--webpack", "--hostname", "127.0.0.1"];
  return leasesAfterReloads({
    cwd,
    files: { ...files, "app/route.js": 'import "../leader.js"; export const GET = () => new Response("");' },
    command: (port) => [...next, "--port", String(port)],
    env: { NEXT_TELEMETRY_DISABLED: "1" },
    saved,
  });
}
