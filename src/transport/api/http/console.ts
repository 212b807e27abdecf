// Serves the static files of the web console. A file is read when it is first requested, so a node whose
// console is never opened does no work for it. The files contain no data of the node, and need no credentials.

import { hash } from "node:crypto";
import { readFile } from "node:fs/promises";
import { basename, extname } from "node:path";
import type { FastifyInstance } from "fastify";
import { installedFile } from "../../../system/installation.ts";
import { addRoute, consolePaths } from "./server.ts";

/** Where the build writes the files. This module runs as `dist/src/transport/api/http/console.js`. */
const folder = installedFile("dist/console/");

const types: Readonly<Record<string, string>> = {
  html: "text/html; charset=utf-8",
  js: "text/javascript; charset=utf-8",
  css: "text/css; charset=utf-8",
  svg: "image/svg+xml",
};

/** Names of locks and metadata come from clients. Even if the page had a defect, they could not run as code. */
const policy = [
  "default-src 'none'",
  "script-src 'self'",
  "style-src 'self'",
  "img-src 'self'",
  "connect-src 'self'",
  "base-uri 'none'",
  "form-action 'none'",
  "frame-ancestors 'none'",
  "require-trusted-types-for 'script'",
].join("; ");

const headers = {
  "content-security-policy": policy,
  "x-content-type-options": "nosniff",
  "x-frame-options": "DENY",
  "referrer-policy": "same-origin",
  // The browser asks whether its copy is current, so an upgrade of the node takes effect at the next reload.
  "cache-control": "no-cache",
};

export function addConsole(app: FastifyInstance): void {
  for (const url of consolePaths) {
    const name = basename(url) || "index.html";
    const type = types[extname(name).slice(1)] as string;
    let file: { readonly content: Buffer; readonly etag: string } | null = null;
    addRoute(app, {
      method: "GET",
      url,
      handler: async (request, reply) => {
        if (file === null) {
          const content = await readFile(new URL(name, folder));
          file = { content, etag: `"${hash("sha256", content, "base64url")}"` };
        }
        reply.headers(headers).header("etag", file.etag);
        if (request.headers["if-none-match"] === file.etag) return reply.code(304).send();
        return reply.type(type).send(file.content);
      },
    });
  }
}
