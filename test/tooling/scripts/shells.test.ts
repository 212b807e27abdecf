// npm runs a script with sh, or on Windows with cmd.exe. dash, the sh of Debian, passes no signal on to its child, so
// Node.js must replace it. cmd.exe finds `exec.cmd` instead.

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { root } from "../../support/run.ts";

const test = suite("scripts/shells");

const scripts: Record<string, string> = JSON.parse(readFileSync(join(root, "package.json"), "utf8")).scripts;

test("a script that runs for long replaces its shell, and has no syntax that only sh knows", () => {
  const others = Object.keys(scripts).filter(
    (name) =>
      !/^(node src\/check-node\.cjs && )?exec node (scripts\/[\w/-]+\.ts|site\/main\.mjs)( [\w-]+)?$/.test(
        scripts[name] ?? "",
      ),
  );
  assert.equal(others, ["nightly", "build", "prepare", "generate", "check", "format"]);
});

test.run();
