// An npm registry on the loopback interface, with as much of the protocol as `npm whoami`, `view` and `publish` need.

import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { json } from "node:stream/consumers";
import { temporaryDirectory } from "../support/nodes/node-process.ts";
import { freePort } from "../support/nodes/ports.ts";

interface Published {
  readonly _attachments: Readonly<Record<string, { readonly data: string }>>;
}

export async function startRegistry() {
  const packages = new Map<string, Published>();
  /** The names that may not be published. */
  const forbidden = new Set<string>();
  const server = createServer(async (request, response) => {
    const respond = (status: number, body: object = {}) => response.writeHead(status).end(JSON.stringify(body));
    const name = (request.url as string).slice(1);
    if (name === "-/whoami") return respond(200, { username: "test" });
    if (request.method === "GET") return respond(packages.has(name) ? 200 : 404, packages.get(name));
    const published = (await json(request)) as Published;
    if (packages.has(name) || forbidden.has(name)) return respond(403);
    packages.set(name, published);
    return respond(201);
  });
  const port = await freePort();
  await once(server.listen(port, "127.0.0.1").unref(), "listening");
  // Replaces the settings of the user, so that npm has no credentials for a real registry.
  const settings = join(temporaryDirectory(), "npmrc");
  writeFileSync(settings, `//127.0.0.1:${port}/:_authToken=test\n`);
  const values = {
    registry: `http://127.0.0.1:${port}/`,
    noproxy: "127.0.0.1",
    userconfig: settings,
    cache: temporaryDirectory(),
  };
  // npm reads its variables in both cases.
  const env = Object.entries(values).flatMap(([key, value]) => [
    [`npm_config_${key}`, value] as const,
    [`NPM_CONFIG_${key.toUpperCase()}`, value] as const,
  ]);
  return { packages, forbidden, env: Object.fromEntries(env) };
}
