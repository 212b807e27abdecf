// Escapes invisible characters in all text and tooltips of the page, as Preact creates their elements. So no view can
// forget it. Only a view knows which text is a name, and passes it through `visibleName`. Links and requests still
// carry the real names.

import { options } from "preact";
import { visible } from "./model/text.ts";

const escaped = (content: unknown): unknown =>
  typeof content === "string" ? visible(content) : Array.isArray(content) ? content.map(escaped) : content;

export function escapeInvisibleText(): void {
  const previous = options.vnode;
  options.vnode = (vnode): void => {
    // Preact calls this for the nodes of plain text too, whose `props` is the text that was escaped already.
    if (vnode.type !== null) {
      const props = vnode.props as { children?: unknown; title?: unknown };
      if ("children" in props) props.children = escaped(props.children);
      if ("title" in props && typeof vnode.type === "string") props.title = escaped(props.title);
    }
    previous?.(vnode);
  };
}
