// Makes VitePress read the pages as GitHub does: text is never a template, and links and diagrams lead to the addresses
// that site/manual.mjs has found.

import type { MarkdownRenderer } from "vitepress";
import type { Plan } from "../stage.mjs";

export function plainMarkdown(parser: MarkdownRenderer, { base, addresses }: Plan): void {
  parser.disable("emoji");

  parser.core.ruler.push("addresses", ({ tokens, env }) => {
    const known = addresses[env.relativePath] ?? {};
    for (const token of tokens.filter(({ info }) => info === "mermaid")) {
      const address = base + known[token.content];
      token.type = "html_block";
      token.content = `<a class="diagram" href="${address}.svg" target="_self"><picture>
<source media="(max-width: 639px)" srcset="${address}-narrow.svg"><img src="${address}.svg" alt="Diagram">
</picture></a>\n`;
    }
    for (const token of tokens.flatMap(({ children }) => children ?? [])) {
      const attribute = token.type === "image" ? "src" : "href";
      const address = known[token.attrGet(attribute) ?? ""];
      if (address === undefined) continue;
      // VitePress adds the base only to the address of a page.
      const isPage = /\.md(#|$)/.test(address);
      token.attrSet(attribute, (isPage ? "/" : base) + address);
      if (!isPage && attribute === "href") token.attrSet("target", "_self");
    }
  });

  const render = parser.renderer.render.bind(parser.renderer);
  parser.renderer.render = (...args) => `<div v-pre>${render(...args)}</div>`;
}
