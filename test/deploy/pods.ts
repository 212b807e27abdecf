// Starts a node like a pod of the chart, with the files of its config map and the name of the pod.

import { spawn } from "node:child_process";
import { existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { freePort } from "../support/nodes/ports.ts";
import { root } from "../support/run.ts";

/** Writes the files that the config map provides in /etc/lockmgr. */
async function configFiles(rendered: string, folder: string): Promise<void> {
  // Names in Kubernetes do not exist here. Each becomes an unused local port, so the node asks no name server.
  let local = rendered;
  for (const address of new Set(rendered.match(/(?<=[=:,])[\w.-]+\.svc\.cluster\.local:\d+/g)))
    local = local.replaceAll(address, `127.0.0.1:${await freePort()}`);
  for (const [, name = "", lines = ""] of local.matchAll(/^ {2}(\S+\.env): \|\n((?: {4}.*\n)*)/gm))
    writeFileSync(join(folder, name), lines.replaceAll(/^ {4}/gm, ""));
}

/**
 * Starts a node like the pod with that name but on free ports, and calls `check` when it is serving. `env` takes
 * precedence over the rendered settings.
 */
export async function runAsPod(
  rendered: string,
  pod: string,
  check: (http: string) => Promise<void>,
  env: Readonly<Record<string, string>> = {},
): Promise<void> {
  const folder = mkdtempSync(join(tmpdir(), "lockmgr-pod-"));
  await configFiles(rendered, folder);
  const files = ["common.env", `${pod}.env`].map((file) => join(folder, file)).filter(existsSync);
  const http = env.HTTP_PORT ?? (await freePort());
  const child = spawn(
    process.execPath,
    [...files.map((file) => `--env-file=${file}`), join(root, "dist", "src", "main.js")],
    {
      stdio: ["ignore", "pipe", "pipe"],
      env: {
        PATH: process.env.PATH,
        NODE_ID: pod,
        GRPC_PORT: "0",
        REGION_PORT: "0",
        HTTP_PORT: `${http}`,
        DATA_DIR: join(folder, "data"),
        OPEN_ACCESS: /- name: OPEN_ACCESS\n\s+value: "(\w+)"/.exec(rendered)?.[1],
        ...env,
      },
    },
  );
  const exited = new Promise((resolve) => child.once("close", resolve));
  const kill = () => child.kill("SIGKILL");
  process.once("exit", kill);
  let output = "";
  try {
    await new Promise<void>((resolve, reject) => {
      const read = (chunk: Buffer) => {
        output += chunk;
        if (output.includes('"msg":"serving"')) resolve();
      };
      child.stdout.on("data", read);
      child.stderr.on("data", read);
      child.once("exit", (code) => reject(new Error(`the node exited with code ${code}: ${output}`)));
    });
    await check(`http://127.0.0.1:${http}`);
  } finally {
    kill();
    await exited;
    process.removeListener("exit", kill);
    rmSync(folder, { recursive: true, force: true });
  }
}
