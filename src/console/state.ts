// The state that all views share.

import { useEffect, useState } from "preact/hooks";
import type { Holder, Waiter } from "./model/responses.ts";

/** What the operator is about to do. It names one grant, request or lease, so it cannot hit a successor. */
export type Action =
  | { readonly type: "force" | "yield"; readonly lock: string; readonly holder: Holder }
  | { readonly type: "cancel"; readonly waiter: Waiter }
  | { readonly type: "revoke"; readonly lease: number; readonly owner: string };

export interface State {
  readonly token: string | null;
  /** Set while the form for a token is shown instead of a view. */
  readonly signIn: { readonly problem: string; readonly isRequired: boolean } | null;
  readonly isPaused: boolean;
  readonly isHidden: boolean;
  readonly action: Action | null;
  /** The result of the last action. */
  readonly report: string;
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
  report: "",
  changes: 0,
};

const listeners = new Set<(next: State) => void>();

export function update(changed: Partial<State>): void {
  state = { ...state, ...changed };
  for (const listener of listeners) listener(state);
}

/** The token lasts as long as the tab. It is not a cookie, so other sites cannot make the browser send it. */
export function setToken(token: string | null): void {
  if (token === null) sessionStorage.removeItem(tokenKey);
  else sessionStorage.setItem(tokenKey, token);
  update({ token, signIn: null, isPaused: false });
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
