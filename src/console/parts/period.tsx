// What the views of the history share: the choice of a period, and what an answer lacks in it.

import type { ComponentChildren, JSX } from "preact";
import { useLayoutEffect, useRef } from "preact/hooks";
import { useNow } from "../live.ts";
import { dateAndTime, localTime, span, zoneAt } from "../model/format.ts";
import { describeGaps, type Gap } from "../model/history.ts";
import { dayMs, linkTo, type Period, type Route } from "../model/routes.ts";
import { nodeTime } from "../requests.ts";
import { Choice } from "./layout.tsx";

const spans = [60_000, 600_000, 3_600_000, dayMs, 7 * dayMs].map((ms) => [ms, span(ms)] as const);

interface PeriodProps {
  readonly route: Extract<Route, Period>;
  /** What has happened in the period. It is left out until the period has begun. */
  readonly children: ComponentChildren;
}

/** Changes the address, so the back button of the browser returns to the previous period. */
export function PeriodChoice({ route, children }: PeriodProps): JSX.Element {
  const { spanMs, untilMs } = route;
  const nowMs = useNow();
  const hasBegun = untilMs - spanMs < nowMs;
  const input = useRef<HTMLInputElement>(null);
  const showEnd = (endMs: number): void => {
    if (input.current !== null) input.current.value = endMs === 0 ? "" : localTime(endMs);
  };
  useLayoutEffect(() => showEnd(untilMs), [untilMs, spanMs]);
  const go = (period: Period): void => {
    // The address may stay the same, although another end was typed.
    showEnd(period.untilMs);
    location.assign(linkTo({ ...route, ...period }));
  };
  /** Every control starts from the end that the field shows. An empty field means now. */
  const fromField = (change: (endMs: number) => Partial<Period>): void => {
    const field = input.current;
    if (field === null || !field.reportValidity()) return;
    const typedMs = field.value === "" ? 0 : Date.parse(field.value);
    // The field has neither milliseconds nor a zone, which a repeated hour needs.
    const endMs = untilMs !== 0 && typedMs === Date.parse(localTime(untilMs)) ? untilMs : typedMs;
    go({ spanMs, untilMs: endMs, ...change(endMs) });
  };
  const earlier = (endMs: number): Partial<Period> => ({ untilMs: (endMs || nodeTime()) - spanMs });
  const later = (endMs: number): Partial<Period> => ({
    untilMs: endMs !== 0 && endMs + spanMs < nodeTime() ? endMs + spanMs : 0,
  });
  const submit = (event: Event): void => {
    event.preventDefault();
    fromField(() => ({}));
  };
  return (
    <>
      <form class="period" onSubmit={submit}>
        <Choice
          label="Period"
          options={spans}
          value={spanMs}
          choose={(chosen) => fromField(() => ({ spanMs: chosen }))}
        />
        <label class="check">
          until ({zoneAt(untilMs || nodeTime())})
          <input ref={input} type="datetime-local" step="1" min="2000-01-01T00:00" max="2199-12-31T00:00" />
        </label>
        <button type="submit">Show</button>
        <div class="buttons">
          <button type="button" onClick={() => fromField(earlier)}>
            Earlier
          </button>
          <button type="button" disabled={untilMs === 0} onClick={() => fromField(later)}>
            Later
          </button>
          <button type="button" disabled={untilMs === 0} onClick={() => go({ spanMs, untilMs: 0 })}>
            Now
          </button>
        </div>
      </form>
      {untilMs > nowMs && (
        <p class="notice warn">
          {hasBegun
            ? "This period ends in the future. It is shown up to now."
            : `This period is in the future. It begins at ${dateAndTime(untilMs - spanMs)}.`}
        </p>
      )}
      {hasBegun && children}
    </>
  );
}

export const Gaps = ({ gaps }: { gaps: readonly Gap[] }): JSX.Element => (
  <>
    {describeGaps(gaps).map((text) => (
      <p key={text} class="notice warn">
        {text}
      </p>
    ))}
  </>
);
