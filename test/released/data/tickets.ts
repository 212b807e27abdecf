// The tickets in the data of a release: each open one works exactly once, and no spent one works again.

import { assertHas, type Counters, type Http, lockPath } from "./fixtures.ts";

interface Ticket {
  /** The principal that it belongs to. */
  readonly as: string;
  readonly ticket: string;
  readonly demands: readonly [Demand, ...Demand[]];
  /** The owner of a request that waits for its lock. */
  readonly waiter?: string;
  /** The reason with which its holder was asked to yield. */
  readonly yielding?: string;
  readonly has_minimum_hold?: true;
  /** It is to be released, not taken over. */
  readonly is_released?: true;
}

interface Demand {
  readonly lock: string;
  readonly limit?: number;
}

export interface Tickets extends Counters {
  readonly tickets: readonly Ticket[];
  readonly spent: readonly Ticket[];
}

const spent = { status: 409, body: { reason: "ticket-spent" } };

const takeOver = (http: Http, { as, ticket, demands }: Ticket, owner: string) =>
  http("/v1/locks:takeOver", { ticket, demands, owner, ttl_ms: 300_000, request_id: `${owner} ${ticket}` }, as);

const release = (http: Http, { as, ticket }: Ticket, id: string) =>
  http("/v1/tickets:release", { ticket, request_id: id }, as);

async function holdersOf(http: Http, lock: string): Promise<{ token: number }[]> {
  const { body } = await http(lockPath(lock));
  return (body as { lock: { holders: { token: number }[] } }).lock.holders;
}

/** `id` must be new, because a retry gets its first response. */
export async function checkSpentTickets(http: Http, tickets: readonly Ticket[], id: string): Promise<void> {
  for (const each of tickets) {
    const [{ lock }] = each.demands;
    const before = (await holdersOf(http, lock)).map(({ token }) => ({ token }));
    assertHas(await takeOver(http, each, id), spent, `the spent ticket of ${lock}`);
    assertHas(await release(http, each, id), spent, `the release of the spent ticket of ${lock}`);
    assertHas(await holdersOf(http, lock), before, `holders of ${lock}`);
  }
}

/** Delivers each ticket three times at once. The new grant has the terms of the detached one. */
export async function checkOpenTickets(http: Http, { tickets, last_token }: Tickets): Promise<void> {
  for (const each of tickets) {
    const [{ lock }] = each.demands;
    const stolen = await takeOver(http, { ...each, as: "payments" }, "stranger");
    assertHas(stolen, { status: 403 }, `the ticket of ${lock} for another principal`);
    const use = each.is_released ? release : takeOver;
    const responses = await Promise.all(["w1", "w2", "w3"].map((id) => use(http, each, id)));
    responses.sort((one, other) => one.status - other.status);
    assertHas(responses, [{ status: 200 }, spent, spent], `three deliveries for ${lock}`);
    if (each.is_released) {
      assertHas(await holdersOf(http, lock), [], `holders of ${lock}`);
      continue;
    }
    const [{ body }] = responses as [{ status: 200; body: { granted: { token: number; lease_id: number } } }];
    const { token, lease_id } = body.granted;
    assertHas(token, (token: number) => token > last_token, `the new token of ${lock}`);
    const asked = each.yielding && { yielding: { reason: each.yielding } };
    for (const { lock, limit: _, ...terms } of each.demands) {
      assertHas(await holdersOf(http, lock), [{ token, ...terms, ...asked }], `holders of ${lock}`);
    }
    const released = await http(`${lockPath(lock)}:release`, { lease_id, token }, each.as);
    assertHas(released, { status: 200 }, `release of ${lock}`);
    const holders = each.waiter ? [{ owner: each.waiter }] : [];
    const delays = each.has_minimum_hold ? [{ token }] : [];
    assertHas(await http(lockPath(lock)), { body: { lock: { holders, delays } } }, `${lock} after its job`);
  }
}

/** A restored cluster is another one. */
export async function checkForeignTickets(http: Http, { tickets }: Tickets): Promise<void> {
  for (const each of tickets) {
    const expected = { body: { reason: "ticket-of-another-cluster" } };
    assertHas(await takeOver(http, each, "restored"), expected, `the ticket of ${each.demands[0].lock}`);
  }
}
