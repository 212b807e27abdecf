// The health check of the image: exits with 0 if the node in this container responds with 200 at the given path.
// /healthz means that the node is running, /readyz that it can reach a leader.

import { existsSync, readdirSync, readFileSync } from "node:fs";
import http from "node:http";
import https from "node:https";
import { resolve } from "node:path";

// The image has this file beside dist/, and a checkout has it two directories below.
const sources = ["dist/src/", "../../dist/src/"].map((path) => new URL(path, import.meta.url)).find(existsSync);
const { readFlags } = await import(new URL("config/flags.js", sources));
const { listenAddress, unquoted } = await import(new URL("config/kinds.js", sources));
const { readEnvFile } = await import(new URL("system/env-file.js", sources));

/** The node is process 1, unless the container has an init process, a wrapper script or a shared PID namespace. */
function findNode() {
  const pids = existsSync("/proc") ? readdirSync("/proc").filter((name) => /^\d+$/.test(name)) : [];
  for (const pid of pids.sort((a, b) => a - b)) {
    try {
      const args = readFileSync(`/proc/${pid}/cmdline`, "utf8").split("\0").slice(0, -1);
      const program = pid === "1" ? /dist\/src\/(cli\/)?main\.js$/ : /^\/app\/dist\/src\/main\.js$/;
      const at = args.findIndex((argument) => program.test(argument));
      if (at >= 0) return { flags: readFlags(args.slice(at + 1)).given, cwd: `/proc/${pid}/cwd` };
    } catch {
      // The process has ended.
    }
  }
  return { flags: new Map(), cwd: "." };
}

const { flags, cwd } = findNode();
const rules = { env: process.env, isPath: () => false, problemOf: () => null };
const file = flags.has("dir") ? readEnvFile(resolve(cwd, flags.get("dir")), rules).values : {};
const setting = (name) =>
  [flags.get(name.toLowerCase().replaceAll("_", "-")), process.env[name], file[name]]
    .map((text = "") => unquoted(text.trim()))
    .find(Boolean);

const { host, port } = listenAddress.parse(flags.get("http-addr") ?? "").value ?? {
  host: setting("LISTEN_HOST")?.replace(/^\[|\]$/g, "") ?? "::",
  port: Number(setting("HTTP_PORT") ?? 8080),
};
const options = {
  host: ["::", "0.0.0.0"].includes(host) ? "127.0.0.1" : host,
  port,
  path: process.argv[2] ?? "/healthz",
  // The certificate is for the name of the node, not for this address.
  rejectUnauthorized: false,
  signal: AbortSignal.timeout(4_000),
};
const get = (client) => new Promise((done, fail) => client.get(options, done).on("error", fail));

process.exitCode = 1;
try {
  // A wrapper script can turn on TLS with variables that this process does not see.
  const response = await (setting("TLS_CERT") ? get(https) : get(http).catch(() => get(https)));
  if (response.statusCode === 200) process.exitCode = 0;
  else response.pipe(process.stderr);
  response.resume();
} catch (error) {
  console.error(String(error));
}
