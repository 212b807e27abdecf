// Draws the history of a lock: the holds, waits and failed attempts of each owner, and a lane with the gaps.

import type { JSX } from "preact";
import { useMemo } from "preact/hooks";
import { counted, dateAndTime, span } from "../model/format.ts";
import { describeGaps, fitted, type LockHistory, lanesOf, outcomeOf } from "../model/history.ts";
import type { HistoryRecord } from "../model/responses.ts";
import { visibleName } from "../model/text.ts";
import { Legend } from "./timeline.tsx";

const legend = {
  holds: "holds",
  held: "released",
  failed: "failed run",
  lost: "lost",
  unsure: "end unknown",
  waited: "waited",
  refused: "failed attempts",
  skipped: "skipped",
  gap: "records may be missing",
};

function describe(record: HistoryRecord): string {
  const { owner, began_at_ms: beganAtMs, ended_at_ms: endedAtMs } = record;
  const end = endedAtMs === undefined ? "" : ` to ${dateAndTime(endedAtMs)}`;
  return `${visibleName(owner)} from ${dateAndTime(beganAtMs)}${end}: ${outcomeOf(record).text}`;
}

/** There can be thousands of bars, so they are drawn only when the history has been read again. */
export const HistoryTimeline = ({ history, fits }: { history: LockHistory; fits: boolean }): JSX.Element =>
  useMemo(() => draw(fits ? fitted(history) : history), [history, fits]);

function draw({ sinceMs, untilMs, records, gaps }: LockHistory): JSX.Element {
  const percent = (atMs: number): number => 100 * Math.min(1, Math.max(0, (atMs - sinceMs) / (untilMs - sinceMs)));
  const bar = (kind: string, [fromMs, toMs]: readonly [number, number], title: string): JSX.Element => {
    const left = percent(fromMs);
    return <span class={`bar ${kind}`} style={{ left: `${left}%`, width: `${percent(toMs) - left}%` }} title={title} />;
  };
  const barsOf = (record: HistoryRecord): JSX.Element[] => {
    const { began_at_ms: beganAtMs, ended_at_ms: endedAtMs = untilMs, waited_ms: waitedMs } = record;
    const own = bar(outcomeOf(record).kind, [beganAtMs, endedAtMs], describe(record));
    if (record.hold === undefined || waitedMs === 0 || beganAtMs < sinceMs) return [own];
    const wait = bar("waited", [beganAtMs - waitedMs, beganAtMs], `waited for ${span(waitedMs)}`);
    return beganAtMs > untilMs ? [wait] : [wait, own];
  };
  return (
    <div class="timeline">
      {lanesOf(records).map(({ owners: [owner = "", ...others], records: own }) => (
        <div key={owner} class="lane">
          {others.length === 0 ? (
            <bdi title={visibleName(owner)}>{visibleName(owner)}</bdi>
          ) : (
            <i>{counted(others.length + 1, "other client")}</i>
          )}
          <div class="track" role="img" aria-label={`Last: ${describe(own[0] as HistoryRecord)}`}>
            {own.flatMap(barsOf)}
          </div>
        </div>
      ))}
      {gaps.length > 0 && (
        <div class="lane">
          <i>gaps</i>
          <div class="track" role="img" aria-label={counted(gaps.length, "gap")}>
            {gaps.map((gap) => bar("gap", [gap.since_ms, gap.until_ms], describeGaps([gap]).join()))}
          </div>
        </div>
      )}
      <div class="lane axis">
        <span />
        <div class="ticks">
          <span>{dateAndTime(sinceMs)}</span>
          <span>{dateAndTime((sinceMs + untilMs) / 2)}</span>
          <span>{dateAndTime(untilMs)}</span>
        </div>
      </div>
      <Legend texts={legend} />
    </div>
  );
}
