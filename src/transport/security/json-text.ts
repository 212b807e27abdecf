// Reads JSON that people write, and says on which line something is. `JSON.parse` alone decides what a text means.

import { createRequire } from "node:module";
import type * as Momoa from "@humanwhocodes/momoa";

const treeOf = (json: string): Momoa.ValueNode =>
  (createRequire(import.meta.url)("@humanwhocodes/momoa") as typeof Momoa).parse(json).body;

/** Throws a `SyntaxError` that names the line. */
export function parseJson(json: string): unknown {
  try {
    return JSON.parse(json);
  } catch (error) {
    // Node.js adds an offset, or quotes several lines.
    const cause = json.includes("\0")
      ? "it has null bytes, like UTF-16 without a byte order mark; save it as UTF-8"
      : (error as Error).message.replace(/( in JSON)? at position .*|, (\.\.\.)?".*/s, "");
    throw new SyntaxError(placeOfError(json) + cause);
  }
}

function placeOfError(json: string): string {
  try {
    treeOf(json);
  } catch (error) {
    const { line, column } = error as Partial<Momoa.Location>;
    if (line !== undefined) return `line ${line}, column ${column}: `;
  }
  return "";
}

export interface Outline {
  /** The line of each field and item, by a path such as `principals.billing.hold[0]`. */
  readonly lines: ReadonlyMap<string, number>;
  /** A message for each key that replaces an earlier one of its object. */
  readonly repeated: readonly string[];
}

/** The text must be valid JSON. */
export function outlineOf(json: string): Outline {
  const lines = new Map<string, number>();
  const repeated: string[] = [];
  function visit(node: Momoa.ValueNode, path: string): void {
    if (node.type === "Array") {
      for (const [index, { value }] of node.elements.entries()) {
        lines.set(`${path}[${index}]`, value.loc.start.line);
        visit(value, `${path}[${index}]`);
      }
    }
    if (node.type !== "Object") return;
    const seen = new Set<string>();
    for (const { name, value, loc } of node.members) {
      const field = (path === "" ? "" : `${path}.`) + (name as Momoa.StringNode).value;
      if (seen.has(field))
        repeated.push(
          `line ${loc.start.line}: ${field} is repeated, so the one on line ${lines.get(field)} is ignored`,
        );
      seen.add(field);
      lines.set(field, loc.start.line);
      visit(value, field);
    }
  }
  visit(treeOf(json), "");
  return { lines, repeated };
}
