// Reads the GitHub Actions workflow of examples/testing, and applies what the page changes for each language.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "../support/run.ts";
import { blocksOf } from "./page.ts";

const blocksIn = (page: string) => blocksOf(readFileSync(join(root, page), "utf8"));
export const testingBlocks = ["docs/use/TESTING.md", "examples/testing/README.md"].flatMap(blocksIn);

export const languages = ["TypeScript", "Python", "Go", "Java"] as const;
export type Language = (typeof languages)[number];

/** The steps of a language begin with a comment that names it. They replace those of TypeScript, which come last. */
export function workflowFor(language: Language): string {
  const yaml = testingBlocks.flatMap((block) => (block.language === "yaml" ? [block.text] : []));
  const [common, ...parts] = yaml.join("\n").split(/^(?= +# (?:TypeScript|Python|Go|Java)$)/m);
  const steps = parts.find((part) => part.trimStart().startsWith(`# ${language}\n`));
  return `${common}${steps ?? assert.fail(`the page has no steps for ${language}`)}\n`;
}
