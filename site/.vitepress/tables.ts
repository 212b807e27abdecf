// Labels each cell of a wide table with its column, so that a phone can show the rows as cards. A table with two
// columns fits as it is, and one with right-aligned figures stays a table so that they can be compared.

import type { MarkdownRenderer } from "vitepress";

export function tableLabels(parser: MarkdownRenderer): void {
  parser.core.ruler.push("labels", ({ tokens }) => {
    let labels: string[] = [];
    let hasFigures = false;
    let column = 0;
    for (const [position, token] of tokens.entries()) {
      if (token.type === "table_open") [labels, hasFigures] = [[], false];
      if (token.type === "tr_open") column = 0;
      if (token.type === "th_open") {
        labels.push((tokens[position + 1]?.children ?? []).map(({ content }) => content).join(""));
        hasFigures ||= token.attrGet("style") === "text-align:right";
      }
      if (token.type === "td_open" && labels.length > 2 && !hasFigures) {
        token.attrSet("data-label", labels[column++] ?? "");
      }
    }
  });
}
