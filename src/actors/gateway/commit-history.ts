// What this gateway knew to be committed at recent moments. A request that has been delayed on its way gets the index of
// the moment at which it may have been sent, so the lock table rejects it if an outcome since then has been dropped.

import { between, type Instant, type LogIndex, logIndex } from "../core/scalars.ts";

export interface CommitHistory {
  /** The highest index that is known to be committed. */
  committed: LogIndex;
  /** Its recent changes, oldest first. */
  readonly commitMarks: { readonly at: Instant; readonly before: LogIndex }[];
}

/** A client needs longer than this to give up on a connection and repeat its request elsewhere. */
const markMsMin = 100;
/** They cover more time than brief outcomes last. */
export const marksMax = 1024;

export function noteCommitted(state: CommitHistory, index: LogIndex, now: Instant): void {
  if (index <= state.committed) return;
  const marks = state.commitMarks;
  const last = marks.at(-1);
  if (last === undefined || between(last.at, now) >= markMsMin) marks.push({ at: now, before: state.committed });
  if (marks.length > marksMax) marks.shift();
  state.committed = index;
}

export function committedAt({ commitMarks, committed }: CommitHistory, moment: Instant): LogIndex {
  const next = commitMarks.findLastIndex(({ at }) => at <= moment) + 1;
  // Earlier marks may have been dropped.
  return next === 0 ? logIndex(0) : (commitMarks[next]?.before ?? committed);
}
