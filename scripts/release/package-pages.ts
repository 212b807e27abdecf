// Prepares what npm and PyPI show for a package: its README, and its link to the repository. It changes only copies.

import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { root } from "../setup.ts";
import { outputOf } from "./commands.ts";
import type { Tarball } from "./pack.ts";
import { copyOf, homepageOf } from "./repository.ts";

const withLinks = (readme: string, address: string) =>
  readme.replace(/(?<=\bthe\s)repository\b/g, `[$&](${homepageOf(address)})`);

/** Replaces a tarball of npm with one that names the repository. */
export function linkTarball({ name, path }: Tarball, address: string): void {
  const cwd = mkdtempSync(join(tmpdir(), "lockmgr-package-"));
  process.once("exit", () => rmSync(cwd, { recursive: true }));
  outputOf(["tar", "-xzf", path, "--strip-components=1"], { cwd });
  const edit = (file: string, change: (text: string) => string) =>
    writeFileSync(join(cwd, file), change(readFileSync(join(cwd, file), "utf8")));
  const links = {
    homepage: homepageOf(address),
    repository: { type: "git", url: `git+${address}`, directory: `packages/${name}` },
  };
  edit("package.json", (text) => `${JSON.stringify({ ...JSON.parse(text), ...links }, null, 2)}\n`);
  edit("README.md", (text) => withLinks(text, address));
  const flags = ["--ignore-scripts", `--pack-destination=${dirname(path)}`, "--dry-run=false"];
  outputOf(["npm", "pack", "--silent", ...flags], { cwd });
}

/** Writes the sources of the Python client for PyPI to dist/python. */
export function stagePython(commit: string, address: string | undefined): void {
  const { folder, edit } = copyOf(commit);
  edit("clients/python/README.md", (text) =>
    text
      .replace(" In a checkout of the repository:", "")
      .replace("pip install ./clients/python", "pip install lockmgr lockmgr-server")
      .replace("npm start", "lockmgr serve"),
  );
  if (address !== undefined) {
    edit("clients/python/README.md", (text) => withLinks(text, address));
    edit("clients/python/pyproject.toml", (text) => `${text}\n[project.urls]\nRepository = "${homepageOf(address)}"\n`);
  }
  rmSync(join(root, "dist/python"), { recursive: true, force: true });
  cpSync(join(folder, "clients/python"), join(root, "dist/python"), { recursive: true });
}
