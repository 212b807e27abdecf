// Draws what has happened to a lock: a lane for each owner, and a bar for each grant and each wait.

import type { JSX } from "preact";
import { useNow } from "../live.ts";
import { eitherDelay } from "../model/delays.ts";
import { counted, span, timeOfDay } from "../model/format.ts";
import { visibleName } from "../model/text.ts";
import { type Bar, isLoss, timelineOf } from "../model/timeline.ts";
import { Empty } from "./layout.tsx";

function describe({ kind, token, fromMs, end }: Bar, nowMs: number): string {
  const length = fromMs === null ? "" : ` for ${span((end?.atMs ?? nowMs) - fromMs)}`;
  const ending = end === null ? "until now" : `${end.how} at ${timeOfDay(end.atMs)}`;
  return `${kind === "delayed" ? eitherDelay : kind}${length}${kind === "held" ? ` with token ${token}` : ""}, ${ending}`;
}

const classOf = ({ kind, end }: Bar): string =>
  kind !== "held" ? kind : end === null ? "holds" : isLoss(end.how) ? "lost" : "held";

const legend = { holds: "holds", held: "released", lost: "lost", waited: "waits", delayed: eitherDelay };

interface TimelineProps {
  readonly bars: readonly Bar[];
  readonly spanMs: number;
  /** Where the timeline ends; null for the present. */
  readonly untilMs: number | null;
}

export function Timeline({ bars, spanMs, untilMs }: TimelineProps): JSX.Element {
  const presentMs = useNow();
  const nowMs = untilMs ?? presentMs;
  const { fromMs, lanes, omitted } = timelineOf(bars, { nowMs, spanMs });
  if (lanes.length === 0) return <Empty>This node knows of no holder or waiter in this time.</Empty>;
  const percent = (atMs: number): number => 100 * Math.min(1, Math.max(0, (atMs - fromMs) / (nowMs - fromMs)));
  const placeOf = (bar: Bar) => {
    const left = percent(bar.fromMs ?? fromMs);
    return { left: `${left}%`, width: `${percent(bar.end?.atMs ?? nowMs) - left}%` };
  };
  return (
    <div class="timeline">
      {lanes.map(({ owner, bars: own }) => (
        <div key={owner} class="lane">
          <bdi title={visibleName(owner)}>{visibleName(owner) || <i>unavailable</i>}</bdi>
          <div class="track" role="img" aria-label={`Last: ${describe(own.at(-1) as Bar, nowMs)}`}>
            {own.map((bar, index) => (
              <span key={index} class={`bar ${classOf(bar)}`} style={placeOf(bar)} title={describe(bar, nowMs)} />
            ))}
          </div>
        </div>
      ))}
      <div class="lane axis">
        <span>{omitted > 0 && counted(omitted, "more client")}</span>
        <div class="ticks">
          <span>{timeOfDay(fromMs)}</span>
          <span>{timeOfDay((fromMs + nowMs) / 2)}</span>
          <span>{untilMs === null ? "now" : timeOfDay(untilMs)}</span>
        </div>
      </div>
      <Legend texts={legend} />
    </div>
  );
}

/** `texts` has the meaning of each class of bars. */
export const Legend = ({ texts }: { texts: Readonly<Record<string, string>> }): JSX.Element => (
  <ul class="legend" aria-label="Legend">
    {Object.entries(texts).map(([kind, text]) => (
      <li key={kind}>
        <span class={`bar ${kind}`} /> {text}
      </li>
    ))}
  </ul>
);
