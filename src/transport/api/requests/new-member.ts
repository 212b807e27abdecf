// Asks the node at the address of a new member whether it can join, before the request to add it goes to the gateway.

import type { MemberChange, Operation } from "../../../actors/formats/operations.ts";
import { inquire, type Verdict } from "../../peers/inquiry.ts";
import type { RequestContext } from "../request-context.ts";
import type { Failure } from "../status-codes.ts";

type Addition = Extract<MemberChange, { type: "addMember" }>;

/** A node that asks for itself sends its directory, and does so only while it has no data. */
export const needsInquiry = (operation: Operation): operation is Addition =>
  operation.type === "addMember" && operation.directory === null;

/** The inquiry may take half of the time of the request, but no longer than this. */
const inquiryMsMax = 10_000;

/** Null if there is none. */
export function objectionTo(
  { settings, cluster }: RequestContext,
  addition: Addition,
  budgetMs: number,
): Promise<Failure | null> {
  const withinMs = Math.min(inquiryMsMax, budgetMs / 2);
  return inquire(addition, { settings, uid: cluster()?.uid ?? null, withinMs }).then(
    (verdict) => failureOf(verdict, addition),
    (error: Error) => undecided(`cannot ask the node at ${addition.address}: ${error.message}`),
  );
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
