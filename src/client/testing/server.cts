// The node of a test: finds and starts `lockmgr serve --dev`, or takes the running node that a variable names.

import { spawn } from "node:child_process";
import { existsSync } from "node:fs";
import { request } from "node:http";
import type { Socket } from "node:net";
import { dirname, join } from "node:path";
import { text } from "node:stream/consumers";
import * as timers from "node:timers";

// Copied at once, because test frameworks replace them with fakes.
export const { setTimeout, clearTimeout } = timers;

/** Only ends what hangs. */
export const patienceMs = 60_000;

export interface HostAndPort {
  readonly host: string;
  readonly port: number;
}

export interface Server {
  /** In the form of LOCKMGR_TEST_NODE. */
  readonly url: URL;
  readonly stop: () => Promise<unknown>;
  /** Lets the process end while the node runs. The node then ends by itself. */
  readonly unref: () => void;
}

export async function openServer(): Promise<Server> {
  const named = process.env.LOCKMGR_TEST_NODE;
  if (!named) return start(process.env.LOCKMGR_SERVER || installedUnder(process.cwd()) || "lockmgr");
  if (!named.startsWith("http://") || !URL.canParse(named))
    throw new Error(`invalid LOCKMGR_TEST_NODE: ${named} (expected http://host:port)`);
  return { url: new URL(named), stop: async () => undefined, unref: () => undefined };
}

/** Not the entry in `.bin`, which on Windows needs a shell. */
function installedUnder(folder: string): string | undefined {
  const paths = ["lockmgr-server", "lockmgr"].map((name) => join(folder, "node_modules", name, "dist/src/cli/main.js"));
  return paths.find(existsSync) ?? (dirname(folder) === folder ? undefined : installedUnder(dirname(folder)));
}

function start(program: string): Promise<Server> {
  // A database keeps its fences, so each node must issue higher tokens than the nodes of earlier tests.
  const args = ["serve", "--dev", "--first-token=clock"];
  const child = program.endsWith(".js") ? spawn(process.execPath, [program, ...args]) : spawn(program, args);
  const ended = new Promise((resolve) => child.on("close", resolve));
  const stop = (): Promise<unknown> => {
    child.kill();
    return ended;
  };
  const unref = (): void => {
    for (const handle of [child, child.stdout as Socket, child.stderr as Socket]) handle.unref();
  };
  let output = "";
  let errors = "";
  child.stderr.setEncoding("utf8").on("data", (chunk) => {
    errors = (errors + chunk).slice(-10_000);
  });
  return new Promise((resolve, reject) => {
    const fail = (problem: string): void => {
      clearTimeout(timer);
      void stop();
      reject(new Error(`\`${program} serve --dev\` ${problem}\n${errors}`.trim()));
    };
    const timer = setTimeout(fail, patienceMs, `was not ready within ${patienceMs} ms`);
    const remedy =
      "add `allow-git=all` to .npmrc and run `npm install git+file:///path/to/lockmgr`, " +
      "or set LOCKMGR_SERVER to the path of `lockmgr`";
    child.on("error", ({ message }) => fail(`cannot be started (${message}): ${remedy}`));
    child.on("close", (code, signal) => fail(`ended with ${signal ?? `exit code ${code}`}`));
    child.stdout.setEncoding("utf8").on("data", (chunk) => {
      output += chunk;
      if (!output.includes("\n")) return;
      clearTimeout(timer);
      try {
        resolve({ url: new URL(JSON.parse(output).http), stop, unref });
      } catch {
        fail(`did not print its addresses, but: ${output}`);
      }
    });
  });
}

/** A GET, or with a body a POST. It uses no proxy. The path is sent as it is, so `..` stays the name of a lock. */
export function call<Result>(url: URL, path: string, body?: object): Promise<Result> {
  const method = body === undefined ? "GET" : "POST";
  return new Promise<Result>((resolve, reject) => {
    const sent = request(url.origin, { method, path, agent: false, timeout: patienceMs }, (response) => {
      text(response)
        .then((json) => (response.statusCode === 200 ? resolve(JSON.parse(json)) : reject(new Error(json))))
        .catch(reject);
    });
    sent.on("timeout", () => sent.destroy(new Error(`no response within ${patienceMs} ms`)));
    sent.on("error", reject).end(JSON.stringify(body));
  }).catch((cause) => {
    throw new Error(`${method} ${url.origin}${path} failed: ${cause.message || cause.code}`, { cause });
  });
}
