// What a row of the table of metrics is, and how it is written in the text format of Prometheus.

import { bucketCount, bucketEndMs, sumMsOf } from "../../../actors/collections/histogram.ts";
import type { RegionView } from "../../../actors/core/messages.ts";
import type { Instant, WallTime } from "../../../actors/core/scalars.ts";
import type { Settings } from "../../../config/settings.ts";
import { isNumbers, type NodeInspection } from "../../../host/control.ts";
import type { HostedActor } from "../../../host/placement.ts";
import type { Reading } from "../metrics.ts";
import type { MemberRisks } from "./member-risks.ts";
import type { PrincipalUsage } from "./principals.ts";

/** Everything that metrics are computed from. */
export interface Sources {
  readonly node: NodeInspection;
  readonly meters: readonly Reading[];
  readonly regions: readonly RegionView[];
  readonly members: ReadonlyMap<string, MemberRisks>;
  /** Those that the reader of the page may see. */
  readonly principals: readonly PrincipalUsage[];
  readonly settings: Settings;
  readonly now: Instant;
  readonly wallNow: WallTime;
}

/** A number, or a histogram. Anything else means that the node has no such series now. */
type Value = number | readonly number[] | string | null | undefined;
export type Series = readonly [labelValues: readonly string[], value: Value];

/** Where the series of a metric come from. */
export interface Source {
  readonly labels: readonly string[];
  readonly read: (sources: Sources) => readonly Series[];
}

export interface Metric extends Source {
  readonly name: string;
  readonly type: "counter" | "gauge" | "histogram";
  readonly help: string;
  /** The first and the last bucket that a histogram shows. Prometheus stores a series for each. */
  readonly buckets?: Buckets;
}

type Buckets = readonly [first: number, last: number];
/** 64 µs to 34 s. */
export const short: Buckets = [0, 19];
/** 1 ms to 19 hours. */
export const long: Buckets = [4, bucketCount - 2];

/** An actor, and a key of what its `inspect` returns. */
type Key = `${HostedActor}.${string}`;

export function reported({ node }: Sources, key: Key): Value {
  const [actor = "", name = ""] = key.split(".");
  const value = node[actor]?.[name];
  return typeof value !== "object" || isNumbers(value) ? value : null;
}

/** A single series, computed from what an actor reports. */
export const derived = (key: Key, compute: (value: NonNullable<Value>, sources: Sources) => Value): Source => ({
  labels: [],
  read: (sources) => {
    const value = reported(sources, key);
    return [[[], value === undefined || value === null ? null : compute(value, sources)]];
  },
});

/** One series for each value of a label. */
export const by = (label: string, keys: Readonly<Record<string, Key>>): Source => ({
  labels: [label],
  read: (sources) => Object.entries(keys).map(([value, key]) => [[value], reported(sources, key)]),
});

const metric = (type: Metric["type"], name: string, source: Key | Source, help: string): Metric => ({
  name: `lockmgr_${name}`,
  type,
  help,
  ...(typeof source === "string" ? derived(source, (value) => value) : source),
});

export const gauge = (name: string, source: Key | Source, help: string): Metric => metric("gauge", name, source, help);

export const counter = (name: `${string}_total`, source: Key | Source, help: string): Metric =>
  metric("counter", name, source, help);

export const histogram = (name: `${string}_seconds`, source: Key | Source, buckets: Buckets, help: string): Metric => ({
  ...metric("histogram", name, source, help),
  buckets,
});

export function linesOf({ name, type, help, labels, read, buckets = short }: Metric, sources: Sources): string[] {
  const lines = [`# HELP ${name} ${help}`, `# TYPE ${name} ${type}`];
  for (const [values, value] of read(sources)) {
    const pairs = labels.map((label, at) => `${label}="${escaped(values[at] ?? "")}"`);
    if (typeof value === "number") lines.push(line(name, pairs, value));
    else if (Array.isArray(value)) lines.push(...histogramLines(name, pairs, value, buckets));
  }
  return lines;
}

/** The format has only these three escapes. Prometheus would read those of JSON as other text, or reject the page. */
const escaped = (value: string): string => value.replace(/["\\]/g, "\\$&").replaceAll("\n", "\\n");

const line = (name: string, pairs: readonly string[], value: number): string =>
  pairs.length === 0 ? `${name} ${value}` : `${name}{${pairs.join(",")}} ${value}`;

function histogramLines(name: string, pairs: readonly string[], counts: readonly number[], [first, last]: Buckets) {
  const lines: string[] = [];
  let total = 0;
  for (const [bucket, count] of counts.slice(0, bucketCount).entries()) {
    total += count;
    if (bucket < first || bucket > last) continue;
    lines.push(line(`${name}_bucket`, [...pairs, `le="${Math.round(bucketEndMs(bucket) * 1e3) / 1e6}"`], total));
  }
  return [
    ...lines,
    line(`${name}_bucket`, [...pairs, 'le="+Inf"'], total),
    line(`${name}_sum`, pairs, sumMsOf(counts) / 1e3),
    line(`${name}_count`, pairs, total),
  ];
}
