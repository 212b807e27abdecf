// Shows that this node reaches a leader, for sessions without a lease. Other sessions learn it from their renewals. All
// sessions of a thread share one read, so it counts for no principal.

import { randomUUID } from "node:crypto";
import { requestId } from "../../../../actors/core/scalars.ts";
import type { Result } from "../../../../actors/formats/operations.ts";
import { refusalMessage } from "../../error-messages.ts";
import { type RequestContext, shared } from "../../request-context.ts";
import { internal, run, thisNode } from "../../requests/request.ts";
import { type Failure, reasonOf } from "../../status-codes.ts";

/** Resolves with null if the leader has confirmed a read. */
export type LeaderCheck = () => Promise<Failure | null>;

export const newLeaderCheck = (context: RequestContext): LeaderCheck =>
  shared(async () => {
    const check = { input: { type: "check", lock: "" }, caller: thisNode } as const;
    const result = await new Promise<Result | Failure>((done) =>
      run(context, internal(requestId(randomUUID())), check, done),
    );
    if (!("type" in result)) return result;
    if (result.type !== "refused") return null;
    return { reason: reasonOf(result.refusal), message: refusalMessage(result.refusal, context.clusterStatus()) };
  });
