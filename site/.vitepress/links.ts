// Shows the title of a page in place of a link text that is its file name, such as LOCKS, LOCKS.md or use/LOCKS.md.

import type { MarkdownRenderer } from "vitepress";
import type { Plan } from "../stage.mjs";

export function linkTitles(parser: MarkdownRenderer, { titles }: Plan): void {
  parser.core.ruler.push("titles", ({ tokens, env }) => {
    const inline = tokens.flatMap(({ children }) => children ?? []);
    for (const [position, token] of inline.entries()) {
      const link = token.attrGet("href") ?? "";
      const title = titles[env.relativePath]?.[link];
      const text = inline[position + 1];
      if (title === undefined || text === undefined || inline[position + 2]?.type !== "link_close") continue;
      const name = /([^/]+)\.md(#|$)/.exec(link)?.[1];
      // A name that the title contains, such as HTTP, is an ordinary word.
      const isName = text.content === name && !title.includes(name);
      if (isName || text.content.endsWith(".md")) Object.assign(text, { type: "text", content: title });
    }
  });
}
