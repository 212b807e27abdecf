// Follows FIRST-CHANGE.md in a copy of the repository: its edits are all that a new operation needs.

import { once } from "node:events";
import { cpSync, existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { spawnChild, temporaryDirectory } from "../support/nodes/node-process.ts";
import { freePort } from "../support/nodes/ports.ts";
import { until } from "../support/patience.ts";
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
  // No link, because the checks build in node_modules/.cache, where other tests have their programs.
  await shell(copy, "git init --quiet && git add --all && npm ci --ignore-scripts --no-audit");
  for (const { language, text } of blocks) if (language === "diff") edit(copy, text);
  for (const line of blockWith("npm run generate")) await shell(copy, line.slice(2));

  const port = String(await freePort());
  const start = `exec ${blockWith("npm start")[0]?.slice(2).replace("8080", port)}`;
  const node = spawnChild(["sh", "-c", start], { cwd: copy, env: process.env });
  const ended = once(node, "close");
  try {
    for (const output of [node.stdout, node.stderr]) output.resume();
    await until("the node is ready", () =>
      fetch(`http://127.0.0.1:${port}/readyz`).then(
        ({ ok }) => ok,
        () => false,
      ),
    );
    const lines = blockWith("curl");
    let last = "";
    for (const line of lines.slice(0, -1)) last = await shell(copy, line.slice(2).replace("8080", port));
    assert.ok(isShown(last, lines.at(-1) as string), last);
    assert.not.ok(existsSync(join(copy, "data")));
  } finally {
    node.kill();
    await ended;
  }
  // The parts that compare with generated or recorded files. The whole tier would triple the time of this test.
  await shell(copy, "npm run format && .ci/run lint proto generated test go-lint python-lint");
});

test.run();
