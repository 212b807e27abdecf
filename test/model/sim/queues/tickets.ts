// How the model hands locks over. It keeps a list of the tickets that it has issued, where the table marks their grants.

import { logIndex, millis } from "../../../../src/actors/core/scalars.ts";
import type { AcquireAll, Demand, Outcome, Ticket, Write } from "../../../../src/actors/formats/operations.ts";
import { type GrantRequest, grant, ofAnother, ownerOf } from "./acquires.ts";
import { anyHolder, end, lift, type Turn, withoutLease } from "./apply-context.ts";
import { graphOf, type Hold, type Model, stuck } from "./model-state.ts";
import { belongsToAnother } from "./principals.ts";
import { askYield } from "./releases.ts";

type WriteOf<Type extends Write["type"]> = Extract<Write, { type: Type }>;

const holdsOf = ({ holds }: Model, token: number): Hold[] => holds.filter((one) => one.token === token);
const textOf = (demands: readonly Demand[]): string =>
  JSON.stringify(demands.map(({ lock, mode, permits, limit }) => [lock, mode, permits, limit]).sort());
const isIssued = ({ tickets }: Model, { token, mark }: Ticket): boolean =>
  tickets.some((one) => one.token === token && one.mark === mark);

export function detach(turn: Turn, { lock, lease, token, ttl, mark }: WriteOf<"detach">): Outcome {
  const { model } = turn;
  const demands = holdsOf(model, token);
  const hold = demands.find((one) => one.lock === lock && one.lease === lease);
  if (hold === undefined)
    return model.holds.some((one) => one.lock === lock)
      ? { type: "staleToken", holder: anyHolder }
      : { type: "notHeld" };
  const outcome = pass(turn, hold, { ...hold, demands, under: { ttl }, context: mark });
  if (outcome.type === "granted") model.tickets.push({ token: outcome.token, mark });
  return outcome;
}

function withTicket(model: Model, ticket: Ticket, by: Write["by"], use: (hold: Hold) => Outcome): Outcome {
  const [hold] = holdsOf(model, ticket.token);
  if (hold === undefined || !isIssued(model, ticket)) return { type: "ticketSpent" };
  return belongsToAnother(model, hold.lease, by) ? { type: "ticketOfAnother" } : use(hold);
}

export const releaseTicket = (turn: Turn, { ticket, by }: WriteOf<"releaseTicket">): Outcome =>
  withTicket(turn.model, ticket, by, (hold) => {
    end(turn, hold, "released", { mayRetry: false });
    return { type: "released", token: hold.token };
  });

export function takeOver(turn: Turn, asked: AcquireAll, ticket: Ticket): Outcome {
  const { model } = turn;
  const { under, context, demands, by } = asked;
  const owner = asked.owner || ownerOf(model, asked);
  const refused = "lease" in under ? withoutLease(model, under.lease) : null;
  if (refused !== null) return refused;
  return withTicket(model, ticket, by, (hold) => {
    if (textOf(demands) !== textOf(holdsOf(model, hold.token))) return { type: "ticketDiffers" };
    const foreign = "lease" in under ? ofAnother(model, under.lease, owner) : null;
    if (foreign !== null) return foreign;
    const holds = model.holds.map((one) => (one.token === hold.token ? { ...one, ...under, context } : one));
    if (stuck({ ...model, holds }).size === 0) return pass(turn, hold, { ...asked, owner });
    turn.did.refusing = graphOf({ ...model, holds });
    return { type: "deadlock", cycle: [] };
  });
}

/** Whether a write can be a retry of the request that has made this grant. */
export function mayHaveMade(model: Model, asked: Write, { token }: Hold): boolean {
  if (asked.type === "detach") return isIssued(model, { token, mark: asked.mark });
  if (asked.type !== "acquireAll" || asked.ticket === undefined) return true;
  const spent = asked.ticket.token;
  return spent < token && holdsOf(model, spent).length === 0 && textOf(asked.demands) === textOf(holdsOf(model, token));
}

const beforeAllWaiters = { index: logIndex(0), priority: 10 };

/** The new grant inherits the principal, the minimum holds and the requests to yield. */
function pass(turn: Turn, former: Hold, request: Omit<GrantRequest, "requestId" | "place">): Outcome {
  const { model, requestId } = turn;
  const holds = holdsOf(model, former.token);
  const name = model.leases.find(({ id }) => id === former.lease)?.principal;
  const by = name === undefined ? undefined : { name, manages: [], quotas: {} };
  const demands = request.demands.map((demand) => ({
    ...demand,
    hold: millis(Math.max(demand.hold ?? 0, holds.find(({ lock }) => lock === demand.lock)?.hold ?? 0)),
  }));
  for (const hold of holds) lift(turn, hold);
  end(turn, former, "released", { mayRetry: false });
  const outcome = grant(turn, { ...request, demands, requestId, place: beforeAllWaiters, by });
  for (const { lock, yielding } of holds) {
    if (yielding === null || outcome.type !== "granted") continue;
    const { reason, grace, force } = yielding;
    askYield(turn, { type: "askYield", lock, token: outcome.token, reason, grace, force });
  }
  return outcome;
}
