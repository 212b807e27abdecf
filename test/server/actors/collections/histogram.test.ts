// Histograms of durations.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import {
  bucketEndMs,
  countOf,
  emptyHistogram,
  quantileMsOf,
  record,
  sumMsOf,
} from "../../../../src/actors/collections/histogram.ts";

const test = suite("actors: histogram");

function histogramOf(...durations: readonly number[]) {
  const histogram = emptyHistogram();
  for (const ms of durations) record(histogram, ms);
  return histogram;
}

test("a duration is in the first bucket whose end is not below it", () => {
  const ends = [0, 0.064, 0.065, 1.024, 1.025, 3_600_000, 68_719_476, 68_719_477, 1e13].map((ms) =>
    bucketEndMs(histogramOf(ms).indexOf(1)),
  );
  assert.equal(ends, [0.064, 0.064, 0.128, 1.024, 2.048, 4_294_967.296, 68_719_476.736, Infinity, Infinity]);
});

test("a histogram has the number and the sum of its durations", () => {
  const histogram = histogramOf(1, 2, 500);
  assert.equal([countOf(histogram), sumMsOf(histogram)], [3, 503]);
});

test("a quantile is interpolated within its bucket", () => {
  const histogram = histogramOf(1, 1, 1, 1, 100);
  assert.equal(
    [0.4, 0.8, 1].map((quantile) => quantileMsOf(histogram, quantile)),
    [0.768, 1.024, 131.072],
  );
  assert.is(quantileMsOf(histogramOf(), 0.5), 0);
  assert.is(quantileMsOf(histogramOf(1e13), 0.5), 68_719_476.736);
});

test.run();
