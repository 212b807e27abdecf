// What the checks of the test kits in Python and Go share.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { blocksOf } from "../../docs/page.ts";
import { at } from "../../support/nodes/cluster.ts";
import { root } from "../../support/run.ts";
import type { Service } from "./scenario.ts";

/** The server of this checkout, and the URL of a node without `--dev`. */
export const kitEnvironment = ({ cluster }: Service): Record<string, string> => ({
  LOCKMGR_SERVER: join(root, "dist", "src", "cli", "main.js"),
  LOCKMGR_TEST_NODE: "",
  LOCKMGR_HTTP: at(cluster.sites, 0).http,
});

export function kitExample(language: "python" | "go"): string {
  const blocks = blocksOf(readFileSync(join(root, "docs/use/TESTING.md"), "utf8"));
  return blocks.find((block) => block.language === language)?.text ?? assert.fail(`no example in ${language}`);
}
