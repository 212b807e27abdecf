// Shows that this node reaches a leader, for sessions without a lease. Other sessions learn it from their renewals. All
// sessions of a thread share one read, so it counts for no principal.

import { randomUUID } from "node:crypto";
import { requestId } from "../../../../actors/core/scalars.ts";
import type { Result } from "../../../../actors/formats/operations.ts";
import { refusalMessage } from "../../error-messages.ts";
import { type RequestContext, requestBytesExtra, shared, stopping } from "../../request-context.ts";
import { type Failure, reasonOf } from "../../status-codes.ts";

/** Resolves with null if the leader has confirmed a read. */
export type LeaderCheck = () => Promise<Failure | null>;

export const newLeaderCheck = ({ calls, post, settings, clusterStatus }: RequestContext): LeaderCheck =>
  shared(async () => {
    if (calls.isClosed()) return stopping;
    const result = await new Promise<Result>((resolve) =>
      post({
        type: "request",
        call: calls.open({ onResult: resolve }),
        requestId: requestId(randomUUID()),
        operation: { type: "check", lock: "" },
        bytes: requestBytesExtra,
        budget: settings.requestMsMax,
      }),
    );
    if (result.type !== "refused") return null;
    return { reason: reasonOf(result.refusal), message: refusalMessage(result.refusal, clusterStatus()) };
  });
