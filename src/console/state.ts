// The state that all views share.

import { useEffect, useState } from "preact/hooks";
import { type Action, keyOfAction } from "./model/action-scope.ts";
import { describeAction, type Result } from "./model/actions.ts";

export type Report = (Result | { readonly type: "pending"; readonly text: string }) & { readonly action: Action };

export interface State {
  readonly token: string | null;
  /** Set while the form for a token is shown instead of a view. */
  readonly signIn: { readonly problem: string; readonly isRequired: boolean } | null;
  readonly isPaused: boolean;
  readonly isHidden: boolean;
  /** The action whose dialog is open. */
  readonly action: Action | null;
  /** The actions without a response yet, the latest results, and the failures that the operator has not dismissed. */
  readonly reports: readonly Report[];
  /** The number of reads on this page whose last attempt has failed. */
  readonly failedReads: number;
  /** The number of actions so far. Views read their data again when it grows. */
  readonly changes: number;
}

const tokenKey = "lockmgr-token";

export let state: State = {
  token: sessionStorage.getItem(tokenKey),
  signIn: null,
  isPaused: false,
  isHidden: document.hidden,
  action: null,
  reports: [],
  failedReads: 0,
  changes: 0,
};

const listeners = new Set<(next: State) => void>();

export function update(changed: Partial<State>): void {
  state = { ...state, ...changed };
  for (const listener of listeners) listener(state);
}

export const isAbout = (report: Report, action: Action): boolean => keyOfAction(report.action) === keyOfAction(action);

/** The reports that outlast the next action, and a change of the page. */
export const lastingReports = (): Report[] =>
  state.reports.filter(({ type }) => type === "failed" || type === "pending");

/** Shows an action as pending, in place of its earlier failure, and then shows its result. */
export async function reportOn(action: Action, executing: Promise<Result>): Promise<void> {
  const isOther = (report: Report): boolean => !isAbout(report, action);
  const text = `Waiting for the node: ${describeAction(action)}.`;
  update({ reports: [...lastingReports().filter(isOther), { type: "pending", text, action }] });
  const result = await executing;
  update({
    reports: [...state.reports.filter(isOther), { ...result, action }],
    changes: state.changes + 1,
  });
}

/** The token lasts as long as the tab. It is not a cookie, so other sites cannot make the browser send it. */
export function setToken(token: string | null): void {
  if (token === null) sessionStorage.removeItem(tokenKey);
  else sessionStorage.setItem(tokenKey, token);
  // Results belong to the token that has got them. A pending action can still take effect, so it stays.
  const reports = state.reports.filter(({ type }) => token === state.token || type === "pending");
  update({ token, signIn: null, isPaused: false, reports });
}

export function useSharedState(): State {
  const [current, setCurrent] = useState(state);
  useEffect(() => {
    listeners.add(setCurrent);
    setCurrent(state);
    return () => void listeners.delete(setCurrent);
  }, []);
  return current;
}

document.addEventListener("visibilitychange", () => update({ isHidden: document.hidden }));
