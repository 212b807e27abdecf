// Remembers on this machine which parts have passed, with which inputs and tools. All checkouts share the records.

import { spawnSync } from "node:child_process";
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { hostname } from "node:os";
import { join } from "node:path";
import { digestOf } from "./inputs.ts";
import { commonTools, type Part, type Tool, versionCommands } from "./parts.ts";

export class Passes {
  readonly #folder: string;
  /** A home folder can be copied to another machine, or shared with it. */
  readonly #machine = [hostname(), existsSync("/etc/machine-id") ? readFileSync("/etc/machine-id", "utf8") : ""];
  readonly #versions = new Map<Tool, string>();

  /** The versions of the tools are read once, so a new object is needed after a part has installed one. */
  constructor(folder: string) {
    this.#folder = folder;
  }

  has(part: Part, fingerprint: string): boolean {
    return existsSync(this.#fileOf(part, fingerprint));
  }

  add(part: Part, fingerprint: string): void {
    mkdirSync(this.#folder, { recursive: true });
    writeFileSync(this.#fileOf(part, fingerprint), "");
  }

  remove(part: Part, fingerprint: string): void {
    rmSync(this.#fileOf(part, fingerprint), { force: true });
  }

  #fileOf(part: Part, fingerprint: string): string {
    const versions = [...commonTools, ...part.tools].map((tool) => this.#versionOf(tool));
    const key = JSON.stringify([this.#machine, versions, part.commands, fingerprint]);
    return join(this.#folder, `${part.name}-${digestOf(key)}`);
  }

  /** The error of a missing tool counts as its version. */
  #versionOf(tool: Tool): string {
    const env = { ...process.env, PATH: `${process.env.PATH}:/usr/sbin`, LC_ALL: "C" };
    const read = () => spawnSync("sh", ["-c", `exec 2>&1; ${versionCommands[tool]}`], { env, cwd: "/" }).stdout;
    const version = this.#versions.get(tool) ?? String(read());
    this.#versions.set(tool, version);
    return version;
  }
}
