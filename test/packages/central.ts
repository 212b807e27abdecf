// Maven Central on the loopback interface: the portal that takes bundles, and the repository that serves them.

import { once } from "node:events";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { createServer, type IncomingMessage } from "node:http";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import { temporaryDirectory } from "../support/nodes/node-process.ts";
import { freePort } from "../support/nodes/ports.ts";
import { must } from "./projects.ts";

interface Deployment {
  readonly bundle: string;
  /** The responses to the next requests for its status. The last one stays. */
  states: string[];
}

export async function startCentral() {
  const deployments: Deployment[] = [];
  const validation = { result: "VALIDATED" };
  /** The published files. */
  const folder = temporaryDirectory();

  async function respond(request: IncomingMessage): Promise<[number, string | Buffer]> {
    const [url, body] = [request.url as string, await buffer(request)];
    if (request.method === "GET") {
      const file = join(folder, url.replace("/maven2", ""));
      return existsSync(file) ? [200, readFileSync(file)] : [404, ""];
    }
    if (request.headers.authorization !== `Bearer ${btoa("user:secret")}`) return [401, ""];
    if (url === "/api/v1/publisher/upload?publishingType=USER_MANAGED") {
      const headers = { "content-type": request.headers["content-type"] as string };
      const part = (await new Response(body, { headers }).formData()).get("bundle") as Blob;
      const bundle = join(temporaryDirectory(), "bundle.zip");
      writeFileSync(bundle, Buffer.from(await part.arrayBuffer()));
      return [201, String(deployments.push({ bundle, states: ["VALIDATING", validation.result] }) - 1)];
    }
    const [, action, id] = /^\/api\/v1\/publisher\/(status\?id=|deployment\/)(\d+)$/.exec(url) ?? [];
    const deployment = deployments[Number(id)];
    if (deployment === undefined) return [404, ""];
    const { states, bundle } = deployment;
    if (action === "status?id=") {
      const deploymentState = states.length > 1 ? states.shift() : states[0];
      const errors = deploymentState === "FAILED" ? { common: ["Namespace is not allowed"] } : {};
      return [200, JSON.stringify({ deploymentState, errors })];
    }
    if (states[0] !== "VALIDATED") return [400, ""];
    await must(folder, `jar --extract --file "${bundle}"`);
    deployment.states = ["PUBLISHING", "PUBLISHED"];
    return [204, ""];
  }

  const server = createServer(async (request, response) => {
    const [status, body] = await respond(request);
    response.writeHead(status).end(body);
  });
  const port = await freePort();
  await once(server.listen(port, "127.0.0.1").unref(), "listening");
  const env = {
    CENTRAL_PORTAL_URL: `http://127.0.0.1:${port}`,
    CENTRAL_REPOSITORY_URL: `http://127.0.0.1:${port}/maven2`,
    CENTRAL_USERNAME: "user",
    CENTRAL_PASSWORD: "secret",
  };
  return { folder, validation, env, states: () => deployments.map(({ states }) => states[0]) };
}
