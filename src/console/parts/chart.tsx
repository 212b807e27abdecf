// A line chart of the recent activity of a node. The pointer selects the sample whose values the legend shows.

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { axisMax, timeOfDay } from "../model/format.ts";
import type { Sample } from "../model/responses.ts";
import { Empty } from "./layout.tsx";

interface Series {
  readonly name: string;
  readonly colour: "accent" | "warn" | "bad";
  /** Null leaves a gap. */
  readonly read: (sample: Sample) => number | null;
}

interface ChartProps {
  readonly samples: readonly Sample[];
  readonly series: readonly Series[];
  readonly format: (value: number) => string;
}

export function Chart({ samples, series, format }: ChartProps): JSX.Element {
  const [pointed, setPointed] = useState<number | null>(null);
  const [first, last] = [samples[0], samples.at(-1)];
  if (first === undefined || last === undefined || first === last) return <Empty>Collecting the first samples…</Empty>;
  const peak = Math.max(...series.flatMap(({ read }) => samples.map((sample) => read(sample) ?? 0)));
  const top = axisMax(peak);
  const selected = (pointed === null ? last : samples[Math.round(pointed * (samples.length - 1))]) ?? last;
  const x = ({ atMs }: Sample): number => (100 * (atMs - first.atMs)) / (last.atMs - first.atMs);
  const lineOf = ({ read }: Series): string =>
    samples
      .map((sample, index) => {
        const value = read(sample);
        const isJoined = index > 0 && read(samples[index - 1] as Sample) !== null;
        return value === null ? "" : `${isJoined ? "L" : "M"}${x(sample)} ${100 - (100 * value) / top}h0`;
      })
      .join("");
  const point = ({ clientX, currentTarget }: PointerEvent): void => {
    const { left, width } = (currentTarget as Element).getBoundingClientRect();
    setPointed((clientX - left) / width);
  };
  return (
    <div class="chart">
      <div class="scale" aria-hidden="true">
        <span>{format(top)}</span>
        <span>{format(top / 2)}</span>
        <span>0</span>
      </div>
      <svg
        viewBox="0 0 100 100"
        preserveAspectRatio="none"
        role="img"
        aria-label={`The highest value since ${timeOfDay(first.atMs)} is ${format(peak)}`}
        onPointerMove={point}
        onPointerLeave={() => setPointed(null)}
      >
        <path class="grid" d={`M0 0H100M0 50H100M0 100H100${pointed === null ? "" : `M${x(selected)} 0V100`}`} />
        {series.toReversed().map((each) => (
          <path key={each.name} class={each.colour} d={lineOf(each)} />
        ))}
      </svg>
      <div class="times">
        <span>{timeOfDay(first.atMs)}</span>
        <span>{timeOfDay(last.atMs)}</span>
      </div>
      <ul class="legend">
        {series.map(({ name, colour, read }) => (
          <li key={name}>
            <span class={`dot ${colour}`} /> {name} <b>{read(selected) === null ? "–" : format(read(selected) ?? 0)}</b>
          </li>
        ))}
        {pointed !== null && <li>at {timeOfDay(selected.atMs)}</li>}
      </ul>
    </div>
  );
}
