// @ts-check
// Builds the manual of the repository in the working directory as a site, in site/dist/html, and serves it on loopback.
// It installs the generator first, so it imports the files that need the generator only then.

import { rmSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { fail, run } from "../scripts/release/commands.ts";
import { setUp } from "../scripts/setup.ts";
import { built, makeOnce, site } from "./cache.mjs";

const usage = "usage: npm run docs -- [build] [--no-api] [--base /PATH/] [--port NUMBER]";

function readArguments() {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: { "no-api": { type: "boolean" }, base: { type: "string" }, port: { type: "string" } },
  });
  const { base = "/", port = "4173" } = values;
  const command = positionals.join(" ");
  if (command !== "" && command !== "build") throw new Error(`unknown command: ${command}\n${usage}`);
  if (!/^\/([\w.-]+\/)*$/.test(base)) throw new Error(`invalid --base: ${base} (expected / or /PATH/)`);
  if (!/^\d+$/.test(port) || Number(port) > 65_535) throw new Error(`invalid --port: ${port} (expected 0 to 65535)`);
  return { base, port: Number(port), hasApi: !values["no-api"], serves: command === "" };
}

/** @param {{ base: string, hasApi: boolean }} options */
async function build({ base, hasApi }) {
  await setUp();
  await makeOnce(join(site, "node_modules"), [join(site, "package-lock.json")], () =>
    run(["npm", "ci", "--include=dev", `--prefix=${site}`], { cwd: site }),
  );
  const { readManual } = await import("./manual.mjs");
  const manual = await readManual();
  const { stage } = await import("./stage.mjs");
  const { addReferences } = await import("./references.mjs");
  const folder = join(built, "pages");
  rmSync(folder, { recursive: true, force: true });
  const references = hasApi ? await addReferences(join(folder, "public")) : [];
  stage(folder, manual, { base, references });
  await (await import("vitepress")).build(site);
}

/** The server of VitePress would listen on all addresses. @param {{ base: string, port: number }} options */
async function serve({ base, port }) {
  const files = (await import("sirv")).default(join(built, "html"), { dev: true });
  const server = createServer((request, response) => {
    if (!request.url?.startsWith(base)) return void response.writeHead(404).end(`The manual is at ${base}`);
    request.url = request.url.slice(base.length - 1);
    files(request, response);
  });
  server.on("error", ({ message }) => fail(`cannot serve the manual: ${message} (choose another --port)`));
  server.listen(port, "127.0.0.1", () => {
    const address = /** @type {import("node:net").AddressInfo} */ (server.address());
    console.log(`The manual is at http://127.0.0.1:${address.port}${base}`);
  });
}

try {
  const options = readArguments();
  await build(options);
  if (options.serves) await serve(options);
} catch (error) {
  fail(error instanceof Error ? error.message : String(error));
}
