// Draws the wait-for graph: boxes as HTML, so that they are links with text, and arrows as SVG behind them.

import type { JSX } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { type Blocker, keyOf } from "../model/blockers.ts";
import { count, counted } from "../model/format.ts";
import type { Arrow, Box, Graph } from "../model/graph.ts";
import { isStalled } from "./blockers.tsx";
import { ClientLink, LockLink } from "./values.tsx";

// In pixels.
const size = { width: 204, height: 56 };
const step = { x: 260, y: 72, indent: 24 };
const margin = { x: 16, y: 44 };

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

const inColumns: Arrangement = {
  cornerOf: ({ column, row }) => ({ left: margin.x + column * step.x, top: margin.y + row * step.y }),
  branch: (from, to) => {
    const [x1, y1, x2, y2] = [from.left, from.top + size.height / 2, to.left + size.width, to.top + size.height / 2];
    const bend = (step.x - size.width) / 2;
    return `M${x1} ${y1} C${x1 - bend} ${y1} ${x2 + bend} ${y2} ${x2 + 11} ${y2} h-8`;
  },
  arc: (from, to) => {
    const [x1, x2, top] = [from.left + 30, to.left + 50, Math.min(from.top, to.top) - margin.y];
    return `M${x1} ${from.top} C${x1} ${top} ${x2} ${top} ${x2} ${to.top - 3}`;
  },
  right: margin.x,
};

/** For a narrow window or a long chain. */
const indented: Arrangement = {
  cornerOf: ({ column }, index) => ({ left: margin.x + column * step.indent, top: margin.x + index * step.y }),
  branch: (from, to) =>
    `M${from.left} ${from.top + size.height / 2} H${to.left + step.indent / 2} V${to.top + size.height + 3}`,
  arc: (from, to) => {
    const [x1, y1, x2, y2] = [from.left + size.width, from.top + 22, to.left + size.width + 3, to.top + 34];
    const right = Math.max(x1, x2) + margin.y;
    return `M${x1} ${y1} C${right} ${y1} ${right} ${y2} ${x2} ${y2}`;
  },
  right: margin.y,
};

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
  const widthOf = ({ cornerOf, right }: Arrangement): number =>
    Math.max(...boxes.map(cornerOf).map(({ left }) => left)) + size.width + right;
  const arrangement = widthOf(inColumns) <= available ? inColumns : indented;
  const cornerOf = (box: Box): Corner => arrangement.cornerOf(box, boxes.indexOf(box));
  const lineOf = ({ from, to, kind }: Arrow): string => {
    const isBranch = kind !== "refused" && from.column > to.column && boxes.indexOf(from) > boxes.indexOf(to);
    return (isBranch ? arrangement.branch : arrangement.arc)(cornerOf(from), cornerOf(to));
  };
  const width = widthOf(arrangement);
  const height = Math.max(...boxes.map((box) => cornerOf(box).top)) + size.height + margin.x;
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
        <ul aria-label="Clients, each followed by those that wait for it">
          {boxes.map((box) => (
            <Party
              key={box.key}
              box={box}
              corner={cornerOf(box)}
              own={arrows.filter(({ from }) => from === box)}
              blocker={blockers.find(({ party }) => keyOf(party) === box.key)}
            />
          ))}
        </ul>
      </div>
    </div>
  );
}

interface PartyProps {
  readonly box: Box;
  readonly corner: Corner;
  /** The arrows that begin at this box. */
  readonly own: readonly Arrow[];
  readonly blocker: Blocker | undefined;
}

function Party({ box, corner, own, blocker }: PartyProps): JSX.Element {
  const [lock, ...others] = box.locks;
  const ahead = own.filter(({ kind }) => kind !== "refused").map(({ to }) => to.party.owner);
  const kind = blocker === undefined ? "" : isStalled(blocker) ? "stalled" : "root";
  return (
    <li class={kind} style={pixels({ ...corner, ...size })}>
      <ClientLink of={box.party} />
      <div class="muted">
        {lock === undefined ? (
          `blocks ${counted(blocker?.blocked ?? 0, "client")}`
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
