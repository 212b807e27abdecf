// Follows FIRST-CHANGE.md in a copy of the repository: its edits are all that a new operation needs.

import { cpSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { kill, launch, planSites, type Site, temporaryDirectory, untilReady } from "../support/nodes/node-process.ts";
import { root, run } from "../support/run.ts";
import { suite } from "../support/suite.ts";
import { blocksOf, isShown } from "./page.ts";
import { tracked } from "./references.ts";

const test = suite("docs/first-change");

const blocks = blocksOf(readFileSync(join(root, "docs/internals/FIRST-CHANGE.md"), "utf8"));
const blockWith = (command: string): string[] => {
  const block = blocks.find(({ text }) => text.startsWith(`$ ${command}`));
  assert.ok(block, command);
  return block.text.split("\n");
};

/** Applies a block of the page. The old lines of each place must occur exactly once in their file. */
function edit(copy: string, diff: string): void {
  for (const part of diff.split(/^--- /m).slice(1)) {
    const [file = "", ...lines] = part.trimEnd().split("\n");
    for (const place of lines.join("\n").split("\n@@\n")) {
      const without = (sign: string): string =>
        `\n${place
          .split("\n")
          .flatMap((line) => (line.startsWith(sign) ? [] : [line.slice(1)]))
          .join("\n")}\n`;
      const around = readFileSync(join(copy, file), "utf8").split(without("+"));
      assert.is(around.length - 1, 1, `${file} has these lines once:${without("+")}`);
      writeFileSync(join(copy, file), around.join(without("-")));
    }
  }
}

async function shell(cwd: string, command: string): Promise<string> {
  const { code, output, stdout } = await run("sh", ["-c", command], { cwd, withinMs: 900_000 });
  assert.is(code, 0, `${command}\n${output}`);
  return stdout;
}

test("the edits of the page add an operation that compiles, passes its tests, and works on a node", async () => {
  const copy = temporaryDirectory();
  for (const path of tracked) cpSync(join(root, path), join(copy, path));
  symlinkSync(join(root, "node_modules"), join(copy, "node_modules"));
  for (const { language, text } of blocks) if (language === "diff") edit(copy, text);
  await shell(copy, "git init --quiet");
  for (const line of blockWith("npm run generate")) await shell(copy, line.slice(2));

  const [site] = (await planSites(1, temporaryDirectory())) as [Site];
  const node = await untilReady(launch(site, { program: join(copy, "dist/src/main.js") }));
  try {
    const lines = blockWith("curl");
    let last = "";
    for (const line of lines.slice(0, -1)) last = await shell(copy, line.slice(2).replace("localhost:8080", site.http));
    assert.ok(isShown(last, lines.at(-1) as string), last);
  } finally {
    await kill(node);
  }
});

test.run();
