// What the gateway tells `clients` about the time of a request, for the slow-request log and for spans.

import type { Operation, Result } from "./operations.ts";
import type { Instant, NodeId, RequestId } from "./scalars.ts";

/** A slow or traced request gets its first response, or its caller has left. It has `call` or `forwardedBy`. */
export type Timed = {
  readonly type: "timed";
  readonly call?: number;
  readonly forwardedBy?: NodeId;
  readonly trace?: string;
  readonly timing: Timing;
};

/** What the gateway knows about the time of a request. */
export interface Timing {
  readonly requestId: RequestId;
  readonly operation: Operation;
  /** Null if the caller has left without one. */
  readonly result: Result | null;
  readonly attempts: number;
  readonly receivedAt: Instant;
  /** Whether it had to wait for a leader, or for a connection to the leader. */
  readonly lackedLeader: boolean;
  /** When it was first sent to the current leader, and its last attempt. Null if it is held. */
  readonly sent: { readonly to: NodeId; readonly at: Instant; readonly attempt: number } | null;
  readonly endedAt: Instant;
}
