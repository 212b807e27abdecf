// @ts-check
// Draws a Mermaid diagram twice: as it is written, and in a narrow layout for phones.

import mermaid from "mermaid";

const compact = {
  sequence: { width: 90, actorMargin: 10, diagramMarginX: 4, mirrorActors: false, wrap: true },
  flowchart: { nodeSpacing: 12, rankSpacing: 30, padding: 8, minNodeWidth: 0, wrappingWidth: 80 },
};

/** @type {(diagram: string) => Promise<{ wide: string, narrow: string }>} */
export async function draw(diagram) {
  const upright = diagram.replace(/^flowchart LR$/m, "flowchart TB");
  return { wide: await svgOf(diagram), narrow: await svgOf(`%%{init: ${JSON.stringify(compact)}}%%\n${upright}`) };
}

/** With a width in pixels, an image has a natural size. @type {(diagram: string) => Promise<string>} */
async function svgOf(diagram) {
  const { svg } = await mermaid.render("diagram", diagram);
  return svg.replace(/(viewBox="\S+ \S+ (\S+) \S+") width="100%"/, '$1 width="$2"');
}
