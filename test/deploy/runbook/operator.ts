// Follows the tasks of RUNBOOK.md on loopback, with the mistakes of a tired operator. The folders of the nodes are moved
// to `hosts`. This file keeps its own account of the right files, and `health --expect` must agree with it.

import { deepEqual, equal, fail, ok } from "node:assert/strict";
import { randomUUID, X509Certificate } from "node:crypto";
import { once } from "node:events";
import { cpSync, existsSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import { get } from "node:https";
import { setTimeout as pause } from "node:timers/promises";
import type { TLSSocket } from "node:tls";
import { hashOf } from "../../../src/cli/commands/token.ts";
import { patienceMs } from "../../support/patience.ts";
import { run } from "../../support/run.ts";
import { commandsOf, program, type SecureCluster, secureCluster } from "../secure-cluster.ts";

export const mistakes = ["one node missed", "all missed", "another node's files", "an old ca", "a step twice"] as const;
export type Mistake = (typeof mistakes)[number];

export const tasks: readonly string[] = [
  "Add a principal",
  "Replace a token",
  "Revoke a leaked token",
  "Remove a principal",
  "Renew the certificates",
  "Replace the CA",
  "Add a node",
  "Replace a node",
  "Remove a node",
  "Restore the cluster",
];

interface Warning {
  readonly kind: string;
  readonly node_ids: readonly string[];
}

const confirmation = "lockmgr health --expect cluster";
const nodeFiles = ["access.json", "ca.pem", "node.key", "node.pem"];
const kindsOfExpect = [
  "file-differs",
  "files-unknown",
  "members-differ",
  "token-returned",
  "reload-failed",
  "certificate-revoked",
];
const reloadMs = 200;
/** Shortens the ten seconds between two readings of a node's files. `tasks.ts` has the real ones. */
export const quickReload = `const every = setInterval;
  globalThis.setInterval = (work, ms, ...rest) => every(work, ms === 10_000 ? ${reloadMs} : ms, ...rest);`;

/** The commands before each confirmation of a task. */
function stepsOf(task: string): string[][] {
  const steps = commandsOf("RUNBOOK", task).flat().join("\n").split(confirmation).slice(0, -1);
  ok(steps.length > 0, `"${task}" is never confirmed`);
  return steps.map((step) => step.trim().split("\n"));
}

export class Operator implements AsyncDisposable {
  readonly cluster: SecureCluster = secureCluster();
  /** Further options of each confirmation that must pass. */
  flags: readonly string[] = [];
  /** Whether each confirmation also tries the revoked tokens, which the nodes count as a rejected client. */
  triesRevokedTokens = true;
  readonly #running = new Set<string>();
  /** By node and file: what the commands have last written. */
  readonly #right = new Map<string, Record<string, string>>();
  /** All that were ever valid. */
  readonly #tokens = new Set<string>();

  /** `commandLine` runs `init`. */
  async found(commandLine = program): Promise<void> {
    mkdirSync(this.#onHost(""));
    writeFileSync(this.#onHost("reload.cjs"), quickReload);
    await this.cluster.type(commandsOf("DEPLOYMENT", "A secure cluster")[0]?.[0] ?? fail(), commandLine);
    await this.deliver();
    await this.assertConfirmed();
  }

  type(line: string): Promise<string> {
    return this.cluster.type(`export LOCKMGR_PROFILE=cluster/operator; ${line}`);
  }

  /** Gives each node what the commands have written, and starts it if it does not run. */
  async deliver(): Promise<void> {
    this.#collect();
    for (const node of this.#nodes()) await this.#give(node, this.#filesOf(node));
  }

  async confirm(...flags: string[]): Promise<{ code: number | null; output: string; warnings: Warning[] }> {
    const args = [program, "--profile", "cluster/operator", "--json", ...confirmation.split(" ").slice(1), ...flags];
    const { code, output, stdout } = await run(process.execPath, args, { cwd: this.cluster.path("..") });
    return { code, output, warnings: JSON.parse(stdout.split("\n")[0] || "{}").warnings ?? [] };
  }

  /** The command must never pass, and must name exactly these nodes once the others have read their files. */
  async assertNamed(nodes: readonly string[], ...flags: string[]): Promise<string> {
    await pause(2 * reloadMs);
    for (const giveUpAt = performance.now() + patienceMs / 3; ;) {
      const { code, output, warnings } = await this.confirm("--timeout", "2s", ...flags);
      ok(code === 70 || code === 77, output);
      const named = new Set(warnings.flatMap(({ kind, node_ids }) => (kindsOfExpect.includes(kind) ? node_ids : [])));
      if ([...named].sort().join() === nodes.toSorted().join()) return output;
      ok(performance.now() < giveUpAt, `expected warnings for ${nodes}:\n${output}`);
    }
  }

  /** Directly after the command has passed, each node serves, shows its certificate, and accepts only valid tokens. */
  async assertConfirmed(): Promise<void> {
    const { code, output } = await this.confirm("--timeout", "1m", ...this.flags);
    equal(code, 0, output);
    const access = this.#read("ca/access.json");
    for (const node of this.#nodes()) {
      const { fingerprint256 } = new X509Certificate(this.#filesOf(node)["node.pem"] ?? fail());
      for (const token of this.#tokens) {
        const isValid = access.includes(hashOf(token));
        if (isValid || this.triesRevokedTokens)
          deepEqual(await this.#ask(node, token), [isValid ? 200 : 401, fingerprint256], node);
      }
    }
  }

  /** Makes the mistake in each step of the task, and repairs it before the next one. */
  async follow(task: string, mistake: Mistake | "none"): Promise<void> {
    // New nodes have seen no revocation, so nothing can tell them that `ca` is old. The runbook says so.
    if (task === "Restore the cluster" && mistake === "an old ca") return;
    for (const step of stepsOf(task)) {
      const isCaOld = mistake === "an old ca";
      if (isCaOld) await this.#returnToOldCa();
      await this.#prepare(task);
      const witnesses = [...this.#running];
      const wrong = await this.#stumble(step, mistake);
      if (mistake.endsWith("missed")) ok(wrong.length > 0);
      const named = isCaOld ? witnesses.filter((node) => this.#nodes().includes(node)) : wrong;
      if (named.length > 0) await this.assertNamed(named);

      if (isCaOld) this.#setTokens("former", []);
      if (wrong.some((node) => !this.#nodes().includes(node))) await this.#removeMember(step);
      await this.deliver();
      await this.assertConfirmed();
    }
  }

  /** One node after the other. */
  async restartAll(): Promise<void> {
    for (const node of this.#nodes()) {
      await this.cluster.kill(node, "SIGTERM");
      this.#running.delete(node);
      await this.#give(node, {});
      await this.assertConfirmed();
    }
  }

  running(): string[] {
    return [...this.#running];
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.cluster[Symbol.asyncDispose]();
  }

  /** What has happened before the task. */
  async #prepare(task: string): Promise<void> {
    if (task === "Replace a node") await this.#destroy("n2");
    if (task !== "Restore the cluster") return;
    await this.type("lockmgr snapshot save last.backup");
    for (const node of [...this.#running]) await this.#destroy(node);
  }

  /** Returns the nodes that are wrong afterwards. */
  async #stumble(step: readonly string[], mistake: Mistake | "none"): Promise<string[]> {
    const changes = step.filter((line) => /^lockmgr \S+ cluster\b/.test(line));
    for (const line of changes) await this.type(line);
    this.#collect();
    const sent = step.flatMap((line) => /^(?:nodes=".*" )?send (.*)/.exec(line)?.[1]?.split(" ") ?? []);
    const nodes = this.#nodes();
    const targets = sent.length > 0 ? nodes : nodes.filter((node) => !this.#running.has(node));
    for (const node of targets) {
      const isVictim = node === targets.at(-1);
      if (mistake === "all missed" || (mistake === "one node missed" && isVictim)) continue;
      const files = Object.entries(this.#filesOf(mistake === "another node's files" && isVictim ? "n1" : node));
      await this.#give(node, Object.fromEntries(files.filter(([file]) => sent.length === 0 || sent.includes(file))));
    }
    if (!mistake.endsWith("missed")) await this.#removeMember(step);
    if (mistake === "a step twice") {
      // Some commands refuse. Others write new files, which the operator believes to have sent.
      const addresses = this.#read("ca/cluster.json");
      const sameAddress = (_: string, node: string) => new RegExp(`${node}=[^"]+`).exec(addresses)?.[0] ?? fail(node);
      for (const line of changes.map((each) => each.replaceAll(/(\w+)=\w+\.example/g, sameAddress)))
        await this.type(line).catch((error: Error) => ok(/^lockmgr: /m.test(error.message), error));
      this.#collect();
    }
    const isRight = (node: string): boolean =>
      this.#running.has(node) &&
      nodes.includes(node) &&
      nodeFiles.every((file) => readFileSync(this.#onHost(node, file), "utf8") === this.#filesOf(node)[file]);
    return [...new Set([...nodes, ...this.#running])].filter((node) => !isRight(node));
  }

  async #removeMember(step: readonly string[]): Promise<void> {
    for (const line of step.filter((each) => each.startsWith("lockmgr member remove "))) {
      await this.type(line);
      await this.#destroy(line.split(" ").at(-1) ?? fail());
    }
  }

  /** Revokes a token on all nodes, and then brings back the `ca` from before that. */
  async #returnToOldCa(): Promise<void> {
    const [token, ca, copy] = [randomUUID(), this.cluster.path("ca"), this.cluster.path("..", "safe")];
    this.#tokens.add(token);
    for (const tokens of [[token], []]) {
      this.#setTokens("former", tokens);
      if (tokens.length > 0) cpSync(ca, copy, { recursive: true });
      await this.deliver();
      await this.assertConfirmed();
    }
    rmSync(ca, { recursive: true });
    renameSync(copy, ca);
  }

  /** Edits `ca/access.json` by hand. */
  #setTokens(principal: string, tokens: readonly string[]): void {
    const access = JSON.parse(this.#read("ca/access.json"));
    access.principals[principal] = tokens.length === 0 ? undefined : { tokens: tokens.map(hashOf), see: [""] };
    const text = JSON.stringify(access);
    writeFileSync(this.cluster.path("ca/access.json"), text);
    for (const files of this.#right.values()) files["access.json"] = text;
  }

  /** Takes what the commands have written out of `cluster`, so that only `ca` and the profiles stay there. */
  #collect(): void {
    for (const node of this.#nodes()) {
      const written = nodeFiles.filter((file) => existsSync(this.cluster.path(node, file)));
      const files = Object.fromEntries(written.map((file) => [file, this.#read(`${node}/${file}`)]));
      this.#right.set(node, { ...this.#right.get(node), ...files });
      if (!existsSync(this.#onHost(node))) renameSync(this.cluster.path(node), this.#onHost(node));
      rmSync(this.cluster.path(node), { recursive: true, force: true });
    }
    for (const token of ["operator/token", "billing/token"])
      if (existsSync(this.cluster.path(token))) this.#tokens.add(this.#read(token).trim());
  }

  async #give(node: string, files: Readonly<Record<string, string>>): Promise<void> {
    for (const [file, text] of Object.entries(files)) writeFileSync(this.#onHost(node, file), text);
    if (this.#running.has(node)) return;
    this.#running.add(node);
    await this.cluster.type(`THREADS=shared NODE_OPTIONS="-r ./hosts/reload.cjs" lockmgr serve --dir hosts/${node}`);
  }

  async #destroy(node: string): Promise<void> {
    await this.cluster.kill(node);
    this.#running.delete(node);
    rmSync(this.#onHost(node), { recursive: true });
  }

  /** The status for this token, and the fingerprint of the node's certificate. */
  async #ask(node: string, token: string): Promise<[number | undefined, string]> {
    const options = { agent: false, ca: this.#read("operator/ca.pem"), headers: { authorization: `Bearer ${token}` } };
    const request = get(`https://127.0.0.1:${this.cluster.httpPort(node)}/v1/locks?prefix=billing/`, options);
    const [response] = (await once(request, "response")) as [IncomingMessage];
    const { fingerprint256 } = (response.socket as TLSSocket).getPeerCertificate();
    response.resume();
    return [response.statusCode, fingerprint256];
  }

  #nodes(): string[] {
    return JSON.parse(this.#read("ca/cluster.json")).nodes.map((text: string) => /\/(\w+)=/.exec(text)?.[1]);
  }

  #filesOf(node: string): Record<string, string> {
    return this.#right.get(node) ?? fail(node);
  }

  #onHost(...parts: string[]): string {
    return this.cluster.path("..", "hosts", ...parts);
  }

  #read(name: string): string {
    return readFileSync(this.cluster.path(name), "utf8");
  }
}
