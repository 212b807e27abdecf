// Passes a request to add a member to the gateway, unless the node at its address says that it cannot join.

import { millis } from "../../actors/core/scalars.ts";
import type { MemberChange, Operation } from "../../actors/formats/operations.ts";
import { inquire, type Verdict } from "../peers/inquiry.ts";
import type { Caller } from "../security/access.ts";
import type { RequestMessage } from "./authorization.ts";
import type { Arrival, RequestContext } from "./request-context.ts";
import type { Failure } from "./status-codes.ts";

type Addition = Extract<MemberChange, { type: "addMember" }>;

/** A node that asks for itself sends its directory, and does so only while it has no data. */
export const needsInquiry = (operation: Operation): operation is Addition =>
  operation.type === "addMember" && operation.directory === null;

/** The inquiry may take half of the time of the request, but no longer than this. */
const inquiryMsMax = 10_000;

interface Request extends Pick<Arrival, "carrier"> {
  readonly message: RequestMessage;
  readonly caller: Caller;
  readonly refuse: (failure: Failure) => void;
}

export async function postAfterInquiry(
  context: RequestContext,
  addition: Addition,
  { message, carrier, caller, refuse }: Request,
): Promise<void> {
  const { settings, cluster, calls, post, now, audit } = context;
  const since = now();
  const withinMs = Math.min(inquiryMsMax, message.budget / 2);
  const failure = await inquire(addition, { settings, uid: cluster()?.uid ?? null, withinMs }).then(
    (verdict) => failureOf(verdict, addition),
    (error: Error) => undecided(`cannot ask the node at ${addition.address}: ${error.message}`),
  );
  if (!calls.isOpen(message.call)) return;
  if (failure === null)
    return post({ ...message, budget: millis(Math.max(0, Math.floor(message.budget - (now() - since)))) }, carrier);
  calls.cancel(message.call);
  audit.operation(caller, addition, failure.reason);
  refuse(failure);
}

function failureOf(verdict: Verdict, { node, address }: Addition): Failure | null {
  switch (verdict.type) {
    case "noObjection":
      return null;
    case "cannotJoin":
      return { reason: "memberRejected", message: `the node at ${address} cannot join as ${node}: ${verdict.reason}` };
    case "undecided":
      return undecided(`the node at ${address} is starting or does not respond`);
  }
}

const undecided = (cause: string): Failure => ({
  reason: "memberRejected",
  message: `${cause}; nothing was changed, try again`,
});
