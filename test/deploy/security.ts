// Rules for the certificates and the access file that the chart gives to its nodes.

import { deepEqual, equal, match, ok } from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseAccessFile } from "../../src/transport/security/access-file.ts";
import type { Report } from "../support/report.ts";
import { root, run } from "../support/run.ts";
import { runAsPod } from "./pods.ts";
import { managerToken } from "./renders.ts";

export async function checkSecurity(report: Report, texts: ReadonlyMap<string, string>): Promise<void> {
  const text = (name: string): string => texts.get(name) ?? "";
  await report.rule("ports without authentication are open only if clients or nodes have no credentials", () => {
    const isOpen = (name: string) => /name: OPEN_ACCESS\n\s+value: "(\w+)"/.exec(text(name))?.[1];
    equal(isOpen("lockmgr-defaults"), "true");
    equal(isOpen("lockmgr only certificates"), "true");
    equal(isOpen("lockmgr only tokens"), "true");
    equal(isOpen("lockmgr secured except between nodes"), "true");
    equal(isOpen("lockmgr existing secrets"), "false");
    equal(isOpen("lockmgr certificates of cert-manager"), "false");
  });
  await report.rule("every file in the settings of a node is in a secret that is mounted", () => {
    const rendered = text("lockmgr existing secrets");
    // CREATED_FILE is no secret; founding.ts checks that it is mounted.
    const files = [...rendered.matchAll(/^ {4}(?!CREATED_FILE)[A-Z_]+=\/etc\/lockmgr-([a-z-]+)\/(\S+)$/gm)];
    equal(files.length, 8);
    for (const [, name = ""] of files) {
      ok(rendered.includes(`- name: ${name}\n              mountPath: /etc/lockmgr-${name}\n`), name);
      ok(rendered.includes(`- name: ${name}\n          secret:\n`), name);
    }
  });
  await report.rule("the access file is valid, and nodes of all regions may join the cluster", () => {
    const rendered = text("lockmgr certificates of cert-manager");
    const { certificates, tokens } = parseAccessFile(accessFile(rendered));
    deepEqual(
      [...tokens.values()].map(({ name, may }) => [name, may.hold]),
      [["billing", ["billing/"]]],
    );
    deepEqual(
      [...certificates].map(([name, { may }]) => [name, may.manage]),
      [
        ["*.locks-lockmgr-headless.default.svc.cluster.local", [""]],
        ["*.far-headless.far.svc.cluster.local", [""]],
      ],
    );
    ok(rendered.includes('- "*.locks-lockmgr-headless.default.svc.cluster.local"\n'), "the certificate has this name");
  });
  await report.rule("a node requires the tokens of the access file, and `helm test` sends one", async () => {
    const folder = mkdtempSync(join(tmpdir(), "lockmgr-secrets-"));
    const access = join(folder, "access.json");
    const token = join(folder, "token");
    const rendered = text("lockmgr only tokens").replace("/etc/lockmgr-access/access.json", access);
    writeFileSync(access, accessFile(rendered));
    writeFileSync(token, `${managerToken}\n`);
    const program = readFileSync(join(root, "helm", "lockmgr", "files", "test.mjs"), "utf8");
    const test = (http: string, env: Readonly<Record<string, string>>) =>
      run("node", ["--input-type=module", "--eval", program, "--", http], { withinMs: 600_000, env });
    try {
      await runAsPod(rendered, "locks-lockmgr-0", async (http) => {
        match((await test(http, {})).output, /"status":401/);
        const { code, output } = await test(http, { LOCKMGR_TOKEN_FILE: token });
        equal(code, 0, output);
      });
    } finally {
      rmSync(folder, { recursive: true, force: true });
    }
  });
}

/** The access file in the rendered secret. */
export const accessFile = (rendered: string): string => /access\.json: \|\n((?: {4}.*\n)+)/.exec(rendered)?.[1] ?? "";
