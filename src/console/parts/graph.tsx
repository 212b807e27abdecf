// Draws the wait-for graph: boxes as HTML, so that they are links with text, and arrows as SVG behind them.

import type { JSX } from "preact";
import { type Blocker, keyOf } from "../model/blockers.ts";
import { count, counted } from "../model/format.ts";
import type { Arrow, Box, Graph } from "../model/graph.ts";
import { isStalled } from "./blockers.tsx";
import { ClientLink, LockLink } from "./values.tsx";

// In pixels.
const size = { width: 204, height: 56 };
const step = { x: 260, y: 72 };
const margin = { x: 20, y: 44 };

const leftOf = ({ column }: Box): number => margin.x + column * step.x;
const topOf = ({ row }: Box): number => margin.y + row * step.y;

const pixels = (style: Record<string, number>): Record<string, string> =>
  Object.fromEntries(Object.entries(style).map(([name, value]) => [name, `${value}px`]));

function curveOf({ from, to, kind }: Arrow): string {
  if (kind === "refused" || from.column <= to.column) {
    // Against the direction of the other arrows: an arc above the boxes.
    const [x1, x2] = [leftOf(from) + size.width * 0.15, leftOf(to) + size.width * 0.25];
    const top = Math.min(topOf(from), topOf(to)) - margin.y;
    return `M${x1} ${topOf(from)} C${x1} ${top} ${x2} ${top} ${x2} ${topOf(to) - 3}`;
  }
  const [x1, y1] = [leftOf(from), topOf(from) + size.height / 2];
  const [x2, y2] = [leftOf(to) + size.width + 3, topOf(to) + size.height / 2];
  const bend = (step.x - size.width) / 2;
  return `M${x1} ${y1} C${x1 - bend} ${y1} ${x2 + bend} ${y2} ${x2 + 8} ${y2} H${x2}`;
}

export function GraphPicture({ graph, blockers }: { graph: Graph; blockers: readonly Blocker[] }): JSX.Element {
  const { boxes, arrows } = graph;
  const width = Math.max(...boxes.map(leftOf)) + size.width + margin.x;
  const height = Math.max(...boxes.map(topOf)) + size.height + margin.x;
  return (
    <div class="graph">
      <div style={pixels({ width, height })}>
        <svg width={width} height={height} aria-hidden="true">
          {["plain", "refused"].map((id) => (
            <marker key={id} id={id} viewBox="0 0 8 8" refX="7" refY="4" markerWidth="6" markerHeight="6" orient="auto">
              <polygon points="0,0 8,4 0,8" />
            </marker>
          ))}
          {arrows.map((arrow) => (
            <path key={`${arrow.from.key}>${arrow.to.key} ${arrow.kind}`} class={arrow.kind} d={curveOf(arrow)} />
          ))}
        </svg>
        <ul aria-label="Clients, each followed by those that wait for it">
          {boxes.map((box) => (
            <Party
              key={box.key}
              box={box}
              arrows={arrows}
              blocker={blockers.find((it) => keyOf(it.party) === box.key)}
            />
          ))}
        </ul>
      </div>
    </div>
  );
}

function Party({ box, arrows, blocker }: { box: Box; arrows: readonly Arrow[]; blocker: Blocker | undefined }) {
  const [lock, ...others] = box.locks;
  const own = arrows.filter(({ from }) => from === box);
  const ahead = own.filter(({ kind }) => kind !== "refused").map(({ to }) => to.party.owner);
  const kind = blocker === undefined ? "" : isStalled(blocker) ? "stalled" : "root";
  return (
    <li class={kind} style={pixels({ left: leftOf(box), top: topOf(box), ...size })}>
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
