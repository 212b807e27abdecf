// Runs commands like those of DEPLOYMENT.md in a temporary folder. Each host NAME.example becomes ports on loopback.

import { equal, ok } from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { parseEnv } from "node:util";
import { blocksOf } from "../docs/page.ts";
import { temporaryDirectory } from "../support/nodes/node-process.ts";
import { freePort } from "../support/nodes/ports.ts";
import { slowly, until } from "../support/patience.ts";
import { children, root, run } from "../support/run.ts";

export const program: string = join(root, "dist", "src", "cli", "main.js");

/** The commands of each block in a section of a page for operators. */
export function commandsOf(page: string, heading: string): string[][] {
  const section = readFileSync(join(root, "docs", "operate", `${page}.md`), "utf8").split(`# ${heading}\n`)[1];
  ok(section, `${page}.md has no section "${heading}"`);
  return blocksOf(section.replace(/\n#.*/s, "")).map(({ text }) => text.match(/(?<=^ *\$ ).*/gm) ?? []);
}

export interface SecureCluster extends AsyncDisposable {
  /** Returns the output of a command that must succeed. `serve` continues in the background. */
  readonly type: (line: string, commandLine?: string) => Promise<string>;
  readonly path: (...parts: string[]) => string;
  /** The path that a variable in the settings of a folder names. */
  readonly file: (folder: string, variable: string) => string;
  readonly profile: (name: string) => { endpoints: string; caFile: string; tokenFile: string };
  /** Waits until curl trusts the node, finds it ready, and gets the certificate that is in its folder. */
  readonly untilServing: (node: string) => Promise<void>;
  readonly httpPort: (node: string) => number | undefined;
  readonly kill: (node: string, signal?: NodeJS.Signals) => Promise<void>;
}

export function secureCluster(): SecureCluster {
  const cwd = temporaryDirectory();
  const nodes = new Map<string, { child: ChildProcess; port: number; closed: Promise<unknown>; log: string[] }>();
  const path = (...parts: string[]) => resolve(cwd, "cluster", ...parts);
  const setting = (folder: string, variable: string) =>
    String((parseEnv(readFileSync(path(folder, "lockmgr.env"), "utf8")) as Record<string, string>)[variable]);
  const file = (folder: string, variable: string) => path(folder, setting(folder, variable));
  const kill = async (name: string, signal: NodeJS.Signals = "SIGKILL") => {
    nodes.get(name)?.child.kill(signal);
    await nodes.get(name)?.closed;
  };
  return {
    path,
    file,
    kill,
    httpPort: (name) => nodes.get(name)?.port,
    type: async (line, commandLine = program) => {
      let local = line.replace("lockmgr ", 'exec "$0" "$1" ');
      for (const host of line.match(/\w+\.example/g) ?? [])
        local = local.replace(host, `localhost:${await freeRange()}`);
      const args = (flags = "") => ["-c", local + flags, process.execPath, commandLine];
      const name = /serve --dir \S+\/(\w+)/.exec(line)?.[1];
      if (name === undefined) {
        const { code, output } = await run("sh", args(), { cwd });
        equal(code, 0, `${line}\n${output}`);
        return output;
      }
      const port = await freePort();
      const child = spawn("sh", args(` --http-port ${port} --quorum-timeout-ms 60000`), { cwd });
      const log: string[] = [];
      for (const stream of [child.stdout, child.stderr]) stream.on("data", (chunk) => log.push(`${chunk}`));
      children.add(child);
      nodes.set(name, { child, port, log, closed: once(child, "close") });
      return "";
    },
    profile: (name) => ({
      endpoints: setting(name, "LOCKMGR_ENDPOINTS"),
      caFile: file(name, "LOCKMGR_CA"),
      tokenFile: file(name, "LOCKMGR_TOKEN_FILE"),
    }),
    untilServing: (name) =>
      until(
        `${name} is ready with its current certificate`,
        async () => {
          const node = nodes.get(name);
          equal(node?.child.exitCode, null, node?.log.join(""));
          const flags = ["-sf", "--noproxy", "*", "-w", "%{certs}", "--cacert", file("operator", "LOCKMGR_CA")];
          const { code, stdout } = await run("curl", [...flags, `https://localhost:${node?.port}/readyz`]);
          const certificate = readFileSync(file(name, "TLS_CERT"), "utf8");
          return code === 0 && stdout.replaceAll(/\s/g, "").includes(certificate.replaceAll(/\s/g, ""));
        },
        slowly,
      ),
    [Symbol.asyncDispose]: async () => {
      await Promise.all([...nodes.keys()].map((name) => kill(name)));
    },
  };
}

/** The first of three free ports in a row, because `init` derives the other ports of a node from that of gRPC. */
async function freeRange(): Promise<number> {
  for (;;) {
    const first = await freePort();
    if ((await freePort()) === first + 1 && (await freePort()) === first + 2) return first;
  }
}
