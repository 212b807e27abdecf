// Runs real nodes, the command line and `helm test` with the certificates and the access file of the chart.

import { equal, match, ok } from "node:assert/strict";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { newAuthority } from "../support/certificates.ts";
import { freePort } from "../support/nodes/ports.ts";
import { until } from "../support/patience.ts";
import type { Report } from "../support/report.ts";
import { root, run } from "../support/run.ts";
import { runAsPod } from "./pods.ts";
import { accessFile } from "./security.ts";

export async function checkSecured(report: Report, texts: ReadonlyMap<string, string>): Promise<void> {
  const folder = mkdtempSync(join(tmpdir(), "lockmgr-secrets-"));
  try {
    await report.rule("with certificates and an access file, new pods join, and `helm test` succeeds", () =>
      joinAndTest(folder, {
        installed: texts.get("lockmgr secured") ?? "",
        grown: texts.get("lockmgr secured and grown") ?? "",
      }),
    );
    await report.rule("an updated pod with optional certificates forms a quorum with a pod that has none", () =>
      mixPods(folder, {
        updated: texts.get("lockmgr certificates one node at a time") ?? "",
        outdated: texts.get("lockmgr-defaults") ?? "",
      }),
    );
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

async function joinAndTest(folder: string, { installed, grown }: Readonly<Record<"installed" | "grown", string>>) {
  const port = `${await freePort()}`;
  const endpoint = `localhost:${port}`;
  ok(accessFile(installed).includes("lockmgr-nodes"));
  writeSecrets(folder, installed);
  const local = (text: string): string =>
    text
      .replaceAll("locks-lockmgr.default.svc.cluster.local:9090", endpoint)
      .replaceAll("/etc/lockmgr-", join(folder, "/"));
  const credentials = Object.fromEntries(
    [...installed.matchAll(/- name: (LOCKMGR_(?:CA|CERT|KEY))\n\s+value: (\S+)/g)].map(([, name, path = ""]) => [
      name,
      local(path),
    ]),
  );
  const members = (env: Readonly<Record<string, string>>) =>
    run("node", ["dist/src/cli/main.js", "--endpoints", endpoint, "member", "list"], { cwd: root, env });
  const start = async (number: number, text: string, check: (http: string) => Promise<void>): Promise<void> => {
    const regionPort = `${await freePort()}`;
    await runAsPod(local(text), `locks-lockmgr-${number}`, check, {
      LISTEN_HOST: "127.0.0.1",
      REGION_PORT: regionPort,
      REGION_ADDRESS: `localhost:${regionPort}`,
      ...(number === 0 && { GRPC_PORT: port }),
    });
  };
  const check = async (http: string): Promise<void> => {
    await until("two nodes have joined", async () => /(follower.*\n.*){2}/.test((await members(credentials)).stdout));
    match((await members({ LOCKMGR_CA: credentials.LOCKMGR_CA ?? "" })).output, /unauthenticated/);
    const health = { ...credentials, HTTP_PORT: new URL(http).port, TLS_CERT: "set" };
    equal((await run("node", ["deploy/docker/health-check.mjs", "/readyz"], { cwd: root, env: health })).code, 0);
    const program = readFileSync(join(root, "helm", "lockmgr", "files", "test.mjs"), "utf8");
    const args = ["--input-type=module", "--eval", program, "--", http.replace("http:", "https:")];
    const { code, output } = await run("node", args, { withinMs: 600_000, env: credentials });
    equal(code, 0, output);
  };
  await start(2, grown, () => start(1, grown, () => start(0, installed, check)));
}

async function mixPods(folder: string, { updated, outdated }: Readonly<Record<"updated" | "outdated", string>>) {
  const ports = [await freePort(), await freePort()];
  const start = (number: number, text: string, check: (http: string) => Promise<void>) =>
    runAsPod(text.replaceAll("/etc/lockmgr-peer-tls", join(folder, "tls")), `locks-lockmgr-${number}`, check, {
      LISTEN_HOST: "127.0.0.1",
      REGION_PORT: `${ports[number]}`,
      REGION_ADDRESS: `localhost:${ports[number]}`,
      RAFT_PEERS: `locks-lockmgr-${1 - number}:localhost:${ports[1 - number]}`,
    });
  await start(0, outdated, () =>
    start(1, updated, (http) => until("the pods have a leader", async () => (await fetch(`${http}/readyz`)).ok)),
  );
}

/** Writes the files that the secrets of the release contain. */
export function writeSecrets(folder: string, rendered: string): void {
  const authority = newAuthority();
  const { cert, key } = authority.issue({
    dns: ["*.locks-lockmgr-headless.default.svc.cluster.local", "localhost"],
    ips: ["127.0.0.1"],
  });
  const files = { "tls.crt": cert, "tls.key": key, "ca.crt": authority.cert };
  for (const name of ["tls", "access"]) mkdirSync(join(folder, name));
  for (const [name, text] of Object.entries(files)) writeFileSync(join(folder, "tls", name), text);
  writeFileSync(join(folder, "access", "access.json"), accessFile(rendered));
}
