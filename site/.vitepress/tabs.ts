// Shows sections as tabs if they follow each other on one level, each heading is just the name of a language, and all
// four client languages are among them. Everything else stays visible.

import type { MarkdownRenderer } from "vitepress";

type Token = ReturnType<MarkdownRenderer["parse"]>[number];

interface Section {
  readonly title: string;
  readonly start: number;
  readonly end: number;
}

const required = ["TypeScript", "Python", "Go", "Java"];
const languages = [...required, "Shell"];

function groupsOf(tokens: readonly Token[]): Section[][] {
  const groups: Section[][] = [];
  for (const [start, { type, tag }] of tokens.entries()) {
    const title = tokens[start + 1]?.content ?? "";
    if (type !== "heading_open" || !languages.includes(title)) continue;
    const next = tokens.findIndex((token, at) => at > start && token.type === type && token.tag <= tag);
    const section = { title, start, end: next === -1 ? tokens.length : next };
    const last = groups.at(-1)?.at(-1);
    if (last?.end === start && tokens[last.start]?.tag === tag) groups.at(-1)?.push(section);
    else groups.push([section]);
  }
  return groups.filter((group) => required.every((language) => group.some(({ title }) => title === language)));
}

export function languageTabs(parser: MarkdownRenderer): void {
  parser.core.ruler.push("tabs", ({ tokens, Token }) => {
    const html = (content: string) => Object.assign(new Token("html_block", "", 0), { content });
    // From the end, so that the positions of the other sections stay true.
    for (const [number, group] of groupsOf(tokens).reverse().entries()) {
      for (const [position, { title, start, end }] of [...group.entries()].reverse()) {
        const isFirst = position === 0;
        const tab = `<label><input type="radio" name="tabs-${number}"${isFirst ? " checked" : ""}>${title}</label>`;
        tokens.splice(end, 0, html(position === group.length - 1 ? "</section></div>\n" : "</section>\n"));
        tokens.splice(start, 0, html(`${isFirst ? '<div class="tab-group">' : ""}${tab}<section>\n`));
      }
    }
  });
}
