// The text of a ticket: "lmt1", and in base64url the cluster (8 bytes), the token (8), the mark (8) and a checksum (6).
// Tickets wait in queues during an upgrade, so this format must stay readable.

import { hash } from "node:crypto";
import type { FencingToken } from "../../../actors/core/scalars.ts";
import { markPrefix, type Ticket } from "../../../actors/formats/operations.ts";
import type { DetachRequest } from "../../generated/lockmgr/v1/lock.ts";
import { refusalMessage } from "../error-messages.ts";
import { tokenNamed } from "../limits.ts";
import type { RequestContext } from "../request-context.ts";
import { invalidField, type RejectedRequest } from "../requests/method.ts";

type Context = Pick<RequestContext, "cluster" | "clusterStatus">;

const digest = (text: string, bytes: number): string => hash("sha256", text, "hex").slice(0, 2 * bytes);
const clusterOf = ({ cluster }: Context): string => digest(String(cluster()?.uid), 8);
const withChecksum = (hex: string): string => `lmt1${Buffer.from(hex + digest(hex, 6), "hex").toString("base64url")}`;

/** Equal for all attempts of a request, at any node. */
export const markOf = ({ leaseId, token, requestId }: DetachRequest): string =>
  markPrefix + digest(`${leaseId} ${token} ${requestId}`, 8);

export const writeTicket = (token: FencingToken, mark: string, context: Context): string =>
  withChecksum(clusterOf(context) + token.toString(16).padStart(16, "0") + mark.slice(markPrefix.length));

/** A node that does not know its cluster yet can neither write nor judge a ticket. */
export const unlessMember = ({ cluster, clusterStatus }: Context): RejectedRequest | null =>
  cluster()?.isMember
    ? null
    : { type: "rejected", reason: "no-leader", message: refusalMessage("no-leader", clusterStatus()) };

export function readTicket(text: string, context: Context): Ticket | RejectedRequest {
  const hex = Buffer.from(text.slice(4), "base64url").toString("hex", 0, 24);
  const token = BigInt(`0x0${hex.slice(16, 32)}`);
  if (withChecksum(hex) !== text || token > Number.MAX_SAFE_INTEGER) {
    return invalidField(
      'invalid ticket: it is damaged (a ticket has 44 characters, begins with "lmt1" and has a checksum)',
    );
  }
  const isOwn = hex.startsWith(clusterOf(context));
  return unlessMember(context) ?? (isOwn ? { token: tokenNamed(token), mark: markPrefix + hex.slice(32) } : foreign);
}

const foreign: RejectedRequest = {
  type: "rejected",
  reason: "ticketOfAnotherCluster",
  message: "the ticket belongs to another cluster; check the endpoints (a restored cluster is another one)",
};
