// The principals of simulated clients. Their nodes have different access files, which change all the time: every
// attempt of a request can have other quotas, and some nodes have no file. Now and then, another principal tries to use
// the lease or the grant of a client.

import type { CallId } from "../../../../src/actors/core/messages.ts";
import { millis, requestId } from "../../../../src/actors/core/scalars.ts";
import type { Operation } from "../../../../src/actors/formats/operations.ts";
import type { Principal, Quotas } from "../../../../src/actors/formats/principals.ts";
import { bring, type SimNode } from "../machines/node.ts";
import type { Request } from "./clients.ts";

const names = ["even", "odd"] as const;

/** Equal for all attempts of a client. */
const principalOf = (client: string): (typeof names)[number] =>
  names[client.charCodeAt(client.length - 1) % 2] ?? "odd";

/** A number from 0 to 99, which depends only on the call. So the runs of other seeds stay as they are. */
const draw = (call: CallId, what: number): number => (Math.imul(call + 1, 0x9e3779b1 + what) >>> 8) % 100;

const tight: Quotas = { bytes: 4_000, leases: 1, locks: 2, waiting: 1 };

/** Clients that may manage all locks, and have no quotas. */
const isOperator = (client: string): boolean => /^(ruling|inspector)/.test(client);

/** The operation as a node passes it on for its client. */
export function withPrincipal(operation: Operation, client: string, call: CallId): Operation {
  if (!hasPrincipal(operation)) return operation;
  // A lease without a principal could be used by a trespasser, because all may hold every lock.
  if (!opensLease(operation) && draw(call, 0) < 20) return operation;
  const by: Principal = {
    name: principalOf(client),
    holds: [""],
    manages: isOperator(client) ? [""] : [],
    quotas: !isOperator(client) && draw(call, 1) < 10 ? tight : {},
  };
  return { ...operation, by };
}

/**
 * Another principal tries the same as a client, which must have no effect. The response is ignored. Returns the last
 * call.
 */
export function trespass(
  host: SimNode,
  { operation, client }: Request,
  { lastCall, budget }: { readonly lastCall: CallId; readonly budget: number },
): CallId {
  if (draw(lastCall, 2) >= 10 || !hasPrincipal(operation) || !usesLease(operation)) return lastCall;
  const call = lastCall + 1;
  const by: Principal = { name: principalOf(client.name) === "odd" ? "even" : "odd", manages: [], quotas: {} };
  bring(host, "clients", "gateway", {
    type: "request",
    call,
    requestId: requestId(`trespasser/${call}`),
    operation: { ...operation, by },
    bytes: 100,
    budget: millis(budget),
  });
  return call;
}

type Changing = Extract<Operation, { readonly by?: Principal }>;

const hasPrincipal = (operation: Operation): operation is Changing =>
  ![
    "check",
    "inspect",
    "list",
    "waiters",
    "leases",
    "waits",
    "listMembers",
    "addMember",
    "removeMember",
    "transferLeader",
  ].includes(operation.type);

const opensLease = (operation: Operation): boolean =>
  operation.type === "openLease" || ("under" in operation && "ttl" in operation.under);

const usesLease = (operation: Operation): boolean =>
  ["renewLease", "endLease", "endUnusedLease", "release", "releaseAll", "proclaim", "detach", "releaseTicket"].includes(
    operation.type,
  ) ||
  ("under" in operation && "lease" in operation.under);
