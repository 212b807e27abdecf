// Stages the manual of the archive: README.md, and all that its links lead to. A link to source code becomes the path
// of that code. It copies no whole folder, because that may contain keys or build results of this checkout.

import { cpSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { filesUnder, root } from "../setup.ts";

const sourceCode = /^(bench|clients|scripts|src|test|tools)(\/|$)/;
const linkPattern = /\[([^[\]]*)\]\(([\w./-]+)(?:#[^)]*)?\)/g;

export function stageManual(folder: string): void {
  const monitoring = ["deploy/prometheus", "deploy/grafana"].flatMap(filesUnder);
  const files = new Set(["README.md", ...monitoring.filter((path) => /\.(yml|json)$/.test(path))]);
  for (const path of files) {
    cpSync(join(root, path), join(folder, path));
    if (!path.endsWith(".md")) continue;
    const page = readFileSync(join(root, path), "utf8").replace(linkPattern, (link, text: string, address: string) => {
      const target = join(dirname(path), address);
      // Code such as `list[0](value)` only looks like a link.
      const found = statSync(join(root, target), { throwIfNoEntry: false });
      if (found && sourceCode.test(target)) {
        return `${text} (${text.includes(target) ? "" : `\`${target}\` `}in the repository)`;
      }
      if (found?.isFile()) files.add(target);
      return link;
    });
    writeFileSync(join(folder, path), page);
  }
}
