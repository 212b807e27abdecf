// What a client tells the option `observer`.

import type { LossReason } from "../errors.cts";
import type { Mode } from "./views.ts";

/**
 * How a request has ended. `busy`: the lock was not available, and the request did not wait. `cancelled`: by the
 * program, by an operator, or by closing the client.
 */
export type RequestOutcome = "granted" | "busy" | "timed-out" | "cancelled" | "deadlock" | "error";

interface Observed {
  /** The locks of the request, in the order in which the program has named them. */
  readonly names: readonly string[];
  /** `mixed` if the locks have different modes. */
  readonly mode: Mode | "mixed";
  /** Of a request, from the call to its outcome. Of a hold, from the grant to the release or the loss. */
  readonly durationMs: number;
}

export interface RequestEnded extends Observed {
  readonly kind: "request";
  readonly outcome: RequestOutcome;
}

export interface HoldEnded extends Observed {
  readonly kind: "hold";
  readonly ending: "released" | LossReason;
}

export type Observation = RequestEnded | HoldEnded;

/**
 * Gets the end of each request and each hold, one at a time. Re-acquiring a held lock is neither, and a ticket's hold
 * belongs to the worker. Its errors are only logged. A slow observer delays your calls, but never causes a loss.
 */
export type Observer = (event: Observation) => unknown;
