// Draws the wait-for graph: boxes as HTML, so that they are links with text, and arrows as SVG behind them.

import type { JSX } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { type Blocker, isStuck, keyOf } from "../model/blockers.ts";
import { count } from "../model/format.ts";
import { type Arrow, type Box, fitInto, type Graph, spacing } from "../model/graph.ts";
import { visibleName } from "../model/text.ts";
import { victimsOf } from "./blocker-list.tsx";
import { ClientLink, LockLink } from "./values.tsx";

// In pixels.
const boxHeight = 56;
const rowHeight = 72;
const { margin, gap, indent, arc } = spacing;

interface Corner {
  readonly left: number;
  readonly top: number;
}

/** Where the boxes are, and how two of them are connected: along the tree, or against its direction. */
interface Arrangement {
  readonly cornerOf: (box: Box, index: number) => Corner;
  readonly branch: (from: Corner, to: Corner) => string;
  readonly arc: (from: Corner, to: Corner) => string;
  /** The space to the right of the boxes. */
  readonly right: number;
}

const inColumns = (width: number): Arrangement => ({
  cornerOf: ({ column, row }) => ({ left: margin + column * (width + gap), top: arc + row * rowHeight }),
  branch: (from, to) => {
    const [x1, y1, x2, y2] = [from.left, from.top + boxHeight / 2, to.left + width, to.top + boxHeight / 2];
    return `M${x1} ${y1} C${x1 - gap / 2} ${y1} ${x2 + gap / 2} ${y2} ${x2 + 11} ${y2} h-8`;
  },
  arc: (from, to) => {
    const [x1, x2, top] = [from.left + 30, to.left + 50, Math.min(from.top, to.top) - arc];
    return `M${x1} ${from.top} C${x1} ${top} ${x2} ${top} ${x2} ${to.top - 3}`;
  },
  right: margin,
});

/** For a narrow window. */
const indented = (width: number): Arrangement => ({
  cornerOf: ({ column }, index) => ({ left: margin + column * indent, top: margin + index * rowHeight }),
  branch: (from, to) => `M${from.left} ${from.top + boxHeight / 2} H${to.left + indent / 2} V${to.top + boxHeight + 3}`,
  arc: (from, to) => {
    const [x1, y1, x2, y2] = [from.left + width, from.top + 22, to.left + width + 3, to.top + 34];
    const right = Math.max(x1, x2) + arc;
    return `M${x1} ${y1} C${right} ${y1} ${right} ${y2} ${x2} ${y2}`;
  },
  right: arc,
});

const pixels = (style: Record<string, number>): Record<string, string> =>
  Object.fromEntries(Object.entries(style).map(([name, value]) => [name, `${value}px`]));

export function GraphPicture({ graph, blockers }: { graph: Graph; blockers: readonly Blocker[] }): JSX.Element {
  const { boxes, arrows } = graph;
  const frame = useRef<HTMLDivElement>(null);
  const [available, setAvailable] = useState(innerWidth);
  useLayoutEffect(() => {
    const observer = new ResizeObserver(() => setAvailable(frame.current?.clientWidth ?? 0));
    observer.observe(frame.current as Element);
    return () => observer.disconnect();
  }, []);
  const { shape, boxWidth } = fitInto(graph, available);
  const arrangement = (shape === "columns" ? inColumns : indented)(boxWidth);
  const cornerOf = (box: Box): Corner => arrangement.cornerOf(box, boxes.indexOf(box));
  const lineOf = ({ from, to, kind }: Arrow): string => {
    const isBranch = kind !== "refused" && from.column > to.column && boxes.indexOf(from) > boxes.indexOf(to);
    return (isBranch ? arrangement.branch : arrangement.arc)(cornerOf(from), cornerOf(to));
  };
  const width = Math.max(...boxes.map((box) => cornerOf(box).left)) + boxWidth + arrangement.right;
  const height = Math.max(...boxes.map((box) => cornerOf(box).top)) + boxHeight + margin;
  return (
    <div ref={frame} class="graph">
      <div style={pixels({ width, height })}>
        <svg width={width} height={height} aria-hidden="true">
          {["plain", "refused"].map((id) => (
            <marker key={id} id={id} viewBox="0 0 8 8" refX="7" refY="4" markerWidth="6" markerHeight="6" orient="auto">
              <polygon points="0,0 8,4 0,8" />
            </marker>
          ))}
          {arrows.map((arrow) => (
            <path key={`${arrow.from.key}>${arrow.to.key} ${arrow.kind}`} class={arrow.kind} d={lineOf(arrow)} />
          ))}
        </svg>
        <ul aria-label="Tasks of clients, each followed by those that wait for it">
          {boxes.map((box) => (
            <Party
              key={box.key}
              box={box}
              place={{ ...cornerOf(box), width: boxWidth, height: boxHeight }}
              own={arrows.filter(({ from }) => from === box)}
              blocker={blockers.find(({ tasks }) => tasks.some((task) => keyOf(task) === box.key))}
            />
          ))}
        </ul>
      </div>
    </div>
  );
}

interface PartyProps {
  readonly box: Box;
  readonly place: Record<"left" | "top" | "width" | "height", number>;
  /** The arrows that begin at this box. */
  readonly own: readonly Arrow[];
  readonly blocker: Blocker | undefined;
}

function Party({ box, place, own, blocker }: PartyProps): JSX.Element {
  const [lock, ...others] = box.locks;
  const ahead = own.filter(({ kind }) => kind !== "refused").map(({ to }) => visibleName(to.party.owner));
  const kind = blocker === undefined ? "" : blocker.holds.some(isStuck) ? "stalled" : "root";
  return (
    <li class={kind} style={pixels(place)}>
      <ClientLink of={box.party} />
      <div class="muted">
        {lock === undefined ? (
          // Only the edges of elections lead to a party that neither waits nor blocks.
          blocker === undefined ? (
            "leads an election"
          ) : (
            `blocks ${victimsOf(blocker, "")}`
          )
        ) : (
          <>
            wants <LockLink name={lock} /> {others.length > 0 && `+${others.length}`}
            <span class="unseen">, blocked by {ahead.join(", ")}</span>
          </>
        )}
      </div>
      <span class="tags">
        {own.length > ahead.length && <span class="badge bad">deadlock refused</span>}
        {box.omitted > 0 && <span class="badge">{count(box.omitted)} more waiting</span>}
      </span>
    </li>
  );
}
